package failover

import (
	"slices"
	"testing"
	"time"
)

// failingFor returns probes that have been failing for exactly the given time.
func failingFor(d time.Duration) ProbeHistory {
	return ProbeHistory{LastSuccess: now - d - time.Millisecond, FailingSince: now - d, LastFailure: now}
}

// evidenceCase changes one aspect of a fault.
type evidenceCase struct {
	change func(*Observation)
	want   action
}

// runEvidenceCases injects a fault after cp-1 has owned the VIP for a minute. cp-2 is the only standby node.
func runEvidenceCases(t *testing.T, fault func(*Observation), cases map[string]evidenceCase) {
	t.Helper()
	for name, tt := range cases {
		s, ctl := newHealthyObservation(), Controller{}
		s.Now, s.Queue = now-time.Minute, newQueue("cp-1/a1 cp-2/b1")
		ctl.Decide(s)
		s.Now = now
		fault(&s)
		if tt.change != nil {
			tt.change(&s)
		}
		if got := actionOf(ctl.Decide(s)); got != tt.want {
			t.Errorf("%s: %+v; want %+v", name, got, tt.want)
		}
	}
}

func TestEvidenceForUnreachableOwner(t *testing.T) {
	move := revoke("cp-1", "a1")
	fault := func(s *Observation) {
		s.TCP = failingFor(failureThreshold)
		markDown(&s.Nodes[0])
	}
	runEvidenceCases(t, fault, map[string]evidenceCase{
		"at the threshold":                 {want: move},
		"below the threshold":              {change: func(s *Observation) { s.TCP = failingFor(failureThreshold - 1) }, want: nothing},
		"indirect probes at the threshold": {change: func(s *Observation) { s.Nodes[0].Indirect = failingFor(failureThreshold) }, want: move},
		"standby was ready recently":       {change: func(s *Observation) { s.Nodes[1].Ready.LastSuccess = now - readyMaxAge }, want: move},
		"standby is not a known node":      {change: func(s *Observation) { s.Nodes[1].Name = "other" }, want: wait},
		"VIP still accepts connections": {
			change: func(s *Observation) { s.TCP, s.Ready = succeeding, unready },
			want:   wait,
		},
		"indirect probe succeeded as the failure began": {
			change: func(s *Observation) { s.Nodes[0].Indirect.LastSuccess = failing.FailingSince },
			want:   wait,
		},
		"indirect probe failed as the failure began": {
			change: func(s *Observation) { s.Nodes[0].Indirect.LastFailure = failing.FailingSince },
			want:   move,
		},
		"agent needs no confirmation": {
			change: func(s *Observation) { s.Nodes[0].Indirect, s.Nodes[0].TrustLocalProbes = ProbeHistory{}, true },
			want:   move,
		},
		"VIP responds while etcd has no leader": {
			change: func(s *Observation) { s.TCP, s.Queue = succeeding, nil },
			want:   nothing,
		},
	})
}

func TestEvidenceForUnreadyOwner(t *testing.T) {
	atThreshold := failingFor(notServingThreshold)
	fault := func(s *Observation) { s.Ready, s.Nodes[0].Ready = atThreshold, atThreshold }
	runEvidenceCases(t, fault, map[string]evidenceCase{
		"at the threshold":       {want: revoke("cp-1", "a1")},
		"etcd at the threshold":  {change: func(s *Observation) { s.Nodes[0].Etcd = atThreshold }, want: restartKubelet("cp-1")},
		"standby is unreachable": {change: func(s *Observation) { s.Nodes[1].TCP = failing }, want: wait},
	})
}

func TestEvidenceForOwnerWithoutAddress(t *testing.T) {
	fault := func(s *Observation) {
		s.TCP, s.Nodes[0].EtcdRefusedAt = failing, now
		setStatus(s, 0, longAgo, false)
	}
	runEvidenceCases(t, fault, map[string]evidenceCase{
		"VIP is down":               {want: revoke("cp-1", "a1")},
		"owner reports the address": {change: func(s *Observation) { s.Nodes[0].Status.HasVIP = true }, want: wait},
		"VIP is only unready":       {change: func(s *Observation) { s.TCP, s.Ready = succeeding, unready }, want: wait},
	})
}

