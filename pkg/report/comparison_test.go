package report

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/outage"
)

// Two runs without measurements must not be reported as unchanged.
func TestComparisonWithoutMeasurementsIsUnclear(t *testing.T) {
	if c := NewComparison(&DrillReport{}, &DrillReport{}); !c.Unclear() {
		t.Errorf("Unclear() = false for %+v; want true", c)
	}
}

// An outage without a failed probe may have lasted longer than an outage with one.
func TestRoundsWithoutFailedProbes(t *testing.T) {
	noFailedProbes := func(upper float64) Drill {
		return Drill{Mode: "hard", Outage: &Outage{State: string(outage.None), Seconds: new(0.0), UpperSeconds: &upper}}
	}
	short, long := reportWithDowntimes(0.047), reportWithDowntimes(19.4)
	for _, r := range []*DrillReport{short, long} {
		r.Drills = append(r.Drills, noFailedProbes(0.199), noFailedProbes(0.136))
	}
	got := []string{short.summaryLines()[0], long.summaryLines()[0]}
	want := []string{
		"hard, new connections: 3 rounds, min at most 0.14s, max at most 0.15s, median at most 0.2s",
		"hard, new connections: 3 rounds, min at most 0.14s, max 19.4s ±0.1s, median at most 0.2s",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("summaries (-want +got):\n%s", diff)
	}
}

// reportWithDowntimes returns a report with one drill per downtime, all in one mode and with a margin of 0.1s.
func reportWithDowntimes(seconds ...float64) *DrillReport {
	r := &DrillReport{}
	for _, s := range seconds {
		o := &Outage{State: string(outage.Closed), Seconds: &s, LowerSeconds: s - 0.1, UpperSeconds: new(s + 0.1)}
		r.Drills = append(r.Drills, Drill{Mode: "hard", Outage: o, Result: chaos.ResultPass})
	}
	return r
}

func TestMedian(t *testing.T) {
	for _, tt := range []struct {
		rounds  *DrillReport
		summary string // the expected prefix
		median  string
	}{
		{reportWithDowntimes(4.64, 7.48), "hard, new connections: 2 rounds, min 4.6s ±0.2s, max 7.5s ±0.2s", "6.1s ±0.2s"},
		{reportWithDowntimes(9, 4.64, 7.48), "hard, new connections: 3 rounds, min 4.6s ±0.2s, max 9s ±0.1s, median 7.5s ±0.2s", "7.5s ±0.2s"},
		{reportWithDowntimes(9, 4, 5, 8), "hard, new connections: 4 rounds, min 4s ±0.1s, max 9s ±0.1s, median 6.5s ±0.1s", "6.5s ±0.1s"},
	} {
		if got := strings.Join(tt.rounds.summaryLines(), "\n"); got != tt.summary {
			t.Errorf("%q; want %q", got, tt.summary)
		}
		if got := NewComparison(tt.rounds, tt.rounds).Modes[0].Before.Median.String(); got != tt.median {
			t.Errorf("the median is %s; want %s", got, tt.median)
		}
	}
}
