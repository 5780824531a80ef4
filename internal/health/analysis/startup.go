package analysis

import (
	"fmt"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// RecentStart returns a sentence about the last start or change that the pods of a node may still be completing, and the
// time since then. The sentence is "" if there is no such start within StartingLimit, or if a component has failed.
func (s *Nodes) RecentStart(n *cluster.Node) (description string, ago time.Duration) {
	if len(n.Digests) == 0 { // only the logs distinguish a normal start from one that fails
		return "", 0
	}
	last, ago := "", StartingLimit
	consider := func(event string, at time.Time) {
		if since := s.Clocks.Since(n, at); at.After(bootCompletedAt(n)) && since < ago {
			last, ago = event, since
		}
	}
	for _, id := range []string{"etcd", "kubelet"} {
		if service := Service(n, id); service.State == cluster.ServiceRunning {
			consider("the "+id+" service started", service.Since)
		}
	}
	if last == "" && n.StaticPod.Reason == cluster.Absent { // Talos renders the static pods only after etcd is healthy
		consider("etcd regained quorum", s.quorumStartedAt())
	}
	if s.APIServers.IsServing(n) { // the kubelet and the other pods retry with a backoff
		consider("the kube-apiserver started", n.StaticPod.Value.StartedAt)
	}
	for _, pod := range n.StaticPods.Value {
		consider("the configuration of the "+pod.Name+" changed", pod.ChangedAt)
	}
	for _, digest := range n.Digests {
		if last == "" && digest.Log == "kube-apiserver" && n.StaticPod.Value.Phase == cluster.PodPending {
			consider("the kube-apiserver pod is being replaced, and last logged", digest.To)
		}
	}
	if last == "" || s.hasFailedComponent(n) {
		return "", 0
	}
	ago = max(0, ago)
	return fmt.Sprintf("On %s, %s %s ago.", n.Name, last, text.ApproximateDuration(ago.Round(time.Second))), ago
}

// IsCompletingStart reports whether RecentStart finds a start.
func (s *Nodes) IsCompletingStart(n *cluster.Node) bool {
	description, _ := s.RecentStart(n)
	return description != ""
}

// LastAPIServerChange returns the last event after which Talos starts a new kube-apiserver, by the node's clock. It returns
// the zero time if the pod's manifest is unknown.
func LastAPIServerChange(n *cluster.Node) time.Time {
	if !n.StaticPods.Known() {
		return time.Time{}
	}
	changes := []time.Time{Service(n, "etcd").Since, Service(n, "kubelet").Since, StaticPod(n, "kube-apiserver").ChangedAt}
	return slices.MaxFunc(changes, time.Time.Compare)
}

// StaticPod returns the node's static pod with the given name, or the zero value.
func StaticPod(n *cluster.Node, name string) cluster.StaticPod {
	for _, pod := range n.StaticPods.Value {
		if pod.Name == name {
			return pod
		}
	}
	return cluster.StaticPod{}
}

// bootCompletedAt returns when Talos first reported the node as ready with its current kube-apiserver, or the zero time.
func bootCompletedAt(n *cluster.Node) time.Time {
	started := n.StaticPod.Value.StartedAt
	for _, digest := range n.Digests {
		if digest.Log == cluster.KernelLog && !started.IsZero() && digest.ReadyAt.After(started) {
			return digest.ReadyAt
		}
	}
	return time.Time{}
}

// hasFailedComponent reports whether a component is crash-looping, or a pod was OOM-killed or rejected.
func (s *Nodes) hasFailedComponent(n *cluster.Node) bool {
	for _, pod := range n.StaticPods.Value {
		wasKilled := pod.Status.Ended.Reason == cluster.ContainerOOMKilled && pod.Status.Ended.At.After(pod.ChangedAt)
		if !pod.Status.Ready && (wasKilled || pod.Status.Message != "") {
			return true
		}
	}
	return s.CrashLoopingComponent(n) != "" || s.HasPodCrashedRecently(n, n.StaticPod.Value)
}

// quorumStartedAt returns when the running etcd members first were enough for quorum, or the zero time.
func (s *Nodes) quorumStartedAt() time.Time {
	var starts []time.Time
	for _, n := range s.nodes {
		if service := Service(n, "etcd"); service.State == cluster.ServiceRunning {
			starts = append(starts, service.Since)
		}
	}
	slices.SortFunc(starts, time.Time.Compare)
	if size := quorum.Size(len(s.nodes)); s.hasLeader && size <= len(starts) {
		return starts[size-1]
	}
	return time.Time{}
}
