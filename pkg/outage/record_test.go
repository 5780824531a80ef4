package outage

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"
	"unsafe"
)

func TestSpansMatchASetOfInstants(t *testing.T) {
	const size = 60
	for seed := range uint64(500) {
		r := rand.New(rand.NewPCG(seed, 0))
		draw := func() (spans Spans, covered [size]bool) {
			for range r.IntN(6) {
				from := r.IntN(size - 10)
				to := from + 1 + r.IntN(10)
				spans = append(spans, Span{From: time.Duration(from), To: time.Duration(to)})
				for i := from; i < to; i++ {
					covered[i] = true
				}
			}
			return Union(spans), covered
		}
		a, inA := draw()
		b, inB := draw()
		for i := range size {
			at := Span{From: time.Duration(i), To: time.Duration(i + 1)}
			inUnion, inRest := Union(a, b).Within(at).Total() == 1, a.Without(b).Within(at).Total() == 1
			if inUnion != (inA[i] || inB[i]) || inRest != (inA[i] && !inB[i]) {
				t.Fatalf("%v and %v at %d: in the union: %t, in the difference: %t", a, b, i, inUnion, inRest)
			}
		}
	}
}

func TestThinPreservesUnobservedTime(t *testing.T) {
	cfg := Config{Fault: time.Second, Interval: 20 * ms, Timeout: 200 * ms}
	var samples []Sample
	for at := time.Duration(0); at < time.Minute; at += cfg.Interval {
		if isAsleep := at%(20*time.Second) > 10*time.Second && at%(20*time.Second) < 10*time.Second+at/10; !isAsleep {
			samples = append(samples, Sample{Sent: at, Done: at + ms, Result: OK})
		}
	}
	want, thinned := NewRecord(samples, cfg), Thin(slices.Clone(samples), 59*time.Second, cfg)
	if got := NewRecord(thinned, cfg); !reflect.DeepEqual(got, want) || len(want.Unobserved) != 3 || len(thinned) > len(samples)/4 {
		t.Errorf("%d of %d samples give %+v; want %+v with three gaps", len(thinned), len(samples), got, want)
	}
}

func TestElapsedIncludesSleep(t *testing.T) {
	start := time.Now()
	// later returns a time whose wall clock and monotonic clock have advanced by different amounts. No API can do that.
	later := func(wall, monotonic time.Duration) time.Time {
		now := start.Add(wall)
		(*struct{ wall, ext int64 })(unsafe.Pointer(&now)).ext += int64(monotonic - wall)
		if now.Sub(start) != monotonic {
			t.Fatal("the layout of time.Time has changed")
		}
		return now
	}
	if got := Elapsed(start, later(32*time.Second, 2*time.Second)); got != 32*time.Second {
		t.Errorf("after 30s of sleep, Elapsed = %s; want 32s", got)
	}
	if got := Elapsed(start, later(-time.Hour, 2*time.Second)); got != 2*time.Second {
		t.Errorf("after the clock was set back, Elapsed = %s; want 2s", got)
	}
}

func TestDiscardingTheFirstFailureKeepsTheUpperBound(t *testing.T) {
	cfg := Config{Interval: time.Second, Timeout: maxDelay, Fault: 1900 * time.Millisecond, End: 7 * time.Second}
	var samples []Sample
	for i, result := range []Result{OK, OK, Timeout, OK, OK, OK, OK, OK} {
		sent := time.Duration(i) * cfg.Interval
		samples = append(samples, Sample{Sent: sent, Done: sent + maxDelay, Result: result})
	}
	// A second prober extends the outage, so that the resolution does not determine the bound.
	other := RecordOf([]Window{{Start: 2 * time.Second, Value: 3 * time.Second, Upper: 3 * time.Second}}, 0)
	before := NewRecord(samples, cfg).And(other).Downtime().Upper
	samples[2].Suspect = true
	if after := NewRecord(samples, cfg).And(other).Downtime().Upper; after < before {
		t.Errorf("the upper bound fell from %v to %v", before, after)
	}
}
