package report

import (
	"testing"

	"github.com/vipctl/vipctl/pkg/outage"
)

// passes reports whether "runs compare --max-regression 20%" exits with code 0.
func passes(before, after *DrillReport) bool {
	c := NewComparison(before, after)
	c.ApplyLimit(20)
	return !c.WorseBy(20) && !c.Unclear()
}

// withLeaders marks the given rounds as crashes of the etcd leader.
func withLeaders(r *DrillReport, rounds ...int) *DrillReport {
	for _, i := range rounds {
		r.Drills[i].OwnerWasEtcdLeader = true
	}
	return r
}

func TestOverlappingIntervalsDoNotHideARegression(t *testing.T) {
	for _, tt := range []struct {
		name          string
		before, after *DrillReport
		want          outage.Change
	}{
		{
			name:   "the agents worked in only one round",
			before: withLeaders(reportWithDowntimes(0.4, 0.5, 0.4, 1.2, 1.1, 1.4), 3, 4, 5),
			after:  withLeaders(reportWithDowntimes(1.2, 55, 58, 62, 62, 63), 0, 3, 4, 5),
			want:   outage.Worse,
		},
		{
			name:   "the rank test does not confirm the growth",
			before: reportWithDowntimes(0.4, 0.5, 0.4, 0.5, 70, 70),
			after:  reportWithDowntimes(0.3, 0.3, 55, 58, 57, 56),
			want:   outage.Unclear,
		},
		{
			name:   "only the crash of a leader became slow",
			before: withLeaders(reportWithDowntimes(0.4, 0.5, 0.4, 0.5, 1.1, 1.4), 4, 5),
			after:  withLeaders(reportWithDowntimes(0.4, 0.5, 0.4, 0.5, 62, 63), 4, 5),
			want:   outage.Unclear,
		},
		{
			name:   "the slow rounds have no counterpart",
			before: reportWithDowntimes(0.4, 0.5, 0.4, 0.5, 0.4, 1.5),
			after:  withLeaders(reportWithDowntimes(0.4, 0.4, 0.3, 1.9, 1.9, 1.9), 3, 4, 5),
			want:   outage.Unclear,
		},
		{
			name:   "forced reboots are fast or slow by chance",
			before: withLeaders(reportWithDowntimes(0.1, 21, 20, 21, 20, 21), 0),
			after:  withLeaders(reportWithDowntimes(21, 0.1, 20, 21, 20, 21), 0),
			want:   outage.Same,
		},
		{
			name:   "only the mix of roles changed",
			before: withLeaders(reportWithDowntimes(0.4, 0.5, 0.4, 0.5, 0.4, 1.2), 5),
			after:  withLeaders(reportWithDowntimes(0.4, 0.5, 1.1, 1.3, 1.2, 1.2), 2, 3, 4, 5),
			want:   outage.Same,
		},
	} {
		c := NewComparison(tt.before, tt.after)
		c.ApplyLimit(20)
		if got := c.Modes[0].Change; got != tt.want || c.WorseBy(20) != (tt.want == outage.Worse) {
			t.Errorf("%s: change = %s, WorseBy(20) = %t; want %s", tt.name, got, c.WorseBy(20), tt.want)
		}
	}
}
