package watch

import (
	"errors"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/internal/observer/eventloop"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/talos"
)

func TestOwnerFollowsAddressReports(t *testing.T) {
	// report is a node's address report. The zero value lets unreachableDelay pass without a report.
	type report struct {
		node      string
		addresses []netip.Prefix
		err       error
	}
	acquired := func(node string) report {
		return report{node: node, addresses: []netip.Prefix{netip.PrefixFrom(theVIP, 32)}}
	}
	released := func(node string) report { return report{node: node} }
	unreachable := func(node string) report { return report{node: node, err: errors.New("timed out")} }
	var wait report
	type move struct{ From, To string }
	for _, tt := range []struct {
		name      string
		reports   []report
		wantMoves []move
		wantOwner string
	}{
		{
			name:      "VIP moves",
			reports:   []report{released("cp-1"), acquired("cp-2")},
			wantMoves: []move{{From: "cp-1", To: "cp-2"}},
			wantOwner: "cp-2",
		},
		{
			name:      "new owner reports first",
			reports:   []report{acquired("cp-2"), released("cp-1")},
			wantMoves: []move{{From: "cp-1", To: "cp-2"}},
			wantOwner: "cp-2",
		},
		{
			name:      "VIP moves and returns",
			reports:   []report{released("cp-1"), acquired("cp-2"), released("cp-2"), acquired("cp-1")},
			wantMoves: []move{{From: "cp-1", To: "cp-2"}, {From: "cp-2", To: "cp-1"}},
			wantOwner: "cp-1",
		},
		{
			name:      "owner becomes unreachable",
			reports:   []report{unreachable("cp-1"), acquired("cp-2")},
			wantMoves: []move{{From: "cp-1", To: "cp-2"}},
			wantOwner: "cp-2",
		},
		{
			name:      "owner is found unreachable after the new owner reports",
			reports:   []report{acquired("cp-2"), unreachable("cp-1")},
			wantMoves: []move{{From: "cp-1", To: "cp-2"}},
			wantOwner: "cp-2",
		},
		{
			name:      "next owner is found unreachable before the first owner",
			reports:   []report{acquired("cp-2"), unreachable("cp-2"), unreachable("cp-1"), acquired("cp-3")},
			wantMoves: []move{{From: "cp-1", To: "cp-2"}, {From: "cp-2", To: "cp-3"}},
			wantOwner: "cp-3",
		},
		{
			name:      "next owner crashes and boots before the first owner is found unreachable",
			reports:   []report{acquired("cp-2"), unreachable("cp-2"), released("cp-2"), acquired("cp-3"), unreachable("cp-1")},
			wantMoves: []move{{From: "cp-1", To: "cp-2"}, {From: "cp-2", To: "cp-3"}},
			wantOwner: "cp-3",
		},
		{
			name:      "next owner reconnects before the first owner is found unreachable",
			reports:   []report{acquired("cp-2"), unreachable("cp-2"), acquired("cp-2"), unreachable("cp-1")},
			wantMoves: []move{{From: "cp-1", To: "cp-2"}},
			wantOwner: "cp-2",
		},
		{
			name:      "second node crashes with the VIP and the owner then releases it",
			reports:   []report{acquired("cp-2"), unreachable("cp-2"), released("cp-1"), acquired("cp-3")},
			wantMoves: []move{{From: "cp-1", To: "cp-3"}},
			wantOwner: "cp-3",
		},
		{
			name:      "second node crashes with the VIP long before the owner",
			reports:   []report{acquired("cp-2"), unreachable("cp-2"), wait, unreachable("cp-1"), acquired("cp-3")},
			wantMoves: []move{{From: "cp-1", To: "cp-3"}},
			wantOwner: "cp-3",
		},
		{name: "second node also has the VIP", reports: []report{acquired("cp-2")}, wantOwner: "cp-1"},
		{
			name:      "second node has the VIP temporarily",
			reports:   []report{acquired("cp-2"), wait, released("cp-2")},
			wantOwner: "cp-1",
		},
		{
			name:      "second node has the VIP and the owner later releases it",
			reports:   []report{acquired("cp-2"), wait, released("cp-1")},
			wantMoves: []move{{From: "cp-1", To: "cp-2"}},
			wantOwner: "cp-2",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var (
				moves []move
				now   time.Duration
			)
			first := netip.MustParseAddr("10.5.0.2")
			v := &watchedVIP{addr: theVIP, owner: "cp-1", holders: map[netip.Addr]time.Duration{first: 0}}
			tracker := newTracker("prod", new(atomic.Int32), alwaysTestable)
			tracker.vips[v.addr] = v
			tracker.nodes["cp-1"] = &watchedNode{name: "cp-1", addr: first}
			tracker.nodes["cp-2"] = &watchedNode{name: "cp-2", addr: first.Next()}
			tracker.nodes["cp-3"] = &watchedNode{name: "cp-3", addr: first.Next().Next()}
			deliver := func(input any, after time.Duration) {
				for _, r := range tracker.handle(now, start.Add(now), input) {
					moves = append(moves, move{From: r.OldOwner, To: r.NewOwner})
				}
				now += after
			}
			for _, r := range slices.Concat([]report{acquired("cp-1")}, tt.reports, []report{wait}) {
				if r.node == "" {
					now += unreachableDelay
					deliver(nil, 0)
					continue
				}
				c := talos.AddressChange{At: start.Add(now), Present: r.addresses, Gap: r.err}
				deliver(eventloop.AddressChange{Node: r.node, AddressChange: c}, 50*time.Millisecond)
			}
			if diff := cmp.Diff(tt.wantMoves, slices.Compact(moves)); diff != "" {
				t.Errorf("moves (-want +got):\n%s", diff)
			}
			if v.owner != tt.wantOwner {
				t.Errorf("owner = %s; want %s", v.owner, tt.wantOwner)
			}
		})
	}
}

