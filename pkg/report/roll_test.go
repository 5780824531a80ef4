package report

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/golden"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/outage"
)

// sampleRoll returns a stopped roll in which the VIP moved once and the command failed on the third node.
func sampleRoll() *DrillReport {
	r := NewDrillReport("192.0.2.50", "01JNABCDEF", "", false, Anchor{Wall: sampleTime})
	r.Roll, r.Result = &Roll{Done: []string{"cp-1", "cp-2"}, Left: []string{"cp-3"}}, chaos.ResultStopped
	r.Roll.Versions = []NodeVersions{
		{Node: "cp-1", Before: "v1.13.9", After: "v1.14.1"},
		{Node: "cp-2", Before: "v1.14.1", After: "v1.14.1"},
	}
	moved, stayed := sampleOutcome(), sampleOutcome()
	moved.Probes = append(moved.Probes, chaos.Probe{
		Name: "tcp 192.0.2.51",
		Measurement: outage.Measurement{
			State:   outage.Closed,
			Samples: 9,
			Outage:  outage.Window{Lost: 3, Value: 70 * time.Millisecond, Upper: 90 * time.Millisecond},
		},
	})
	moved.Moments = append(moved.Moments, chaos.Moment{What: chaos.ClusterWhole, At: 77400 * time.Millisecond})
	stayed.Target, stayed.Owner, stayed.NewOwner = "cp-2", "cp-2", "cp-2"
	stayed.Probes = []chaos.Probe{
		{
			Name: "tcp",
			Measurement: outage.Measurement{
				State:   outage.None,
				Samples: 9,
				Outage:  outage.Window{Upper: 40 * time.Millisecond},
			},
		},
	}
	r.Add(moved)
	r.Add(stayed)
	r.Add(chaos.Outcome{
		Mode:   mode("graceful"),
		Round:  3,
		Target: "cp-3",
		Phase:  chaos.Refused,
		Result: chaos.ResultStopped,
		Err:    &chaos.RefusedError{Reason: "cp-1 does not answer", Remedy: "vipctl doctor"},
	})
	return r
}

func TestRollReport(t *testing.T) {
	r := sampleRoll()
	if err := validateSchema(t, "drillreport", r); err != nil {
		t.Error(err)
	}
	var screens strings.Builder
	for done := 1; done <= 2; done++ {
		until := *r
		until.Drills = r.Drills[:done]
		screens.WriteString(until.Back() + "\n")
	}
	golden.Compare(t, "testdata/roll.txt", screens.String()+"\n"+render(t, Style{Width: 80}, Table, r))
	slow := *r
	slow.Drills = slices.Clone(r.Drills[:1])
	slow.Drills[0].Downtime = &Downtime{Seconds: new(23.1), LowerSeconds: 23, UpperSeconds: new(23.2)}
	if got := slow.Back(); !strings.Contains(got, "23.1s") {
		t.Errorf("Back = %q; want the downtime of the Kubernetes API", got)
	}
	for _, format := range []string{Table, Wide, Markdown, JUnit, HTML} {
		if out := render(t, Style{}, format, r); strings.Contains(strings.ToLower(out), "drill") {
			t.Errorf("-o %s calls the roll a drill:\n%s", format, out)
		}
	}
	for format, want := range map[string][]string{
		JUnit:    {`name="cp-3" classname="vipctl.roll"`, `<failure message="stopped: cp-1 does not answer`},
		HTML:     {"<h1>STOPPED: 2 of 3"},
		Markdown: {"| cp-1 | v1.13.9 -", "v1.14.1 | 72s |", "vipctl roll"},
		JSON:     {`"left": [`, `"result": "stopped"`},
		Wide:     {"reboot cp-1"},
	} {
		out := render(t, Style{}, format, r)
		for _, text := range want {
			if !strings.Contains(out, text) {
				t.Errorf("-o %s lacks %q:\n%s", format, text, out)
			}
		}
	}
	if c := NewComparison(r, sampleRun()); len(c.Modes) > 0 {
		t.Errorf("a roll is compared with drills: %+v", c.Modes)
	}
	list := NewRunList()
	if list.Add(r.RunID, sampleTime, false, r); list.Items[0].Drills[0].Mode != "roll" {
		t.Errorf("the list of runs calls a roll %q", list.Items[0].Drills[0].Mode)
	}
	if rows := render(t, Style{}, Table, list); strings.Count(rows, r.RunID) != 1 || strings.Contains(rows, "PASS") || !strings.Contains(rows, "STOPPED") {
		t.Errorf("the list of runs has\n%s\nwant one line for the roll, which stopped", rows)
	}
}

func TestReplacedRollHasNoResumeLine(t *testing.T) {
	r := sampleRoll()
	r.Roll.ReplacedBy = "01JNLATER"
	if out := render(t, Style{}, Table, r); strings.Contains(out, "--continue") || !strings.Contains(out, "01JNLATER") {
		t.Errorf("want the later roll instead of a command that resumes:\n%s", out)
	}
}

