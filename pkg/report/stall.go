package report

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/vipctl/vipctl/internal/downtime"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/outage"
)

// WatchStall is the time for which an idle Kubernetes watch through the VIP could not receive events.
type WatchStall struct {
	// State is "closed" if the watch recovered, "open" if the drill ended first, "none" if neither the watch nor
	// the VIP was disrupted, and "inconclusive" if the stall is unknown.
	State string `json:"state" jsonschema:"enum=none,enum=closed,enum=open,enum=inconclusive"`
	// Seconds is the duration of the stall. It is 0 if State is none, and null if State is open or inconclusive.
	Seconds *float64 `json:"seconds" jsonschema:"nullable"`
	// LowerSeconds is a lower bound of the duration.
	LowerSeconds float64 `json:"lowerSeconds"`
	// FromAtSeconds is the start of the stall. It is omitted unless State is closed or open.
	FromAtSeconds *float64 `json:"fromAtSeconds,omitempty"`
	// Reason explains why the stall is unknown.
	Reason string `json:"reason,omitempty"`
}

// newWatchStall converts the idle watch of an outcome. It returns nil if the drill did not evaluate the watch.
func newWatchStall(o chaos.Outcome) *WatchStall {
	measured := o.IdleWatch
	if measured.State == "" {
		return nil
	}
	w := &WatchStall{State: string(measured.State), Reason: measured.Reason}
	duration := measured.End - measured.Start
	if measured.State == outage.Closed || measured.State == outage.None {
		w.Seconds = new(duration.Seconds())
	}
	if measured.State == outage.Closed || measured.State == outage.Open {
		w.FromAtSeconds = new((measured.Start - o.FaultAt).Seconds())
		w.LowerSeconds = max(0, duration-o.Resolution).Seconds() // the start is only as exact as the probes
	}
	return w
}

// hasState reports whether the watch was evaluated and has the given state.
func (w *WatchStall) hasState(state outage.State) bool { return w != nil && w.State == string(state) }

// idleWatchStall returns the stall of the idle watch, which may be unknown.
func (d Drill) idleWatchStall() downtime.Duration {
	switch w := d.IdleWatch; {
	case w.hasState(outage.Open):
		return downtime.AtLeast(toDuration(w.LowerSeconds))
	case w != nil && w.Seconds != nil:
		return downtime.Estimate(toDuration(*w.Seconds))
	default:
		return downtime.AtLeast(0)
	}
}

// busyConnectionStall returns the stall of the busy connection, which may be unknown.
func (d Drill) busyConnectionStall() downtime.Duration {
	return cmp.Or(d.findProbe(chaos.Reused), &Probe{}).Outage.duration()
}

// formatIdleWatch returns the downtime of idle watches for the table of clients.
func (d Drill) formatIdleWatch() string {
	idle := d.idleWatchStall()
	switch {
	case d.IdleWatch == nil:
		return "not measured"
	case d.IdleWatch.hasState(outage.Inconclusive):
		return "unknown (" + d.IdleWatch.Reason + ")"
	case d.IdleWatch.hasState(outage.None):
		return "not interrupted"
	case d.IdleWatch.hasState(outage.Open):
		return idle.String() + " (still stalled when the drill ended)"
	default:
		return idle.String()
	}
}

// formatLongestStall formats the longest stall of one kind of client. An unknown stall may have been the longest.
func formatLongestStall(drills []Drill, stallOf func(Drill) downtime.Duration) string {
	stalls := durationsOf(drills, stallOf)
	if len(stalls) == 0 || downtime.Longest(stalls).IsUnknown() {
		return "not measured"
	}
	return downtime.Longest(stalls).String()
}

// idleWatchHint explains how to measure the whole stall if a drill that passed ended before its idle watch
// recovered. It returns nil otherwise.
func (r *DrillReport) idleWatchHint() []string {
	const sufficientSettleSeconds = 50 // client-go detects a dead connection within 45s
	endedEarly := func(d Drill) bool { return d.Result == chaos.ResultPass && d.IdleWatch.hasState(outage.Open) }
	isSettleSufficient := r.Probing != nil && r.Probing.SettleSeconds >= sufficientSettleSeconds
	if r.Roll != nil || isSettleSufficient || !slices.ContainsFunc(r.Drills, endedEarly) {
		return nil
	}
	return []string{fmt.Sprintf("To measure how long idle watches stall, rerun failover-test with --settle %ds.", sufficientSettleSeconds)}
}
