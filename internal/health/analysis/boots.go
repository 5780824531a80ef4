package analysis

import (
	"cmp"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/util/text"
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

// CrashedSoon is for a node that crashed within a day of the previous boot, and not for the first time since it got its release:
// an upgrade creates new containers. It says how long ago that was, and how long the node had run; zero if there is no such crash.
func (s *Nodes) CrashedSoon(n *cluster.Node) (ago, ran time.Duration) {
	restarts, last := n.StaticPod.Value.Restarts, n.StaticPod.Value.Ended
	ran = last.At.Sub(last.StartedAt)
	if ago, crashed := s.HasCrashed(n); crashed && restarts > 1 && max(ago, ran) < 24*time.Hour {
		return ago, ran
	}
	return 0, 0
}

// LastCrash is for a node that crashed and may soon crash again: how long ago that was, how long after the previous
// boot, and how long the node should run before others go down; "" if there is no such crash. A node that often crashes
// can run for hours in between.
func (s *Nodes) LastCrash(n *cluster.Node) (ago time.Duration, after, until string) {
	restarts, last := n.StaticPod.Value.Restarts, n.StaticPod.Value.Ended
	ran := last.At.Sub(last.StartedAt)
	ago, crashed := s.HasCrashed(n)
	held, _ := s.HoldsBoot(n)
	startsLess := func(other *cluster.Node) bool { return other.StaticPod.Value.Restarts+ManyRestarts < restarts }
	switch {
	case !crashed, held != "": // then the reason is known
	case restarts > 1 && max(ago, ran) < QuietAfterFailure:
		return ago, "within minutes of", "ten minutes"
	case ran < 24*time.Hour && ago < 2*ran && s.Count(startsLess) > 0: // reboots for an upgrade are alike
		return ago, text.Roughly(ran) + " after", text.Roughly(2 * ran)
	}
	return ago, "", ""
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
