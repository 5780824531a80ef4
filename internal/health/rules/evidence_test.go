package rules_test

import (
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// expectOutput matches the output of doctor and the reasons of can-i against regular expressions.
func expectOutput(t *testing.T, name string, s *cluster.Snapshot, want, reject string) {
	t.Helper()
	output, _ := doctorOutput(s)
	permissions, _ := checks.Assess(s).InOrder(checks.Reboot)
	for _, p := range permissions {
		output += p.Reason + "\n"
	}
	if !regexp.MustCompile("(?s)"+want).MatchString(output) || regexp.MustCompile(reject).MatchString(output) {
		t.Errorf("%s: want %q and no %q:\n%s", name, want, reject, output)
	}
}

func TestSavedSnapshotsShowFactsAndNoNoise(t *testing.T) {
	for _, tt := range []struct{ name, want, reject string }{
		{name: "single-node-not-bootstrapped", want: `do not bootstrap, because.*10.5.0.2 bootstrap`, reject: `pre state`},
		{name: "stale-learner-has-the-peer-url", want: `Peer URLs already exists.*remove-member c95a01e37f68b2d4`, reject: `pre state`},
		{name: "quota-check-blocks-the-boot", want: `EPHEMERAL is not mounted.*dmesg`, reject: `DNS|cloudflare|in 0s`},
		{name: "nvme-controller-stops-responding", want: `log nvme nvme0`, reject: `machineconfig`},
		{name: "vpn-key-invalid", want: `ext-tailscale.*keeps exiting.*invalid key`, reject: `new addresses`},
		{name: "bond-member-down", want: `warn.*bond0 member eth1 on cp-2`, reject: `fail [a-z]`},
		{name: "disks-on-network-storage", want: `72 unplanned leader elections.*cp-1, cp-2, cp-3 and cp-4 are slow`, reject: `cp-5 are slow`},
		{name: "../reported/etcd-on-sd-cards", want: `Raft term 4187`, reject: `Likely`},
		{name: "replaced-node-left-etcd", want: `only if cp-1 should be.*cp-1 is cordoned`, reject: `still on disk|Wipe`},
		{name: "endpoint-is-one-node", want: `service account token.*docs/vip.md`, reject: `machineconfig`},
		{name: "../causes/issuer-changed-on-one-node", want: `reject each other's.*seems to be in progress`, reject: `fail vip-configured`},
		{name: "../causes/shared-storage-lost-under-all-nodes", want: `nodes share.*storage server.*Each of the nodes`, reject: `reset`},
		{name: "../causes/new-endpoint-locks-the-pods-out", want: `warn apiserver-ready.*old issuer`, reject: `note apiserver-ready`},
		{name: "../causes/second-vip-removed", want: `cannot confirm that cp-2 and cp-3 are in the election`, reject: `kubelet restart`},
		{name: "../causes/firewall-blocks-only-the-vip", want: `firewall.*Keep this kubeconfig`, reject: `talosctl.* kubeconfig`},
		{name: "../causes/talos-main-first-node-after-power-cut", want: `no quorum`, reject: `requires a reboot`},
		{name: "../causes/talos-main-quorum-just-returned", want: `Wait up to`, reject: `Find out why the kubelet`},
		{name: "../reported/hostname-changed-by-upgrade", want: `whose name no machine uses`, reject: `FORMER-NAME`},
		{name: "../reported/dead-member-blocks-replacement", want: `cannot join etcd`, reject: `bootstrap`},
		{name: "../reported/upgraded-talos-writes-no-static-pods", want: `logs controller-runtime`, reject: `logs (-k|--namespace cri)`},
		{name: "../reported/two-nodes-never-join-etcd", want: `get members`, reject: `Wipe`},
		{name: "apiservers-fail-after-boot", want: `logs --namespace cri`, reject: `normal start`},
		{name: "../owners/kubelets-failed", want: `service kubelet\n`, reject: `cannot own the VIP`},
		{name: "../owners/vip-acquired-during-bootstrap", want: `Wait up to`, reject: `another host|is stale`},
		{name: "kubelet-1.34-apiserver-restarting", want: `Wait up to`, reject: `CA bundle|kubelet restart`},
		{name: "kubelet-1.34-just-bootstrapped", want: `Wait up to`, reject: `Unauthorized|deleted|fail nodes`},
		{name: "kubelet-1.34-crashing-kubelet-owns-vip", want: `keeps exiting.*--max-podz`, reject: `cannot own|only be restarting|can-i reboot`},
		{name: "kubelet-1.34-scheduler-bad-flag", want: `cannot schedule.*kube-scheduler container`, reject: `no cause`},
	} {
		expectOutput(t, tt.name, snapshot(t, tt.name), tt.want, tt.reject)
	}
}

func TestHarmlessMessagesAreNotRecentEvents(t *testing.T) {
	if recent := checks.Assess(snapshot(t, "kubelet-1.34-healthy-after-apiserver-restart")).Recent(); recent != nil {
		t.Errorf("recent events = %+v; want none", recent)
	}
}

func TestEtcdVerdictAgreesWithDoctorAndCanI(t *testing.T) {
	for _, name := range []string{"kubelet-1.34-firewall-2380-all", "talos-main-etcd-keeps-exiting"} {
		a := checks.Assess(snapshot(t, name))
		permission, err := a.CanI(checks.Reboot, "cp-1")
		if err != nil || permission.Answer == checks.Yes || a.Etcd().Verdict != checks.EtcdDegraded || len(a.Concerning(checks.Etcd)) == 0 {
			t.Errorf("%s: can-i = %s, %v; etcd = %s; want a refusal, a degraded etcd and a problem", name, permission.Answer, err, a.Etcd().Verdict)
		}
	}
}

func TestSentencesFollowTheFacts(t *testing.T) {
	kernelLog := func(line string, ago time.Duration) snap.Change {
		return snap.AddLogGroups(2, cluster.KernelLog, snap.NewLogGroup(cluster.LogError, line, 1, ago))
	}
	oomKill := kernelLog("Out of memory: Killed process 2741 (etcd)", time.Hour)
	expectOutput(t, "OOM kill", snap.Healthy(3, snap.EtcdExits(2, time.Hour), oomKill), "was OOM-killed", "unknown")
	expectOutput(t, "unrelated OOM kill", snap.Healthy(3, snap.EtcdExits(2, 3*time.Hour), oomKill), "exited and restarted", "OOM-killed")

	reset := kernelLog("x86/amd: Previous system reset reason [0x00000001]: thermal pin BP_THERMTRIP_L was tripped", 19*time.Second)
	expectOutput(t, "reset reason", snap.Healthy(3, snap.BootedAfterCrash(2, 1, 48*time.Hour), reset), "thermal pin", "dmesg")

	noSpace := snap.EditNode(2, func(n *cluster.Node) {
		n.DiskUsage = cluster.Got(cluster.DiskUsage{Ephemeral: cluster.Capacity{Total: 10 << 30}})
	})
	expectOutput(t, "full disk", snap.Healthy(3, noSpace), "is full", "nearly")
}

func TestOnlyErrorsAfterChangeEndNormalStart(t *testing.T) {
	const changedAgo = 30 * time.Second
	restarting := func(errorAgo time.Duration) *cluster.Snapshot {
		changed := snap.EditNode(2, func(n *cluster.Node) {
			n.StaticPods = cluster.Got([]cluster.StaticPod{{Name: "kube-apiserver", ChangedAt: snap.TestTime.Add(-changedAgo)}})
		})
		badFlag := snap.NewLogGroup(cluster.LogFatal, "unknown flag: --audit", 1, errorAgo)
		badFlag.First = badFlag.Last
		return snap.Healthy(3, changed, snap.SetNodeResponse(2, snap.APIServerResponse(2, 500)), snap.AddLogGroups(2, "kube-apiserver", badFlag))
	}
	expectOutput(t, "the change added the flag", restarting(changedAgo/2), "--audit.*edit machineconfig", "Wait up to")
	expectOutput(t, "the change removed the flag", restarting(2*changedAgo), "Wait up to", "--audit|machineconfig")
}

func TestKubeletFailuresAreNotRestarts(t *testing.T) {
	ago := func(d time.Duration) time.Time { return snap.TestTime.Add(-d) }
	exitedTwice := cluster.Service{
		ID: "kubelet", State: "Running", HealthKnown: true, Since: ago(time.Second),
		EndedAt: cluster.TimesOf(ago(12*time.Second), ago(6*time.Second)),
	}
	expectOutput(t, "two exits", snap.Healthy(3, withService(2, exitedTwice)), "fail.*keeps exiting", "only be restarting")

	pulling := cluster.Service{ID: "kubelet", State: "Preparing", Since: ago(time.Minute), Why: "Running pre state"}
	oldError := snap.AddLogGroups(2, "kubelet", snap.NewLogGroup(cluster.LogError, "Failed to sync", 5, 2*time.Minute))
	expectOutput(t, "missing image", snap.Healthy(3, withService(2, pulling), oldError), "pulling the kubelet image", "Failed to sync")
}

func TestFailedPodIsNotNormalStart(t *testing.T) {
	oomKill := cluster.ContainerEnd{Reason: "OOMKilled", ExitCode: 137, At: snap.TestTime}
	for want, status := range map[string]cluster.APIServerPod{
		"fail.*raise the limit":                {Phase: "Running", Restarts: 1, Ended: oomKill},
		"fail.*insufficient cpu.*logs kubelet": {Phase: "Failed", Message: "Pod was rejected: insufficient cpu"},
	} {
		failed := snap.EditNode(2, func(n *cluster.Node) {
			n.Stage = cluster.Got(cluster.Stage{Stage: "running", Unmet: []string{"staticPods: kube-system/kube-scheduler-cp-2 not ready"}})
			n.StaticPods = cluster.Got([]cluster.StaticPod{{Name: "kube-scheduler", ChangedAt: snap.TestTime.Add(-time.Minute), Status: status}})
		})
		expectOutput(t, status.Phase, snap.Healthy(3, failed, snap.AddLogGroups(2, "kube-scheduler")), want, "Wait up to")
	}
}

func TestSlowConnectionAttemptsAreNotFirewall(t *testing.T) {
	s := snapshot(t, "kubelet-1.34-firewall-2380-all")
	for _, n := range slices.Concat(s.Each(), s.Earlier.Each()) {
		for i := range n.Peers.Value {
			n.Peers.Value[i].Retransmits = 0
		}
	}
	expectOutput(t, "no retransmissions", s, "etcd keeps 2 of 3", "port 2380")
}
