package report

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/golden"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/outage"
)

func TestOutageString(t *testing.T) {
	closed := func(value, lower, upper time.Duration) outage.Measurement {
		return outage.Measurement{Samples: 9, State: outage.Closed, Outage: outage.Window{Value: value, Lower: lower, Upper: upper}}
	}
	for _, tt := range []struct {
		name string
		m    outage.Measurement
		want string
	}{
		{"seconds", closed(12_630*time.Millisecond, 12_600*time.Millisecond, 12_840*time.Millisecond), "12.6s ±0.3s"},
		{"bounds are rounded outwards", closed(12_634*time.Millisecond, 12_609*time.Millisecond, 12_841*time.Millisecond), "12.6s ±0.3s"},
		{"the margin covers the rounding of the value", closed(2030*time.Millisecond, 2030*time.Millisecond, 2030*time.Millisecond), "2s ±0.1s"},
		{"the margin covers the farther bound", closed(580*time.Millisecond, 290*time.Millisecond, 587*time.Millisecond), "0.58s ±0.29s"},
		{"a margin that would exceed the value", closed(12*time.Millisecond, 0, 41_200_300), "at most 0.05s"},
		{"no upper bound", closed(2*time.Second, time.Second, outage.Unbounded), "at least 1s"},
		{"none", outage.Measurement{Samples: 9, State: outage.None, Outage: outage.Window{Upper: 219_400_000}}, "at most 0.22s"},
		{"open", outage.Measurement{Samples: 9, State: outage.Open, Outage: outage.Window{Lower: 150 * time.Second, Upper: outage.Unbounded}}, "at least 150s"},
		{"inconclusive", outage.Measurement{Samples: 9, State: outage.Inconclusive}, "unknown"},
		{"no samples", outage.Measurement{}, "not measured"},
	} {
		o := NewOutage(tt.m, 0)
		if got := o.String(); got != tt.want {
			t.Errorf("%s: %q; want %q", tt.name, got, tt.want)
		}
	}
}

func TestOutageTimesAreRelativeToFault(t *testing.T) {
	o := NewOutage(sampleMeasurement(5*time.Second), 5*time.Second)
	if w := o.Windows[0]; w.FromAtSeconds != 0.03 || *w.ToAtSeconds != 0.052 {
		t.Errorf("window = %v to %v; want 0.03 to 0.052", w.FromAtSeconds, *w.ToAtSeconds)
	}
	if *o.Seconds != 0.022 || o.LowerSeconds != 0.0015 || *o.UpperSeconds != 0.0412003 {
		t.Errorf("outage = %v (%v - %v)", *o.Seconds, o.LowerSeconds, *o.UpperSeconds)
	}
	open := NewOutage(outage.Measurement{Samples: 9, State: outage.Open, Windows: []outage.Window{{Open: true}}}, 0)
	if open.Seconds != nil || open.UpperSeconds != nil || open.Windows[0].ToAtSeconds != nil {
		t.Errorf("an open outage has a duration: %+v", open)
	}
}

func TestSingleDrill(t *testing.T) {
	unobserved := outage.Record{Period: outage.Span{To: 20 * time.Second}, Unobserved: outage.Spans{{From: 5 * time.Second, To: 11200 * time.Millisecond}}}
	var out strings.Builder
	for _, tt := range []struct {
		name, verdict string
		change        func(*chaos.Outcome)
	}{
		{"a later outage", "PASS", func(*chaos.Outcome) {}},
		{"a probe lost before the failover", "PASS", func(o *chaos.Outcome) {
			o.Probes[0].Later[0].Start, o.Probes[0].Later[0].End = 5010*time.Millisecond, 5020*time.Millisecond
		}},
		{"no failed probe", "PASS", func(o *chaos.Outcome) {
			o.Probes[0].Measurement = outage.Measurement{Samples: 9, State: outage.None, Outage: outage.Window{Upper: 23 * time.Millisecond}}
		}},
		{"a busy machine", "INCONCLUSIVE", func(o *chaos.Outcome) {
			o.Result, o.Probes[0].Measurement = chaos.ResultInconclusive, outage.Measurement{Samples: 900, Suspect: 310, State: outage.Inconclusive}
			o.Probes[0].Record = unobserved
		}},
		{"a machine without a network", "INCONCLUSIVE", func(o *chaos.Outcome) {
			o.Result, o.Probes[0].Excused, o.Probes[0].Record = chaos.ResultInconclusive, 300, unobserved
			o.Probes[0].Measurement = outage.Measurement{Samples: 900, Suspect: 310, State: outage.Inconclusive}
		}},
		{"too long", "FAIL", func(o *chaos.Outcome) {
			o.Result, o.Objective, o.Probes[0].Later = chaos.ResultObjectiveMissed, time.Millisecond, nil
		}},
		{"refused", "REFUSED", func(o *chaos.Outcome) {
			o.FaultAt, o.Result, o.Err = 0, chaos.ResultRefused, &chaos.RefusedError{Reason: "cp-3 is down", Remedy: "power on cp-3"}
		}},
		{"not recovered", "FAIL", func(o *chaos.Outcome) {
			o.NewOwner, o.Phase, o.Result, o.Err = "", chaos.NotRecovered, chaos.ResultNotRecovered, errors.New("cp-1 is unreachable")
			o.Probes[0].Measurement = outage.Measurement{Samples: 9}
		}},
	} {
		r, o := NewDrillReport("192.0.2.50", "", "", false, Anchor{}), sampleOutcome()
		tt.change(&o)
		r.Add(o)
		r.Result = o.Result
		if row := r.resultGrid().Rows[0]; row[len(row)-1] != tt.verdict {
			t.Errorf("%s: row = %q; want the result %s", tt.name, row, tt.verdict)
		}
		out.WriteString("# " + tt.name + "\n" + render(t, Style{Width: 80}, Table, r) + "\n")
	}
	golden.Compare(t, "testdata/single-drill.txt", out.String())
}

