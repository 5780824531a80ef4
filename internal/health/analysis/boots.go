package analysis

import (
	"cmp"
	"strings"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// Boots analyzes when and why the nodes last booted.
type Boots struct {
	cluster *Nodes
}

// bootLimit is the time after a boot within which all services must be running, or Talos reboots the node
// (BootTimeout in v1.14.1 pkg/machinery/constants).
const bootLimit = 70 * time.Minute

// DescribeBlockingServices describes the services other than etcd and the kubelet that keep a node from finishing its boot, and
// returns the time left until Talos reboots the node. The description is "" if there are no such services.
func (b *Boots) DescribeBlockingServices(n *cluster.Node) (which string, left time.Duration) {
	var blocking []string
	for _, service := range FailingServices(n) {
		if n.Stage.Value.Stage != cluster.StageBooting || !n.BootTime.Known() || b.IsStarting(n) || service.ID == "etcd" || service.ID == "kubelet" {
			return "", 0
		}
		state := service.State
		if state == cluster.ServiceRunning {
			state = "unhealthy"
		}
		blocking = append(blocking, service.ID+": "+cmp.Or(FailureMessage(service), state))
		left = bootLimit - b.cluster.TakenAt.Sub(n.BootTime.Value)
	}
	return strings.Join(blocking, "; "), left
}

// ShutdownLimit is how long a node can take to go down. Its pods have minutes to terminate.
const ShutdownLimit = 10 * time.Minute

// StoppingSince returns the time at which a node began to stop its services, and the ID of a service that is
// still stopping. Both are zero if the node is not stopping. The kubelet stops first.
func StoppingSince(n *cluster.Node) (since time.Time, stuckService string) {
	for _, s := range n.Services.Value {
		isStopping := s.State == cluster.ServiceStopping
		isPartOfShutdown := isStopping || (s.ID == "kubelet" && s.State == cluster.ServiceFinished)
		if !isPartOfShutdown || s.Since.IsZero() {
			continue
		}
		if since.IsZero() || s.Since.Before(since) {
			since = s.Since
		}
		if isStopping {
			stuckService = s.ID
		}
	}
	return since, stuckService
}

// IsInTransition reports whether a node has just booted, is waiting for time sync or the network, or is going down.
func (b *Boots) IsInTransition(n *cluster.Node) bool {
	return StartupCondition(n) != nil || IsShuttingDown(n) || b.IsStarting(n)
}

// StartupCondition returns the unmet condition that keeps Talos from starting services, or nil if there is none.
// The network comes first, because time sync needs it (v1.13.9
// internal/app/machined/pkg/controllers/runtime/machine_status.go).
func StartupCondition(n *cluster.Node) *cluster.Condition {
	for _, name := range []cluster.ConditionName{cluster.ConditionNetwork, cluster.ConditionTime} {
		for _, unmet := range n.Stage.Value.Conditions() {
			if unmet.Name == name && !LacksOnlyDefaultRoute(n) {
				return &unmet
			}
		}
	}
	return nil
}

// justBootedLimit is the uptime that a node should have before another node goes down. A node that has just
// booted may be about to fail again.
const justBootedLimit = time.Minute

// RecentlyBootedNodes returns the nodes, other than the given node, that booted within the last minute. It returns nil if
// all of them did.
func (b *Boots) RecentlyBootedNodes(except string) []string {
	names := b.cluster.NamesMatching(func(n *cluster.Node) bool { return n.Name != except && b.HasBootedWithin(justBootedLimit, n) })
	if len(names) >= len(b.cluster.nodes)-1 {
		return nil
	}
	return names
}

// IsStarting reports whether a node has just booted. Talos reports the stage "booting" until its services have started
// once (v1.13.9).
func (b *Boots) IsStarting(n *cluster.Node) bool {
	return n.Stage.Value.Stage == cluster.StageBooting && b.HasBootedWithin(StartingLimit, n)
}

// HasBootedWithin reports whether the node's uptime is known to be below the limit.
func (b *Boots) HasBootedWithin(limit time.Duration, n *cluster.Node) bool {
	booted, known := n.BootTime.Get()
	return known && b.cluster.TakenAt.Sub(booted) < limit
}

// LastCrash returns the node's uptime, and whether its last boot followed a crash or power loss. The container runtime
// then finds that containers have disappeared. A graceful reboot stops the containers first, and an upgrade removes
// them.
func (b *Boots) LastCrash(n *cluster.Node) (ago time.Duration, crashed bool) {
	last := n.StaticPod.Value.Ended
	booted, known := n.BootTime.Get()
	ago = b.cluster.TakenAt.Sub(booted)
	return ago, known && last.Reason == cluster.ContainerUnknown && !last.At.Before(n.Kernel.Value.BootedAt) && !n.Drilled
}

// LastGracefulShutdown reports whether the node shut down gracefully before its last boot, and how long ago. Reboots by drills
// and rolls do not count.
func (b *Boots) LastGracefulShutdown(n *cluster.Node) (ago time.Duration, ordered bool) {
	last, booted := n.StaticPod.Value.Ended, n.Kernel.Value.BootedAt
	return b.cluster.Clocks.Since(n, last.At), last.Reason == cluster.ContainerCompleted && !booted.IsZero() && last.At.Before(booted) && !n.Drilled
}
