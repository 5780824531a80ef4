package failover

import (
	"slices"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// serverState is the state of a kube-apiserver.
type serverState int

const (
	serverReady serverState = iota
	serverUnready
	serverStopped
)

// simulatedMove is a move of the VIP away from a running node.
type simulatedMove struct {
	from  string
	at    time.Duration
	state serverState
}

// simulateMoves probes a cluster for half an hour. One controller runs on each node, and the controller that acts changes
// every minute, like the etcd leader. stateOf receives the time for which the node has owned the VIP, or 0.
func simulateMoves(size int, stateOf func(node int, elapsed, ownedFor time.Duration) serverState) (moves []simulatedMove) {
	const tick = 500 * time.Millisecond
	s, controllers := newHealthyObservation(), make([]Controller, size)
	s.Queue = newQueue("cp-1/a1 cp-2/b1 cp-3/c1 cp-4/d1 cp-5/e1")[:size]
	for _, c := range s.Queue[len(s.Nodes):] {
		s.Nodes = append(s.Nodes, Node{Name: c.Hostname, TCP: succeeding, Etcd: succeeding})
	}
	var ownedFor time.Duration
	for elapsed := time.Duration(0); elapsed < 30*time.Minute; elapsed += tick {
		s.Now, s.Time, ownedFor = s.Now+tick, s.Time.Add(tick), ownedFor+tick
		var ofOwner serverState
		for i := range s.Nodes {
			n, state := &s.Nodes[i], stateOf(i, elapsed, 0)
			if n.Name == s.Queue[0].Hostname {
				state = stateOf(i, elapsed, ownedFor)
				ofOwner = state
			}
			n.RecordTCPProbe(s.Now, true)
			n.Ready.Add(s.Now, state == serverReady)
			if state == serverStopped {
				n.APIServerRefusedAt = s.Now
			}
		}
		s.Ready.Add(s.Now, ofOwner == serverReady)
		s.Listening.Add(s.Now, ofOwner != serverStopped)
		var decisions []Decision
		for i := range controllers {
			decisions = append(decisions, controllers[i].Decide(s))
		}
		if leader := int(elapsed/time.Minute) % size; decisions[leader].Lease != "" {
			moves = append(moves, simulatedMove{from: s.Queue[0].Hostname, at: elapsed, state: ofOwner})
			s.Queue, ownedFor = slices.Concat(s.Queue[1:], []cluster.Candidate{s.Queue[0]}), 0
		}
	}
	return moves
}

// In the worst order, each restart affects the VIP owner.
func TestThreeUpgradesInARowStayFast(t *testing.T) {
	const start, turn, restart = time.Minute, 45 * time.Second, 42 * time.Second
	for _, size := range []int{3, 5} {
		moves := simulateMoves(size, func(node int, elapsed, _ time.Duration) serverState {
			nth := int((elapsed - start) / turn)
			if elapsed >= start && nth < 3*size && nth%size == node && (elapsed-start)%turn < restart {
				return serverStopped
			}
			return serverReady
		})
		isSlow := func(m simulatedMove) bool { return (m.at-start)%turn > time.Second }
		if len(moves) != 3*size || slices.ContainsFunc(moves, isSlow) {
			t.Errorf("%d nodes: moves = %+v; want one within a second of each restart", size, moves)
		}
	}
}

func TestFastMoveRequiresRefusalsOfThisOwner(t *testing.T) {
	for name, tt := range map[string]struct {
		ownedFor  time.Duration
		neverOpen bool
		want      action
	}{
		"the owner's port has closed":            {ownedFor: time.Second, want: revoke("cp-1", "a1")},
		"the port was never open":                {ownedFor: time.Second, neverOpen: true, want: wait},
		"the refusals began before the handover": {ownedFor: 100 * time.Millisecond, want: wait},
	} {
		s, ctl := newHealthyObservation(), Controller{}
		s.Now -= tt.ownedFor
		ctl.Decide(s)
		s.Now, s.Listening = now, failing
		s.Nodes[0].Ready, s.Nodes[0].APIServerRefusedAt = failing, now
		if tt.neverOpen {
			s.Listening.LastSuccess = 0
		}
		if got := actionOf(ctl.Decide(s)); got != tt.want {
			t.Errorf("%s: %+v; want %+v", name, got, tt.want)
		}
	}
}

func TestSecondMoveRequiresAStableStandby(t *testing.T) {
	for name, tt := range map[string]struct {
		change func(standby *Node)
		want   bool
	}{
		"ready for the stable period": {change: func(n *Node) { n.Ready.LastFailure = now - stablePeriod }, want: true},
		"failed more recently":        {change: func(n *Node) { n.Ready.LastFailure = now - stablePeriod + 1 }},
		"never probed":                {change: func(n *Node) { n.Ready = ProbeHistory{} }},
		"unreachable":                 {change: func(n *Node) { n.TCP = failing }},
		"not a known node":            {change: func(n *Node) { n.Name = "other" }},
		"failed, and then briefly down": {change: func(n *Node) {
			n.TCP, n.Ready.LastFailure = ProbeHistory{}, now-3*time.Second
			n.RecordTCPProbe(now-2*time.Second, false)
			n.RecordTCPProbe(now-time.Second, false)
			n.RecordTCPProbe(now, true)
		}},
	} {
		s, moves := newHealthyObservation(), moveHistory{}
		s.Queue = newQueue("cp-1/a1 cp-2/b1")
		moves.record(now - time.Minute)
		tt.change(&s.Nodes[1])
		if got := moves.allowsMove(s, true); got != tt.want {
			t.Errorf("%s: allowsMove = %t; want %t", name, got, tt.want)
		}
	}
}

func TestOnlyMovesFromAFailingOwnerCount(t *testing.T) {
	for name, tt := range map[string]struct {
		before, after, listening ProbeHistory
		want                     int
	}{
		"unready until the move":   {before: failing, after: succeeding, want: 1},
		"unready since the move":   {before: succeeding, after: failing, want: 1},
		"refused a second earlier": {before: succeeding, after: succeeding, listening: ProbeHistory{LastFailure: now - time.Second}},
	} {
		s, ctl := newHealthyObservation(), Controller{}
		s.Nodes[0].Ready = tt.before
		ctl.Decide(s)
		s.Nodes[0].Ready, s.Listening, s.Queue = tt.after, tt.listening, newQueue("cp-2/b1 cp-3/c1")
		ctl.Decide(s)
		if got := len(ctl.historyOf("cp-1").moves.times); got != tt.want {
			t.Errorf("%s: %d moves count; want %d", name, got, tt.want)
		}
	}
}

// The agent on a partitioned owner learns of the move when it reconnects, while its own kube-apiserver is still unready.
func TestMoveDuringAPartitionOfThisNode(t *testing.T) {
	for name, tt := range map[string]struct {
		before       ProbeHistory
		hasReadSince bool
		want         int
	}{
		"ready until the partition":    {before: succeeding},
		"unready before the partition": {before: failing, want: 1},
		"moved after the partition":    {before: succeeding, hasReadSince: true, want: 1},
	} {
		s, ctl := newHealthyObservation(), Controller{}
		s.Nodes[0].Ready = tt.before
		ctl.Decide(s)
		ctl.RecordPartition()
		if tt.hasReadSince {
			ctl.Decide(s)
		}
		s.Nodes[0].Ready, s.Queue = failing, newQueue("cp-2/b1 cp-3/c1")
		ctl.Decide(s)
		if got := len(ctl.historyOf("cp-1").moves.times); got != tt.want {
			t.Errorf("%s: %d moves count; want %d", name, got, tt.want)
		}
	}
}

// To an agent, a node is failing for as long as its probe is pending after another node has responded.
func TestMoveCountsUnlessTheOwnerWasDown(t *testing.T) {
	for _, tt := range []struct {
		unresponsiveFor time.Duration
		want            int
	}{
		{unresponsiveFor: time.Microsecond, want: 1},
		{unresponsiveFor: failureThreshold - 1, want: 1},
		{unresponsiveFor: failureThreshold},
	} {
		s, ctl := newHealthyObservation(), Controller{}
		s.Nodes[0].Ready = failing
		ctl.Decide(s)
		s.Nodes[0].TCP = ProbeHistory{LastSuccess: now - time.Second, FailingSince: now - tt.unresponsiveFor, LastFailure: now}
		s.Queue = newQueue("cp-2/b1 cp-3/c1")
		ctl.Decide(s)
		if got := len(ctl.historyOf("cp-1").moves.times); got != tt.want {
			t.Errorf("unresponsive for %v: %d moves count; want %d", tt.unresponsiveFor, got, tt.want)
		}
	}
}

func TestMoveHistoryAges(t *testing.T) {
	for _, tt := range []struct {
		age           time.Duration
		wantMoves     int
		wantRecovered bool
	}{
		{age: stablePeriod - 1, wantMoves: 1},
		{age: stablePeriod, wantMoves: 1, wantRecovered: true},
		{age: moveWindow},
	} {
		s, moves := newHealthyObservation(), moveHistory{}
		moves.record(now - tt.age)
		moves.update(s, s.Queue[0])
		if len(moves.times) != tt.wantMoves || moves.hasRecovered != tt.wantRecovered {
			t.Errorf("after %v: %+v; want %d moves, recovered: %t", tt.age, moves, tt.wantMoves, tt.wantRecovered)
		}
	}
}
