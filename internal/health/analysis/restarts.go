package analysis

import (
	"fmt"
	"slices"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// IsKubeletHealthy reports whether the kubelet is running and has passed its health check.
func IsKubeletHealthy(n *cluster.Node) bool {
	kubelet := Service(n, "kubelet")
	return kubelet.State == cluster.ServiceRunning && kubelet.Healthy
}

// IsShuttingDown reports whether Talos is rebooting, upgrading, resetting or shutting down the node.
func IsShuttingDown(n *cluster.Node) bool {
	return slices.Contains(shutdownStages, n.Stage.Value.Stage)
}

// IsPodOutdated reports whether the kubelet has started no container since the pod's manifest changed. The old
// container stays ready until the kubelet next polls the manifests.
func IsPodOutdated(pod cluster.StaticPod) bool {
	changedAt := pod.ChangedAt.Truncate(time.Second) // the precision of a pod status
	return pod.Status.StartedAt.Before(changedAt) && pod.Status.Ended.StartedAt.Before(changedAt)
}

// LastPlannedRestart returns when a node last booted, or its kubelet or kube-apiserver was restarted on purpose.
func LastPlannedRestart(n *cluster.Node) time.Time {
	restarts := []time.Time{n.BootTime.Value}
	for _, pod := range n.StaticPods.Value {
		if pod.Name == "kube-apiserver" {
			restarts = append(restarts, pod.ChangedAt)
		}
	}
	kubelet := Service(n, "kubelet")
	precedesStart := func(exit time.Time) bool { return kubelet.Since.Sub(exit).Abs() < time.Minute }
	if !slices.ContainsFunc(kubelet.EndedAt.List(), precedesStart) {
		restarts = append(restarts, kubelet.Since)
	}
	return slices.MaxFunc(restarts, time.Time.Compare)
}

// RecentExits returns the number of unexpected exits of a service in the last minute.
func (s *Nodes) RecentExits(n *cluster.Node, service cluster.Service) int {
	return len(slices.DeleteFunc(service.EndedAt.List(), func(at time.Time) bool { return s.Clocks.Since(n, at) > time.Minute }))
}

// KeepsExiting reports whether a service has exited repeatedly, and has not become healthy since.
func (s *Nodes) KeepsExiting(n *cluster.Node, service cluster.Service) bool {
	return s.RecentExits(n, service) >= CrashLoopRestarts && (service.State != cluster.ServiceRunning || !service.Healthy)
}

// CrashLoopingComponent returns a core service or static pod that is down after exiting repeatedly, or "" if there is none.
func (s *Nodes) CrashLoopingComponent(n *cluster.Node) string {
	for _, id := range []string{"etcd", "kubelet"} {
		if s.KeepsExiting(n, Service(n, id)) {
			return id
		}
	}
	for _, pod := range n.StaticPods.Value {
		// The restart count survives a reboot.
		ended := pod.Status.Ended
		hasCrashed := ended.ExitCode != 0 && ended.StartedAt.After(n.Kernel.Value.BootedAt) && pod.Status.Restarts > 1
		isDown := !s.APIServers.IsServing(n)
		if pod.Name != "kube-apiserver" {
			// The other pods exit while the kube-apiserver restarts, and their backoff can outlast that restart by minutes.
			hadAPIServer := n.StaticPod.Value.Ready && ended.StartedAt.After(n.StaticPod.Value.StartedAt.Add(apiServerStartup))
			isDown = hadAPIServer && s.APIServers.IsServing(n) && !pod.Status.Ready
		}
		if hasCrashed && isDown && !IsPodOutdated(pod) {
			return pod.Name
		}
	}
	return ""
}

// DescribePod returns a sentence with what the kubelet reports about a failed pod, or "" if that adds nothing.
func (s *Nodes) DescribePod(n *cluster.Node, pod cluster.APIServerPod) string {
	switch {
	case pod.Phase == cluster.PodPending, pod.Phase == cluster.PodFailed:
		return "The pod is in the phase " + pod.Phase + "."
	case s.HasPodCrashedRecently(n, pod):
		return fmt.Sprintf("The container has restarted %d times, and last exited with code %d (%s).", pod.Restarts, pod.Ended.ExitCode, pod.Ended.Reason)
	case pod != (cluster.APIServerPod{}) && !pod.Ready:
		return "The pod is not ready."
	default:
		return ""
	}
}

// HasPodCrashedRecently reports whether a pod has restarted repeatedly, and failed again recently.
func (s *Nodes) HasPodCrashedRecently(n *cluster.Node, pod cluster.APIServerPod) bool {
	hasFailed := slices.Contains([]string{cluster.ContainerError, cluster.ContainerOOMKilled, cluster.ContainerStartError}, pod.Ended.Reason)
	return hasFailed && pod.Restarts > 1 && s.Clocks.Since(n, pod.Ended.At) < CrashLoopWindow
}

// HasExitedAtStart reports whether a pod exited too soon after its start to have lost a lease or failed a probe.
func HasExitedAtStart(pod cluster.APIServerPod) bool {
	const renewDeadline = 10 * time.Second // the default of --leader-elect-renew-deadline
	return pod.Ended.Reason == cluster.ContainerError && pod.Ended.At.Sub(pod.Ended.StartedAt) < renewDeadline
}
