package probe

import (
	"context"
	"reflect"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/outage"
)

const ms = time.Millisecond

var pace = Pacer{Interval: 20 * ms, Timeout: 200 * ms}

// proberFunc adapts a function to the Prober interface.
type proberFunc func(ctx context.Context) (outage.Result, string)

func (f proberFunc) Probe(ctx context.Context) (outage.Result, string) { return f(ctx) }

// respondAfter returns OK after d, or Timeout if ctx is done first.
func respondAfter(ctx context.Context, d time.Duration) (outage.Result, string) {
	if pause.For(ctx, d) != nil {
		return outage.Timeout, ""
	}
	return outage.OK, "cp-1"
}

func TestRunKeepsScheduleDespiteFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second+ms)
		defer cancel()
		var inFlight, maxInFlight atomic.Int32
		var recorder Recorder
		clock := NewClock()
		Run(ctx, clock, pace, proberFunc(func(ctx context.Context) (outage.Result, string) {
			maxInFlight.Store(max(maxInFlight.Load(), inFlight.Add(1)))
			defer inFlight.Add(-1)
			if now := clock.Now(); now >= 3*time.Second && now < 8*time.Second {
				return respondAfter(ctx, time.Hour) // a black hole
			}
			return respondAfter(ctx, 3*ms)
		}), recorder.Add)

		samples := recorder.Samples(0)
		if len(samples) != 501 {
			t.Fatalf("%d samples in 10s; want 501", len(samples))
		}
		for k, s := range samples {
			want := outage.Sample{Sent: time.Duration(k) * 20 * ms, Result: outage.OK, By: "cp-1"}
			want.Done = want.Sent + 3*ms
			if k >= 150 && k < 400 {
				want.Result, want.By, want.Done = outage.Timeout, "", want.Sent+200*ms
			}
			if s != want {
				t.Fatalf("sample %d = %+v; want %+v", k, s, want)
			}
		}
		if got := maxInFlight.Load(); got != 11 && got != 10 {
			t.Errorf("at most %d in flight; want 10 or 11, the number sent within one timeout", got)
		}
	})
}

func TestRunWaitsForProbesInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 90*ms)
		defer cancel()
		var recorder Recorder
		clock := NewClock()
		Run(ctx, clock, pace, proberFunc(func(ctx context.Context) (outage.Result, string) {
			return respondAfter(ctx, 150*ms)
		}), recorder.Add)

		samples := recorder.Samples(0)
		good := func(s outage.Sample) bool { return s.Result == outage.OK }
		if len(samples) != 5 || slices.ContainsFunc(samples, func(s outage.Sample) bool { return !good(s) }) {
			t.Errorf("samples in flight when the run ended: %+v; want 5 successful samples", samples)
		}
		if now := clock.Now(); now != 230*ms {
			t.Errorf("Run returned after %v; want 230ms, when the last probe completed", now)
		}
	})
}

func TestRunClassifiesEachSample(t *testing.T) {
	tests := []struct {
		name    string
		prober  proberFunc
		result  outage.Result
		suspect bool
	}{
		{
			name:   "response within the timeout",
			prober: func(ctx context.Context) (outage.Result, string) { return respondAfter(ctx, 199*ms) },
			result: outage.OK,
		},
		{
			name:   "response after the timeout",
			prober: func(context.Context) (outage.Result, string) { return respondAfter(context.Background(), 210*ms) },
			result: outage.Late,
		},
		{
			name:   "no response",
			prober: func(ctx context.Context) (outage.Result, string) { return respondAfter(ctx, time.Hour) },
			result: outage.Timeout,
		},
		{
			name:   "refused",
			prober: func(context.Context) (outage.Result, string) { return outage.Refused, "" },
			result: outage.Refused,
		},
		{
			name: "the host was suspended",
			prober: func(context.Context) (outage.Result, string) {
				time.Sleep(time.Minute)
				return outage.Timeout, ""
			},
			result:  outage.Timeout,
			suspect: true,
		},
		{
			name:    "the host could not send the probe",
			prober:  func(context.Context) (outage.Result, string) { return "", "" },
			suspect: true,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), 10*ms)
				defer cancel()
				var recorder Recorder
				Run(ctx, NewClock(), pace, tt.prober, recorder.Add)
				samples := recorder.Samples(0)
				if len(samples) != 1 || samples[0].Result != tt.result || samples[0].Suspect != tt.suspect {
					t.Errorf("samples = %+v; want one that is %v, suspect: %t", samples, tt.result, tt.suspect)
				}
			})
		})
	}
}

