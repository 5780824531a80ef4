package chaos

import (
	"slices"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/outage"
)

func TestOverallResult(t *testing.T) {
	closed := func(lower, value, upper time.Duration) outage.Measurement {
		return outage.Measurement{State: outage.Closed, Outage: outage.Window{Lower: lower, Value: value, Upper: upper}}
	}
	measured := func(m outage.Measurement) []Probe { return []Probe{{Measurement: m}} }
	tests := []struct {
		name string
		out  Outcome
		want Result
	}{
		{
			name: "recovered within the objective",
			out:  Outcome{Phase: Recovered, Probes: measured(closed(1e9, 1.1e9, 1.2e9))},
			want: ResultPass,
		},
		{
			name: "both bounds exceed the objective",
			out:  Outcome{Phase: Recovered, Probes: measured(closed(2.1e9, 2.2e9, 2.3e9))},
			want: ResultObjectiveMissed,
		},
		{
			name: "bounds straddle the objective",
			out:  Outcome{Phase: Recovered, Probes: measured(closed(1.8e9, 1.9e9, 2.1e9))},
			want: ResultInconclusive,
		},
		{
			name: "a later outage is the longest",
			out: Outcome{
				Phase: Recovered,
				Probes: measured(outage.Measurement{
					State: outage.Closed,
					Later: []outage.Window{{Lower: 2.5e9, Upper: 3e9}},
				}),
			},
			want: ResultObjectiveMissed,
		},
		{
			name: "no outage seen",
			out:  Outcome{Phase: Recovered, Probes: measured(outage.Measurement{State: outage.None})},
			want: ResultPass,
		},
		{name: "nothing measured", out: Outcome{Phase: Recovered}, want: ResultInconclusive},
		{
			name: "an open outage",
			out:  Outcome{Phase: Recovered, Probes: measured(outage.Measurement{State: outage.Open})},
			want: ResultInconclusive,
		},
		{
			name: "drill still running",
			out:  Outcome{Phase: Verifying, Probes: measured(closed(1e9, 1e9, 1e9))},
			want: ResultInconclusive,
		},
		{
			name: "interrupted and recovered",
			out:  Outcome{Phase: Recovered, Interrupted: true, Probes: measured(closed(1e9, 1e9, 1e9))},
			want: ResultInterrupted,
		},
		{
			name: "interrupted and not recovered",
			out:  Outcome{Phase: NotRecovered, Interrupted: true},
			want: ResultNotRecovered,
		},
		{
			name: "split brain and interrupted",
			out:  Outcome{Phase: Recovered, SplitBrain: true, Interrupted: true},
			want: ResultSplitBrain,
		},
		{
			name: "not recovered and split brain",
			out:  Outcome{Phase: NotRecovered, SplitBrain: true},
			want: ResultNotRecovered,
		},
	}
	for _, tt := range tests {
		tt.out.Objective, tt.out.Predicted.Upper = 2*time.Second, time.Minute
		if got := tt.out.Verdict(); got != tt.want {
			t.Errorf("%s: Verdict() = %q; want %q", tt.name, got, tt.want)
		}
	}
}

// A persistent connection is probed only once per second, but its outage must be no shorter than the VIP's.
func TestPersistentConnectionOutageStartsWithVIPOutage(t *testing.T) {
	const down, up, reconnected = 10300 * time.Millisecond, 13400 * time.Millisecond, 14 * time.Second
	simulateProbes := func(every, until time.Duration) (samples []outage.Sample) {
		for at := time.Duration(0); at < 30*time.Second; at += every {
			s := outage.Sample{Sent: at, Done: at + time.Millisecond, Result: outage.OK}
			if at >= down && at < until {
				s.Done, s.Result = at+testTimeout, outage.Timeout
			}
			samples = append(samples, s)
		}
		return samples
	}
	probes := []Probe{{Name: "tcp", Samples: simulateProbes(testInterval, up)}, {Name: Reused, Samples: simulateProbes(time.Second, reconnected)}}
	Measure(probes, "cp-1", outage.Config{Fault: 10 * time.Second, Settle: time.Second, Interval: testInterval, Timeout: testTimeout})
	vip, open := probes[0].Outage, probes[1].Outage
	if open.Start != vip.Start {
		t.Errorf("persistent connection outage starts at %v; want %v, with the VIP outage", open.Start, vip.Start)
	}
	if want := reconnected + time.Millisecond - down; open.Value != want {
		t.Errorf("persistent connection outage lasts %v; want %v, until the reconnect", open.Value, want)
	}
	if open.Lower < vip.Lower {
		t.Errorf("lower bound = %v; want at least %v, as for the VIP outage", open.Lower, vip.Lower)
	}
	if open.Lower > open.Value || open.Value > open.Upper {
		t.Errorf("persistent connection outage = %+v; want a value within the bounds", open)
	}
	if first := probes[1].Windows[0]; first != open {
		t.Errorf("first window = %+v; want it to equal the persistent connection's outage", first)
	}

	const later = 12500 * time.Millisecond // the connection still works at 12s, while the VIP is down for new connections
	probes[1].Samples = simulateProbes(time.Second, reconnected)
	for i, s := range probes[1].Samples {
		if s.Sent < later {
			probes[1].Samples[i].Done, probes[1].Samples[i].Result = s.Sent+time.Millisecond, outage.OK
		}
	}
	Measure(probes, "cp-1", outage.Config{Fault: 10 * time.Second, Settle: time.Second, Interval: testInterval, Timeout: testTimeout})
	if open := probes[1].Outage; open.Start != 13*time.Second {
		t.Errorf("outage of a connection that survived the start of the VIP outage = %+v; want a start at 13s", open)
	}
}

