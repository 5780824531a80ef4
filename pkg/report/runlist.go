package report

import (
	"cmp"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
)

// RunList lists the runs recorded on this machine, newest first.
type RunList struct {
	Meta
	Items []KeptRun `json:"items"`
}

// KeptRun summarizes a recorded run.
type KeptRun struct {
	RunID   string    `json:"runID"`
	BeganAt time.Time `json:"beganAt"`
	// Result is the result in the run's report. It is empty if there is no report, because the run is in
	// progress or was interrupted.
	Result chaos.Result `json:"result,omitempty"`
	DryRun bool         `json:"dryRun,omitempty"`
	// Unfinished is true if the run may have left faults for vipctl recover to revert.
	Unfinished bool `json:"unfinished,omitempty"`
	// Running is true if the run is disrupting a node now. Unfinished is then true as well.
	Running bool        `json:"running,omitempty"`
	Context string      `json:"context,omitempty"`
	VIP     string      `json:"vip,omitempty"`
	Drills  []KeptDrill `json:"drills"`
	// HasNewProblems is true if a roll ended with a problem that the cluster did not have before.
	HasNewProblems bool `json:"hasNewProblems,omitempty"`

	disruptedNothing        bool
	hasOnlyExpectedProblems bool
}

// KeptDrill summarizes one drill of a recorded run.
type KeptDrill struct {
	Mode      string            `json:"mode"`
	OldOwner  string            `json:"oldOwner"`
	NewOwner  string            `json:"newOwner"`
	Downtime  *Downtime         `json:"downtime,omitempty"`
	Outage    *Outage           `json:"outage" jsonschema:"nullable"`
	Predicted checks.Prediction `json:"predicted"`
	Result    chaos.Result      `json:"result"`
}

// NewRunList returns an empty list.
func NewRunList() *RunList { return &RunList{Meta: newMeta(KindRun + "List"), Items: []KeptRun{}} }

// Add appends a run. doc is the report of the run, or nil if there is none.
func (l *RunList) Add(id string, began time.Time, unfinished bool, doc *DrillReport) {
	run := KeptRun{RunID: id, BeganAt: began, Unfinished: unfinished, Drills: []KeptDrill{}}
	if doc != nil {
		run.Result, run.DryRun, run.Context, run.VIP = doc.Result, doc.DryRun, doc.Context, doc.VIP
		run.HasNewProblems = doc.newProblemLines() != nil
		run.hasOnlyExpectedProblems = doc.hasOnlyExpectedProblems()
		run.disruptedNothing = !unfinished && !slices.ContainsFunc(doc.Drills, Drill.faultInjected)
		for _, d := range doc.Drills {
			if doc.Roll != nil {
				d.Mode = "roll"
			}
			run.Drills = append(run.Drills, KeptDrill{
				Mode: d.Mode, OldOwner: d.OldOwner, NewOwner: d.NewOwner,
				Downtime: d.downtimeRecord(), Outage: d.Outage, Predicted: d.Predicted, Result: d.Result,
			})
		}
	}
	l.Items = append(l.Items, run)
}

// Names returns the run IDs, for -o name.
func (l *RunList) Names() (ids []string) {
	for _, r := range l.Items {
		ids = append(ids, r.RunID)
	}
	return ids
}

// Grids renders a row for each drill, and a single row for each roll. Runs that disrupted nothing have their own table.
func (l *RunList) Grids(wide bool) []Grid {
	g := newGrid("RUN", "STARTED", "CONTEXT", "MODE", "FROM", "TO", "DOWNTIME", "EXPECTED", "RESULT")
	others := newGrid("RUN", "STARTED", "CONTEXT", "RESULT")
	others.Title = "Dry runs and refusals, which disrupted no node:"
	format := "Jan 02 15:04"
	if wide {
		format = "2006-01-02 15:04"
	}
	for _, r := range l.Items {
		began := r.BeganAt.Local().Format(format)
		if r.disruptedNothing {
			result := formatResult(r.Result, r.DryRun)
			if r.Result == chaos.ResultInconclusive {
				result = "NOT STARTED"
			}
			others.addRow(r.RunID, began, r.Context, result)
			continue
		}
		for _, d := range r.rows() {
			result := cmp.Or(qualifyResult(d.formatResult(r.DryRun), r.hasOnlyExpectedProblems), "no report")
			if r.Running {
				result = "RUNNING"
			}
			downtime, expected := "", ""
			if d.Outage != nil {
				downtime, expected = d.formatDowntime(), formatPrediction(d.Predicted)
			}
			g.addRow(r.RunID, began, r.Context, d.Mode, d.OldOwner, d.NewOwner, downtime, expected, result)
		}
		if r.Unfinished && !r.Running {
			g.addFooter("warning: a run did not finish. To restore the cluster:", "$ vipctl recover "+text.ShellQuote(r.RunID))
		}
	}
	if len(l.Items) == 0 {
		return []Grid{{Title: "No runs found. Use \"vipctl failover-test\" to run a drill."}}
	}
	if !wide {
		g, others = g.withoutColumns("CONTEXT", "FROM", "TO", "EXPECTED"), others.withoutColumns("CONTEXT")
	}
	return slices.DeleteFunc([]Grid{g, others}, func(g Grid) bool { return len(g.Rows) == 0 })
}

// rows returns the drills that the list shows. A roll is represented by the node with the longest downtime.
func (r KeptRun) rows() (drills []Drill) {
	for _, d := range r.Drills {
		drills = append(drills, Drill{
			Mode: d.Mode, OldOwner: d.OldOwner, NewOwner: d.NewOwner,
			Downtime: d.Downtime, Outage: d.Outage, Predicted: d.Predicted, Result: d.Result,
		})
	}
	if len(drills) == 0 {
		return []Drill{{Result: r.Result}}
	}
	if drills[0].Mode != "roll" {
		return drills
	}
	longest := withLongestDowntime(drills)
	longest.Result, longest.HasNewProblems = r.Result, r.HasNewProblems
	return []Drill{longest}
}
