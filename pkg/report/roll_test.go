package report

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/outage"
)

// someRoll is one that stopped: the VIP moved once, and the command failed on the third node.
func someRoll() *DrillReport {
	r := NewDrillReport("192.0.2.50", "01JNABCDEF", "", false, Anchor{Wall: someTime})
	r.Roll, r.Result = &Roll{Done: []string{"cp-1", "cp-2"}, Left: []string{"cp-3"}}, chaos.ResultStopped
	moved, stayed := someOutcome(), someOutcome()
	moved.Probes = append(moved.Probes, chaos.Probe{Name: "tcp 192.0.2.51", Measurement: outage.Measurement{State: outage.Closed, Samples: 9, Outage: outage.Window{Lost: 3, Value: 70 * time.Millisecond, Upper: 90 * time.Millisecond}}})
	moved.Moments = append(moved.Moments, chaos.Moment{What: chaos.TargetAnswers, Node: "cp-1", At: 77400 * time.Millisecond})
	stayed.Target, stayed.Owner, stayed.NewOwner = "cp-2", "cp-2", "cp-2"
	stayed.Probes = []chaos.Probe{{Name: "tcp", Measurement: outage.Measurement{State: outage.None, Samples: 9, Outage: outage.Window{Upper: 40 * time.Millisecond}}}}
	r.Add(moved)
	r.Add(stayed)
	r.Add(chaos.Outcome{Mode: mode("graceful"), Round: 3, Target: "cp-3", Phase: chaos.Refused, Result: chaos.ResultStopped, Err: &chaos.RefusedError{Reason: "cp-1 does not answer", Remedy: "vipctl doctor"}})
	return r
}

func TestRollReport(t *testing.T) {
	r := someRoll()
	if err := check(t, "drillreport", r); err != nil {
		t.Error(err)
	}
	for drills, want := range map[int]string{
		1: "cp-1 is back after 1m12s, the cluster has recovered; 192.0.2.50 was gone for ", 2: "cp-2 is done, the cluster has recovered; 192.0.2.50 stayed on cp-2",
	} {
		until := *r
		if until.Drills = r.Drills[:drills]; !strings.HasPrefix(until.Back(), want) {
			t.Errorf("the screen says %q; want %q", until.Back(), want)
		}
	}
	slow := *r
	slow.Drills = slices.Clone(r.Drills[:1])
	slow.Drills[0].Probes = append(slices.Clone(slow.Drills[0].Probes), Probe{Name: chaos.HTTPS, Outage: &Outage{State: string(outage.Closed), Seconds: new(23.1), UpperSeconds: new(23.4)}})
	if said := slow.Back(); !strings.Contains(said, "the Kubernetes API did not answer for 23.10s") {
		t.Errorf("the screen says %q; want for how long the API refused requests", said)
	}
	for format, want := range map[string][]string{
		Table: {"cp-1  1m12s ", "cp-2  -           cp-2    no time ", "cp-3  -           -       -", "cp-3: stopped: cp-1 does not answer\ncp-3: hint: vipctl doctor\n2 of 3 nodes done; left: cp-3 (vipctl roll --continue). 192.0.2.50 was gone for less than 0.362s in total; 192.0.2.51 was gone for less than 0.090s."},
		JUnit: {`name="cp-3" classname="vipctl.roll"`, `<failure message="stopped: cp-1 does not answer`},
		HTML:  {"<h1>2 of 3 nodes done"}, Markdown: {"| cp-1 | 1m12s |"}, JSON: {`"left": [`, `"result": "stopped"`}, Wide: {"Drill 1: reboot cp-1"},
	} {
		out := printed(t, Style{}, format, r)
		for _, text := range want {
			if !strings.Contains(out, text) {
				t.Errorf("-o %s lacks %q:\n%s", format, text, out)
			}
		}
	}
	if c := NewComparison(r, someRun()); len(c.Modes) > 0 {
		t.Errorf("a roll is compared with drills: %+v", c.Modes)
	}
	list := NewRunList()
	if list.Add(r.RunID, someTime, false, r); list.Items[0].Drills[0].Mode != "roll" {
		t.Errorf("the list of runs calls a roll %q", list.Items[0].Drills[0].Mode)
	}
	if rows := printed(t, Style{}, Table, list); strings.Count(rows, r.RunID) != 1 || strings.Contains(rows, "pass") || !strings.Contains(rows, "stopped") {
		t.Errorf("the list of runs has\n%s\nwant one line for the roll, which stopped", rows)
	}
}

// TestDryRoll: there is nothing to report of nodes that nobody touched, only the order.
func TestDryRoll(t *testing.T) {
	r := NewDrillReport("192.0.2.50", "01JNABCDEF", "", true, Anchor{Wall: someTime})
	r.Roll, r.Result = &Roll{Done: []string{}, Left: []string{"cp-2", "cp-1"}}, chaos.ResultPass
	for _, name := range r.Roll.Left {
		r.Add(chaos.Outcome{Mode: mode("graceful"), Target: name, Phase: chaos.Aborted, Result: chaos.ResultPass})
	}
	if got, want := printed(t, Style{}, Table, r), "Dry run: nothing was touched. The order would be cp-2, cp-1.\n"; got != want {
		t.Errorf("a dry roll prints %q; want %q", got, want)
	}
}
