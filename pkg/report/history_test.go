package report

import (
	"bytes"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/golden"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

func historyOf(s *cluster.Snapshot, logs ...vip.Log) *OwnershipHistory {
	return NewHistory(checks.Assess(s), logs)
}

var talosVIP = netip.MustParseAddr("10.5.0.50")

// at returns a time in March with the given day, hour and second.
func at(day, hour int, second float64) time.Time {
	return time.Date(2026, 3, day, hour, 0, 0, int(second*1e9), time.UTC)
}

func ownershipChange(acquired bool, at time.Time) vip.Turn {
	return vip.Turn{VIP: talosVIP, At: at, Took: acquired}
}

// sampleLogs returns the logs of cp-1, cp-2 and cp-3 after cp-2 has crashed and recovered.
func sampleLogs() []vip.Log {
	sessionLost := ownershipChange(false, at(5, 4, 0.8))
	sessionLost.SessionLost, sessionLost.Fault = true, "e1000e eno1: Detected Hardware Unit Hang"
	return []vip.Log{
		{
			Node:  "cp-1",
			Since: at(1, 8, 0),
			Turns: []vip.Turn{
				ownershipChange(true, at(1, 9, 0)),
				ownershipChange(false, at(2, 9, 0)),
				ownershipChange(true, at(4, 2, 0.1)),
				sessionLost,
			},
		},
		{Node: "cp-2", Since: at(4, 3, 0)},
		{
			Node:  "cp-3",
			Since: at(1, 8, 0.5),
			Turns: []vip.Turn{
				ownershipChange(true, at(2, 9, 0.008)),
				ownershipChange(false, at(3, 9, 0)),
				ownershipChange(true, at(5, 4, 52.4)),
			},
		},
	}
}

// TestHistoryIgnoresUnrelatedEvents checks that an event on another node does not become the reason for a move.
func TestHistoryIgnoresUnrelatedEvents(t *testing.T) {
	s := snap.Healthy(3)
	moved := s.TakenAt.Add(-time.Hour)
	bystander := s.Node("cp-3")
	bystander.BootTime = cluster.Got(moved.Add(-100 * time.Hour))
	bystander.Past = cluster.Got([]cluster.Event{{What: cluster.EtcdEnded, From: moved.Add(-time.Second), To: moved.Add(-time.Second)}})
	if checks.Assess(s).WhyAt(moved) == "" {
		t.Fatal("the snapshot has no event shortly before the move")
	}
	addr, since := s.VIPs[0].Addr, moved.Add(-time.Hour)
	agentMove := vip.AgentMove{At: moved, VIP: addr, From: "cp-2", To: "cp-1", Reason: "cp-2 was unreachable"}
	for want, agentMoves := range map[string][]vip.AgentMove{"": nil, "moved by an agent: cp-2 was unreachable": {agentMove}} {
		moves := historyOf(s,
			vip.Log{Node: "cp-1", Since: since, Turns: []vip.Turn{{VIP: addr, At: moved, Took: true}}},
			vip.Log{Node: "cp-2", Since: since, Turns: []vip.Turn{{VIP: addr, At: moved}}},
			vip.Log{Node: "cp-3", Since: since, AgentMoves: agentMoves},
		).VIPs[0].Moves
		if len(moves) != 1 || moves[0].Reason != want {
			t.Errorf("the moves are %+v; want one with the reason %q", moves, want)
		}
	}
}

func TestHistoryReportsLossOfAllConnections(t *testing.T) {
	const ownerOnly = "cp-1 lost its etcd session"
	released, acquired := snap.TestTime.Add(-10*time.Minute), snap.TestTime.Add(-8*time.Minute)
	// losesPeers makes node i log that it could not reach the given nodes for two minutes.
	losesPeers := func(from time.Time, i int, peers ...int) snap.Change {
		var events []cluster.Event
		for _, peer := range peers {
			events = append(events, cluster.Event{What: cluster.PeerLost, From: from, To: from.Add(2 * time.Minute), Of: snap.MemberID(peer)})
		}
		return snap.EditNode(i, func(n *cluster.Node) { n.Past = cluster.Got(events) })
	}
	allIsolated := func(from time.Time, more ...snap.Change) *cluster.Snapshot {
		changes := []snap.Change{losesPeers(from, 1, 2, 3), losesPeers(from, 2, 1, 3), losesPeers(from, 3, 1, 2)}
		return snap.Healthy(3, append(changes, more...)...)
	}
	cut := released.Add(-time.Minute)
	for _, tt := range []struct {
		name     string
		snapshot *cluster.Snapshot
		want     string
	}{
		{
			name:     "all nodes lost contact",
			snapshot: allIsolated(cut),
			want:     "all nodes lost contact with each other, and none rebooted; " + ownerOnly,
		},
		{name: "only the owner was isolated", snapshot: allIsolated(cut, losesPeers(cut, 2, 1), losesPeers(cut, 3, 1)), want: ownerOnly},
		{name: "contact was restored before the downtime", snapshot: allIsolated(released.Add(-3 * time.Minute)), want: ownerOnly},
		{name: "contact was lost after the downtime", snapshot: allIsolated(acquired.Add(time.Second)), want: ownerOnly},
		{
			name:     "a node rebooted",
			snapshot: allIsolated(cut, snap.EditNode(3, func(n *cluster.Node) { n.BootTime = cluster.Got(released) })),
			want:     ownerOnly,
		},
		{
			name:     "a boot time is unknown",
			snapshot: allIsolated(cut, snap.EditNode(3, func(n *cluster.Node) { n.BootTime = snap.Missing[time.Time](cluster.Silent) })),
			want:     ownerOnly,
		},
		{name: "a single node has no peers to lose", snapshot: snap.Healthy(1), want: ownerOnly},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var logs []vip.Log
			for _, n := range tt.snapshot.Nodes {
				logs = append(logs, vip.Log{Node: n.Name, Since: snap.TestTime.Add(-time.Hour)})
			}
			logs[0].Turns = []vip.Turn{{VIP: snap.TestVIP, At: released, SessionLost: true}, {VIP: snap.TestVIP, At: acquired, Took: true}}
			moves := historyOf(tt.snapshot, logs...).VIPs[0].Moves
			if len(moves) != 1 || moves[0].Reason != tt.want {
				t.Errorf("the moves are %+v; want one with the reason %q", moves, tt.want)
			}
		})
	}
}

