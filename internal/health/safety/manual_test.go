package safety

import (
	"fmt"
	"strings"
	"testing"
	"time"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/compatibility"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func upgradeTo(image string) Action { return Action{Name: Upgrade.Name, Image: image} }

func etcdStarted(i int, ago time.Duration) snap.Change {
	return snap.EditNode(i, func(n *cluster.Node) { n.Services.Value[0].Since = snap.TestTime.Add(-ago) })
}

// rebooted makes node i shut down gracefully at the given time before the snapshot, and boot 20s later.
func rebooted(i int, ago time.Duration) snap.Change {
	return snap.EditNode(i, func(n *cluster.Node) {
		boot := snap.TestTime.Add(20*time.Second - ago)
		n.BootTime, n.Kernel = cluster.Got(boot), cluster.Got(cluster.Kernel{BootedAt: boot})
		n.Services.Value[0].Since = boot.Add(5 * time.Second)
		n.StaticPod.Value.Ended = cluster.ContainerEnd{Reason: cluster.ContainerCompleted, At: snap.TestTime.Add(-ago)}
	})
}

func TestRebootAfterOtherReboots(t *testing.T) {
	runCases(t, Request{Action: Reboot, Node: "cp-2"}, map[string]policyCase{
		"one at a time": {
			policy: policyOf(3, rebooted(1, 90*time.Second), rebooted(3, time.Minute)),
		},
		"down together": {
			policy: policyOf(3, rebooted(1, 82*time.Second), rebooted(3, time.Minute)),
			want:   "stability?(cp-3)",
		},
		"kube-apiserver has not started yet": {
			policy: policyOf(3, rebooted(3, time.Minute), serverStopped(3)),
			want:   "apiserver-ready?(cp-3)",
		},
		"etcd started long after the boot": {
			policy: policyOf(3, etcdStarted(3, time.Second), serverStopped(3)),
			want:   "apiserver-ready?(cp-3)",
		},
		"kube-apiserver never started": {
			policy: policyOf(3, rebooted(3, time.Hour), serverStopped(3)),
		},
		"target does not serve either": {
			policy: policyOf(3, rebooted(3, time.Minute), serverStopped(3), serverStopped(2)),
		},
	})
}

func TestShrinkingTheControlPlane(t *testing.T) {
	retired := policyOf(3, snap.EditAllMemberLists(snap.WithoutLast), snap.PoweredOff(3))
	expectBlockers(t, "reset beside a retired node", retired.Blockers(Request{Action: Reset, Node: "cp-2"}), "")
	expectBlockers(t, "reboot beside a retired node", retired.Blockers(Request{Action: Reboot, Node: "cp-2"}), "quorum")
	joining := policyOf(3, snap.WaitingToJoin(3, time.Minute))
	expectBlockers(t, "reset before a replacement has joined", joining.Blockers(Request{Action: Reset, Node: "cp-2"}), "quorum")
	for _, stage := range []string{cluster.StageResetting, cluster.StageUpgrading} {
		p := policyOf(3, snap.SetStage(2, cluster.Stage{Stage: stage}))
		expectBlockers(t, stage, p.Blockers(Request{Action: Reboot, Node: "cp-2"}), "nodes-up(cp-2)")
	}
}

func TestWarningsOfASafeAction(t *testing.T) {
	custom := strings.Repeat("c", 64)
	schematic := func(id string) snap.Change {
		return snap.EditNode(2, func(n *cluster.Node) { n.Schematic, n.Version.Value.Tag = cluster.Got(id), "v1.13.8" })
	}
	slowDisk := func(i int) snap.Change {
		return snap.AddLogGroups(i, "etcd", snap.NewLogGroup(cluster.LogWarning, "slow fdatasync (took=5s, expected-duration=1s)", 30, time.Minute))
	}
	etcdPatched := snap.EditNode(2, func(n *cluster.Node) { n.EtcdConfig.Value.ChangedAt = snap.TestTime.Add(-time.Hour) })
	patched := snap.EditNode(2, func(n *cluster.Node) { n.ConfigChangedAt = cluster.Got(snap.TestTime.Add(-time.Hour)) })
	bootedOn115 := snap.EditNode(2, func(n *cluster.Node) {
		n.Version.Value.Tag = "v1.15.0"
		trustd := cluster.Service{ID: "trustd", State: cluster.ServiceRunning, Since: snap.TestTime.Add(-2 * time.Hour)}
		n.Services.Value = append(n.Services.Value, trustd)
	})
	for name, tt := range map[string]struct {
		policy *Policy
		action Action
		want   string
	}{
		"plain installer":      {policyOf(3, schematic(custom)), upgradeTo(plainInstaller + "v1.13.9"), "system extensions"},
		"same schematic":       {policyOf(3, schematic(custom)), upgradeTo("factory.talos.dev/installer/" + custom + ":v1.13.9"), ""},
		"empty schematic":      {policyOf(3, schematic(emptySchematic)), upgradeTo(plainInstaller + "v1.13.9"), ""},
		"unpublished image":    {policyOf(3, schematic("")), upgradeTo(plainInstaller + "v1.14.0"), "not published"},
		"unpublished beta":     {policyOf(3, schematic("")), upgradeTo(plainInstaller + "v1.15.0-beta.0"), "not published"},
		"own installer":        {policyOf(3, schematic("")), upgradeTo("registry.example/siderolabs/installer:v1.14.0"), ""},
		"unknown image":        {policyOf(3, schematic(custom)), Upgrade, ""},
		"downgrade":            {policyOf(3, schematic("")), upgradeTo(plainInstaller + "v1.12.6"), "downgrades cp-2"},
		"skipped release":      {policyOf(3, schematic("")), upgradeTo("registry.example/installer:v1.15.0"), "skips Talos 1.14"},
		"slow disk":            {policyOf(3, slowDisk(3)), Reboot, "quorum would depend on cp-3"},
		"target's slow disk":   {policyOf(3, slowDisk(2)), Reboot, ""},
		"slow disk of five":    {policyOf(5, slowDisk(3)), Reboot, ""},
		"two slow disks":       {policyOf(5, slowDisk(3), slowDisk(4)), Reboot, "quorum would depend on cp-3 and cp-4"},
		"consecutive reboots":  {policyOf(3, rebooted(1, 5*time.Minute), rebooted(3, 270*time.Second)), Reboot, "cp-3 rebooted 30s after cp-1"},
		"etcd patch":           {policyOf(3, etcdStarted(2, 2*time.Hour), etcdPatched), Reboot, "has not booted with"},
		"other patch":          {policyOf(3, etcdStarted(2, 2*time.Hour), patched), Reboot, "has not booted with"},
		"patch before a boot":  {policyOf(3, etcdStarted(2, time.Minute), patched), Reboot, ""},
		"patch restarted etcd": {policyOf(3, etcdStarted(2, time.Minute), patched, bootedOn115), Reboot, "has not booted with"},
		"patch and reset":      {policyOf(3, etcdStarted(2, 2*time.Hour), patched), Reset, ""},
	} {
		_, got, _ := strings.Cut(tt.policy.WhySafe(tt.action, "cp-2"), "; ")
		if !strings.Contains(got, tt.want) || (tt.want == "" && got != "") {
			t.Errorf("%s: warnings = %q; want %q", name, got, tt.want)
		}
	}
}

// allowsUpgrade takes minor versions.
func allowsUpgrade(from, to, kubernetes int) bool {
	p := policyOf(1, snap.SetTalosRelease(1, fmt.Sprintf("v1.%d.1", from)), snap.EditNode(1, func(n *cluster.Node) {
		n.StaticPods = cluster.Got([]cluster.StaticPod{{Name: "kube-apiserver", Version: fmt.Sprintf("v1.%d.1", kubernetes)}})
	}))
	return len(p.checkUpgrade(upgradeTo(fmt.Sprintf("%sv1.%d.1", plainInstaller, to)), "cp-1")) == 0
}

func TestUpgradesToNewerReleases(t *testing.T) {
	for versions, want := range map[[3]int]bool{
		{12, 14, 32}: true, {13, 14, 37}: true, {14, 15, 35}: true,
		{10, 14, 33}: false, {11, 14, 33}: false, {13, 14, 31}: false, {13, 14, 38}: false,
		{12, 15, 35}: false, {13, 15, 31}: false, {13, 41, 35}: false, {14, 17, 35}: false, {13, 1, 35}: false,
		{13, 15, 33}: true, {14, 15, 38}: true, {16, 15, 35}: true, {14, 15, 32}: false, {14, 15, 39}: false, {17, 15, 35}: false,
	} {
		if got := allowsUpgrade(versions[0], versions[1], versions[2]); got != want {
			t.Errorf("from, to, Kubernetes = %v: allowed = %t; want %t", versions, got, want)
		}
	}
}

func TestUpgradeToAnUnknownReleaseIsNotChecked(t *testing.T) {
	for version, wantWarning := range map[string]bool{"v1.15.0-beta.0": false, "v1.15.9": false, "v1.16.0-alpha.0": true, "v1.41.0": true} {
		if got := UpgradeWarning("registry.example/installer:" + version); (got != "") != wantWarning {
			t.Errorf("%s: warning = %q; want a warning: %t", version, got, wantWarning)
		}
	}
	if !allowsUpgrade(15, 16, 33) {
		t.Error("the upgrade to Talos 1.16 is refused, although its Kubernetes versions are unknown")
	}
}

func TestCompatibilityMatchesMachinery(t *testing.T) {
	release := func(minor int) *compatibility.TalosVersion {
		version, _ := compatibility.ParseTalosVersion(&machineapi.VersionInfo{Tag: fmt.Sprintf("v1.%d.1", minor)})
		return version
	}
	for to := 6; release(to).UpgradeableFrom(release(to)) == nil; to++ {
		for from := 7; from < to+4; from++ {
			for minor := to + 16; minor < to+26; minor++ {
				kubernetes, _ := compatibility.ParseKubernetesVersion(fmt.Sprintf("1.%d.1", minor))
				want := release(to).UpgradeableFrom(release(from)) == nil && kubernetes.SupportedWith(release(to)) == nil
				if got := allowsUpgrade(from, to, minor); got != want {
					t.Errorf("1.%d to 1.%d with Kubernetes 1.%d: allowed = %t; want %t", from, to, minor, got, want)
				}
			}
		}
	}
}
