//go:build linux && (integration || slow)

package main

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/failover/agentlog"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// TestAgents reboots the VIP owner and then cuts power to the next owner.
func TestAgents(t *testing.T) {
	t.Parallel()
	lab := newLab(t, "--agent")
	owner, _, _ := lab.roles()
	began := truth.Now()
	if r := lab.runVipctl("roll", owner, "--yes"); r.code != 0 {
		t.Fatal(r)
	}
	next := lab.waitForStableOwner(began, 1)
	if moves := lab.agentMoves(); len(moves) > 0 {
		t.Errorf("agents have moved the VIP during a reboot: %v", moves)
	}
	began = truth.Now()
	lab.fault("inject", "power-off", next)
	last := lab.waitForFastFailover(began)
	lab.fault("undo", "power-off", next)
	lab.waitForStableOwner(began, 1)
	if moves := lab.agentMoves(); len(moves) != 1 || moves[0].From != next || moves[0].To != last || moves[0].VIP.String() != "10.5.0.50" {
		t.Errorf("agents have logged the moves %v; want one from %s to %s", moves, next, last)
	}
}

// agentMoves returns the moves that the agents have logged.
func (l *testLab) agentMoves() (moves []agentlog.Move) {
	l.t.Helper()
	st, err := l.Status(l.t.Context())
	for _, n := range st.Nodes {
		var console bytes.Buffer
		if err == nil {
			err = l.Logs(l.t.Context(), n.Name, &console)
		}
		for line := range strings.Lines(console.String()) {
			if m, ok := agentlog.Parse(strings.TrimSpace(line)); ok {
				moves = append(moves, m)
			}
		}
	}
	if err != nil {
		l.t.Fatal(err)
	}
	return moves
}

// stablePeriod is the time without events after which VIP ownership counts as stable. An agent can move a VIP
// once more after its former owner returns.
const stablePeriod = 10 * time.Second

// waitForStableOwner waits until ownership is stable and returns the owner of the first VIP. The number of
// moves of each VIP after since must be one of times.
func (l *testLab) waitForStableOwner(since time.Duration, times ...int) (owner string) {
	l.t.Helper()
	changes := []truth.Kind{truth.AddressAdded, truth.FaultUndone, truth.LinkRestored, truth.Booted, truth.LeaderElected}
	eventually(l.t, "stable VIP ownership", func() (result, bool) {
		r, from := l.runVipctl("owner", "--timeout", "3s"), max(since, truth.Now()-stablePeriod)
		isStable := !slices.ContainsFunc(l.events(), func(e truth.Event) bool { return e.At > from && slices.Contains(changes, e.Kind) })
		return r, r.code == 0 && isStable && from > since
	})
	now, err := l.Status(l.t.Context())
	if err != nil {
		l.t.Fatal(err)
	}
	for _, vip := range now.VIPs {
		var acquirers []string // ignores a node's second interface
		events := l.events()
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
			l.t.Errorf("%s went to %q; want %v moves\n%v", vip.Address, acquirers, times, l.agentMoves())
		}
		if len(vip.Holders) != 1 {
			l.t.Errorf("%s is on %q; want one owner", vip.Address, vip.Holders)
		}
	}
	return now.VIPs[0].Holders[0]
}
