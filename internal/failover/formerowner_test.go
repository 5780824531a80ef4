package failover

import (
	"testing"
	"time"
)

// newPartition returns the state just after cp-1 has become unreachable and cp-2 has acquired the VIP.
func newPartition() (*Observation, *Controller) {
	s, ctl := newHealthyObservation(), &Controller{}
	s.Queue = newQueue("cp-2/b1 cp-3/c1")
	s.Nodes[0].TCP = ProbeHistory{FailingSince: now, LastFailure: now + failureThreshold}
	ctl.RecordLostOwner("cp-1", now)
	ctl.Decide(s)
	return &s, ctl
}

// probeAllNodes advances the probe clock to an offset from now, and records successful probes of every node.
func probeAllNodes(s *Observation, offset time.Duration) {
	s.Now = now + offset
	for i := range s.Nodes {
		s.Nodes[i].TCP.Add(s.Now, true)
		s.Nodes[i].Ready.Add(s.Now, true)
	}
}

func TestFormerOwnerIsQueriedWhileItMayHaveTheVIP(t *testing.T) {
	const early = 5 * time.Second
	for name, tt := range map[string]struct {
		reconnectsAfter time.Duration
		then            func(*Observation)
		want            bool
	}{
		"reconnects as its lease expires":    {reconnectsAfter: maxPartitionedOwnership, want: true},
		"reconnects after its lease expired": {reconnectsAfter: maxPartitionedOwnership + 1},
		"end of the stale owner window":      {reconnectsAfter: early, then: func(s *Observation) { s.Now = now + staleOwnerWindow }, want: true},
		"after the stale owner window":       {reconnectsAfter: early, then: func(s *Observation) { s.Now = now + staleOwnerWindow + 1 }},
		"has rebooted":                       {reconnectsAfter: early, then: func(s *Observation) { setStatus(s, 0, time.Second, false) }},
		"only one probe had failed":          {reconnectsAfter: early, then: func(s *Observation) { s.Nodes[0].TCP.LastFailure = now }},
		"owner's next interface announces":   {reconnectsAfter: early, then: func(s *Observation) { s.Queue = newQueue("cp-2/b2 cp-3/c1") }},
		"is elected again": {
			reconnectsAfter: early,
			then:            func(s *Observation) { s.Nodes[1].Ready, s.Queue = unready, newQueue("cp-1/a2") },
		},
		"VIP leaves an unready owner": {
			reconnectsAfter: early,
			then: func(s *Observation) {
				s.Now += time.Second
				s.Nodes[1].Ready, s.Queue = unready, newQueue("cp-3/c1")
			},
		},
	} {
		s, ctl := newPartition()
		probeAllNodes(s, tt.reconnectsAfter)
		ctl.Decide(*s)
		if tt.then != nil {
			tt.then(s)
			ctl.Decide(*s)
		}
		if got := ctl.NeedsAddressQuery("cp-1"); got != tt.want {
			t.Errorf("%s: NeedsAddressQuery = %t; want %t", name, got, tt.want)
		}
	}
	if new(Controller).NeedsAddressQuery("cp-1") {
		t.Error("a node that never owned the VIP needs an address query")
	}
}

func TestDecideAfterFormerOwnerReconnects(t *testing.T) {
	for name, tt := range map[string]struct {
		hasVIP, cannotRestart bool
		change                func(*Observation)
		want                  action
	}{
		"has the VIP":                   {hasVIP: true, want: restartKubelet("cp-1")},
		"kubelet cannot be restarted":   {hasVIP: true, cannotRestart: true, want: nothing},
		"has released the VIP":          {want: revoke("cp-2", "b1")},
		"status predates the partition": {change: func(s *Observation) { s.Nodes[0].Status.At = now }, want: nothing},
		"no other candidate":            {change: func(s *Observation) { s.Queue = newQueue("cp-2/b1") }, want: nothing},
		"owner has a second interface":  {change: func(s *Observation) { s.Queue = newQueue("cp-2/b1 cp-2/b2") }, want: revoke("cp-2", "b1")},
		"owner responds only on the VIP": {
			hasVIP: true,
			change: func(s *Observation) { markDown(&s.Nodes[1]) },
			want:   restartKubelet("cp-1"),
		},
		"failure of the new owner takes precedence": {
			hasVIP: true,
			change: func(s *Observation) {
				s.TCP = failing
				markDown(&s.Nodes[1])
			},
			want: revoke("cp-2", "b1"),
		},
	} {
		s, ctl := newPartition()
		ctl.CannotRestart = tt.cannotRestart
		probeAllNodes(s, 5*time.Second)
		ctl.Decide(*s)
		probeAllNodes(s, 6*time.Second)
		setStatus(s, 0, longAgo, tt.hasVIP)
		if tt.change != nil {
			tt.change(s)
		}
		if got := actionOf(ctl.Decide(*s)); got != tt.want {
			t.Errorf("%s: %+v; want %+v", name, got, tt.want)
		}
	}
}

func TestGracePeriodRestartsWithEachReconnection(t *testing.T) {
	s, ctl := newPartition()
	for i, isReachable := range []bool{true, false, true} {
		s.Now += time.Second
		s.Nodes[0].TCP.Add(s.Now, isReachable)
		setStatus(s, 0, longAgo, true)
		if got := actionOf(ctl.Decide(*s)); got != nothing {
			t.Errorf("probe %d: %+v; want no action", i+1, got)
		}
	}
}

func TestMoveIsAttributedOnlyToARecentEviction(t *testing.T) {
	for name, tt := range map[string]struct {
		probeClock, wallClock time.Duration
		want                  bool
	}{
		"longest gap":        {probeClock: maxObservationGap, wallClock: maxObservationGap, want: true},
		"this machine slept": {probeClock: time.Second, wallClock: time.Hour},
	} {
		s, ctl := newHealthyObservation(), Controller{}
		s.TCP = failing
		markDown(&s.Nodes[0])
		ctl.Decide(s)
		s = newHealthyObservation()
		s.Now, s.Time = s.Now+tt.probeClock, s.Time.Add(tt.wallClock)
		s.Queue = newQueue("cp-2/b1 cp-3/c1")
		ctl.Decide(s)
		if got := ctl.NeedsAddressQuery("cp-1"); got != tt.want {
			t.Errorf("%s: NeedsAddressQuery = %t; want %t", name, got, tt.want)
		}
	}
}

// A revocation can fail, for example if it is sent through the former owner's etcd member, which is still catching up.
func TestRevocationForAnAnnouncementIsRepeatedUntilTheVIPMoves(t *testing.T) {
	s, ctl := newPartition()
	probeAllNodes(s, 5*time.Second)
	ctl.Decide(*s)
	for i, step := range []struct {
		queue string
		want  action
	}{
		{queue: "cp-2/b1 cp-3/c1", want: revoke("cp-2", "b1")},
		{queue: "cp-2/b1 cp-3/c1", want: revoke("cp-2", "b1")},
		{queue: "cp-3/c1 cp-2/b2", want: nothing},
	} {
		probeAllNodes(s, time.Duration(6+i)*time.Second)
		setStatus(s, 0, longAgo, false)
		s.Queue = newQueue(step.queue)
		if got := actionOf(ctl.Decide(*s)); got != step.want {
			t.Errorf("read %d of the election: %+v; want %+v", i+1, got, step.want)
		}
	}
}
