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
	Unfinished bool        `json:"unfinished,omitempty"`
	Context    string      `json:"context,omitempty"`
	VIP        string      `json:"vip,omitempty"`
	Drills     []KeptDrill `json:"drills"`
}

// KeptDrill summarizes one drill of a recorded run.
type KeptDrill struct {
	Mode      string            `json:"mode"`
	OldOwner  string            `json:"oldOwner"`
	NewOwner  string            `json:"newOwner"`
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
		for _, d := range doc.Drills {
			if doc.Roll != nil {
				d.Mode = "roll"
			}
			run.Drills = append(run.Drills, KeptDrill{d.Mode, d.OldOwner, d.NewOwner, d.Outage, d.Predicted, d.Result})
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

// Grids renders a row for each drill, and a single row for each roll.
func (l *RunList) Grids(wide bool) []Grid {
	g := newGrid("RUN", "STARTED", "CONTEXT", "MODE", "FROM", "TO", "DOWNTIME", "EXPECTED", "RESULT")
	format := "Jan 02 15:04"
	if wide {
		format = "2006-01-02 15:04"
	}
	for _, r := range l.Items {
		began := r.BeganAt.Local().Format(format)
		drills := r.Drills
		switch n := len(drills); {
		case n == 0:
			drills = []KeptDrill{{Result: r.Result}}
		case drills[0].Mode == "roll": // the VIP owner is the last node of a roll
			drills = slices.Clone(drills[n-1:])
			drills[0].Result = r.Result
		}
		for _, d := range drills {
			result := cmp.Or(formatResult(d.Result, r.DryRun), "no report")
			downtime, expected := "", ""
			if d.Outage != nil {
				downtime, expected = d.Outage.formatShort(), formatPrediction(d.Predicted)
			}
			g.addRow(r.RunID, began, r.Context, d.Mode, d.OldOwner, d.NewOwner, downtime, expected, result)
		}
		if r.Unfinished {
			g.addFooter("warning: a run did not finish or is still running. To restore the cluster:", "$ vipctl recover "+text.ShellQuote(r.RunID))
		}
	}
	if len(l.Items) == 0 {
		return []Grid{{Title: "No runs found. Use \"vipctl failover-test\" to run a drill."}}
	}
	if !wide {
		g = g.withoutColumns("CONTEXT", "FROM", "TO", "EXPECTED")
	}
	return []Grid{g}
}
