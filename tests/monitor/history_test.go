//go:build linux && (integration || slow)

package monitor

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/pkg/probe"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/vip"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// history runs "vipctl owner --history" with args and returns the moves of the VIP.
func history(l *e2etest.Lab, args string) []vip.Move {
	l.T.Helper()
	r := l.Shell("vipctl owner --history -o json " + args)
	r.AssertSchema(l.T, "ownershiphistory")
	var doc report.OwnershipHistory
	r.Decode(l.T, &doc)
	if r.Code != 0 || len(doc.VIPs) != 1 {
		l.T.Fatalf("want exit code 0, and one VIP\n%s", r)
	}
	return doc.VIPs[0].Moves
}

// TestHistory moves the VIP by restarting the owner's kubelet. It then cuts power to the new owner, which
// loses its log.
func TestHistory(t *testing.T) {
	t.Parallel()
	lab := e2etest.NewLab(t, "--lease-ttl", "2s")
	one, _, _ := lab.Roles()
	lab.Fault("inject", "kubelet-stop", one)
	two := lab.WaitForNewOwner(one)
	lab.Fault("undo", "kubelet-stop", one)
	lab.WaitForRecovery(two)
	clock := probe.NewClock()
	wall, mono := clock.Start, clock.Monotonic
	// offsetFromEvent returns the distance between a time in the history and the lab's last event of the
	// given kind.
	offsetFromEvent := func(at time.Time, node string, kind truth.Kind) time.Duration {
		events := lab.EventLog()
		for _, e := range slices.Backward(events) {
			if e.Node == node && e.Kind == kind && strings.HasPrefix(e.Detail, "10.5.0.50/") {
				return at.Sub(wall.Add(e.At - mono)).Abs()
			}
		}
		t.Fatalf("%s of %s is not in the lab's log: %v", kind, node, events)
		return 0
	}
	const near = 200 * time.Millisecond // on a busy machine, a log line can lag behind its event
	moves := history(lab, "")
	if len(moves) != 2 || moves[0].To != one || moves[1].From != one || moves[1].To != two {
		t.Fatalf("the moves are %+v; want those to %s and %s", moves, one, two)
	}
	if a, b := offsetFromEvent(moves[0].At, one, truth.AddressAdded), offsetFromEvent(moves[1].At, two, truth.AddressAdded); a > near || b > near {
		t.Errorf("the moves are %+v; they are off by %v and %v", moves, a, b)
	}
	lost := moves[1].At
	if downtime := moves[1].GoneSeconds; downtime == nil {
		t.Errorf("the move is %+v; want a downtime", moves[1])
	} else {
		lost = lost.Add(-time.Duration(*downtime * float64(time.Second)))
	}
	if off := offsetFromEvent(lost, one, truth.AddressRemoved); off > near {
		t.Errorf("the move is %+v; the release by %s is off by %v", moves[1], one, off)
	}

	lab.Fault("inject", "power-off", two)
	three := lab.WaitForNewOwner(two)
	lab.RunVipctl("owner", "--history", "--timeout", e2etest.ShortTimeout.String()).AssertOutput(t, 0, "  "+two+"?  "+three+"  ") // its logs are now unreadable
	lab.Fault("undo", "power-off", two)
	lab.WaitForRecovery(three)
	moves = history(lab, "--talosconfig $TALOSCONFIG-reader")
	if len(moves) != 3 || moves[0].To != one ||
		moves[1].From != one || !slices.Equal(moves[1].PerhapsTo, []string{two}) ||
		!slices.Equal(moves[2].PerhapsFrom, []string{two}) || moves[2].To != three {
		t.Fatalf("the moves are %+v; want those to %s, perhaps to %s, and to %s", moves, one, two, three)
	}
	if a, b := offsetFromEvent(moves[1].At, one, truth.AddressRemoved), offsetFromEvent(moves[2].At, three, truth.AddressAdded); a > near || b > near {
		t.Errorf("the moves are %+v; they are off by %v and %v", moves[1:], a, b)
	}
	moves = history(lab, "") // os:admin can read the logs of earlier boots
	if len(moves) != 3 || moves[1].To != two || moves[2].From != two || moves[2].To != three {
		t.Fatalf("the moves are %+v; want those to %s, %s and %s", moves, one, two, three)
	}
	const longest = 14 * time.Second // the longest failover with this lease; a longer gap in a log gives no information
	if sinceItsLog := moves[2].At.Sub(moves[1].At); moves[2].GoneAtMostSeconds == nil && sinceItsLog > longest {
		return
	}
	if moves[2].GoneAtMostSeconds == nil {
		t.Fatalf("the move is %+v; want an upper bound for the downtime, because %s crashed", moves[2], two)
	}
	maxDowntime := time.Duration(*moves[2].GoneAtMostSeconds * float64(time.Second))
	for _, e := range lab.EventLog() {
		if e.Node == two && e.Kind == truth.PowerOff && moves[2].At.Sub(wall.Add(e.At-mono)) > maxDowntime+near {
			t.Errorf("the VIP was down from %v and moved to %s at %v; want at most %v", wall.Add(e.At-mono), three, moves[2].At, maxDowntime)
		}
	}
}
