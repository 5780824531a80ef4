package vip

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/golden"
)

func TestPredict(t *testing.T) {
	crash := func(l Leadership) func(Timing) Prediction {
		return func(t Timing) Prediction { return t.Crash(l) }
	}
	const s, ms = time.Second, time.Millisecond
	tests := []struct {
		name         string
		predict      func(Timing) Prediction
		timing       Timing
		lower, upper time.Duration
	}{
		{
			name:    "a handover takes under a second",
			predict: Timing.Handover,
			timing:  Timing{Lease: 60 * time.Second},
			lower:   0,
			upper:   time.Second,
		},
		{
			name:    "a handover does not depend on the lease",
			predict: Timing.Handover,
			timing:  Timing{Lease: 5 * time.Second},
			lower:   0,
			upper:   time.Second,
		},
		{
			name:    "a follower's lease expires",
			predict: crash(OwnerFollows),
			timing:  Timing{Lease: 60 * time.Second},
			lower:   39500 * time.Millisecond,
			upper:   60500 * time.Millisecond,
		},
		{
			name:    "the lease defaults to the Talos TTL",
			predict: crash(OwnerFollows),
			timing:  Timing{},
			lower:   39500 * time.Millisecond,
			upper:   60500 * time.Millisecond,
		},
		{
			name:    "a follower's short lease may be renewed late",
			predict: crash(OwnerFollows),
			timing:  Timing{Lease: 6 * time.Second},
			lower:   3500 * time.Millisecond,
			upper:   6500 * time.Millisecond,
		},
		{
			name:    "etcd grants no lease under two seconds",
			predict: crash(OwnerFollows),
			timing:  Timing{Lease: time.Second},
			lower:   2*time.Second - 2*time.Second/3 - 500*time.Millisecond,
			upper:   2500 * time.Millisecond,
		},
		{
			name:    "a leader's lease is reset",
			predict: crash(OwnerLeads),
			timing:  Timing{Lease: 60 * time.Second},
			lower:   61800 * time.Millisecond,
			upper:   65500 * time.Millisecond,
		},
		{
			name:    "a leader's short lease is reset after an election",
			predict: crash(OwnerLeads),
			timing:  Timing{Lease: 5 * time.Second},
			lower:   6800 * time.Millisecond,
			upper:   10500 * time.Millisecond,
		},
		{
			name:    "unknown leadership spans both ranges",
			predict: crash(LeadershipUnknown),
			timing:  Timing{Lease: 60 * time.Second},
			lower:   39500 * time.Millisecond,
			upper:   65500 * time.Millisecond,
		},
		{
			name:    "a forced reboot takes at most as long as a crash after etcd stops",
			predict: Timing.Force,
			timing:  Timing{Lease: 60 * time.Second},
			lower:   0,
			upper:   75500 * time.Millisecond,
		},
		{
			name:    "an unannounced handover waits for neighbor caches",
			predict: Timing.Handover,
			timing:  Timing{Untold: true},
			lower:   0,
			upper:   53 * s,
		},
		{
			name:    "an unannounced short failover waits for neighbor caches",
			predict: crash(OwnerFollows),
			timing:  Timing{Lease: 6 * s, Untold: true},
			lower:   3500 * ms,
			upper:   53 * s,
		},
		{
			name:    "an unannounced long failover outlasts neighbor caches",
			predict: crash(OwnerFollows),
			timing:  Timing{Untold: true},
			lower:   39500 * ms,
			upper:   60500 * ms,
		},
		{
			name:    "an election timeout of 5s",
			predict: crash(OwnerLeads),
			timing:  Timing{Election: 5 * s},
			lower:   69800 * ms,
			upper:   85500 * ms,
		},
		{
			name:    "a heartbeat of 500ms",
			predict: crash(OwnerLeads),
			timing:  Timing{Heartbeat: 500 * ms},
			lower:   61 * s,
			upper:   65500 * ms,
		},
		{
			name:    "no lease is shorter than one and a half election timeouts",
			predict: crash(OwnerFollows),
			timing:  Timing{Lease: 5 * s, Election: 5 * s},
			lower:   8*s - 8*s/3 - 500*ms,
			upper:   8500 * ms,
		},
		{
			name:    "an agent replaces a follower",
			predict: crash(OwnerFollows),
			timing:  Timing{Agents: true},
			lower:   0,
			upper:   s,
		},
		{
			name:    "an agent replaces a leader after the etcd election",
			predict: crash(OwnerLeads),
			timing:  Timing{Agents: true},
			lower:   800 * ms,
			upper:   5 * s,
		},
		{
			name:    "unknown leadership spans both ranges with agents",
			predict: crash(LeadershipUnknown),
			timing:  Timing{Agents: true},
			lower:   0,
			upper:   5 * s,
		},
		{
			name:    "the remaining lease time does not matter with agents",
			predict: func(t Timing) Prediction { return t.CrashNow(50*s, []time.Duration{55 * s}, OwnerFollows) },
			timing:  Timing{Agents: true},
			lower:   0,
			upper:   s,
		},
		{
			name:    "with agents, a forced reboot fails over soon after etcd stops",
			predict: Timing.Force,
			timing:  Timing{Agents: true},
			lower:   0,
			upper:   15 * s,
		},
		{
			name:    "a forced reboot with a short lease",
			predict: Timing.Force,
			timing:  Timing{Lease: 5 * time.Second},
			lower:   0,
			upper:   20500 * time.Millisecond,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got := tt.predict(tt.timing)
			if off := (got.Lower - tt.lower).Abs(); off > time.Microsecond || got.Upper != tt.upper {
				t.Errorf("predicted %v - %v for %+v; want %v - %v", got.Lower, got.Upper, tt.timing, tt.lower, tt.upper)
			}
			if got.Basis == "" {
				t.Error("Basis is empty; want an explanation")
			}
		})
	}
}

