package report

import (
	"bytes"
	"cmp"
	"encoding/xml"
	"fmt"
	"slices"
	"strings"

	"github.com/jstemmer/go-junit-report/v2/junit"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
)

// Tested is a document that can be written as JUnit test results.
type Tested interface {
	Suites() []junit.Testsuite
}

func encodeJUnit(doc any) ([]byte, error) {
	tested, _ := doc.(Tested) // lookupFormat has checked the type
	all := junit.Testsuites{Name: "vipctl"}
	for i, suite := range tested.Suites() {
		suite.ID = i
		for k := range suite.Testcases { // JUnit parsers reject an empty time
			suite.Testcases[k].Time = cmp.Or(suite.Testcases[k].Time, noTime)
		}
		suite.Time = cmp.Or(suite.Time, noTime)
		all.AddSuite(suite)
	}
	out := bytes.NewBufferString(xml.Header)
	err := all.WriteXML(out)
	return out.Bytes(), err
}

const noTime = "0.000"

// Suites returns a suite for each category, with a test case for each check. A check that found a root cause
// fails. A check that fails only because of another problem is skipped, with a reference to that problem.
func (d *DoctorReport) Suites() (suites []junit.Testsuite) {
	for _, r := range d.results {
		i := slices.IndexFunc(suites, func(s junit.Testsuite) bool { return s.Name == string(r.Category) })
		if i < 0 {
			i = len(suites)
			suites = append(suites, junit.Testsuite{Name: string(r.Category)})
			suites[i].SetTimestamp(d.TakenAt)
		}
		suites[i].AddTestcase(d.testcase(r))
	}
	return suites
}

func (d *DoctorReport) testcase(r checks.Result) junit.Testcase {
	t := junit.Testcase{Name: r.ID + ": " + r.Title, Classname: "vipctl.doctor." + string(r.Category)}
	var found, cause []string
	fails := false
	for _, p := range d.Problems {
		switch {
		case p.ID == r.ID:
			fails = fails || p.Severity == string(checks.Fail)
			details := []string{p.Evidence}
			for _, l := range p.LogLines {
				details = append(details, l.String())
			}
			found = slices.Concat(found, []string{p.What}, slices.DeleteFunc(append(details, p.So), isEmpty), p.Do)
		case slices.Contains(p.Explains, r.ID):
			cause = append(cause, p.What)
		}
	}
	switch {
	case fails:
		t.Failure = &junit.Result{Message: found[0], Type: r.ID, Data: text.PrintableLines(found)}
	case len(found) > 0: // a warning or a note
		t.SystemOut = &junit.Output{Data: text.PrintableLines(found)}
	case r.Status == checks.Pass:
	case len(cause) > 0:
		t.Skipped = &junit.Result{Message: "caused by another problem: " + cause[0]}
	case r.Status == checks.Unknown:
		t.Error = &junit.Result{Message: r.Message, Type: r.ID}
	default:
		t.Skipped = &junit.Result{Message: cmp.Or(r.Suppressed, r.Message)}
	}
	return t
}

// Suites returns one suite with a test case for each drill. A case fails on a missed objective, a split
// brain, or a run that was stopped or did not recover. Other results that do not pass, such as inconclusive,
// are errors.
func (r *DrillReport) Suites() []junit.Testsuite {
	suite := junit.Testsuite{Name: "failover of " + cmp.Or(r.VIP, "the control plane")}
	class := "vipctl.failover-test"
	if r.Roll != nil {
		class = "vipctl.roll"
	}
	suite.SetTimestamp(r.StartedAt)
	downtime := 0.0
	for i, d := range r.Drills {
		output := slices.Concat([]string{d.describeFailover()}, d.failureAndNoteLines(), describeStalls([]Drill{d}))
		t := junit.Testcase{Name: r.testcaseName(i), Classname: class, SystemOut: &junit.Output{Data: text.PrintableLines(output)}}
		t.Time = fmt.Sprintf("%.3f", d.downtime().Worst().Seconds())
		downtime += d.downtime().Worst().Seconds()
		found := &junit.Result{Message: d.junitMessage(), Type: string(d.Result)}
		switch {
		case d.Result == chaos.ResultPass && d.FaultAt == nil:
			t.Skipped = &junit.Result{Message: "dry run"}
		case d.Result == chaos.ResultPass:
		case d.Result == chaos.ResultObjectiveMissed, d.Result == chaos.ResultNotRecovered, d.Result == chaos.ResultSplitBrain, d.Result == chaos.ResultStopped:
			t.Failure = found
		default:
			t.Error = found
		}
		suite.AddTestcase(t)
	}
	suite.Time = fmt.Sprintf("%.3f", downtime)
	if r.Roll != nil {
		for _, s := range r.Roll.Skipped {
			suite.AddTestcase(junit.Testcase{Name: text.Printable(s.Node), Classname: class, Skipped: &junit.Result{Message: text.Printable(s.Reason)}})
		}
	}
	if problems := r.newProblemLines(); problems != nil { // a failure would break the pipeline of a deliberate migration
		suite.AddTestcase(junit.Testcase{
			Name: "the cluster has no new problem", Classname: class,
			Skipped:   &junit.Result{Message: text.Printable(problems[0])},
			SystemOut: &junit.Output{Data: text.PrintableLines(append(problems, formatSteps(r.Roll.undoSteps())...))},
		})
	}
	if r.Error != "" {
		suite.AddTestcase(junit.Testcase{Name: "the run completes", Classname: class, Error: &junit.Result{Message: r.Error, Data: text.Printable(r.Hint)}})
	}
	return []junit.Testsuite{suite}
}

// testcaseName returns a unique name for the drill with index i. Drill.Round is not unique, because it restarts for each
// entry of --mode.
func (r *DrillReport) testcaseName(i int) string {
	d, soFar := r.Drills[i], r.Drills[:i+1]
	if r.Roll == nil {
		return fmt.Sprintf("%s, round %d", d.Mode, len(withMode(soFar, d.Mode)))
	}
	steps := slices.DeleteFunc(slices.Clone(soFar), func(step Drill) bool { return step.Target != d.Target })
	if len(steps) == 1 {
		return d.Target
	}
	return fmt.Sprintf("%s, round %d", d.Target, len(steps))
}

// junitMessage explains why a drill did not pass. A CI system shows the message without the result table, and often only
// its beginning.
func (d Drill) junitMessage() string {
	lines := d.failureAndNoteLines()
	if d.hasMissedObjective() || d.Objective == "unknown" {
		lines = slices.Insert(lines, 0, fmt.Sprintf("downtime %s, limit %s", d.formatDowntime(), formatSeconds(d.ObjectiveSeconds)))
	}
	return strings.Join(lines, "; ")
}

func isEmpty(s string) bool { return s == "" }

// Suites returns the suites of every context, prefixed with the context name. A context that could not be
// queried gets a suite with one error.
func (l *List[D]) Suites() (all []junit.Testsuite) {
	for _, i := range l.Items {
		if i.Failure != nil {
			suite := junit.Testsuite{Name: i.Failure.Context}
			suite.AddTestcase(junit.Testcase{
				Name: "the cluster is reachable", Classname: "vipctl",
				Error: &junit.Result{Message: i.Failure.Error, Data: i.Failure.Hint},
			})
			all = append(all, suite)
			continue
		}
		shown, ok := any(i.Document).(interface {
			Tested
			context() string
		})
		if !ok {
			continue
		}
		for _, suite := range shown.Suites() {
			suite.Name = shown.context() + ": " + suite.Name
			all = append(all, suite)
		}
	}
	return all
}
