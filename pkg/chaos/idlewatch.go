package chaos

import (
	"cmp"
	"slices"
	"time"

	"github.com/vipctl/vipctl/pkg/outage"
)

// WatchStall is the period in which an idle Kubernetes watch through the VIP could not receive events. The
// client of an idle watch sends nothing, so it detects a dead connection only through an HTTP/2 ping or a reset.
type WatchStall struct {
	// State is outage.Closed if the watch was reopened, outage.Open if the drill ended first, and outage.None
	// if neither the watch nor the VIP was disrupted. It is outage.Inconclusive if the stall is unknown.
	State outage.State
	// Start and End are relative to the start of the run, and are set only if State is Closed or Open. If State
	// is Open, End is the end of the drill.
	Start, End time.Duration
	// Reason explains an Inconclusive state.
	Reason string
}

// measureWatchStall evaluates the events of the idle watch. observed holds all events of the drill, including
// those before the fault. The probes and the timeline in o must be complete.
func measureWatchStall(o Outcome, observed []Moment) WatchStall {
	if !wasWatchOpenAt(o.FaultAt, observed) {
		reason := cmp.Or(o.Unwatched[WatchOpen], "no watch was open at the time of the fault")
		return WatchStall{State: outage.Inconclusive, Reason: reason}
	}
	downtime := o.Record().Downtime()
	if o.describeUnobserved() != "" {
		return WatchStall{State: outage.Inconclusive, Reason: "the VIP was not observed throughout"}
	}

	var stalls outage.Spans
	for _, m := range o.Moments {
		if m.What == WatchEnded {
			stalls = append(stalls, outage.Span{From: m.At, To: o.watchReopenTime(m.At)})
		}
	}
	if disrupted := o.vipDisruptionTime(); disrupted > 0 {
		// A watch that was reopened before the VIP left a node is connected to that node, and stalls again.
		reopened := o.watchReopenTime(max(disrupted, repeatedMoveTime(o.Moments)))
		mayHaveSurvived := reopened == o.EndAt && wasWatchOpenAt(o.EndAt, observed) && !o.brokeConnections()
		if !mayHaveSurvived {
			stalls = append(stalls, outage.Span{From: disrupted, To: reopened})
		}
	}
	longest := outage.Union(stalls).Longest()
	switch {
	case len(stalls) == 0 && (downtime.Value > 0 || downtime.Open || Moved(o.Moments) > 0):
		return WatchStall{State: outage.Inconclusive, Reason: "the VIP was disrupted, but the connection may have survived"}
	case len(stalls) == 0:
		return WatchStall{State: outage.None}
	case longest.To == o.EndAt:
		return WatchStall{State: outage.Open, Start: longest.From, End: longest.To}
	default:
		return WatchStall{State: outage.Closed, Start: longest.From, End: longest.To}
	}
}

// watchReopenTime returns when the watch was first opened at or after the given time, or else the end of the drill.
func (o Outcome) watchReopenTime(after time.Duration) time.Duration {
	for _, m := range o.Moments {
		if m.What == WatchOpen && m.At >= after {
			return m.At
		}
	}
	return o.EndAt
}

// wasWatchOpenAt reports whether the client considered the watch open at the given time.
func wasWatchOpenAt(at time.Duration, observed []Moment) bool {
	for _, m := range slices.Backward(observed) {
		if m.At <= at && (m.What == WatchOpen || m.What == WatchEnded) {
			return m.What == WatchOpen
		}
	}
	return false
}

// vipDisruptionTime returns the time of the first sign that the VIP left its owner, or 0 if there is no such sign. A refused
// connection is no such sign, because a kube-apiserver serves its watches for 30s after it has closed its port.
func (o Outcome) vipDisruptionTime() time.Duration {
	disrupted := earliest(firstEventTime(o.Moments, AddressGone, o.Owner), Moved(o.Moments))
	tcp, _ := vipProbes(o.Probes)
	samples, _ := excludePacketLoss(countRefusalsAsResponses(tcp.Samples), 0)
	for _, s := range samples {
		isDuringOutage := len(tcp.Record.Down.Within(outage.Span{From: s.Sent, To: s.Done})) > 0
		if isDuringOutage && !s.Suspect && s.Result != outage.OK {
			return earliest(disrupted, max(s.Sent, o.FaultAt))
		}
	}
	return disrupted
}

// repeatedMoveTime returns the earliest time at which the last owner may have acquired the VIP, or 0 if the VIP
// moved at most once. It allows for the delay with which the Talos API reports an address.
func repeatedMoveTime(moments []Moment) time.Duration {
	moves := slices.DeleteFunc(slices.Clone(moments), func(m Moment) bool { return m.What != AddressAdded })
	if len(moves) < 2 {
		return 0
	}
	return moves[len(moves)-1].At - outage.Apart
}

// brokeConnections reports whether the connections to the original VIP owner are certain to be dead.
func (o Outcome) brokeConnections() bool {
	tcp, _ := vipProbes(o.Probes)
	moved := o.NewOwner != "" && o.NewOwner != o.Owner
	ownerRebooted := o.Mode.Reboots && o.Target == o.Owner && o.AckAt > 0
	return moved || ownerRebooted || tcp.State == outage.Open
}

// earliest returns the earlier of two times. A time of 0 is unset.
func earliest(a, b time.Duration) time.Duration {
	if a == 0 || b == 0 {
		return max(a, b)
	}
	return min(a, b)
}
