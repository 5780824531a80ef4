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
	whole, thinned := 0, 0
	for seed := range uint64(simulations / 5) {
		r := rand.New(rand.NewPCG(seed, 3))
		w := newWorld(r, conditions{latency: r.IntN(50), held: 30, suspect: r.IntN(3)})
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

		ended := slices.Clone(samples)
		slices.SortFunc(ended, func(a, b Sample) int { return int(a.Done - b.Done) })
		var thin []Sample
		for i, s := range ended {
			thin = append(thin, s)
			if i%100 == 0 {
				thin = Thin(thin, s.Done-time.Duration(r.Int64N(int64(time.Second)))-w.timeout-w.interval, cfg)
			}
		}
		thin = Thin(thin, never, cfg)
		if got, want := Measure(thin, cfg), Measure(samples, cfg); !reflect.DeepEqual(got, want) {
			t.Fatalf("seed %d: %d of %d samples give %s; want %s", seed, len(thin), len(samples), describe(got), describe(want))
		}
		whole, thinned = whole+len(samples), thinned+len(thin)
	}
	if thinned > 2*whole/3 {
		t.Errorf("%d of %d samples are left; want a third left out at least", thinned, whole)
	}
}

func TestThinBoundsSampleCount(t *testing.T) {
	samples, fault := draw(t, "250+|3000-30000+")
	cfg := Config{Fault: fault, Settle: time.Second, Interval: interval, Timeout: timeout}
	thin := Thin(samples, never, cfg)
	if most := 250 + 3000 + 200; len(thin) > most {
		t.Errorf("%d of %d samples are left; want at most %d", len(thin), len(samples), most)
	}
	if got, want := Measure(thin, cfg), Measure(samples, cfg); !reflect.DeepEqual(got, want) {
		t.Errorf("they give %s; want %s", describe(got), describe(want))
	}
}
