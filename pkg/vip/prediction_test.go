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
		{"a handover takes under a second", Timing.Handover, Timing{Lease: 60 * time.Second}, 0, time.Second},
		{"whatever the lease", Timing.Handover, Timing{Lease: 5 * time.Second}, 0, time.Second},
		{"a follower's lease runs out", crash(OwnerFollows), Timing{Lease: 60 * time.Second}, 39500 * time.Millisecond, 60500 * time.Millisecond},
		{"no lease given means Talos's", crash(OwnerFollows), Timing{}, 39500 * time.Millisecond, 60500 * time.Millisecond},
		{"a short one, too, renewed late", crash(OwnerFollows), Timing{Lease: 6 * time.Second}, 3500 * time.Millisecond, 6500 * time.Millisecond},
		{"etcd grants none under two seconds", crash(OwnerFollows), Timing{Lease: time.Second}, 2*time.Second - 2*time.Second/3 - 500*time.Millisecond, 2500 * time.Millisecond},
		{"a leader's lease begins again", crash(OwnerLeads), Timing{Lease: 60 * time.Second}, 61800 * time.Millisecond, 65500 * time.Millisecond},
		{"a short one, too, after an election", crash(OwnerLeads), Timing{Lease: 5 * time.Second}, 6800 * time.Millisecond, 10500 * time.Millisecond},
		{"an unknown leader spans both", crash(LeadershipUnknown), Timing{Lease: 60 * time.Second}, 39500 * time.Millisecond, 65500 * time.Millisecond},
		{"a forced reboot is anything up to a crash after etcd's end", Timing.Force, Timing{Lease: 60 * time.Second}, 0, 75500 * time.Millisecond},
		{"neighbours are not told of a handover", Timing.Handover, Timing{Untold: true}, 0, 53 * s},
		{"nor of a short crash", crash(OwnerFollows), Timing{Lease: 6 * s, Untold: true}, 3500 * ms, 53 * s},
		{"after a long one they ask anyway", crash(OwnerFollows), Timing{Untold: true}, 39500 * ms, 60500 * ms},
		{"an election timeout of 5s", crash(OwnerLeads), Timing{Election: 5 * s}, 69800 * ms, 85500 * ms},
		{"a heartbeat of 500 ms", crash(OwnerLeads), Timing{Heartbeat: 500 * ms}, 61 * s, 65500 * ms},
		{"no lease is shorter than one and a half election timeouts", crash(OwnerFollows), Timing{Lease: 5 * s, Election: 5 * s}, 8*s - 8*s/3 - 500*ms, 8500 * ms},
		{"an agent replaces a follower", crash(OwnerFollows), Timing{Agents: true}, 0, s},
		{"and a leader once there is another", crash(OwnerLeads), Timing{Agents: true}, 800 * ms, 5 * s},
		{"an unknown leader spans both with agents, too", crash(LeadershipUnknown), Timing{Agents: true}, 0, 5 * s},
		{"what is left of the lease does not matter to an agent", func(t Timing) Prediction { return t.CrashNow(50*s, []time.Duration{55 * s}, OwnerFollows) }, Timing{Agents: true}, 0, s},
		{"with agents, a forced reboot is over soon after etcd's end", Timing.Force, Timing{Agents: true}, 0, 15 * s},
		{"with a short lease, too", Timing.Force, Timing{Lease: 5 * time.Second}, 0, 20500 * time.Millisecond},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got := tt.predict(tt.timing)
			if off := (got.Lower - tt.lower).Abs(); off > time.Microsecond || got.Upper != tt.upper {
				t.Errorf("predicted %v - %v for %+v; want %v - %v", got.Lower, got.Upper, tt.timing, tt.lower, tt.upper)
			}
			if got.Basis == "" {
				t.Error("no basis")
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
		{60 * time.Second, OwnerFollows, []float64{47.00, 55.14, 49.49, 47.1, 57.2}, false},
		{60 * time.Second, OwnerLeads, []float64{62.26, 62.08, 62.43, 62.5}, false},
		{5 * time.Second, OwnerLeads, []float64{7.3, 7.9}, false},
		{60 * time.Second, OwnerFollows, []float64{0.35, 0.36, 0.36, 0.38}, true},
		{60 * time.Second, OwnerLeads, []float64{0.97, 1.12, 1.68, 1.74}, true},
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
		ghosts           []time.Duration
		owner            Leadership
		lower, upper     time.Duration
	}{
		{"what is left of a follower's lease runs out", 60 * s, 51 * s, nil, OwnerFollows, 51 * s, 52500 * time.Millisecond},
		{"a lease at its end is gone soon", 60 * s, 0, nil, OwnerFollows, 0, 1500 * time.Millisecond},
		{"etcd tells of an expired lease with less than nothing", 60 * s, -s, nil, OwnerFollows, 0, 1500 * time.Millisecond},
		{"a leader's lease begins again, whatever is left", 60 * s, 41 * s, nil, OwnerLeads, 61800 * time.Millisecond, 65500 * time.Millisecond},
		{"no lease given means Talos's", 0, 41 * s, nil, OwnerLeads, 61800 * time.Millisecond, 65500 * time.Millisecond},
		{"an unknown leader spans both", 60 * s, 41 * s, nil, LeadershipUnknown, 41 * s, 65500 * time.Millisecond},
		{"a ghost with less left than the owner adds nothing", 60 * s, 51 * s, []time.Duration{12 * s}, OwnerFollows, 51 * s, 52500 * time.Millisecond},
		{"a ghost with more left outlasts the owner", 60 * s, 43 * s, []time.Duration{12 * s, 58 * s}, OwnerFollows, 58 * s, 59500 * time.Millisecond},
		{"a ghost's lease begins again as the leader's does", 60 * s, 43 * s, []time.Duration{58 * s}, OwnerLeads, 61800 * time.Millisecond, 65500 * time.Millisecond},
		{"a short lease", 5 * s, 4 * s, nil, OwnerFollows, 4 * s, 5500 * time.Millisecond},
	}
	var messages strings.Builder
	for _, tt := range tests {
		got := Timing{Lease: tt.lease}.CrashNow(tt.remaining, tt.ghosts, tt.owner)
		if got.Lower != tt.lower || got.Upper != tt.upper {
			t.Errorf("%s: CrashNow = %+v; want %v to %v", tt.name, got, tt.lower, tt.upper)
		}
		fmt.Fprintf(&messages, "%s\n  %s\n", tt.name, got.Basis)
	}
	golden.Compare(t, "testdata/crash-now.txt", messages.String())
}
