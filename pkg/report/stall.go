package report

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/vipctl/vipctl/internal/util/text"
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

// stall is a stall of a busy connection or an idle watch, prepared for display.
type stall struct {
	seconds      float64
	isLowerBound bool
	text         string
}

func stallOfAtLeast(seconds float64) stall {
	return stall{seconds: seconds, isLowerBound: true, text: text.AtLeast(toDuration(seconds)).String()}
}

// idleWatchStall returns the stall of the idle watch, and reports whether the stall is known.
func (d Drill) idleWatchStall() (stall, bool) {
	switch w := d.IdleWatch; {
	case w.hasState(outage.Open):
		return stallOfAtLeast(w.LowerSeconds), true
	case w != nil && w.Seconds != nil:
		return stall{seconds: *w.Seconds, text: text.Estimate(toDuration(*w.Seconds)).String()}, true
	default:
		return stall{}, false
	}
}

// busyConnectionStall returns the stall of the busy connection, and reports whether the stall is known.
func (d Drill) busyConnectionStall() (stall, bool) {
	p := d.findProbe(chaos.Reused)
	if p == nil || p.Outage == nil {
		return stall{}, false
	}
	switch o := p.Outage; {
	case o.State == string(outage.Inconclusive):
		return stall{}, false
	case o.Seconds == nil || o.UpperSeconds == nil:
		return stallOfAtLeast(o.LowerSeconds), true
	case o.State == string(outage.None):
		return stall{text: o.String()}, true
	default:
		return stall{seconds: *o.Seconds, text: o.String()}, true
	}
}

// formatIdleWatch returns the downtime of idle watches for the table of clients.
func (d Drill) formatIdleWatch() string {
	idle, isKnown := d.idleWatchStall()
	switch {
	case d.IdleWatch == nil:
		return "not measured"
	case !isKnown:
		return "unknown (" + d.IdleWatch.Reason + ")"
	case d.IdleWatch.hasState(outage.None):
		return "not interrupted"
	case idle.isLowerBound:
		return idle.text + " (still stalled when the drill ended)"
	default:
		return idle.text
	}
}

// formatStallStatistics returns the range of the stalls of one type of client in the rounds of a mode.
func (r *DrillReport) formatStallStatistics(mode, client string, stallOf func(Drill) (stall, bool)) []string {
	var stalls []stall
	for _, d := range r.Drills {
		if s, isKnown := stallOf(d); isKnown && d.Mode == mode {
			stalls = append(stalls, s)
		}
	}
	if len(stalls) < 2 || r.Roll != nil { // the steps of a roll disrupt different nodes
		return nil
	}
	return []string{fmt.Sprintf("%s, %s: %d rounds, the shortest stall was %s, the longest %s",
		mode, client, len(stalls), slices.MinFunc(stalls, compareStalls).text, longestStall(stalls).text)}
}

func compareStalls(a, b stall) int { return cmp.Compare(a.seconds, b.seconds) }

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
