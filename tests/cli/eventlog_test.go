//go:build linux

package cli

import (
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/tests/e2etest"
)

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
		if at, back, by := e2etest.ActualOutage(tt.log, "graceful", "cp-2", vip, 5, 100); at != lost || back != tt.back || by != tt.by {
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
func pollOwner(l *e2etest.Lab, done <-chan struct{}) (samples []ownerSample) {
	for {
		select {
		case <-done:
			return samples
		case <-time.After(100 * time.Millisecond):
		}
		from := truth.Now()
		_, doc := l.Owner("--timeout", "1500ms")
		v := doc.VIPs[0]
		samples = append(samples, ownerSample{from: from, to: truth.Now(), verdict: v.Verdict, owners: v.Owners})
	}
}

// verifyOwnerSamples checks that each reported owner had the address at some time during the command, and
// that no split brain was reported.
func verifyOwnerSamples(l *e2etest.Lab, samples []ownerSample) {
	l.T.Helper()
	events, seen := l.EventLog(), map[string]int{}
	for _, a := range samples {
		seen[a.verdict]++
		switch a.verdict {
		case "owned":
			if len(a.owners) != 1 || !ownedDuring(events, a.owners[0], a) {
				l.T.Errorf("owned by %v between %v and %v, who did not have it then: %v", a.owners, a.from, a.to, events)
			}
		case "unowned", "unknown":
		default:
			l.T.Errorf("verdict %s of %v between %v and %v; want owned, unowned or unknown", a.verdict, a.owners, a.from, a.to)
		}
	}
	l.T.Logf("verdicts while the drills ran: %v", seen)
	if seen["owned"] == 0 || seen["unowned"]+seen["unknown"] == 0 {
		l.T.Errorf("verdicts %v; want some of an owner and some of none", seen)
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
