package outage

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestMeasure(t *testing.T) {
	// Samples are 20ms apart. A successful sample takes 1ms, and a lost sample takes 200ms.
	tests := []struct {
		name    string
		pattern string
		want    summary
	}{
		{
			name:    "consecutive lost samples are one outage",
			pattern: "10+ | 100- 10+",
			want:    summary{State: Closed, Value: 2001 * ms, Lower: 1780 * ms, Upper: 2021 * ms, Lost: 100},
		},
		{
			name:    "immediate refusals give narrow bounds",
			pattern: "10+ | 100r 10+",
			want:    summary{State: Closed, Value: 2001 * ms, Lower: 1979 * ms, Upper: 2021 * ms, Lost: 100},
		},
		{
			name:    "one lost sample has a lower bound of zero",
			pattern: "10+ | - 20+",
			want:    summary{State: Closed, Value: 21 * ms, Upper: 41 * ms, Lost: 1},
		},
		{
			name:    "without loss, the upper bound is an interval plus a round trip",
			pattern: "10+ | 10+",
			want:    summary{State: None, Upper: 21 * ms},
		},
		{
			name:    "without loss, queued responses extend the upper bound",
			pattern: "10+ | 5q 10+",
			want:    summary{State: None, Upper: 121 * ms},
		},
		{
			name:    "queued responses before the losses do not prove uptime",
			pattern: "10+ | 3q 20- 10+",
			want:    summary{State: Closed, Value: 401 * ms, Lower: 180 * ms, Upper: 481 * ms, Lost: 20},
		},
		{
			name:    "queued responses after the losses extend the outage",
			pattern: "10+ | 20- 3q 10+",
			want:    summary{State: Closed, Value: 461 * ms, Lower: 180 * ms, Upper: 481 * ms, Lost: 20},
		},
		{
			name:    "queued responses between losses make the outage partial",
			pattern: "10+ | 10- 4q 10- 10+",
			want:    summary{State: Closed, Value: 481 * ms, Lower: 260 * ms, Upper: 501 * ms, Lost: 20, Partial: true},
		},
		{
			name:    "late responses are failures",
			pattern: "10+ | 100l 10+",
			want:    summary{State: Closed, Value: 2001 * ms, Lower: 1770 * ms, Upper: 2021 * ms, Lost: 100, Late: 100},
		},
		{
			name:    "a sample in flight at the fault starts the outage",
			pattern: "10+ - | 99- 10+",
			want:    summary{State: Closed, Value: 2001 * ms, Lower: 1780 * ms, Upper: 2021 * ms, Lost: 100},
		},
		{
			name:    "a failure that ended before the fault is ignored",
			pattern: "10+ r 5+ | 10+",
			want:    summary{State: None, Upper: 21 * ms},
		},
		{
			name:    "uptime shorter than the settle time gives one flapping outage",
			pattern: "10+ | 20r 3+ 20r 10+",
			want: summary{
				State:    Closed,
				Value:    861 * ms,
				Lower:    839 * ms,
				Upper:    881 * ms,
				Lost:     40,
				Partial:  true,
				Flapping: []time.Duration{401 * ms, 401 * ms},
			},
		},
		{
			name:    "the upper bound of a flapping outage includes earlier queued responses",
			pattern: "10+ | 3q 10r 2+ 10r 10+",
			want: summary{
				State:    Closed,
				Value:    441 * ms,
				Lower:    419 * ms,
				Upper:    521 * ms,
				Lost:     20,
				Partial:  true,
				Flapping: []time.Duration{201 * ms, 201 * ms},
			},
		},
		{
			name:    "uptime of the settle time separates two outages",
			pattern: "10+ | 20r 12+ 20r 12+",
			want: summary{
				State: Closed,
				Value: 401 * ms,
				Lower: 379 * ms,
				Upper: 421 * ms,
				Lost:  20,
				Later: []time.Duration{401 * ms},
			},
		},
		{
			name:    "an outage without recovery is open and has no upper bound",
			pattern: "10+ | 100-",
			want:    summary{State: Open, Value: 2180 * ms, Lower: 1780 * ms, Upper: Unbounded, Lost: 100},
		},
		{
			name:    "an outage that resumes after a brief recovery is open",
			pattern: "10+ | 10r 2+ 10r",
			want: summary{
				State:    Open,
				Value:    421 * ms,
				Lower:    419 * ms,
				Upper:    Unbounded,
				Lost:     20,
				Partial:  true,
				Flapping: []time.Duration{201 * ms, 181 * ms},
			},
		},
		{
			name:    "a new failure at the end of the run is inconclusive",
			pattern: "10+ | 10r 12+ r",
			want: summary{
				State: Inconclusive,
				Value: 201 * ms,
				Lower: 179 * ms,
				Upper: 221 * ms,
				Lost:  10,
				Later: []time.Duration{1 * ms},
			},
		},
		{
			name:    "the run ended before the service had settled",
			pattern: "10+ | 10r 3+",
			want:    summary{State: Inconclusive, Value: 201 * ms, Lower: 179 * ms, Upper: 221 * ms, Lost: 10},
		},
		{
			name:    "a run without failures that ends too early is inconclusive",
			pattern: "10+ | 3+",
			want:    summary{State: Inconclusive, Upper: 21 * ms},
		},
		{
			name:    "an outage without an earlier success has no upper bound",
			pattern: "| 10r 20+",
			want:    summary{State: Inconclusive, Value: 201 * ms, Lower: 179 * ms, Upper: Unbounded, Lost: 10},
		},
		{
			name:    "a run without samples after the fault is inconclusive",
			pattern: "10+ |",
			want:    summary{State: Inconclusive, Upper: Unbounded},
		},
		{
			name:    "suspect samples are not failures, but widen the bounds",
			pattern: "10+ | 5? 10+",
			want:    summary{State: None, Upper: 121 * ms, Suspect: 5},
		},
		{
			name:    "suspect samples in the outage may have been lost, so it is not partial",
			pattern: "10+ | 10r 5? 10r 10+",
			want:    summary{State: Closed, Value: 501 * ms, Lower: 479 * ms, Upper: 521 * ms, Lost: 20, Suspect: 5},
		},
		{
			name:    "suspect samples at the edges widen the bounds",
			pattern: "10+ | ? 10r ? 20+",
			want:    summary{State: Closed, Value: 221 * ms, Lower: 179 * ms, Upper: 261 * ms, Lost: 10, Suspect: 2},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if diff := cmp.Diff(tt.want, summarize(measurePattern(t, tt.pattern, 150*ms))); diff != "" {
				t.Errorf("Measure(%q) (-want +got):\n%s", tt.pattern, diff)
			}
		})
	}
}

