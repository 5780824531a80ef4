package downtime

import (
	"testing"
	"time"
)

func TestStatisticsKeepUncertainty(t *testing.T) {
	short, long := FromSeconds(new(10.0), 9, new(11.0)), FromSeconds(new(20.0), 19, new(21.0))
	for name, tt := range map[string]struct {
		all                     []Duration
		wantMedian, wantLongest string
	}{
		"measured":           {[]Duration{long, short}, "15s ±1s", "20s ±1s"},
		"one unknown of two": {[]Duration{long, AtLeast(0)}, "at least 9.5s", "at least 19s"},
		"one open of three":  {[]Duration{short, AtLeast(time.Minute), long}, "19-21s", "at least 60s"},
	} {
		if median, longest := Median(tt.all).String(), Longest(tt.all).String(); median != tt.wantMedian || longest != tt.wantLongest {
			t.Errorf("%s: median = %s, longest = %s; want %s and %s", name, median, longest, tt.wantMedian, tt.wantLongest)
		}
	}
}