// The nodes' first address reports after the first poll must not invalidate its findings.
func TestFirstReportsAreNotAChange(t *testing.T) {
	w := newSimulation()
	w.run(10 * time.Second)
	if changed := w.tracker.changedAt; !changed.IsZero() {
		t.Errorf("a change was recorded %v after the start; want none", changed.Sub(start))
	}
	w.poweredOff["cp-2"] = w.now
	w.run(20 * time.Second)
	if w.tracker.changedAt.IsZero() {
		t.Error("no change was recorded after cp-2 became unreachable")
	}
}

// The VIP moves after the first poll has found its owner, but before the nodes first report their addresses.
func TestMoveBeforeFirstReports(t *testing.T) {
	w := newSimulation()
	w.run(20 * time.Millisecond)
	w.owner = "cp-2"
	w.run(30 * time.Second)
	want := []recordedOutage{{From: "cp-1", To: "cp-2", Cause: monitor.Released}}
	if diff := cmp.Diff(want, w.outages()); diff != "" {
		t.Errorf("outages (-want +got):\n%s", diff)
	}
}

// The monitor starts while cp-1 has a leftover address, and cp-1 reports first.
func TestRemovingALeftoverAddressIsNotAMove(t *testing.T) {
	w := newSimulation()
	w.owner = "cp-3"
	first := w.poll()
	leftover := cluster.Address{Prefix: netip.PrefixFrom(theVIP, 32), Link: "eth0", Since: start.Add(time.Second)}
	first.Snapshot.Nodes[0].Addresses.Value = append(first.Snapshot.Nodes[0].Addresses.Value, leftover)
	first.Assessment = checks.Assess(first.Snapshot)
	w.send(first)
	w.reportAs("cp-1", "with")
	w.reportAs("cp-3", "with")
	w.run(30 * time.Second)
	if outages := w.outages(); len(outages) > 0 {
		t.Errorf("outages = %+v; want none", outages)
	}
}
