package report

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/vip"
)

func TestClosingLines(t *testing.T) {
	const fullReport = "Full report: vipctl runs show 01JNABCDEF -o html > report.html"
	const pass = "PASS means that the cluster recovered, and that the downtime met the limit of 2s in graceful mode."
	const normal, noFix = "This is normal. ", "No fix is needed. A crash was not tested, and can cause a longer downtime."
	crashPass := strings.Replace(pass, "graceful", "hard", 1)
	crash := func(o *chaos.Outcome) { o.Mode, o.Predicted = mode("hard"), vip.Timing{}.Crash(vip.OwnerFollows) }
	for _, tt := range []struct {
		name   string
		change func(*chaos.Outcome) // applied to each of three rounds
		want   []string
	}{
		{name: "nothing to remark", change: func(*chaos.Outcome) {}, want: []string{normal + pass, noFix, fullReport}},
		{
			name:   "watches stall",
			change: func(o *chaos.Outcome) { o.IdleWatch = watchStall(outage.Closed, time.Duration(o.Round)*10*time.Second) },
			want:   []string{normal + pass, noFix, "Idle watches (kubectl get -w) stalled for 30s.", fullReport},
		},
		{
			name:   "a monitor shortens a crash failover",
			change: crash,
			want: []string{
				normal + "Downtime was shorter than expected, as with fast failover or a shorter lease. " + crashPass,
				"No fix is needed.", fullReport,
			},
		},
		{
			name: "the owner released the VIP before it lost power",
			change: func(o *chaos.Outcome) {
				crash(o)
				o.Moments = append(o.Moments, chaos.Moment{What: chaos.AddressGone, Node: o.Owner, At: o.AckAt})
			},
			want: []string{normal + crashPass, "No fix is needed.", fullReport},
		},
		{
			name: "two rounds miss the objective",
			change: func(o *chaos.Outcome) {
				if o.Round != 2 {
					o.Result, o.Objective = chaos.ResultObjectiveMissed, time.Millisecond
				}
			},
			want: []string{
				"Drills 1 and 3: objective missed: downtime exceeded the limit of 0.001s",
				"This is normal for Talos. Raise the limit, because Talos is not expected to meet it reliably.", fullReport,
			},
		},
		{
			name: "the recovery hint displaces everything else",
			change: func(o *chaos.Outcome) {
				crash(o)
				o.Result, o.Objective = chaos.ResultObjectiveMissed, time.Millisecond
				if o.Round == 3 {
					o.Phase, o.Result, o.Objective, o.Err = chaos.NotRecovered, chaos.ResultNotRecovered, 0, errors.New("cp-1 is off")
				}
			},
			want: []string{
				"Drill 3: not recovered: cp-1 is off",
				"Drill 3: hint: cp-1 may still be powered off. To restore power, run: vipctl recover",
				"Drills 1 and 2: objective missed: downtime exceeded the limit of 0.001s",
			},
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := NewDrillReport("192.0.2.50", "01JNABCDEF", "", false, Anchor{})
			for round := 1; round <= 3; round++ {
				o := sampleOutcome()
				o.Round, o.Probes[0].Later = round, nil
				tt.change(&o)
				r.Add(o)
				r.Result = o.Result
			}
			if diff := cmp.Diff(tt.want, r.closingLines()); diff != "" {
				t.Errorf("closing lines (-want +got):\n%s", diff)
			}
		})
	}
}

func TestCrashIsExplainedByTheLeaseUnlessAgentsRun(t *testing.T) {
	for _, timing := range []vip.Timing{{}, {Lease: 5 * time.Second}, {Agents: true}, {Agents: true, Election: 5 * time.Second}} {
		for _, role := range []vip.Leadership{vip.LeadershipUnknown, vip.OwnerFollows, vip.OwnerLeads} {
			o := sampleOutcome()
			o.Mode, o.Predicted = mode("hard"), timing.Crash(role)
			r := NewDrillReport("192.0.2.50", "01JNABCDEF", "", false, Anchor{})
			r.Add(o)
			d := r.Drills[0]
			d.Outage.LowerSeconds, d.Outage.UpperSeconds = d.Predicted.LowerSeconds, new(d.Predicted.UpperSeconds)
			if got, want := d.hasWaitedForLease(), !timing.Agents; got != want {
				t.Errorf("timing %+v, role %d: hasWaitedForLease() = %t; want %t", timing, role, got, want)
			}
		}
	}
}

func TestChartDescribesOnlyWhatItDraws(t *testing.T) {
	for _, limit := range []float64{0, 2} {
		r := runWithStalls(chaos.WatchStall{}, chaos.WatchStall{})
		r.Drills[0].ObjectiveSeconds, r.Drills[1].ObjectiveSeconds = limit, limit
		if isDescribed := strings.Contains(render(t, Style{}, HTML, r), "A dashed line marks"); isDescribed != (limit > 0) {
			t.Errorf("with the limit %v, the caption describes a limit line: %t", limit, isDescribed)
		}
	}
}
