package outage

import (
	"reflect"
	"testing"
	"time"
)

func TestThinBoundsSampleCount(t *testing.T) {
	samples, fault := parsePattern(t, "250+|3000-30000+")
	cfg := Config{Fault: fault, Settle: time.Second, Interval: interval, Timeout: timeout}
	compacted := Thin(samples, never, cfg)
	if limit := 250 + 3000 + 200; len(compacted) > limit {
		t.Errorf("%d of %d samples are left; want at most %d", len(compacted), len(samples), limit)
	}
	if got, want := Measure(compacted, cfg), Measure(samples, cfg); !reflect.DeepEqual(got, want) {
		t.Errorf("the compacted samples give %+v; want %+v", summarize(got), summarize(want))
	}
}
