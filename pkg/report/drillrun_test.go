package report

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/golden"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/vip"
)

func TestDrillReport(t *testing.T) {
	run := sampleRun()
	if err := validateSchema(t, "drillreport", run); err != nil {
		t.Error(err)
	}
	run.Drills = nil
	if err := validateSchema(t, "drillreport", run); err == nil {
		t.Error("the schema accepts null for a list of drills")
	}
	run = sampleRun()
	screens := "$ vipctl failover-test\n" + render(t, Style{Width: 80}, Table, run) +
		"\n$ vipctl failover-test -o wide\n" + render(t, Style{Width: 80}, Wide, run)
	golden.Compare(t, "testdata/drill.txt", screens)
}

// sampleRun returns a run of three drills: one that passed, one with an open outage, and one that was refused.
func sampleRun() *DrillReport {
	r := NewDrillReport("192.0.2.50", "01JNABCDEF", "/state/vipctl/runs/01JNABCDEF", false,
		Anchor{Wall: sampleTime, MonotonicNanoseconds: 1_000_000_000})
	open := outage.Window{Start: 5 * time.Second, End: 155 * time.Second, Lower: 150 * time.Second, Upper: outage.Unbounded, Lost: 7500, Open: true}
	r.Add(sampleOutcome())
	r.Add(chaos.Outcome{
		Mode: mode("hard"), Round: 1, Target: "cp-2", Owner: "cp-2", Phase: chaos.NotRecovered, Result: chaos.ResultNotRecovered, FaultAt: 5 * time.Second,
		Predicted: vip.Timing{}.Crash(vip.OwnerFollows), Err: errors.New("cp-2 does not answer"),
		Probes: []chaos.Probe{{Name: "tcp", Target: "192.0.2.50:6443", Measurement: outage.Measurement{
			State: outage.Open, Samples: 9000, Outage: open, Windows: []outage.Window{open},
		}}},
	})
	r.Add(chaos.Outcome{
		Mode:   mode("hard"),
		Round:  2,
		Target: "cp-2",
		Owner:  "cp-2",
		Phase:  chaos.Refused,
		Result: chaos.ResultRefused,
		Err:    errors.New("cp-2 is down"),
	})
	r.Result, r.FinishedAt = chaos.ResultNotRecovered, sampleTime.Add(3*time.Minute)
	return r
}

// sampleOutcome returns a passed drill with a later interruption.
func sampleOutcome() chaos.Outcome {
	m := sampleMeasurement(5 * time.Second)
	m.Later = []outage.Window{{Start: 17 * time.Second, End: 17300 * time.Millisecond, Value: 300 * time.Millisecond, Lower: 80 * time.Millisecond, Upper: 320 * time.Millisecond, Lost: 5}}
	return chaos.Outcome{
		Mode: mode("graceful"), Round: 1, Target: "cp-1", Owner: "cp-1", NewOwner: "cp-2", OwnerLeads: vip.OwnerLeads,
		Predicted: vip.Timing{Lease: 0}.Handover(), Objective: 2 * time.Second, Resolution: 220 * time.Millisecond,
		Phase: chaos.Recovered, Result: chaos.ResultPass, FaultAt: 5 * time.Second, AckAt: 5004 * time.Millisecond,
		Probes:  []chaos.Probe{{Name: "tcp", Target: "192.0.2.50:6443", Measurement: m}},
		Moments: []chaos.Moment{{What: chaos.FaultAccepted, At: 5004 * time.Millisecond}, {What: chaos.TCPConnects, At: 5052 * time.Millisecond}},
	}
}

func mode(name string) chaos.Mode { return chaos.Modes[slices.Index(chaos.ModeNames(), name)] }

func sampleMeasurement(fault time.Duration) outage.Measurement {
	w := outage.Window{
		Start: fault + 30*time.Millisecond, End: fault + 52*time.Millisecond,
		Value: 22 * time.Millisecond, Lower: 1500 * time.Microsecond, Upper: 41_200_300, Lost: 1,
	}
	return outage.Measurement{State: outage.Closed, Outage: w, Windows: []outage.Window{w}, Samples: 1500, Late: 1, Suspect: 2}
}
