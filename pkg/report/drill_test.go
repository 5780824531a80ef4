package report

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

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
		{"seconds", closed(12_630*time.Millisecond, 12_600*time.Millisecond, 12_840*time.Millisecond), "12.63s (12.60 - 12.84)"},
		{"bounds are rounded outwards", closed(12_634*time.Millisecond, 12_609*time.Millisecond, 12_841*time.Millisecond), "12.63s (12.60 - 12.85)"},
		{"exact bounds stay, in hundredths", closed(2030*time.Millisecond, 2030*time.Millisecond, 2030*time.Millisecond), "2.03s (2.03 - 2.03)"},
		{"exact bounds stay, in thousandths", closed(580*time.Millisecond, 290*time.Millisecond, 587*time.Millisecond), "0.580s (0.290 - 0.587)"},
		{"milliseconds below a second", closed(12*time.Millisecond, 0, 41_200_300), "0.012s (0.000 - 0.042)"},
		{"no upper bound", closed(2*time.Second, time.Second, outage.Unbounded), "2.00s (1.00 - ...)"},
		{"none", outage.Measurement{Samples: 9, State: outage.None, Outage: outage.Window{Upper: 219_400_000}}, "less than 0.220s"},
		{"open", outage.Measurement{Samples: 9, State: outage.Open, Outage: outage.Window{Lower: 150 * time.Second, Upper: outage.Unbounded}}, "not back after 150.00s"},
		{"inconclusive", outage.Measurement{Samples: 9, State: outage.Inconclusive}, "inconclusive"},
		{"no samples", outage.Measurement{}, "not measured"},
	} {
		o := NewOutage(tt.m, 0)
		if got := o.String(); got != tt.want {
			t.Errorf("%s: %q; want %q", tt.name, got, tt.want)
		}
	}
}

func TestOutageCountsFromTheFault(t *testing.T) {
	o := NewOutage(someMeasurement(5*time.Second), 5*time.Second)
	if w := o.Windows[0]; w.FromAtSeconds != 0.03 || *w.ToAtSeconds != 0.052 {
		t.Errorf("window = %v to %v; want 0.03 to 0.052", w.FromAtSeconds, *w.ToAtSeconds)
	}
	if *o.Seconds != 0.022 || o.LowerSeconds != 0.0015 || *o.UpperSeconds != 0.0412003 {
		t.Errorf("outage = %v (%v - %v)", *o.Seconds, o.LowerSeconds, *o.UpperSeconds)
	}
	open := NewOutage(outage.Measurement{Samples: 9, State: outage.Open, Windows: []outage.Window{{Open: true}}}, 0)
	if open.Seconds != nil || open.UpperSeconds != nil || open.Windows[0].ToAtSeconds != nil {
		t.Errorf("an open outage has a length: %+v", open)
	}
}

