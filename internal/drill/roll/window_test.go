package roll

import (
	"testing"
	"time"
)

func TestChangeWindow(t *testing.T) {
	now := time.Date(2026, 5, 1, 23, 30, 0, 0, time.UTC)
	for name, tt := range map[string]struct {
		end     time.Time
		longest time.Duration
		fits    bool
	}{
		"no window":                     {longest: time.Hour, fits: true},
		"the first node fits":           {end: now.Add(15 * time.Minute), fits: true},
		"the first node does not fit":   {end: now.Add(5 * time.Minute)},
		"the slowest node fits":         {end: now.Add(5 * time.Minute), longest: 4 * time.Minute, fits: true},
		"the slowest node does not fit": {end: now.Add(5 * time.Minute), longest: 6 * time.Minute},
		"the window has closed":         {end: now.Add(-time.Minute), longest: time.Second},
	} {
		r := &Roll{WindowEnd: tt.end, LongestTurn: tt.longest.Seconds()}
		if err := r.checkChangeWindow("cp-2", now); (err == nil) != tt.fits {
			t.Errorf("%s: checkChangeWindow() = %v; want it to fit: %t", name, err, tt.fits)
		}
	}
}
