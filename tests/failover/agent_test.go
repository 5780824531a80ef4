//go:build linux && (integration || slow)

package failover

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/failover/agentlog"
	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// TestAgents reboots the VIP owner and then cuts power to the next owner.
func TestAgents(t *testing.T) {
	t.Parallel()
	lab := e2etest.NewLab(t, "--agent")
	owner, _, _ := lab.Roles()
	began := truth.Now()
	if r := lab.RunVipctl("roll", owner, "--yes"); r.Code != 0 {
		t.Fatal(r)
	}
	next := waitForStableOwner(lab, began, 1)
	if moves := agentMoves(lab); len(moves) > 0 {
		t.Errorf("agents have moved the VIP during a reboot: %v", moves)
	}
	began = truth.Now()
	lab.Fault("inject", "power-off", next)
	last := waitForFastFailover(lab, began)
	lab.Fault("undo", "power-off", next)
	waitForStableOwner(lab, began, 1)
	if moves := agentMoves(lab); len(moves) != 1 || moves[0].From != next || moves[0].To != last || moves[0].VIP.String() != "10.5.0.50" {
		t.Errorf("agents have logged the moves %v; want one from %s to %s", moves, next, last)
	}
}

// agentMoves returns the moves that the agents have logged.
func agentMoves(l *e2etest.Lab) (moves []agentlog.Move) {
	l.T.Helper()
	st, err := l.Status(l.T.Context())
	for _, n := range st.Nodes {
		var console bytes.Buffer
		if err == nil {
			err = l.Logs(l.T.Context(), n.Name, &console)
		}
		for line := range strings.Lines(console.String()) {
			if m, ok := agentlog.Parse(strings.TrimSpace(line)); ok {
				moves = append(moves, m)
			}
		}
	}
	if err != nil {
		l.T.Fatal(err)
	}
	return moves
}

// stablePeriod is the time without events after which VIP ownership counts as stable. An agent can move a VIP
// once more after its former owner returns.
const stablePeriod = 10 * time.Second

// waitForStableOwner waits until ownership is stable and returns the owner of the first VIP. The number of
// moves of each VIP after since must be one of times.
func waitForStableOwner(l *e2etest.Lab, since time.Duration, times ...int) (owner string) {
	l.T.Helper()
	changes := []truth.Kind{truth.AddressAdded, truth.FaultUndone, truth.LinkRestored, truth.Booted, truth.LeaderElected}
	e2etest.Eventually(l.T, "stable VIP ownership", func() (e2etest.Result, bool) {
		r, from := l.RunVipctl("owner", "--timeout", "3s"), max(since, truth.Now()-stablePeriod)
		isStable := !slices.ContainsFunc(l.EventLog(), func(e truth.Event) bool { return e.At > from && slices.Contains(changes, e.Kind) })
		return r, r.Code == 0 && isStable && from > since
	})
	now, err := l.Status(l.T.Context())
	if err != nil {
		l.T.Fatal(err)
	}
	for _, vip := range now.VIPs {
		var acquirers []string // ignores a node's second interface
		events := l.EventLog()
		for _, e := range events {
			isAcquisition := e.At > since && e.Kind == truth.AddressAdded && strings.HasPrefix(e.Detail, vip.Address+"/")
			isTransient := slices.ContainsFunc(events, func(r truth.Event) bool { // as on the second interface of a partitioned owner
				return r.Kind == truth.AddressRemoved && r.Node == e.Node && r.Detail == e.Detail && r.At > e.At && r.At < e.At+time.Second
			})
			if isAcquisition && !isTransient && (len(acquirers) == 0 || acquirers[len(acquirers)-1] != e.Node) {
				acquirers = append(acquirers, e.Node)
			}
		}
		if !slices.Contains(times, len(acquirers)) {
			l.T.Errorf("%s went to %q; want %v moves\n%v", vip.Address, acquirers, times, agentMoves(l))
		}
		if len(vip.Holders) != 1 {
			l.T.Errorf("%s is on %q; want one owner", vip.Address, vip.Holders)
		}
	}
	return now.VIPs[0].Holders[0]
}
