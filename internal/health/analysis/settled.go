package analysis

import (
	"slices"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// etcdRestartDelay is how long Talos 1.15 may take to stop etcd after a change. Talos acts immediately, but not every
// change requires a restart.
const etcdRestartDelay = 10 * time.Second

// IsRestarting reports whether the node or one of its components is in what may be a normal restart. A node that is not
// restarting has settled, although it may be broken.
func (s *Nodes) IsRestarting(n *cluster.Node) bool {
	if len(s.RestartingComponents(n)) > 0 {
		return true
	}
	if !TalosAPIResponds(n) || s.CrashLoopingComponent(n) != "" {
		return false
	}
	// A refused connection is newer than the pod status. The kubelet restarts a container that has just exited.
	hasJustExited := n.StaticPod.Value.Ready && KubeAPILayerReached(n.APIServer) == HostReached
	isServerStarting := !s.APIServers.IsServing(n) && (hasJustExited || s.APIServers.mayBeStarting(n)) && !IsLocalEtcdFailing(n)
	return isServerStarting || IsShuttingDown(n) || s.Boots.IsStarting(n)
}

// RestartingComponents returns the services and static pods that Talos is restarting or is about to restart, usually
// after a configuration change. Such a component may still look healthy. A restart that is overdue or has ended in a
// crash loop does not count, so every wait for the result to become empty ends.
func (s *Nodes) RestartingComponents(n *cluster.Node) (components []string) {
	crashLooping := s.CrashLoopingComponent(n)
	if !TalosAPIResponds(n) || IsCoreComponent(crashLooping) {
		return nil
	}
	if s.isEtcdAboutToRestart(n) {
		components = append(components, "etcd")
	}
	if s.isRecent(n, Service(n, "kubelet").Since, podReportDelay) && !IsKubeletHealthy(n) {
		components = append(components, "kubelet")
	}
	for _, pod := range n.StaticPods.Value {
		mayBeCrashLooping := crashLooping != "" && !IsCoreComponent(pod.Name)
		if s.isRecent(n, pod.ChangedAt, StartingLimit) && !s.isPodReplaced(n, pod) && !mayBeCrashLooping {
			components = append(components, pod.Name)
		}
	}
	return components
}

// IsCoreComponent reports whether a node requires the component to own a VIP and serve the Kubernetes API.
func IsCoreComponent(name string) bool {
	return slices.Contains([]string{"etcd", "kubelet", "kube-apiserver"}, name)
}

// HasOverdueAPIServerRestart reports whether a kube-apiserver still runs from its old manifest, long after the change.
func (s *Nodes) HasOverdueAPIServerRestart(n *cluster.Node) bool {
	return slices.ContainsFunc(n.StaticPods.Value, func(pod cluster.StaticPod) bool {
		isOverdue := IsPodOutdated(pod) && !s.isRecent(n, pod.ChangedAt, StartingLimit)
		return pod.Name == "kube-apiserver" && pod.Status.Ready && isOverdue
	})
}

func (s *Nodes) isEtcdAboutToRestart(n *cluster.Node) bool {
	etcd, changedAt := Service(n, "etcd"), n.EtcdConfig.Value.ChangedAt
	isOutdated := etcd.State == cluster.ServiceRunning && changedAt.After(etcd.Since)
	return RestartsEtcdOnChange(n) && isOutdated && s.isRecent(n, changedAt, etcdRestartDelay)
}

// isPodReplaced reports whether a pod runs from its current manifest, and works.
func (s *Nodes) isPodReplaced(n *cluster.Node, pod cluster.StaticPod) bool {
	if IsPodOutdated(pod) {
		return false
	}
	if pod.Name != "kube-apiserver" {
		return pod.Status.Ready
	}
	// The pod status lags behind /readyz by up to 15s, and is all there is if a firewall blocks this machine.
	return s.APIServers.IsServing(n) || (IsAPIServerBlocked(n) && pod.Status.Ready)
}

// isRecent reports whether a timestamp of the node is within the limit. A timestamp far in the future predates a step of
// the node's clock.
func (s *Nodes) isRecent(n *cluster.Node, at time.Time, limit time.Duration) bool {
	return !at.IsZero() && s.Clocks.Since(n, at).Abs() < limit
}
