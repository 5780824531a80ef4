//go:build linux

package main

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/pkg/report"
)

// These tolerances cover the imprecision of the lab's event log on a busy machine.
const (
	earlyTolerance = 200 * time.Millisecond
	lateTolerance  = 1500 * time.Millisecond
)

// verifyAgainstEventLog compares the drills of a report with the lab's event log, except drills without a
// fault or a recovery. The actual outage lasts from the loss of the address until the new owner first accepts
// a connection. It must be within the reported bounds.
func (l *testLab) verifyAgainstEventLog(doc report.DrillReport) {
	l.t.Helper()
	events := l.events()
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
		lost, back, by := actualOutage(events, d.Mode, d.OldOwner, doc.VIP, fault, until)
		until = fault
		if lost.At == 0 || back == 0 {
			l.t.Errorf("%s: the log has no loss or no return (%+v, %v) after the fault at %v: %v", d.Mode, lost, back, fault, events)
			continue
		}
		longest := (back - lost.At).Seconds()
		shortest := longest - lost.Took.Seconds()
		l.t.Logf("%s (leader %v) %s -> %s: %s, truth %.4fs, predicted %.3g - %.3g s, lost %d, flapping %v", d.Mode, d.OwnerWasEtcdLeader,
			d.OldOwner, d.NewOwner, d.Outage, longest, d.Predicted.LowerSeconds, d.Predicted.UpperSeconds, d.Outage.Lost, d.Outage.Flapping)
		if d.NewOwner != by || d.NewOwner == d.OldOwner {
			l.t.Errorf("%s: owner %q, then %q; in truth then %q", d.Mode, d.OldOwner, d.NewOwner, by)
		}
		if d.Outage.UpperSeconds == nil || d.Outage.Seconds == nil || longest < d.Outage.LowerSeconds || shortest > *d.Outage.UpperSeconds {
			l.t.Errorf("%s: measured %s; the truth is %.6f to %.6fs (%+v to %v, fault %v), outside its bounds",
				d.Mode, d.Outage, shortest, longest, lost, back, fault)
		}
		isEarly := longest < d.Predicted.LowerSeconds-earlyTolerance.Seconds()
		isLate := longest > d.Predicted.UpperSeconds+lateTolerance.Seconds()
		if isEarly || isLate || d.Predicted.Basis == "" {
			l.t.Errorf("%s: predicted %+v; the truth is %.3fs", d.Mode, d.Predicted, longest)
		}
		if want := 0.22; d.ResolutionSeconds != want {
			l.t.Errorf("resolution %v s; want %v, an interval and a timeout", d.ResolutionSeconds, want)
		}
	}
}

// actualOutage returns the event in which the owner lost the VIP, the time of the first response from the next
// owner, and that node. The response can precede AddressAdded, which is recorded only after the kernel has
// added the address.
func actualOutage(events []truth.Event, mode, owner, vip string, fault, until time.Duration) (lost truth.Event, back time.Duration, by string) {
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

func TestActualOutage(t *testing.T) {
	const vip = "10.5.0.50"
	event := func(at time.Duration, node string, kind truth.Kind) truth.Event {
		e := truth.Event{At: at, Node: node, Kind: kind, Detail: vip}
		if kind != truth.Answered {
			e.Detail += "/32"
		}
		return e
	}
	lost := event(10, "cp-2", truth.AddressRemoved)
	for name, tt := range map[string]struct {
		log  []truth.Event
		back time.Duration
		by   string
	}{
		"next owner responds before its address is logged": {[]truth.Event{lost,
			event(14, "cp-1", truth.Answered), event(16, "cp-1", truth.AddressAdded)}, 14, "cp-1"},
		"a transient owner is ignored": {[]truth.Event{lost,
			event(14, "cp-1", truth.AddressAdded), event(15, "cp-1", truth.Answered), event(17, "cp-1", truth.AddressRemoved),
			event(18, "cp-3", truth.AddressAdded), event(19, "cp-3", truth.Answered)}, 19, "cp-3"},
		"a response before the loss is ignored": {[]truth.Event{
			event(9, "cp-1", truth.Answered), lost, event(12, "cp-1", truth.AddressAdded), event(13, "cp-1", truth.Answered)}, 13, "cp-1"},
		"no new owner": {[]truth.Event{lost}, 0, ""},
	} {
		if at, back, by := actualOutage(tt.log, "graceful", "cp-2", vip, 5, 100); at != lost || back != tt.back || by != tt.by {
			t.Errorf("%s: actualOutage = %v, %v, %q; want %v, %v, %q", name, at, back, by, lost, tt.back, tt.by)
		}
	}
}

// ownerSample is a verdict of vipctl owner, with the start and end time of the command.
type ownerSample struct {
	from, to time.Duration
	verdict  string
	owners   []string
}

// pollOwner runs vipctl owner repeatedly until done is closed.
func (l *testLab) pollOwner(done <-chan struct{}) (samples []ownerSample) {
	for {
		select {
		case <-done:
			return samples
		case <-time.After(100 * time.Millisecond):
		}
		from := truth.Now()
		_, doc := l.owner("--timeout", "1500ms")
		v := doc.VIPs[0]
		samples = append(samples, ownerSample{from: from, to: truth.Now(), verdict: v.Verdict, owners: v.Owners})
	}
}

// verifyOwnerSamples checks that each reported owner had the address at some time during the command, and
// that no split brain was reported.
func (l *testLab) verifyOwnerSamples(samples []ownerSample) {
	l.t.Helper()
	events, seen := l.events(), map[string]int{}
	for _, a := range samples {
		seen[a.verdict]++
		switch a.verdict {
		case "owned":
			if len(a.owners) != 1 || !ownedDuring(events, a.owners[0], a) {
				l.t.Errorf("owned by %v between %v and %v, who did not have it then: %v", a.owners, a.from, a.to, events)
			}
		case "unowned", "unknown":
		default:
			l.t.Errorf("verdict %s of %v between %v and %v; want owned, unowned or unknown", a.verdict, a.owners, a.from, a.to)
		}
	}
	l.t.Logf("verdicts while the drills ran: %v", seen)
	if seen["owned"] == 0 || seen["unowned"]+seen["unknown"] == 0 {
		l.t.Errorf("verdicts %v; want some of an owner and some of none", seen)
	}
}

// ownedDuring reports whether the node had the address at any time during the sample. The node acquired the
// address between its election and the corresponding log entry.
func ownedDuring(events []truth.Event, node string, a ownerSample) bool {
	has := false
	for _, e := range events {
		if e.Node != node {
			continue
		}
		if has && e.At >= a.from {
			return true
		}
		if e.At > a.to {
			return false
		}
		switch e.Kind {
		case truth.Elected, truth.AddressAdded:
			has = true
		case truth.AddressRemoved, truth.LinkCut, truth.PowerOff:
			has = false
		}
	}
	return has
}
