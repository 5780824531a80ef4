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
