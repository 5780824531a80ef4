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
		{"whole and short", Outcome{Phase: Recovered, Probes: measured(closed(1e9, 1.1e9, 1.2e9))}, ResultPass},
		{"bounds beyond the objective", Outcome{Phase: Recovered, Probes: measured(closed(2.1e9, 2.2e9, 2.3e9))}, ResultObjectiveMissed},
		{"bounds around it", Outcome{Phase: Recovered, Probes: measured(closed(1.8e9, 1.9e9, 2.1e9))}, ResultInconclusive},
		{"a later outage is the longest", Outcome{Phase: Recovered, Probes: measured(outage.Measurement{State: outage.Closed, Later: []outage.Window{{Lower: 2.5e9, Upper: 3e9}}})}, ResultObjectiveMissed},
		{"no outage seen", Outcome{Phase: Recovered, Probes: measured(outage.Measurement{State: outage.None})}, ResultPass},
		{"nothing measured", Outcome{Phase: Recovered}, ResultInconclusive},
		{"an open outage", Outcome{Phase: Recovered, Probes: measured(outage.Measurement{State: outage.Open})}, ResultInconclusive},
		{"no end yet", Outcome{Phase: Verifying, Probes: measured(closed(1e9, 1e9, 1e9))}, ResultInconclusive},
		{"interrupted and whole", Outcome{Phase: Recovered, Interrupted: true, Probes: measured(closed(1e9, 1e9, 1e9))}, ResultInterrupted},
		{"interrupted and not whole", Outcome{Phase: NotRecovered, Interrupted: true}, ResultNotRecovered},
		{"split brain and interrupted", Outcome{Phase: Recovered, SplitBrain: true, Interrupted: true}, ResultSplitBrain},
		{"not whole and split brain", Outcome{Phase: NotRecovered, SplitBrain: true}, ResultNotRecovered},
	}
	for _, tt := range tests {
		tt.out.Objective, tt.out.Predicted.Upper = 2*time.Second, time.Minute
		if got := overallResult(tt.out); got != tt.want {
			t.Errorf("%s: judge = %q; want %q", tt.name, got, tt.want)
		}
	}
}

// A persistent connection is probed only once per second, but its outage must be no shorter than the VIP's.
func TestPersistentConnectionOutageStartsWithVIPOutage(t *testing.T) {
	const down, up, again = 10300 * time.Millisecond, 13400 * time.Millisecond, 14 * time.Second
	ask := func(every, until time.Duration) (samples []outage.Sample) {
		for at := time.Duration(0); at < 30*time.Second; at += every {
			s := outage.Sample{Sent: at, Done: at + time.Millisecond, Result: outage.OK}
			if at >= down && at < until {
				s.Done, s.Result = at+testTimeout, outage.Timeout
			}
			samples = append(samples, s)
		}
		return samples
	}
	probes := []Probe{{Name: "tcp", Samples: ask(testInterval, up)}, {Name: Reused, Samples: ask(time.Second, again)}}
	Measure(probes, "cp-1", outage.Config{Fault: 10 * time.Second, Settle: time.Second, Interval: testInterval, Timeout: testTimeout})
	vip, open := probes[0].Outage, probes[1].Outage
	if open.Start != vip.Start || open.Value != again+time.Millisecond-down || open.Lower < vip.Lower || open.Lower > open.Value || open.Value > open.Upper {
		t.Errorf("the VIP was gone for %+v, and the open connection dead for %+v", vip, open)
	}
	if first := probes[1].Windows[0]; first != open {
		t.Errorf("its first spell is %+v; want the same", first)
	}

	const later = 12500 * time.Millisecond // it answered at 12 s, while the VIP was gone for others
	probes[1].Samples = ask(time.Second, again)
	for i, s := range probes[1].Samples {
		if s.Sent < later {
			probes[1].Samples[i].Done, probes[1].Samples[i].Result = s.Sent+time.Millisecond, outage.OK
		}
	}
	Measure(probes, "cp-1", outage.Config{Fault: 10 * time.Second, Settle: time.Second, Interval: testInterval, Timeout: testTimeout})
	if open := probes[1].Outage; open.Start != 13*time.Second {
		t.Errorf("an open connection that survived the VIP's outage at first was dead for %+v; want from 13s on", open)
	}
}

// Probe failures that the other nodes share are not attributed to the VIP.
func TestFailuresSharedWithOtherNodesAreExcluded(t *testing.T) {
	const fault, interval, timeout = 5 * time.Second, 20 * time.Millisecond, 200 * time.Millisecond
	type spell struct{ from, to time.Duration }
	within := func(at time.Duration, spells []spell) bool {
		return slices.ContainsFunc(spells, func(s spell) bool { return at >= s.from && at < s.to })
	}
	// ask is a prober's view, offset for its own times; unreachable says that it learns at once that there is no way.
	ask := func(offset time.Duration, unreachable bool, down ...spell) (samples []outage.Sample) {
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
	gone := spell{5500 * time.Millisecond, 25500 * time.Millisecond} // this host's network
	for _, tt := range []struct {
		name string
		vip  []spell
		all  []spell // when nobody answered
		want outage.State
		most time.Duration
	}{
		{"the VIP alone", []spell{{fault, 12 * time.Second}}, nil, outage.Closed, 7300 * time.Millisecond},
		{"nobody, and nothing else", nil, []spell{gone}, outage.Inconclusive, 0},
		{"nobody, soon after the VIP was gone", []spell{{fault, 12 * time.Second}}, []spell{gone}, outage.Inconclusive, 0},
		{"nobody for a while, in the midst of it", []spell{{fault, 45 * time.Second}}, []spell{gone}, outage.Closed, 40300 * time.Millisecond},
		{"nobody for a moment, as the VIP moved", nil, []spell{{fault, 5100 * time.Millisecond}}, outage.None, 600 * time.Millisecond},
	} {
		for _, unreachable := range []bool{true, false} {
			probes := []Probe{
				{Name: "tcp", Samples: ask(0, unreachable, append(tt.vip, tt.all...)...)},
				{Name: "tcp cp-1", Node: "cp-1", Samples: ask(7*time.Millisecond, unreachable, append(tt.vip, tt.all...)...)},
				{Name: "tcp cp-2", Node: "cp-2", Samples: ask(9*time.Millisecond, unreachable, tt.all...)},
			}
			Measure(probes, "cp-1", outage.Config{Fault: fault, Settle: 3 * time.Second, Interval: interval, Timeout: timeout})
			m := probes[0].Measurement
			if m.State != tt.want || (m.State != outage.Inconclusive && m.Outage.Upper > tt.most) {
				t.Errorf("%s (at once: %t): %s, %+v; want %s, and at most %v", tt.name, unreachable, m.State, m.Outage, tt.want, tt.most)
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
