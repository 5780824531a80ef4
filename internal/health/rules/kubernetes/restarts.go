package kubernetes

import (
	"fmt"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/evidence"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

var (
	keepsRestarting = diagnosis.Type{
		Check: APIServerID, Restarted: "kube-apiserver", Severity: diagnosis.Warn,
		Needs: diagnosis.APIServerNeeds | diagnosis.LocalAPIServer, Logs: evidence.APIServer,
		Summary:  "the kube-apiserver on {nodes} keeps restarting",
		Evidence: "On {node}, the container has restarted {restarts} times, most recently {ago} ago.",
		Impact:   "While the node owns the VIP, the Kubernetes API is down during each restart.",
	}
	outOfMemory = diagnosis.Type{
		Check: APIServerID, Restarted: "kube-apiserver", Severity: diagnosis.Warn, Breaks: diagnosis.LocalAPIServer, Needs: diagnosis.Machine,
		Supersedes: []*diagnosis.Type{&keepsRestarting, &serverFailed, &portUnreachable},
		Summary:    "the kube-apiserver on {nodes} is being OOM-killed",
		Impact:     "Each OOM kill interrupts the Kubernetes API on that node.",
		Fix: []string{
			"If the machine configuration limits the memory of the kube-apiserver, raise the limit.",
			"Otherwise, check what uses the memory and which requests are frequent, then reduce that load or add memory:",
			diagnosis.ListProcesses,
			countRequests,
		},
	}
	failedEarlier = diagnosis.Type{
		Check: APIServerID, Restarted: "kube-apiserver", Severity: diagnosis.Note,
		Summary:  "the kube-apiserver on {nodes} {event}",
		Evidence: "On {node}, the container last exited {ago} ago with code {exitCode}. Its restart count is {restarts}.",
	}
)

const countRequests = "$ kubectl get --raw /metrics | grep ^apiserver_request_total"

// checkRestarts reports kube-apiservers that are OOM-killed, keep restarting, or did so earlier.
func checkRestarts(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	isAnyDown := d.Nodes.Any(func(n *cluster.Node) bool { return isOOMKilled(d, n) && d.Nodes.APIServers.HasFailed(n) })
	for _, n := range d.Nodes.Each() {
		pod := n.StaticPod.Value
		exitedAgo := d.Nodes.Clocks.Since(n, pod.Ended.At)
		add := func(t *diagnosis.Type) *diagnosis.Symptom {
			return found.Add(t, n.Name).With("restarts", pod.Restarts).With("ago", exitedAgo).With("exitCode", pod.Ended.ExitCode)
		}
		kill := d.LastKill(n, "kube-apiserver")
		switch startedAgo, isRestarting := d.Nodes.APIServers.LastRestart(n); {
		case isOOMKilled(d, n):
			s := add(&outOfMemory)
			describeKill(d, s, kill)
			if isAnyDown {
				s.Severity = diagnosis.Fail
			}
		case isRestarting:
			add(&keepsRestarting).With("ago", startedAgo).CheckForKill("kube-apiserver")
		case kill != nil:
			s := add(&failedEarlier).With("event", "was OOM-killed earlier by "+kill.Killer())
			s.SetKill(kill)
		case pod.Ended.Reason == cluster.ContainerOOMKilled:
			add(&failedEarlier).With("event", "was OOM-killed earlier").Fix = outOfMemory.Fix
		}
	}
}

// isOOMKilled reports whether the node's kube-apiserver is down after an OOM kill, or was killed repeatedly.
func isOOMKilled(d *diagnosis.Diagnosis, n *cluster.Node) bool {
	pod := n.StaticPod.Value
	isRepeated := d.WorstCaseRecurrence(pod.Restarts, d.Nodes.Clocks.ToLocalTime(n, pod.Ended.At)).IsOngoing(d.Snapshot.TakenAt)
	if kill := d.LastKill(n, "kube-apiserver"); kill != nil && pod.Ended.Reason != cluster.ContainerOOMKilled {
		return (!pod.Ready && kill.IsCurrent) || (isRepeated && kill.Line.Count > 1)
	}
	return pod.Ended.Reason == cluster.ContainerOOMKilled && (!pod.Ready || isRepeated)
}

// describeKill adds the evidence to the symptom of an OOM-killed kube-apiserver. kill is nil if only the kubelet reports the kill.
func describeKill(d *diagnosis.Diagnosis, s *diagnosis.Symptom, kill *diagnosis.Kill) {
	n := s.FirstNode()
	s.ShowMemory()
	if kill == nil {
		return
	}
	s.SetKill(kill)
	s.Summary += " by {killer}"
	s.Evidence = failedEarlier.Evidence
	if d.Nodes.APIServers.HasFailed(n) {
		s.With("probe", describeProbe(d.Nodes.APIServers.Probe(n))).Evidence += " Now {probe}."
	}
	s.Fix = []string{"To reduce the memory use of the kube-apiserver, remove unused CRDs and objects, and check which requests are frequent:", countRequests}
}

// DescribeRestartNear describes a restart of the owner's kube-apiserver that can have caused an outage at the given time, or
// returns "" if there was none. The owner "" matches every node. A start soon after the boot or after the start of etcd, which
// waits for the bootstrap, is not a restart.
func DescribeRestartNear(d *diagnosis.Diagnosis, owner string, at time.Time) string {
	restarted := d.Nodes.NamesMatching(func(n *cluster.Node) bool {
		pod := n.StaticPod.Value
		started := d.Nodes.Clocks.ToLocalTime(n, pod.StartedAt)
		followsBoot := !n.BootTime.Known() || started.Sub(n.BootTime.Value) <= analysis.CrashLoopWindow
		followsEtcd := pod.Restarts == 0 && pod.StartedAt.Sub(analysis.Service(n, "etcd").Since).Abs() <= analysis.CrashLoopWindow
		mayBeOwner := owner == "" || owner == n.Name
		return mayBeOwner && pod.Ready && !followsBoot && !followsEtcd && diagnosis.Period{From: started, To: started}.MayExplain(at)
	})
	if len(restarted) == 0 {
		return ""
	}
	if exitCode := d.Nodes.Node(restarted[0]).StaticPod.Value.Ended.ExitCode; exitCode != 0 {
		return fmt.Sprintf("the kube-apiserver on %s exited with code %d and restarted", text.List(restarted), exitCode)
	}
	return fmt.Sprintf("the kube-apiserver on %s restarted without a reboot", text.List(restarted))
}
