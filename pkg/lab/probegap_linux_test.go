//go:build integration || slow

package lab

import (
	"errors"
	"slices"
	"testing"
	"time"
)

// sample is one connection attempt by the prober.
type sample struct {
	sent, done time.Duration // on the clock of the event log
	ok         bool
}

// longestGap returns the longest time between successful probes that ends at or after from. It overestimates the
// outage by at most the probe interval plus one response time. Gaps between send times would be less accurate,
// because an attempt can wait for its response.
func longestGap(samples []sample, from time.Duration) (time.Duration, error) {
	var successes []time.Duration
	for _, s := range samples {
		if s.ok {
			successes = append(successes, s.done)
		}
	}
	slices.Sort(successes)
	var longest time.Duration
	for i, at := range successes {
		if i > 0 && at >= from {
			longest = max(longest, at-successes[i-1])
		}
	}
	if longest == 0 {
		return 0, errors.New("the prober recorded no recovery")
	}
	return longest, nil
}

func TestLongestGap(t *testing.T) {
	probe := func(milliseconds int, ok bool) sample {
		at := time.Duration(milliseconds) * time.Millisecond
		return sample{sent: at - 1, done: at, ok: ok}
	}
	success := func(milliseconds int) sample { return probe(milliseconds, true) }
	failure := func(milliseconds int) sample { return probe(milliseconds, false) }
	for _, tt := range []struct {
		name    string
		samples []sample
		want    int // ms; 0 means that an error is expected
	}{
		{name: "no failure", samples: []sample{success(5), success(10), success(15), success(20)}, want: 5},
		{
			name:    "two failures in a row",
			samples: []sample{success(5), success(10), failure(15), failure(20), success(25)},
			want:    15,
		},
		{
			name:    "a prober stall counts as a gap",
			samples: []sample{success(5), success(10), success(40), success(45)},
			want:    30,
		},
		{
			name: "earlier failures do not count",
			samples: []sample{
				success(1),
				failure(2),
				failure(3),
				success(9),
				success(10),
				success(15),
				failure(20),
				success(25),
			},
			want: 10,
		},
		{
			name:    "the service never recovers",
			samples: []sample{success(5), success(10), failure(15), failure(20)},
			want:    0,
		},
	} {
		got, err := longestGap(tt.samples, 11*time.Millisecond)
		if got.Milliseconds() != int64(tt.want) || (err != nil) != (tt.want == 0) {
			t.Errorf("longestGap(%s) = %v, %v; want %d ms", tt.name, got, err, tt.want)
		}
	}
}