func TestHistoryScreens(t *testing.T) {
	oneUnreadable, allUnreadable, splitBrain, noMoves := sampleLogs(), sampleLogs(), sampleLogs(), sampleLogs()
	oneUnreadable[1] = vip.Log{Node: "cp-2", Error: "not authorized"}
	splitBrain[2].Turns[2].At = splitBrain[0].Turns[3].At.Add(-5 * time.Second)
	crashed := sampleLogs()
	crashed[1].Since = crashed[0].Since
	crashed[1].Turns = []vip.Turn{ownershipChange(true, at(3, 9, 0.01)), {VIP: talosVIP, At: at(4, 1, 3593), Crashed: true}}
	for i := range allUnreadable {
		allUnreadable[i] = vip.Log{Node: allUnreadable[i].Node, Error: "not authorized"}
		noMoves[i].Turns = nil
	}
	nightly := sampleLogs()
	nightly[1].Since = nightly[0].Since
	nightly[0].Turns, nightly[2].Turns = []vip.Turn{ownershipChange(true, at(1, 9, 0))}, nil
	for night := range 3 { // the owner alternates, slightly later each night
		from, to := &nightly[night%2*2], &nightly[2-night%2*2]
		from.Turns = append(from.Turns, ownershipChange(false, at(2+night, 2, float64(60*night))))
		to.Turns = append(to.Turns, ownershipChange(true, at(2+night, 2, float64(60*night+2))))
	}
	var out bytes.Buffer
	for _, s := range []screen{
		{"owner --history", Style{Width: 80}, Table, historyOf(loadSnapshot(t, "healthy"), sampleLogs()...)},
		{"owner --history # os:admin can read the log of the previous boot", Style{Width: 80}, Table, historyOf(loadSnapshot(t, "healthy"), crashed...)},
		{"owner --history # split brain", Style{Width: 80}, Table, historyOf(loadSnapshot(t, "healthy"), splitBrain...)},
		{"owner --history # no move", Style{Width: 80}, Table, historyOf(loadSnapshot(t, "healthy"), noMoves...)},
		{"owner --history # every night", Style{Width: 80}, Table, historyOf(loadSnapshot(t, "healthy"), nightly...)},
		{"owner --history # one log cannot be read", Style{Width: 80}, Table, historyOf(loadSnapshot(t, "healthy"), oneUnreadable...)},
		{"owner --history # no log can be read", Style{Width: 80}, Table, historyOf(loadSnapshot(t, "healthy"), allUnreadable...)},
		{"owner --history -o wide | cat", Style{}, Wide, historyOf(loadSnapshot(t, "healthy"), sampleLogs()...)},
	} {
		out.WriteString("$ vipctl " + s.command + "\n" + render(t, s.style, s.format, s.doc) + "\n")
	}
	golden.Compare(t, "testdata/history.txt", out.String())
}

// The logs show only which node had the address. Its kube-apiserver may have been down for much longer.
func TestMovesClaimOnlyTheTimeWithoutAnOwner(t *testing.T) {
	move := vip.Move{At: sampleTime, From: "cp-1", To: "cp-2", GoneSeconds: new(0.2)}
	history := &OwnershipHistory{VIPs: []VIPHistory{{Moves: []vip.Move{move}}}}
	for name, got := range map[string]string{
		"owner --history": render(t, Style{}, Table, history), "owner --history -o wide": render(t, Style{}, Wide, history),
		"doctor --since": formatCountAndDuration(checks.TimelineEntry{Move: &move}),
	} {
		if got = strings.ToLower(got); strings.Contains(got, "downtime") || !strings.Contains(got, "no owner") {
			t.Errorf("%s presents the time without an owner as downtime:\n%s", name, got)
		}
	}
}