func TestDrillInASentence(t *testing.T) {
	for _, tt := range []struct {
		name   string
		change func(*chaos.Outcome)
		want   string
	}{
		{"an outage", func(*chaos.Outcome) {}, "The VIP was gone for 0.022s (0.001 - 0.042; expected under 1s) and moved from cp-1 to cp-2.\nGone again 12s after the fault, for 0.3s."},
		{"a probe lost before it", func(o *chaos.Outcome) {
			o.Probes[0].Later[0].Start, o.Probes[0].Later[0].End = 5010*time.Millisecond, 5020*time.Millisecond
		},
			"The VIP was gone for 0.022s (0.001 - 0.042; expected under 1s) and moved from cp-1 to cp-2.\nGone already 0.01s after the fault, for 0.01s."},
		{"none seen", func(o *chaos.Outcome) {
			o.Probes[0].Measurement = outage.Measurement{Samples: 9, State: outage.None, Outage: outage.Window{Upper: 23 * time.Millisecond}}
		}, "The VIP was gone for less than 0.023s (expected under 1s) and moved from cp-1 to cp-2."},
		{"a busy machine", func(o *chaos.Outcome) {
			o.Result, o.Probes[0].Measurement = chaos.ResultInconclusive, outage.Measurement{Samples: 900, Suspect: 310, State: outage.Inconclusive}
		}, "The VIP moved from cp-1 to cp-2. How long it was gone is unknown.\ninconclusive: this machine was too busy: 310 of 900 probes were too late\n" +
			"hint: try again, or from a less busy machine: vipctl selftest says whether it can measure a failover"},
		{"a machine without a network", func(o *chaos.Outcome) {
			o.Result, o.Probes[0].Excused = chaos.ResultInconclusive, 300
			o.Probes[0].Measurement = outage.Measurement{Samples: 900, Suspect: 310, State: outage.Inconclusive}
		}, "The VIP moved from cp-1 to cp-2. How long it was gone is unknown.\n" +
			"inconclusive: 300 of 900 probes failed while other nodes did not answer either: the cause may be this machine's network, not the VIP\n" +
			"hint: try again, or from a less busy machine: vipctl selftest says whether it can measure a failover"},
		{"too long", func(o *chaos.Outcome) {
			o.Result, o.Objective, o.Probes[0].Later = chaos.ResultObjectiveMissed, time.Millisecond, nil
		},
			"The VIP was gone for 0.022s (0.001 - 0.042; expected under 1s) and moved from cp-1 to cp-2.\nobjective missed: the VIP should be gone for at most 0.001s"},
		{"refused", func(o *chaos.Outcome) {
			o.FaultAt, o.Result, o.Err = 0, chaos.ResultRefused, &chaos.RefusedError{Reason: "cp-3 is down", Remedy: "bring it back"}
		}, "The VIP was not moved.\nrefused: cp-3 is down\nhint: bring it back"},
		{"not whole", func(o *chaos.Outcome) {
			o.NewOwner, o.Phase, o.Result, o.Err = "", chaos.NotRecovered, chaos.ResultNotRecovered, errors.New("cp-1 does not answer")
			o.Probes[0].Measurement = outage.Measurement{Samples: 9}
		}, "How long the VIP was gone is unknown.\nnot recovered: cp-1 does not answer\nhint: wait until the cluster has recovered: vipctl doctor --wait 10m"},
	} {
		r, o := NewDrillReport("192.0.2.50", "", "", false, Anchor{}), someOutcome()
		tt.change(&o)
		r.Add(o)
		var out strings.Builder
		if err := Write(&out, Table, r); err != nil || out.String() != tt.want+"\n" {
			t.Errorf("%s: %v\n%swant\n%s", tt.name, err, out.String(), tt.want)
		}
	}
}

func TestPlan(t *testing.T) {
	now := chaos.State{Snapshot: &cluster.Snapshot{Nodes: []cluster.Node{{Name: "cp-1"}, {Name: "cp-2"}}}, Owner: "cp-1", Leader: "cp-2"}
	got := Plan("192.0.2.50", now, []chaos.Drill{{Mode: mode("hard")}, {Mode: mode("graceful")}})
	want := []string{
		"This will cut the power of cp-1 and switch it on again.",
		"cp-1 owns 192.0.2.50: kubectl and everything else that uses the VIP will fail for 39.5-60.5s.",
		"Drill 2 will reboot the owner: under 1s.",
	}
	if !slices.Equal(got, want) {
		t.Errorf("Plan = %q; want %q", got, want)
	}
	for what, d := range map[string]chaos.Drill{"move etcd leadership away from cp-2 (the VIP must not move)": {Mode: mode("forfeit")}, "reboot cp-2": {Mode: mode("graceful"), Target: "cp-2"}} {
		if got := Plan("192.0.2.50", now, []chaos.Drill{d}); !slices.Equal(got, []string{"This will " + what + ".", "cp-1 owns 192.0.2.50, which should stay there."}) {
			t.Errorf("Plan = %q; want to %s", got, what)
		}
	}
}