// The predictions must cover the outages that were measured with Talos's own operator and a real etcd.
func TestCrashPredictionCoversMeasurements(t *testing.T) {
	for _, tt := range []struct {
		lease    time.Duration
		owner    Leadership
		measured []float64
		agents   bool
	}{
		{
			lease:    60 * time.Second,
			owner:    OwnerFollows,
			measured: []float64{47.00, 55.14, 49.49, 47.1, 57.2},
			agents:   false,
		},
		{lease: 60 * time.Second, owner: OwnerLeads, measured: []float64{62.26, 62.08, 62.43, 62.5}, agents: false},
		{lease: 5 * time.Second, owner: OwnerLeads, measured: []float64{7.3, 7.9}, agents: false},
		{lease: 60 * time.Second, owner: OwnerFollows, measured: []float64{0.35, 0.36, 0.36, 0.38}, agents: true},
		{lease: 60 * time.Second, owner: OwnerLeads, measured: []float64{0.97, 1.12, 1.68, 1.74}, agents: true},
	} {
		p := Timing{Lease: tt.lease, Agents: tt.agents}.Crash(tt.owner)
		for _, s := range tt.measured {
			if m := time.Duration(s * float64(time.Second)); m < p.Lower || m > p.Upper {
				t.Errorf("Timing{%v}.Crash(%v) = %v - %v; %v was measured", tt.lease, tt.owner, p.Lower, p.Upper, m)
			}
		}
	}
}

func TestLeadershipString(t *testing.T) {
	for leadership, want := range map[Leadership]string{OwnerFollows: "follower", OwnerLeads: "leader", LeadershipUnknown: "unknown"} {
		if got := leadership.String(); got != want {
			t.Errorf("Leadership(%d).String() = %q; want %q", leadership, got, want)
		}
	}
}

func TestCrashNow(t *testing.T) {
	const s = time.Second
	tests := []struct {
		name             string
		lease, remaining time.Duration
		staleLeases      []time.Duration
		owner            Leadership
		lower, upper     time.Duration
	}{
		{
			name:      "a follower's remaining lease time elapses",
			lease:     60 * s,
			remaining: 51 * s,
			owner:     OwnerFollows,
			lower:     51 * s,
			upper:     52500 * time.Millisecond,
		},
		{
			name:      "a lease is about to expire",
			lease:     60 * s,
			remaining: 0,
			owner:     OwnerFollows,
			lower:     0,
			upper:     1500 * time.Millisecond,
		},
		{
			name:      "etcd reports a negative TTL for an expired lease",
			lease:     60 * s,
			remaining: -s,
			owner:     OwnerFollows,
			lower:     0,
			upper:     1500 * time.Millisecond,
		},
		{
			name:      "a leader's lease is reset regardless of the remaining time",
			lease:     60 * s,
			remaining: 41 * s,
			owner:     OwnerLeads,
			lower:     61800 * time.Millisecond,
			upper:     65500 * time.Millisecond,
		},
		{
			name:      "the lease defaults to the Talos TTL",
			lease:     0,
			remaining: 41 * s,
			owner:     OwnerLeads,
			lower:     61800 * time.Millisecond,
			upper:     65500 * time.Millisecond,
		},
		{
			name:      "unknown leadership spans both ranges",
			lease:     60 * s,
			remaining: 41 * s,
			owner:     LeadershipUnknown,
			lower:     41 * s,
			upper:     65500 * time.Millisecond,
		},
		{
			name:        "a stale key that expires before the owner's key adds no delay",
			lease:       60 * s,
			remaining:   51 * s,
			staleLeases: []time.Duration{12 * s},
			owner:       OwnerFollows,
			lower:       51 * s,
			upper:       52500 * time.Millisecond,
		},
		{
			name:        "a stale key outlasts the owner's key",
			lease:       60 * s,
			remaining:   43 * s,
			staleLeases: []time.Duration{12 * s, 58 * s},
			owner:       OwnerFollows,
			lower:       58 * s,
			upper:       59500 * time.Millisecond,
		},
		{
			name:        "a stale key's lease is reset along with the leader's",
			lease:       60 * s,
			remaining:   43 * s,
			staleLeases: []time.Duration{58 * s},
			owner:       OwnerLeads,
			lower:       61800 * time.Millisecond,
			upper:       65500 * time.Millisecond,
		},
		{
			name:      "a short lease",
			lease:     5 * s,
			remaining: 4 * s,
			owner:     OwnerFollows,
			lower:     4 * s,
			upper:     5500 * time.Millisecond,
		},
	}
	var messages strings.Builder
	for _, tt := range tests {
		got := Timing{Lease: tt.lease}.CrashNow(tt.remaining, tt.staleLeases, tt.owner)
		if got.Lower != tt.lower || got.Upper != tt.upper {
			t.Errorf("%s: CrashNow = %+v; want %v to %v", tt.name, got, tt.lower, tt.upper)
		}
		fmt.Fprintf(&messages, "%s\n  %s\n", tt.name, got.Basis)
	}
	golden.Compare(t, "testdata/crash-now.txt", messages.String())
}
