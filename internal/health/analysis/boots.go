package analysis

import (
	"cmp"
	"strings"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// bootLimit is how long after a boot all services must run, or Talos reboots (BootTimeout in v1.14.1 pkg/machinery/constants).
const bootLimit = 70 * time.Minute

// HoldsBoot says which services keep a node from the end of its boot though etcd and the kubelet run, "" if none does, and
// how long is left until Talos reboots it.
func (s *Nodes) HoldsBoot(n *cluster.Node) (which string, left time.Duration) {
	for _, service := range Held(n) {
		if n.Stage.Value.Stage != "booting" || !n.BootTime.Known() || s.IsStarting(n) || service.ID == "etcd" || service.ID == "kubelet" {
			return "", 0
		}
		which = strings.TrimPrefix(which+"; "+service.ID+": "+cmp.Or(Reason(service), service.State), "; ")
		left = bootLimit - s.TakenAt.Sub(n.BootTime.Value)
	}
	return which, left
}

// Stopping returns when a node began to stop its services, and the ID of a service that is still stopping. The time is
// zero if no service has been told to stop. Talos stops the kubelet first.
func Stopping(n *cluster.Node) (since time.Time, stuckService string) {
	for _, s := range n.Services.Value {
		stops := s.State == "Stopping"
		isOnItsWay := stops || s.ID == "kubelet" && s.State == "Finished"
		if !isOnItsWay || s.Since.IsZero() {
			continue
		}
		if since.IsZero() || s.Since.Before(since) {
			since = s.Since
		}
		if stops {
			stuckService = s.ID
		}
	}
	return since, stuckService
}

// justBootedLimit is how long a node should have been up before another one goes down, in case it is about to fail
// again.
const justBootedLimit = time.Minute

// JustBooted are the other nodes that have only been up for a short time, unless all have.
func (s *Nodes) JustBooted(but string) []string {
	names := s.NamesOf(func(n *cluster.Node) bool { return n.Name != but && s.HasBootedWithin(justBootedLimit, n) })
	if len(names) >= len(s.nodes)-1 {
		return nil
	}
	return names
}

// IsStarting reports whether a node has just booted. Talos calls it booting until its services have started once (v1.13.9).
func (s *Nodes) IsStarting(n *cluster.Node) bool {
	return n.Stage.Value.Stage == "booting" && s.HasBootedWithin(StartingLimit, n)
}

// HasBootedWithin reports whether a node booted less than that long ago.
func (s *Nodes) HasBootedWithin(limit time.Duration, n *cluster.Node) bool {
	booted, known := n.BootTime.Get()
	return known && s.TakenAt.Sub(booted) < limit
}

// HasCrashed reports whether the last boot of a node was not ordered, and how long ago it was. Containers that the
// container runtime finds gone when it starts were running until the kernel stopped or the power failed: an ordered
// reboot ends them first, and an upgrade removes them.
func (s *Nodes) HasCrashed(n *cluster.Node) (ago time.Duration, crashed bool) {
	last := n.StaticPod.Value.Ended
	booted, known := n.BootTime.Get()
	ago = s.TakenAt.Sub(booted)
	return ago, known && last.Reason == "Unknown" && !last.At.Before(n.Kernel.Value.BootedAt) && !n.Drilled
}

// WasShutDown reports whether a node ended its containers in good order before its last boot, and how long ago. Neither drills nor
// rolls did it.
func (s *Nodes) WasShutDown(n *cluster.Node) (ago time.Duration, ordered bool) {
	last, booted := n.StaticPod.Value.Ended, n.Kernel.Value.BootedAt
	return s.Ago(n, last.At), last.Reason == "Completed" && !booted.IsZero() && last.At.Before(booted) && !n.Drilled
}