// A dry run disrupts no nodes, so the report shows only their order.
func TestRollDryRun(t *testing.T) {
	r := NewDrillReport("192.0.2.50", "01JNABCDEF", "", true, Anchor{Wall: sampleTime})
	r.Roll, r.Result = &Roll{Done: []string{}, Left: []string{"cp-2", "cp-1"}}, chaos.ResultPass
	for _, name := range r.Roll.Left {
		r.Add(chaos.Outcome{Mode: mode("graceful"), Target: name, Phase: chaos.Aborted, Result: chaos.ResultPass})
	}
	if got := render(t, Style{}, Table, r); strings.Count(got, "\n") != 1 || !strings.Contains(got, "cp-2, cp-1") {
		t.Errorf("a dry run of a roll prints %q; want one line with the order", got)
	}
}

func TestRollShowsCaveatsInEveryFormat(t *testing.T) {
	for _, left := range [][]string{{"cp-3"}, {}} {
		r := sampleRoll()
		r.Roll.Left = left
		r.Drills[0].Caveats = []string{"Image not verified"}
		r.Drills[0].Outage, r.Drills[0].Probes[0].Outage = nil, nil
		for _, format := range []string{Table, Wide, Markdown, JUnit, HTML, JSON} {
			if out := render(t, Style{}, format, r); !strings.Contains(out, "Image not verified") {
				t.Errorf("-o %s lacks the caveat:\n%s", format, out)
			}
		}
		if out := render(t, Style{}, Table, r); !strings.Contains(out, "not measured") {
			t.Errorf("want a downtime that is not measured:\n%s", out)
		}
	}
}

func TestRollShowsNewProblemsInEveryFormat(t *testing.T) {
	for _, hasVIP := range []bool{true, false} {
		r := sampleRoll()
		if !hasVIP {
			r.VIP = ""
		}
		r.Result, r.Drills[0].HasNewProblems = chaos.ResultPass, true
		r.Roll.NewProblems = []RollProblem{{ID: "vip-used", Message: "tokens are rejected", Fix: []FixStep{{Text: "restore-issuer", IsCommand: true}}}}
		for _, format := range []string{Table, Wide, Markdown, JUnit, HTML, JSON, YAML} {
			if out := render(t, Style{}, format, r); !strings.Contains(out, "tokens are rejected") || !strings.Contains(out, "restore-issuer") {
				t.Errorf("-o %s lacks the problem or its fix:\n%s", format, out)
			}
		}
		list := NewRunList()
		list.Add(r.RunID, r.StartedAt, false, r)
		for _, out := range []string{render(t, Style{}, Table, r), render(t, Style{}, Table, list), r.headline()} {
			if !strings.Contains(out, passWithNewProblems) {
				t.Errorf("the pass is not qualified:\n%s", out)
			}
		}
	}
}

func TestRollShowsAnExpectedStateAsAFollowUp(t *testing.T) {
	r := sampleRoll()
	r.Result, r.Drills[0].HasNewProblems = chaos.ResultPass, true
	r.Roll.NewProblems = []RollProblem{{ID: "vip-used", Message: "half done", Fix: []FixStep{{Text: "move-clients"}}, Expected: true}}
	for _, format := range []string{Table, Wide, Markdown, JUnit, HTML, JSON, YAML} {
		out := render(t, Style{}, format, r)
		if !strings.Contains(out, "half done") || !strings.Contains(out, "move-clients") {
			t.Errorf("-o %s lacks the state or the next step:\n%s", format, out)
		}
		if strings.Contains(out, "New problem") || strings.Contains(out, passWithNewProblems) {
			t.Errorf("-o %s calls the expected state a problem", format)
		}
	}
	list := NewRunList()
	list.Add(r.RunID, r.StartedAt, false, r)
	for _, out := range []string{render(t, Style{}, Table, r), render(t, Style{}, Table, list), r.headline()} {
		if !strings.Contains(out, passWithFollowUp) {
			t.Errorf("the pass is not qualified with %q:\n%s", passWithFollowUp, out)
		}
	}
	if !list.Items[0].HasNewProblems {
		t.Error("the run list must keep hasNewProblems for scripts")
	}
}

func TestRollReportsNoOutageOfARemovedVIP(t *testing.T) {
	r := sampleRoll()
	r.Drills = r.Drills[:1]
	last := &r.Drills[0]
	last.NewOwner, last.IsVIPRemoved, last.Downtime = "", true, &Downtime{LowerSeconds: 23}
	for _, out := range []string{r.Back(), render(t, Style{}, Table, r)} {
		if !strings.Contains(out, "removed") || strings.Contains(out, "at least 23") || strings.Contains(out, "?") {
			t.Errorf("the removal is shown as an outage:\n%s", out)
		}
	}
}

func TestEveryFormatNamesASkippedNode(t *testing.T) {
	r := sampleRoll()
	r.Drills, r.Result, r.Roll.Left = r.Drills[:2], chaos.ResultPass, []string{}
	r.Roll.Skipped = []SkippedNode{{Node: "cp-4", Reason: "cp-4 is no longer in the cluster."}}
	if err := validateSchema(t, "drillreport", r); err != nil {
		t.Error(err)
	}
	for _, format := range Formats(r) {
		if out := render(t, Style{}, format, r); !strings.Contains(out, "cp-4 is no longer") {
			t.Errorf("-o %s does not name cp-4:\n%s", format, out)
		}
	}
	if got := r.rollProgress(); got != "2 of 3 nodes done." {
		t.Errorf("progress = %q; want a total that includes the skipped node", got)
	}
}
