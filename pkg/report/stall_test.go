package report

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/outage"
)

// runWithStalls returns a run with one round for each idle watch. In every round, the busy connection stalls for 1s.
func runWithStalls(watches ...chaos.WatchStall) *DrillReport {
	r := NewDrillReport("192.0.2.50", "01JNABCDEF", "", false, Anchor{Wall: sampleTime})
	r.Result = chaos.ResultPass
	busy := outage.Window{Start: 5 * time.Second, End: 6 * time.Second, Value: time.Second, Upper: 2 * time.Second, Lost: 1}
	for i, watch := range watches {
		o := sampleOutcome()
		o.Round, o.IdleWatch = i+1, watch
		o.Probes = append(o.Probes, chaos.Probe{Name: chaos.Reused, Measurement: outage.Measurement{
			State: outage.Closed, Samples: 30, Outage: busy, Windows: []outage.Window{busy},
		}})
		r.Add(o)
	}
	return r
}

func watchStall(state outage.State, duration time.Duration) chaos.WatchStall {
	return chaos.WatchStall{State: state, Start: 5 * time.Second, End: 5*time.Second + duration}
}

func TestEveryFormatReportsStalls(t *testing.T) {
	for _, tt := range []struct {
		watch           chaos.WatchStall
		summary, detail string
	}{
		{watch: watchStall(outage.Closed, 30200*time.Millisecond), summary: "stalled for 30.2s.", detail: "30.2s"},
		{watch: watchStall(outage.Open, 6290*time.Millisecond), summary: "stalled for at least 6s.", detail: "at least 6s (still stalled"},
		{watch: chaos.WatchStall{State: outage.Inconclusive, Reason: "refused"}, detail: "unknown (refused)"},
	} {
		r := runWithStalls(tt.watch)
		if err := validateSchema(t, "drillreport", r); err != nil {
			t.Error(err)
		}
		if hasDuration := r.Drills[0].IdleWatch.Seconds != nil; hasDuration != (tt.watch.State == outage.Closed) {
			t.Errorf("state %s: seconds is set: %t", tt.watch.State, hasDuration)
		}
		for format, want := range map[string][]string{
			Table:    {tt.summary},
			Markdown: {tt.detail},
			JUnit:    {tt.summary},
			Wide:     {tt.detail, "A busy connection", "An idle watch"},
			HTML:     {tt.detail, "A busy connection", "An idle watch"},
		} {
			got := unescape(render(t, Style{}, format, r))
			for _, text := range want {
				if !strings.Contains(got, text) {
					t.Errorf("%s lacks %q:\n%s", format, text, got)
				}
			}
		}
	}
}

func TestStallStatisticsKeepLowerBounds(t *testing.T) {
	finished, unfinished := watchStall(outage.Closed, 30*time.Second), watchStall(outage.Open, 6220*time.Millisecond)
	quick, unknown := watchStall(outage.Closed, 2*time.Second), chaos.WatchStall{State: outage.Inconclusive}
	for _, tt := range []struct {
		run  *DrillReport
		want string
	}{
		{runWithStalls(finished, quick), "30s"},
		{runWithStalls(finished, unknown, quick), "at least 30s"},
		{runWithStalls(finished, unfinished), "at least 30s"},
		{runWithStalls(finished, unfinished, quick), "at least 30s"},
		{runWithStalls(unknown, unknown), "not measured"},
	} {
		if row := tt.run.roundGrids()[1].Rows[0]; row[2] != "at most 2s" || row[3] != tt.want {
			t.Errorf("row = %q; want the busy connections, and %q for idle watches", row, tt.want)
		}
	}
}

// Earlier releases ran the watch on the busy connection, where it recovers much sooner than an idle watch.
func TestOlderReportsHaveNoIdleWatch(t *testing.T) {
	r := runWithStalls(chaos.WatchStall{})
	r.Drills[0].Phases = []Phase{{Name: chaos.WatchEnded, AtSeconds: 1}, {Name: chaos.WatchOpen, AtSeconds: 1}}
	rows := r.Drills[0].clientGrid().Rows
	for _, want := range [][]string{{"watches on a busy connection", "1s"}, {"idle watches", "not measured"}} {
		if !slices.ContainsFunc(rows, func(row []string) bool { return slices.Equal(row, want) }) {
			t.Errorf("clients = %q; want the row %q", rows, want)
		}
	}
	if got := render(t, Style{}, JSON, r); strings.Contains(got, "idleWatch") {
		t.Errorf("the report has an idle watch:\n%s", got)
	}
}