func TestPlan(t *testing.T) {
	now := chaos.State{Snapshot: &cluster.Snapshot{Nodes: []cluster.Node{{Name: "cp-1"}, {Name: "cp-2"}}}, Owner: "cp-1", Leader: "cp-2"}
	var out strings.Builder
	for _, drills := range [][]chaos.Drill{
		{{Mode: mode("hard")}, {Mode: mode("graceful")}},
		{{Mode: mode("forfeit")}, {Mode: mode("forfeit")}},
		{{Mode: mode("graceful"), Target: "cp-2"}},
		{{Mode: mode("graceful")}, {Mode: mode("hard")}},
	} {
		out.WriteString(strings.Join(Plan("192.0.2.50", now, drills), "\n") + "\n\n")
	}
	golden.Compare(t, "testdata/plan.txt", out.String())
}

// The reports of earlier releases have only the outages of each probe.
func TestDowntimeOfEarlierReleases(t *testing.T) {
	window := func(from, to float64, lost int) Window {
		return Window{FromAtSeconds: from, ToAtSeconds: &to, LowerSeconds: to - from - 0.1, UpperSeconds: new(to - from + 0.1), Lost: lost}
	}
	for _, tt := range []struct {
		name   string
		readyz []Window
		want   []string
	}{
		{name: "the API returns with the VIP", readyz: []Window{window(0, 7.2, 70)}, want: []string{" 7.2s ±"}},
		{name: "the API returns later", readyz: []Window{window(0, 31.9, 300)}, want: []string{" 31.9s ±", "failover took 7.2s", "other 24.7s"}},
		{name: "the API hangs just after the move", readyz: []Window{window(7.5, 34.1, 200)}, want: []string{" 34.1s ±"}},
		{name: "a later outage", readyz: []Window{window(68, 70, 20)}, want: []string{" 7.2s ±", "for 2s at +68s"}},
		{name: "several later outages", readyz: []Window{window(60, 61, 10), window(63, 65, 20)}, want: []string{"3 times, for 10.2s"}},
		{name: "a request in flight", readyz: []Window{window(7.3, 7.5, 2)}, want: []string{" 7.2s ±"}},
		{name: "the API stays down", readyz: []Window{{FromAtSeconds: 68, LowerSeconds: 15, Lost: 150}}, want: []string{" at least 15s"}},
	} {
		r := &DrillReport{Drills: []Drill{{
			FaultAt: &Instant{}, Result: chaos.ResultPass, NewOwner: "cp-2",
			Outage: &Outage{State: "closed", Seconds: new(7.2), LowerSeconds: 7.1, UpperSeconds: new(7.3), Windows: []Window{window(0, 7.2, 360)}},
			Probes: []Probe{{Name: chaos.HTTPS, Outage: &Outage{Windows: tt.readyz}}},
		}}}
		for _, want := range tt.want {
			if got := render(t, Style{}, Table, r); !strings.Contains(got, want) {
				t.Errorf("%s: the report lacks %q:\n%s", tt.name, want, got)
			}
		}
	}
}

func TestUnchangedOwnerIsNoFailover(t *testing.T) {
	d := Drill{
		OldOwner: "cp-1", NewOwner: "cp-1",
		Outage: &Outage{State: "closed", Seconds: new(13.0), UpperSeconds: new(13.1)},
		Probes: []Probe{{Name: chaos.HTTPS, Outage: &Outage{Windows: []Window{
			{ToAtSeconds: new(30.0), LowerSeconds: 29.9, UpperSeconds: new(30.1), Lost: 300},
		}}}},
	}
	if got := d.describeDowntimeBeyondFailover(); got != "" {
		t.Errorf("describeDowntimeBeyondFailover = %q; want no remark on a failover", got)
	}
	if d.NewOwner = "cp-2"; d.describeDowntimeBeyondFailover() == "" {
		t.Error("describeDowntimeBeyondFailover has no remark after a failover")
	}
}