func TestEvidenceForStoppedAPIServer(t *testing.T) {
	move, since := revoke("cp-1", "a1"), failing.FailingSince
	fault := func(s *Observation) {
		s.Listening, s.Nodes[0].Ready = failing, failing
		s.Nodes[0].APIServerRefusedAt, s.Nodes[1].Ready.LastSuccess = since, since
	}
	runEvidenceCases(t, fault, map[string]evidenceCase{
		"both nodes were probed as the refusals began": {want: move},
		"owner refused only earlier":                   {change: func(s *Observation) { s.Nodes[0].APIServerRefusedAt-- }, want: wait},
		"owner is ready again":                         {change: func(s *Observation) { s.Nodes[0].Ready = succeeding }, want: wait},
		"standby was ready only earlier":               {change: func(s *Observation) { s.Nodes[1].Ready.LastSuccess-- }, want: wait},
		"standby has failed since":                     {change: func(s *Observation) { s.Nodes[1].Ready.Add(now, false) }, want: wait},
		"only an unreachable standby was ready since": {
			change: func(s *Observation) {
				s.Queue = newQueue("cp-1/a1 cp-2/b1 cp-3/c1")
				s.Nodes[1].TCP, s.Nodes[2].Ready = failing, failing
			},
			want: wait,
		},
		"unknown candidate precedes the standby": {
			change: func(s *Observation) { s.Queue = newQueue("cp-1/a1 old/d1 cp-2/b1") },
			want:   move,
		},
	})
}

// On the probe clock, 0 means never, which must not count as a recent time just after the start.
func TestDecideJustAfterTheProbeClockStarts(t *testing.T) {
	s, ctl := newHealthyObservation(), Controller{}
	s.Now = time.Second
	ctl.Decide(s)
	s.Now = 3 * time.Second
	refused := ProbeHistory{LastSuccess: time.Second, FailingSince: 2 * time.Second, LastFailure: s.Now}
	s.Listening, s.Nodes[0].Ready, s.Nodes[0].APIServerRefusedAt = refused, refused, s.Now
	if got := actionOf(ctl.Decide(s)); got != revoke("cp-1", "a1") {
		t.Errorf("etcd has never hung: %+v; want a revocation", got)
	}
	s.TCP, s.Nodes[0].TCP, s.Nodes[0].Indirect = refused, refused, refused
	s.Nodes[1].Ready, s.Nodes[2].Ready = ProbeHistory{}, ProbeHistory{}
	if got := actionOf(ctl.Decide(s)); got != wait {
		t.Errorf("no standby node was ever ready: %+v; want %+v", got, wait)
	}
}

func TestServiceFailuresAreDiscardedOnlyWhileTheHostIsDown(t *testing.T) {
	n := Node{TCP: succeeding, Ready: unready, Etcd: unready}
	n.RecordTCPProbe(now+time.Second, false)
	if n.Ready != unready || n.Etcd != unready {
		t.Errorf("after one lost probe: %+v; want the service failures retained", n)
	}
	n.RecordTCPProbe(now+time.Second+failureThreshold, false)
	if n.Ready.FailingFor() != 0 || n.Etcd.FailingFor() != 0 {
		t.Errorf("with the host down: %+v; want no service failures", n)
	}
}

func TestLateSuccessDoesNotExtendAFailure(t *testing.T) {
	p := failing
	p.Add(failing.LastSuccess+time.Millisecond, true)
	if p.FailingFor() != failing.FailingFor() {
		t.Errorf("FailingFor = %v; want %v", p.FailingFor(), failing.FailingFor())
	}
}

func TestSuccessOutweighsASimultaneousFailure(t *testing.T) {
	p := succeeding
	p.Add(now, false)
	if !p.IsUp() {
		t.Errorf("%+v is not up", p)
	}
}

func TestRevocationOfAStandbyLeaseSparesTheOwner(t *testing.T) {
	queue := newQueue("cp-1/a1 cp-2/b1")
	decision := Decision{Lease: queue[1].Lease, Fault: Unreachable}
	if got := decision.LeasesToRevoke(queue); !slices.Equal(got, []string{decision.Lease}) {
		t.Errorf("LeasesToRevoke = %q; want only %q", got, decision.Lease)
	}
}

// An overloaded monitor discards the TCP probes that it noticed too late. Its slower readiness probes still time out.
func TestOwnerWithoutRecentTCPProbesMayOnlyBeUnreachableFromHere(t *testing.T) {
	fault := func(s *Observation) {
		s.Ready, s.Nodes[0].Ready = unready, unready
		s.Nodes[0].TCP = ProbeHistory{LastSuccess: unready.FailingSince}
	}
	move := revoke("cp-1", "a1")
	runEvidenceCases(t, fault, map[string]evidenceCase{
		"no TCP probe since the failure began": {want: wait},
		"etcd is unresponsive too":             {change: func(s *Observation) { s.Nodes[0].Etcd = unready }, want: wait},
		"a recent TCP probe succeeded":         {change: func(s *Observation) { s.Nodes[0].TCP.LastSuccess = now - readyMaxAge }, want: move},
		"probes need no confirmation":          {change: func(s *Observation) { s.Nodes[0].TrustLocalProbes = true }, want: move},
	})
}
