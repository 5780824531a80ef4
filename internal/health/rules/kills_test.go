package rules_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/logs/logline"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

const talosKill = "[talos] Sending SIGKILL to cgroup (controller=runtime.OOMController)"

func kernelKill(process string) string { return "Out of memory: Killed process 7 (" + process + ")" }

// kernelLogs adds one message to the kernel log of cp-3.
func kernelLogs(line string, ago time.Duration) snap.Change {
	g := snap.NewLogGroup(cluster.LogError, line, 1, ago)
	g.First = g.Last
	return snap.AddLogGroups(3, cluster.KernelLog, g)
}

// serviceExits makes a service on cp-3 wait for its restart after an exit.
func serviceExits(id string, code int, ago time.Duration) snap.Change {
	return func(s *cluster.Snapshot) {
		if id == "etcd" {
			snap.EtcdStopped(3)(s)
		}
		withService(3, cluster.Service{
			ID: id, State: "Waiting", EndedAt: cluster.TimesOf(snap.TestTime.Add(-ago)),
			Why: fmt.Sprintf("Error running Containerd(%s), going to restart forever: task %q failed: exit code %d", id, id, code),
		})(s)
	}
}

func TestKillIsNamed(t *testing.T) {
	const ago = 3 * time.Minute
	saved := func(change func(*cluster.Node)) *cluster.Snapshot {
		return edited(snapshot(t, "../causes/talos-kills-the-kube-apiserver"), snap.EditNode(1, change))
	}
	expectOutput(t, "kube-apiserver is down", saved(func(*cluster.Node) {}),
		`^  fail apiserver-ready[^\n]*OOM controller of Talos.*restart count is 16.*4.8 GiB of 7.6 GiB.*SIGKILL.*Add memory.*CRDs`, "logs -k")
	expectOutput(t, "kube-apiserver runs between kills", saved(func(n *cluster.Node) {
		n.StaticPod.Value.Ready, n.StaticPod.Value.StartedAt = true, n.StaticPod.Value.Ended.At.Add(10*time.Second)
		n.APIServer.Value, n.Stage.Value = snap.APIServerResponse(1, 200), cluster.Stage{Stage: "running", Ready: true}
	}), `apiserver-ready[^\n]*OOM controller of Talos.*Add memory`, "liveness")
	expectOutput(t, "Talos killed another pod", saved(func(n *cluster.Node) {
		n.StaticPod.Value.Ended.At = n.StaticPod.Value.Ended.At.Add(-100 * time.Second)
	}), "logs -k", "OOM controller")
	expectOutput(t, "kube-apiserver exits with an error", saved(func(n *cluster.Node) { n.StaticPod.Value.Ended.ExitCode = 1 }), "logs -k", "OOM controller")

	schedulerKilled := snap.EditNode(3, func(n *cluster.Node) {
		n.Stage = cluster.Got(cluster.Stage{Stage: "running", Unmet: []string{"staticPods: kube-system/kube-scheduler-cp-3 not ready"}})
		ended := cluster.ContainerEnd{Reason: "Error", ExitCode: 137, StartedAt: snap.TestTime.Add(-ago - time.Second), At: snap.TestTime.Add(-ago)}
		n.StaticPods = cluster.Got([]cluster.StaticPod{{Name: "kube-scheduler", Status: cluster.APIServerPod{Phase: "Running", Restarts: 4, Ended: ended}}})
	})
	dmesg := "user: warning: [" + snap.TestTime.Add(-ago).Format(time.RFC3339Nano) + `]: [talos] Sending SIGKILL to cgroup ` +
		`{"component": "controller-runtime", "controller": "runtime.OOMController", "cgroup": "/sys/fs/cgroup/kubepods/burstable/pod77f06c5c"}`
	digest := logline.Digest(logline.Source{Name: cluster.KernelLog}, dmesg)
	expectOutput(t, "kube-scheduler", snap.Healthy(3, schedulerKilled, snap.AddLogGroups(3, cluster.KernelLog, digest.Groups...)),
		`kube-scheduler on cp-3 is not ready, because the OOM controller of Talos killed it.*SIGKILL.*Add memory`, "logs -k")
	for _, id := range []string{"etcd", "kubelet"} {
		expectOutput(t, id+" on a node without memory", snap.Healthy(3, serviceExits(id, 137, ago), kernelLogs(kernelKill(id), ago)),
			`ran out of memory.*GiB available.*the kernel killed it.*Killed process 7.*Add memory`, "dmesg")
		expectOutput(t, id+" at its limit", snap.Healthy(3, serviceExits(id, 137, ago), kernelLogs("Memory cgroup out of memory: Killed process 7 ("+id+")", ago)),
			`the kernel killed it at its memory limit.*Memory cgroup.*Raise the memory limit`, "Add memory|ran out")
	}
}

func TestResourceFaultKeepsTheEvidence(t *testing.T) {
	lowMemory, killed := snap.SetAvailableMemory(3, 150), serviceExits("etcd", 137, time.Second)
	for _, line := range []string{kernelKill("etcd"), kernelKill("kubelet"), talosKill} {
		expectOutput(t, line, snap.Healthy(3, lowMemory, killed, kernelLogs(line, time.Second)),
			`^  fail memory-available.*etcd is not running.*log [^\n]*(Killed process 7|SIGKILL)`, "logs etcd")
	}
	expectOutput(t, "the service's error", snap.Healthy(3, lowMemory, snap.EtcdStopped(3), snap.EtcdError(3, "runtime: out of memory")),
		`^  fail memory-available[^\n]*\n[^\n]*"runtime: out of memory"`, "logs etcd")
	expectOutput(t, "a full disk",
		snap.Healthy(3, snap.SetEphemeralSpace(3, 100_000, 1), snap.EtcdStopped(3), snap.EtcdError(3, "failed to commit tx: no space left on device")),
		`^  fail disk-space[^\n]*\n[^\n]*"failed to commit tx: no space left on device"`, "logs etcd")
}

func TestOneOldLineIsNoCause(t *testing.T) {
	expectOutput(t, "slow sync", snapshot(t, "../causes/one-slow-sync"), `^  fail kubelet-runs.*note [^\n]*slow disk sync.*1.238`, "disk on cp-1 is slow")
	expectOutput(t, "OOM kill", snap.Healthy(3, serviceExits("kubelet", 1, time.Second), kernelLogs(kernelKill("kube-scheduler"), 5*time.Minute)),
		`^  fail kubelet-runs.*warn memory-available.*kube-scheduler`, "same time")
	notReady := snap.SetStage(3, cluster.Stage{Stage: "running", Unmet: []string{"services: etcd not running, kubelet not running"}})
	bothExit := []snap.Change{notReady, serviceExits("etcd", 1, time.Second), serviceExits("kubelet", 1, time.Second)}
	expectOutput(t, "disk error", snap.Healthy(3, append(bothExit, kernelLogs("I/O error, dev sdb, sector 8", 20*time.Hour))...),
		`fail kubelet-runs.*warn nodes-up[^\n]*disk error`, "fail nodes-up")
}
