package report

import (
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
		return Drill{Mode: "hard", NewOwner: "cp-2", FaultAt: &Instant{}, Outage: &Outage{State: string(outage.None), Seconds: new(0.0), UpperSeconds: &upper}}
	}
	short, long := reportWithDowntimes(0.047), reportWithDowntimes(19.4)
	for _, r := range []*DrillReport{short, long} {
		r.Drills = append(r.Drills, noFailedProbes(0.199), noFailedProbes(0.136))
	}
	got := [][]string{short.resultGrid().Rows[0][1:3], long.resultGrid().Rows[0][1:3]}
	want := [][]string{{"at most 0.15s", "at most 0.2s"}, {"at most 0.2s", "19.4s ±0.1s"}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("median and longest downtime (-want +got):\n%s", diff)
	}
}

// reportWithDowntimes returns a report with one drill per downtime, all in one mode and with a margin of 0.1s.
func reportWithDowntimes(seconds ...float64) *DrillReport {
	r := &DrillReport{}
	for _, s := range seconds {
		o := &Outage{State: string(outage.Closed), Seconds: &s, LowerSeconds: s - 0.1, UpperSeconds: new(s + 0.1)}
		r.Drills = append(r.Drills, Drill{Mode: "hard", NewOwner: "cp-2", FaultAt: &Instant{}, Outage: o, Result: chaos.ResultPass})
	}
	return r
}

func TestMedian(t *testing.T) {
	for _, tt := range []struct {
		rounds  *DrillReport
		longest string
		median  string
	}{
		{reportWithDowntimes(4.64, 7.48), "7.5s ±0.2s", "6.1s ±0.2s"},
		{reportWithDowntimes(9, 4.64, 7.48), "9s ±0.1s", "7.5s ±0.2s"},
		{reportWithDowntimes(9, 4, 5, 8), "9s ±0.1s", "6.5s ±0.1s"},
	} {
		if row := tt.rounds.resultGrid().Rows[0]; row[1] != tt.median || row[2] != tt.longest {
			t.Errorf("row = %q; want the median %s and the longest downtime %s", row, tt.median, tt.longest)
		}
		if got := NewComparison(tt.rounds, tt.rounds).Modes[0].Before.Median.String(); got != tt.median {
			t.Errorf("the median is %s; want %s", got, tt.median)
		}
	}
}

func TestStatisticsKeepAnUnmeasuredRound(t *testing.T) {
	r := reportWithDowntimes(5, 6)
	r.Drills[1].Downtime = &Downtime{LowerSeconds: 2}
	if row := r.resultGrid().Rows[0]; row[1] != "at least 3.4s" || row[2] != "at least 4.9s" {
		t.Errorf("row = %q; want only lower bounds", row)
	}
}
