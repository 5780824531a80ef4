package outage

import (
	"testing"
	"time"
)

func TestLasting(t *testing.T) {
	tests := []struct {
		name    string
		pattern string
		want    bool
	}{
		{"up for the settle time since the fault", "5+|20+", true},
		{"up for less than the settle time since the fault", "5+|5+", false},
		{"uptime before the fault does not count", "50+|5+", false},
		{"up since the end of the outage", "5+|10-20+", true},
		{"up since the last of several failures", "5+|10r20+r20+", true},
		{"a recent failure restarts the settle time", "5+|10r20+r3+", false},
		{"a sample in flight at the fault counts", "4+-|20+", true},
		{"a failure that ended before the fault is ignored", "3+r+|20+", true},
		{"a suspect sample is ignored", "5+|10+?10+", true},
		{"the last sample failed", "5+|20+-", false},
		{"no sample after the fault", "5+|", false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			samples, fault := parsePattern(t, tt.pattern)
			if got := Lasting(samples, fault, 200*ms, time.Minute); got != tt.want {
				t.Errorf("Lasting(%q) = %t; want %t", tt.pattern, got, tt.want)
			}
		})
	}
}

func TestLastingIgnoresFutureSamples(t *testing.T) {
	samples, fault := parsePattern(t, "5+|20+")
	if Lasting(samples, fault, 200*ms, 250*ms) {
		t.Error("Lasting(now: 250ms) = true; the settle time ends at 301ms")
	}
}

// Once Lasting returns true, Measure must report the outage as closed.
func TestMeasureAgreesWithLasting(t *testing.T) {
	samples, fault := parsePattern(t, "5+|10r5+r20-2q40+")
	cfg := Config{Fault: fault, Settle: 300 * ms, Interval: interval, Timeout: timeout}
	agreed := false
	for n := range samples {
		seen := samples[:n+1]
		ok := Lasting(seen, fault, cfg.Settle, time.Minute)
		if m := Measure(seen, cfg); (m.State == Closed) != ok {
			t.Errorf("after %d samples: Lasting = %t; Measure = %+v", n+1, ok, summarize(m))
		}
		agreed = agreed || ok
	}
	if !agreed {
		t.Error("the service was never up for the settle time")
	}
}