// summary holds the lengths and counts of a measurement.
type summary struct {
	State               State
	Value, Lower, Upper time.Duration
	Lost, Late, Suspect int
	Partial             bool
	Flapping            []time.Duration // the length of each period of failure, if the outage is flapping
	Later               []time.Duration // the length of each other outage
}

func summarize(m Measurement) summary {
	s := summary{
		State:   m.State,
		Value:   m.Outage.Value,
		Lower:   m.Outage.Lower,
		Upper:   m.Outage.Upper,
		Lost:    m.Outage.Lost,
		Late:    m.Late,
		Suspect: m.Suspect,
		Partial: m.Partial,
		Later:   windowLengths(m.Later),
	}
	if m.Flapping {
		s.Flapping = windowLengths(m.Windows)
	}
	return s
}

func windowLengths(windows []Window) (lengths []time.Duration) {
	for _, w := range windows {
		lengths = append(lengths, w.Value)
	}
	return lengths
}

// If outages were merged, a brief outage during the handover and another ten seconds later would look like a
// ten-second failover.
func TestMeasureReportsLaterOutagesSeparately(t *testing.T) {
	m := measurePattern(t, "10+ | 3r 500+ 50r 10+ 2r 800+", 15*time.Second)
	want := summary{
		State: Closed,
		Value: 61 * ms,
		Lower: 39 * ms,
		Upper: 81 * ms,
		Lost:  3,
		Later: []time.Duration{1241 * ms},
	}
	if diff := cmp.Diff(want, summarize(m)); diff != "" {
		t.Errorf("two outages ten seconds apart (-want +got):\n%s", diff)
	}
	if _, got := m.Longest(); got != 1261*ms {
		t.Errorf("the longest is %v; want the upper bound of the second, 1.261s", got)
	}
}

// A node that is shutting down can release the VIP a minute after the request.
func TestMeasureSelectsOutageInWhichAddressMoved(t *testing.T) {
	const pattern = "10+ | - 100+ 3r 100+ 2r 800+" // the samples after the fault are sent from 200 ms on
	samples, fault := parsePattern(t, strings.ReplaceAll(pattern, " ", ""))
	singleLoss := summary{
		State: Closed,
		Value: 21 * ms,
		Upper: 41 * ms,
		Lost:  1,
		Later: []time.Duration{61 * ms, 41 * ms},
	}
	failover := summary{
		State: Closed,
		Value: 61 * ms,
		Lower: 39 * ms,
		Upper: 81 * ms,
		Lost:  3,
		Later: []time.Duration{21 * ms, 41 * ms},
	}
	for _, tt := range []struct {
		name  string
		moved time.Duration
		want  summary
	}{
		{name: "move not observed", moved: 0, want: singleLoss},
		{name: "moved right after the fault", moved: 215 * ms, want: singleLoss},
		{name: "moved just before a sample failed", moved: 2219 * ms, want: failover},
		{name: "moved while samples were failing", moved: 2240 * ms, want: failover},
		{name: "move observed late", moved: 3 * time.Second, want: failover},
	} {
		m := Measure(samples, Config{Fault: fault, Moved: tt.moved, Settle: time.Second, Interval: interval, Timeout: timeout})
		if diff := cmp.Diff(tt.want, summarize(m)); diff != "" {
			t.Errorf("%s: measurement (-want +got):\n%s", tt.name, diff)
		}
	}
}

func TestMeasureAcceptsSamplesInAnyOrder(t *testing.T) {
	samples, fault := parsePattern(t, "10+|20-3q10+")
	cfg := Config{Fault: fault, Interval: interval, Timeout: timeout}
	want := summarize(Measure(samples, cfg))

	given := slices.Clone(samples)
	slices.Reverse(given)
	before := slices.Clone(given)
	if diff := cmp.Diff(want, summarize(Measure(given, cfg))); diff != "" {
		t.Errorf("Measure(reversed) (-want +got):\n%s", diff)
	}
	if !slices.Equal(given, before) {
		t.Error("Measure changed the samples it was given")
	}
}

func TestMeasureReportsStartAndEnd(t *testing.T) {
	o := measurePattern(t, "10+ | 5- 20+", 150*ms).Outage
	if o.Start != 200*ms || o.End != 301*ms {
		t.Errorf("Outage from %v to %v; want from 200ms to 301ms", o.Start, o.End)
	}
}

func TestMeasureWithoutSamples(t *testing.T) {
	m := Measure(nil, Config{})
	if m.State != Inconclusive || m.Outage.Upper != Unbounded {
		t.Errorf("Measure(nil) = %+v; want inconclusive, without an upper bound", m)
	}
}
