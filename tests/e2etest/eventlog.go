//go:build linux

package e2etest

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/pkg/report"
)

// These tolerances cover the imprecision of the lab's event log.
const (
	EarlyTolerance = 200 * time.Millisecond
	LateTolerance  = 1500 * time.Millisecond
)

// VerifyAgainstEventLog compares the drills of a report with the lab's event log, except drills without a
// fault or a recovery. The actual outage lasts from the loss of the address until the new owner first accepts
// a connection. It must be within the reported bounds.
func (l *Lab) VerifyAgainstEventLog(doc report.DrillReport) {
	l.T.Helper()
	events := l.EventLog()
	until := time.Duration(doc.Anchor.MonotonicNanoseconds) + doc.FinishedAt.Sub(doc.Anchor.Wall)
	for _, d := range slices.Backward(doc.Drills) {
		switch {
		case d.FaultAt == nil, d.Result == "notWhole", d.Mode == "forfeit": // forfeit moves no VIP
			continue
		case d.Outage != nil && d.Outage.State == "inconclusive": // an inconclusive result cannot be wrong
			until = time.Duration(d.FaultAt.MonotonicNanoseconds)
			continue
		}
		fault := time.Duration(d.FaultAt.MonotonicNanoseconds)
		lost, back, by := ActualOutage(events, d.Mode, d.OldOwner, doc.VIP, fault, until)
		until = fault
		if lost.At == 0 || back == 0 {
			l.T.Errorf("%s: the log has no loss or no return (%+v, %v) after the fault at %v: %v", d.Mode, lost, back, fault, events)
			continue
		}
		longest := (back - lost.At).Seconds()
		shortest := longest - lost.Took.Seconds()
		l.T.Logf("%s (leader %v) %s -> %s: %s, truth %.4fs, predicted %.3g - %.3g s, lost %d, flapping %v", d.Mode, d.OwnerWasEtcdLeader,
			d.OldOwner, d.NewOwner, d.Outage, longest, d.Predicted.LowerSeconds, d.Predicted.UpperSeconds, d.Outage.Lost, d.Outage.Flapping)
		if d.NewOwner != by || d.NewOwner == d.OldOwner {
			l.T.Errorf("%s: owner %q, then %q; in truth then %q", d.Mode, d.OldOwner, d.NewOwner, by)
		}
		if !overlapsBounds(d.Outage, shortest, longest) {
			l.T.Errorf("%s: measured %s; the truth is %.6f to %.6fs (%+v to %v, fault %v), outside its bounds",
				d.Mode, d.Outage, shortest, longest, lost, back, fault)
		}
		if d.Downtime.UpperSeconds != nil && shortest > *d.Downtime.UpperSeconds {
			l.T.Errorf("%s: the downtime is at most %vs; the truth is at least %.6fs", d.Mode, *d.Downtime.UpperSeconds, shortest)
		}
		isEarly := longest < d.Predicted.LowerSeconds-EarlyTolerance.Seconds()
		isLate := longest > d.Predicted.UpperSeconds+LateTolerance.Seconds()
		if isEarly || isLate {
			testenv.TimingErrorf(l.T, "%s: predicted %+v; the truth is %.3fs", d.Mode, d.Predicted, longest)
		}
		if d.Predicted.Basis == "" {
			l.T.Errorf("%s: the prediction %+v has no basis", d.Mode, d.Predicted)
		}
		if want := cmp.Or(l.Resolution, 220*time.Millisecond).Seconds(); d.ResolutionSeconds != want {
			l.T.Errorf("resolution %v s; want %v, an interval and a timeout", d.ResolutionSeconds, want)
		}
	}
}

// overlapsBounds reports whether an outage was measured, and its bounds overlap a range of seconds.
func overlapsBounds(o *report.Outage, shortest, longest float64) bool {
	isMeasured := o.UpperSeconds != nil && o.Seconds != nil
	return isMeasured && longest >= o.LowerSeconds && shortest <= *o.UpperSeconds
}

// ActualOutage returns the event in which the owner lost the VIP, the time of the first response from the next
// owner, and that node. The response can precede AddressAdded, which is recorded only after the kernel has
// added the address.
func ActualOutage(events []truth.Event, mode, owner, vip string, fault, until time.Duration) (lost truth.Event, back time.Duration, by string) {
	loss := truth.AddressRemoved
	if mode == "hard" {
		loss = truth.LinkCut
	}
	firstResponses := map[string]time.Duration{} // each node's first response since it last released the address
	for _, e := range events {
		about := strings.TrimSuffix(e.Detail, "/32") == vip
		switch {
		case e.At < fault || e.At >= until:
		case lost.At == 0 && e.Node == owner && e.Kind == loss:
			lost = e
		case lost.At == 0 || e.Node == owner || !about:
		case e.Kind == truth.AddressAdded: // use the last one, to ignore a node that owned the VIP only briefly
			by = e.Node
		case e.Kind == truth.AddressRemoved:
			delete(firstResponses, e.Node)
		case e.Kind == truth.Answered:
			if _, had := firstResponses[e.Node]; !had {
				firstResponses[e.Node] = e.At
			}
		}
	}
	return lost, firstResponses[by], by
}

// EventsBetween returns the events of one kind in a period.
func (l *Lab) EventsBetween(kind truth.Kind, from, until time.Duration) []truth.Event {
	l.T.Helper()
	return slices.DeleteFunc(l.EventLog(), func(e truth.Event) bool { return e.Kind != kind || e.At <= from || e.At > until })
}

// Acquirers returns the nodes that acquired the VIP after since.
func (l *Lab) Acquirers(since time.Duration) (nodes []string) {
	l.T.Helper()
	for _, e := range l.EventsBetween(truth.AddressAdded, since, truth.Now()) {
		nodes = append(nodes, e.Node)
	}
	return nodes
}