// Probe failures that the other nodes share are not attributed to the VIP.
func TestFailuresSharedWithOtherNodesAreExcluded(t *testing.T) {
	const fault, interval, timeout = 5 * time.Second, 20 * time.Millisecond, 200 * time.Millisecond
	type period struct{ from, to time.Duration }
	within := func(at time.Duration, spells []period) bool {
		return slices.ContainsFunc(spells, func(s period) bool { return at >= s.from && at < s.to })
	}
	// simulateProbes returns the samples of a prober that starts at offset. If unreachable is set, probes fail
	// immediately instead of timing out.
	simulateProbes := func(offset time.Duration, unreachable bool, down ...period) (samples []outage.Sample) {
		for at := offset; at < time.Minute; at += interval {
			s := outage.Sample{Sent: at, Done: at + time.Millisecond, Result: outage.OK}
			switch {
			case within(at, down) && unreachable:
				s.Result = outage.Unreachable
			case within(at, down):
				s.Done, s.Result = at+timeout, outage.Timeout
			}
			samples = append(samples, s)
		}
		return samples
	}
	hostOffline := period{5500 * time.Millisecond, 25500 * time.Millisecond} // this host's network is down
	for _, tt := range []struct {
		name     string
		vip      []period
		all      []period // when the VIP and all nodes are unreachable
		want     outage.State
		maxUpper time.Duration
	}{
		{"only the VIP is down", []period{{fault, 12 * time.Second}}, nil, outage.Closed, 7300 * time.Millisecond},
		{"host offline without a VIP outage", nil, []period{hostOffline}, outage.Inconclusive, 0},
		{"host goes offline soon after the VIP outage starts", []period{{fault, 12 * time.Second}}, []period{hostOffline}, outage.Inconclusive, 0},
		{"host offline in the middle of the VIP outage", []period{{fault, 45 * time.Second}}, []period{hostOffline}, outage.Closed, 40300 * time.Millisecond},
		{"host briefly offline while the VIP moves", nil, []period{{fault, 5100 * time.Millisecond}}, outage.None, 600 * time.Millisecond},
	} {
		for _, unreachable := range []bool{true, false} {
			probes := []Probe{
				{Name: "tcp", Samples: simulateProbes(0, unreachable, append(tt.vip, tt.all...)...)},
				{Name: "tcp cp-1", Node: "cp-1", Samples: simulateProbes(7*time.Millisecond, unreachable, append(tt.vip, tt.all...)...)},
				{Name: "tcp cp-2", Node: "cp-2", Samples: simulateProbes(9*time.Millisecond, unreachable, tt.all...)},
			}
			Measure(probes, "cp-1", outage.Config{Fault: fault, Settle: 3 * time.Second, Interval: interval, Timeout: timeout})
			m := probes[0].Measurement
			if m.State != tt.want || (m.State != outage.Inconclusive && m.Outage.Upper > tt.maxUpper) {
				t.Errorf("%s (unreachable: %t): %s, %+v; want %s, and at most %v", tt.name, unreachable, m.State, m.Outage, tt.want, tt.maxUpper)
			}
		}
	}
}

func TestPace(t *testing.T) {
	for _, tt := range []struct {
		name, node string
		want       time.Duration
	}{
		{"tcp", "", testInterval}, {HTTPS, "", 5 * testInterval}, {Reused, "", time.Second},
		{"tcp cp-1", "cp-1", 5 * testInterval}, {"tcp cp-2", "cp-2", testInterval},
	} {
		if got := Pace(tt.name, tt.node, "cp-1", testInterval); got != tt.want {
			t.Errorf("Pace(%s) = %v; want %v", tt.name, got, tt.want)
		}
	}
}
