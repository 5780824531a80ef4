package downtime

import (
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

func TestDowntimeNotation(t *testing.T) {
	const ms = time.Millisecond
	for want, d := range map[string]Duration{
		"52.4s ±0.3s":   {Value: 52_430 * ms, Lower: 52_190 * ms, Upper: 52_500 * ms},
		"2s ±0.1s":      {Value: 2030 * ms, Lower: 2030 * ms, Upper: 2030 * ms},
		"7s":            {Value: 7000 * ms, Lower: 7000 * ms, Upper: 7000 * ms},
		"at most 0.23s": {Value: 46 * ms, Upper: 221 * ms},
		"at most 1.2s":  {Value: 1100 * ms, Lower: 20 * ms, Upper: 1110 * ms},
		"at most 0.09s": AtMost(82 * ms),
		"at least 150s": AtLeast(150_900 * ms),
		"7.9-41s":       {Value: 7900 * ms, Lower: 7900 * ms, Upper: 41_000 * ms},
		"1.5-32.2s":     FromSeconds(nil, 1.59, new(32.11)),
		"0.43s":         Estimate(432 * ms),
		"0s":            {},
		"unknown":       FromSeconds(nil, 0, nil),
	} {
		if got := d.String(); got != want {
			t.Errorf("%#v is printed as %q; want %q", d, got, want)
		}
	}
}

func TestPrintedDowntimeContainsItsBounds(t *testing.T) {
	parse := func(figure string) time.Duration {
		d, err := time.ParseDuration(strings.TrimSuffix(figure, "s") + "s")
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
	random := rand.New(rand.NewPCG(1, 1))
	anyDuration := func() time.Duration { return time.Duration(math.Pow(10, 5+7*random.Float64())) } // 0.1ms to 1000s
	for range 20_000 {
		d := Duration{Lower: anyDuration()}
		d.Value = d.Lower + anyDuration()
		d.Upper = d.Value + anyDuration()
		printed := d.String()
		var lower, upper time.Duration
		if value, margin, ok := strings.Cut(printed, " ±"); ok {
			lower, upper = parse(value)-parse(margin), parse(value)+parse(margin)
			if lower <= 0 {
				t.Fatalf("the margin of %q is as large as its value", printed)
			}
		} else if from, to, ok := strings.Cut(printed, "-"); ok {
			lower, upper = parse(from), parse(to)
		} else {
			upper = parse(strings.TrimPrefix(printed, "at most "))
		}
		if lower > d.Lower || upper < d.Upper {
			t.Fatalf("%q does not contain %s to %s", printed, d.Lower, d.Upper)
		}
	}
}
