package outage

import (
	"math/rand/v2"
	"testing"
	"time"
)

// simulation models a service with one outage and an open-loop prober. The simulation is independent of how
// Measure works.
type simulation struct {
	interval, timeout time.Duration
	// latency is the longest time that a packet takes one way.
	latency time.Duration
	// down and up are the true start and end of the outage.
	down, up time.Duration
	// queued and refused are the percentages of requests during the outage that
	// wait for its end or are refused immediately. The other requests are lost.
	queued, refused int
	// suspect is the percentage of samples that are marked as suspect.
	suspect int
}

// conditions are the parameters of a simulation.
type conditions struct {
	// latency is the longest time that a packet takes one way, as a percentage of
	// the timeout. 0 means one millisecond.
	latency int
	// queued is the maximum percentage of queued requests, and suspect is the
	// percentage of suspect samples.
	queued, suspect int
}

func newSimulation(r *rand.Rand, c conditions) simulation {
	span := func(from, to time.Duration) time.Duration { return from + time.Duration(r.Int64N(int64(to-from))) }
	w := simulation{interval: span(5*ms, 50*ms), timeout: span(40*ms, 300*ms), latency: ms, suspect: c.suspect}
	if c.latency > 0 {
		w.latency = w.timeout * time.Duration(c.latency) / 100
	}
	lengths := []time.Duration{w.interval, w.timeout, 3 * w.timeout, 2 * time.Second}
	w.down = span(900*ms, 1000*ms)
	w.up = w.down + span(1, lengths[r.IntN(len(lengths))])
	w.queued = r.IntN(c.queued + 1)
	w.refused = r.IntN(101 - w.queued)
	return w
}

// probe runs the prober until well after the outage.
func (w simulation) probe(r *rand.Rand) []Sample {
	var samples []Sample
	for at := time.Duration(0); at < w.up+800*ms; at += w.interval {
		s := w.sample(at+time.Duration(r.Int64N(int64(ms/2))), r)
		s.Suspect = r.IntN(100) < w.suspect
		samples = append(samples, s)
	}
	return samples
}

func (w simulation) length() time.Duration { return w.up - w.down }

func (w simulation) isDown(t time.Duration) bool { return t >= w.down && t < w.up }

// sample returns the result of one simulated probe.
func (w simulation) sample(sent time.Duration, r *rand.Rand) Sample {
	travel := func() time.Duration { return time.Duration(r.Int64N(int64(w.latency)) + 1) }
	lost := Sample{Sent: sent, Done: sent + w.timeout + time.Duration(r.Int64N(int64(ms))), Result: Timeout}

	arrives := sent + travel()
	respondedAt := arrives
	if w.isDown(arrives) {
		switch roll := r.IntN(100); {
		case roll < w.queued: // the queue drains within 3ms after the outage
			respondedAt = w.up + time.Duration(r.Int64N(int64(3*ms)))
		case roll < w.queued+w.refused:
			return Sample{Sent: sent, Done: min(arrives+travel(), lost.Done), Result: Refused}
		default:
			return lost
		}
	}
	done := respondedAt + travel()
	switch {
	case w.isDown(done): // the response was in flight when the outage began
		return lost
	case done > sent+w.timeout:
		lost.Result = Late
		return lost
	}
	return Sample{Sent: sent, Done: done, Result: OK}
}

// simulations is the number of simulations per property.
const simulations = 5_000

// measure runs the simulation with the given seed, and fails the test if the true outage is outside the
// measured bounds.
func measure(t *testing.T, seed uint64, c conditions) (simulation, Measurement) {
	t.Helper()
	r := rand.New(rand.NewPCG(seed, 1))
	w := newSimulation(r, c)
	m := Measure(w.probe(r), Config{Fault: w.down, Settle: 300 * ms, Interval: w.interval, Timeout: w.timeout})
	o := m.Outage
	switch {
	case w.length() < o.Lower || w.length() > o.Upper:
		t.Fatalf("seed %d: the outage of %v is outside its bounds: %+v; %+v", seed, w.length(), summarize(m), w)
	case o.Value < o.Lower || o.Value > o.Upper:
		t.Fatalf("seed %d: the value is outside its bounds: %+v", seed, summarize(m))
	case m.State == Open || o.Upper == Unbounded:
		t.Fatalf("seed %d: a service that recovered was measured as %+v", seed, summarize(m))
	}
	return w, m
}

// This test assumes that no responses are queued and that a packet takes up to a millisecond.
func TestValueIsAccurateToOneInterval(t *testing.T) {
	t.Parallel()
	for seed := range uint64(simulations) {
		w, m := measure(t, seed, conditions{})
		if off := (m.Outage.Value - w.length()).Abs(); off > w.interval+5*ms {
			t.Fatalf("seed %d: the outage of %v was measured as %+v, wrong by %v; the interval is %v",
				seed, w.length(), summarize(m), off, w.interval)
		}
		if m.State != Closed && w.length() > w.interval+w.timeout {
			t.Fatalf("seed %d: the outage of %v was not detected: %+v", seed, w.length(), summarize(m))
		}
		if m.Flapping || m.Partial {
			t.Fatalf("seed %d: a continuous outage was measured as %+v", seed, summarize(m))
		}
	}
}

// The bounds of a flapping outage extend from the first period of failure to the last.
func TestBoundsContainTrueDowntimeWhenFlapping(t *testing.T) {
	t.Parallel()
	for seed := range uint64(simulations / 10) {
		r := rand.New(rand.NewPCG(seed, 2))
		first := newSimulation(r, conditions{})
		// Both periods of failure are long enough to lose a sample. The uptime between
		// them is long enough to be detected, but shorter than the settle time.
		first.up = first.down + 2*first.interval + time.Duration(r.Int64N(int64(time.Second)))
		second := first
		second.down = first.up + 3*first.interval
		second.up = second.down + 2*first.interval + time.Duration(r.Int64N(int64(time.Second)))

		samples := second.probe(r)
		for i, s := range first.probe(r) {
			if s.Sent < first.up+first.interval {
				samples[i] = s
			}
		}
		m := Measure(samples, Config{Fault: first.down, Settle: 300 * ms, Interval: first.interval, Timeout: first.timeout})
		truth := second.up - first.down
		if truth < m.Outage.Lower || truth > m.Outage.Upper || !m.Flapping || len(m.Windows) != 2 {
			t.Fatalf("seed %d: two periods of failure that span %v were measured as %+v", seed, truth, summarize(m))
		}
	}
}