// After a one-second stall, the host must neither send fifty probes at once nor report its own stall as an
// outage.
func TestRunMarksDelayedSamplesAsSuspect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second+ms)
		defer cancel()
		var recorder Recorder
		clock := NewClock()
		var probesSent atomic.Int32
		sleepWithStall := func(ctx context.Context, d time.Duration) error {
			if now := clock.Now(); now >= 500*ms && now < 520*ms {
				d += time.Second
			}
			return pause.For(ctx, d)
		}
		run(ctx, clock, pace, proberFunc(func(ctx context.Context) (outage.Result, string) {
			probesSent.Add(1)
			return outage.OK, "cp-1"
		}), recorder.Add, sleepWithStall)

		suspect := 0
		for _, s := range recorder.Samples(0) {
			if s.Suspect {
				suspect++
			}
		}
		// The suspect probes were due at 520, 540, ... 1480ms, and the prober resumed at 1520ms.
		if suspect != 49 || probesSent.Load() != 101-49 {
			t.Errorf("%d suspect, %d sent; want 49 and 52", suspect, probesSent.Load())
		}
	})
}

func TestClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clock := NewClock()
		time.Sleep(3 * time.Second)
		if got := clock.Now(); got != 3*time.Second {
			t.Errorf("Now() = %v; want 3s", got)
		}
	})
}

func TestRecorderSortsBySent(t *testing.T) {
	var r Recorder
	for _, sent := range []int{0, 3, 1, 2, 5, 4, 5} {
		r.Add(outage.Sample{Sent: time.Duration(sent)})
	}
	sent := func(samples []outage.Sample) (list []int) {
		for _, s := range samples {
			list = append(list, int(s.Sent))
		}
		return list
	}
	if got, want := sent(r.Samples(0)), []int{0, 1, 2, 3, 4, 5, 5}; !slices.Equal(got, want) {
		t.Errorf("Samples() sent at %v; want %v", got, want)
	}
	if got, want := sent(r.Samples(3)), []int{3, 4, 5, 5}; !slices.Equal(got, want) {
		t.Errorf("Samples(3) sent at %v; want %v", got, want)
	}
	r.Samples(0)[0].Sent = 99
	if got := r.Samples(0)[0].Sent; got != 0 {
		t.Errorf("modifying the returned slice changed the recorder's sample: Sent = %v", got)
	}
}

// A sample sent after the compaction cutoff may complete before a sample sent earlier.
func TestRecorderThinPreservesMeasurement(t *testing.T) {
	cfg := outage.Config{Fault: 105 * time.Millisecond, Settle: time.Second, Interval: 20 * time.Millisecond, Timeout: 200 * time.Millisecond}
	var full, compacted Recorder
	for i := range 400 {
		s := outage.Sample{Sent: time.Duration(i) * cfg.Interval, Result: outage.OK}
		s.Done = s.Sent + time.Millisecond
		switch i {
		case 100: // the widest gap
			s.Done = s.Sent + 19*time.Millisecond
		case 200: // completes after later samples
			s.Done = s.Sent + 150*time.Millisecond
		}
		full.Add(s)
		compacted.Add(s)
	}
	compacted.Thin(201*cfg.Interval, cfg)
	compacted.Thin(300*cfg.Interval, cfg)
	got, want := outage.Measure(compacted.Samples(0), cfg), outage.Measure(full.Samples(0), cfg)
	if !reflect.DeepEqual(got, want) || len(compacted.Samples(0)) > 200 {
		t.Errorf("%d samples give %+v; want at most 200 samples and %+v", len(compacted.Samples(0)), got, want)
	}
}
