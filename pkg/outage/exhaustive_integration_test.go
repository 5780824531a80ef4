//go:build integration || slow

package outage

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"
)

// Repeatedly compacting a run with several outages, while its samples arrive, must not change the
// measurement.
func TestThinPreservesMeasurement(t *testing.T) {
	t.Parallel()
	total, retained := 0, 0
	for seed := range uint64(simulations / 5) {
		r := rand.New(rand.NewPCG(seed, 3))
		w := newSimulation(r, conditions{latency: r.IntN(50), queued: 30, suspect: r.IntN(3)})
		cfg := Config{Fault: w.down, Settle: 300 * ms, Interval: w.interval, Timeout: w.timeout}
		var samples []Sample
		for range 1 + r.IntN(4) {
			from := time.Duration(0)
			if len(samples) > 0 {
				from = samples[len(samples)-1].Sent + w.interval
			}
			w.down = time.Duration(r.Int64N(int64(5 * time.Second)))
			w.up = w.down + time.Duration(r.Int64N(int64(time.Second)))*time.Duration(r.IntN(2))
			for _, s := range w.probe(r) {
				s.Sent, s.Done = s.Sent+from, s.Done+from
				samples = append(samples, s)
			}
		}

		byCompletion := slices.Clone(samples)
		slices.SortFunc(byCompletion, func(a, b Sample) int { return int(a.Done - b.Done) })
		var compacted []Sample
		for i, s := range byCompletion {
			compacted = append(compacted, s)
			if i%100 == 0 {
				compacted = Thin(compacted, s.Done-time.Duration(r.Int64N(int64(time.Second)))-w.timeout-w.interval, cfg)
			}
		}
		compacted = Thin(compacted, never, cfg)
		if got, want := Measure(compacted, cfg), Measure(samples, cfg); !reflect.DeepEqual(got, want) {
			t.Fatalf("seed %d: %d of %d samples give %+v; want %+v",
				seed, len(compacted), len(samples), summarize(got), summarize(want))
		}
		total, retained = total+len(samples), retained+len(compacted)
	}
	if retained > 2*total/3 {
		t.Errorf("%d of %d samples are left; want at least a third dropped", retained, total)
	}
}

func TestBoundsContainTrueDowntime(t *testing.T) {
	for name, c := range map[string]conditions{
		"low latency":                             {},
		"queued responses arrive in a burst":      {queued: 100},
		"reordered packets":                       {latency: 50},
		"queuing, reordering and suspect samples": {latency: 20, queued: 100, suspect: 10},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			undetected := 0
			for seed := range uint64(simulations) {
				if _, m := measure(t, seed, c); m.Outage.Lost == 0 {
					undetected++
				}
			}
			if undetected == 0 || undetected > simulations/2 {
				t.Errorf("%d of %d outages lost no sample; want at least one and at most half",
					undetected, simulations)
			}
		})
	}
}
