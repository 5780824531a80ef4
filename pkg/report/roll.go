package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/downtime"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Roll is the progress of a run of vipctl roll. Done includes the nodes of an earlier run that this run
// continues.
type Roll struct {
	Done []string `json:"done"`
	Left []string `json:"left"`
	// Skipped has the selected nodes that may lack the change, and that the roll will not process. Such a node is also
	// in Done if an earlier run has processed it, but the change may have been edited since.
	Skipped []SkippedNode `json:"skipped,omitempty"`
	// Versions has an entry for each node after which the cluster recovered.
	Versions []NodeVersions `json:"versions,omitempty"`
	// CommandAffectsOtherNodes is true if the roll stopped because its command disrupted another node than the one in
	// progress, or tried to.
	CommandAffectsOtherNodes bool `json:"commandAffectsOtherNodes,omitempty"`
	// ResumeCommand processes the remaining nodes. It is omitted if no node remains, or the roll never started.
	ResumeCommand string `json:"resumeCommand,omitempty"`
	// ReplacedBy is the ID of a later roll whose change ResumeCommand could revert. Only "vipctl runs show" sets it.
	ReplacedBy string `json:"replacedBy,omitempty"`
	// Undo has the steps that restore the configuration of the nodes whose change may be a mistake.
	Undo []RollUndo `json:"undo,omitempty"`
	// NewProblems are the problems that the cluster had at the end of the run, but not before the roll.
	NewProblems []RollProblem `json:"newProblems,omitempty"`
}

// SkippedNode is a node for which a roll did not run or repeat its action.
type SkippedNode struct {
	Node   string `json:"node"`
	Reason string `json:"reason"`
}

// skippedLines explains each node that a roll has skipped. r may be nil.
func (r *Roll) skippedLines() (lines []string) {
	if r == nil {
		return nil
	}
	for _, s := range r.Skipped {
		label := "Skipped: "
		if slices.Contains(r.Done, s.Node) {
			label = "Warning: "
		}
		lines = append(lines, label+s.Reason)
	}
	return lines
}

// RollProblem is a problem that began during a roll.
type RollProblem struct {
	// ID names the doctor check that the problem belongs to.
	ID      string    `json:"id"`
	Message string    `json:"message"`
	Nodes   []string  `json:"nodes,omitempty"`
	Fix     []FixStep `json:"fix"`
	// Expected is true if the problem is a normal result of a deliberate change. Fix then has the next steps, not a repair.
	Expected bool `json:"expected,omitempty"`
}

// RollUndo restores the configuration that nodes had before a roll.
type RollUndo struct {
	Nodes []string `json:"nodes"`
	// Settings are the paths that the roll has changed. They are omitted if the configuration could not be read.
	Settings []string  `json:"settings,omitempty"`
	Fix      []FixStep `json:"fix"`
}

// SetUndo replaces the undo. If that changes a step, the step is also removed from the fix of each new problem.
func (r *Roll) SetUndo(undo []RollUndo) {
	outdated := r.undoSteps()
	r.Undo = undo
	for i, p := range r.NewProblems {
		r.NewProblems[i].Fix = slices.DeleteFunc(p.Fix, func(step FixStep) bool {
			return slices.Contains(outdated, step) && !slices.Contains(r.undoSteps(), step)
		})
	}
}

// undoSteps returns the steps of every undo. r may be nil.
func (r *Roll) undoSteps() (steps []FixStep) {
	if r == nil {
		return nil
	}
	for _, u := range r.Undo {
		steps = append(steps, u.Fix...)
	}
	return steps
}

func formatSteps(steps []FixStep) (lines []string) {
	for _, step := range steps {
		if step.IsCommand {
			step.Text = prompt + step.Text
		}
		lines = append(lines, step.Text)
	}
	return lines
}

// FixStep is an instruction or a shell command.
type FixStep struct {
	Text      string `json:"text"`
	IsCommand bool   `json:"isCommand,omitempty"`
}

// passWithNewProblems is the result of a node that works, in a cluster that is worse off than before the roll.
const passWithNewProblems = "PASS (new problems)"

// passWithFollowUp replaces passWithNewProblems if every problem is expected.
const passWithFollowUp = "PASS (follow-up needed)"

// hasOnlyExpectedProblems reports whether a roll has ended with new problems, and all of them are expected.
func (r *DrillReport) hasOnlyExpectedProblems() bool {
	if r.Roll == nil || len(r.Roll.NewProblems) == 0 {
		return false
	}
	return !slices.ContainsFunc(r.Roll.NewProblems, func(p RollProblem) bool { return !p.Expected })
}

// qualifyResult rewords the result of a node if its roll has ended with only expected problems.
func qualifyResult(result string, hasOnlyExpectedProblems bool) string {
	if result == passWithNewProblems && hasOnlyExpectedProblems {
		return passWithFollowUp
	}
	return result
}

// newProblemLines describes each new problem of a roll with its fix, followed by an empty line.
func (r *DrillReport) newProblemLines() (lines []string) {
	if r.Roll == nil {
		return nil
	}
	for _, p := range r.Roll.NewProblems {
		label := "New problem: "
		if p.Expected {
			label = "Expected: "
		}
		lines = append(lines, label+p.Message+".")
		isInUndo := func(step FixStep) bool { return slices.Contains(r.Roll.undoSteps(), step) } // the undo precedes the resume
		lines = append(lines, formatSteps(slices.DeleteFunc(slices.Clone(p.Fix), isInUndo))...)
		lines = append(lines, "")
	}
	return lines
}

// NodeVersions are the Talos versions of a node before and after a roll. A version is "" if it is unknown.
type NodeVersions struct {
	Node   string `json:"node"`
	Before string `json:"before"`
	After  string `json:"after"`
}

// formatVersions formats the Talos versions of a node. It returns "" if the roll did not record them.
func (r *Roll) formatVersions(node string) string {
	for _, v := range r.Versions {
		if v.Node != node {
			continue
		}
		after := cmp.Or(v.After, "?")
		if v.Before == v.After {
			return after
		}
		return cmp.Or(v.Before, "?") + " -> " + after
	}
	return ""
}

// Back reports that the most recent node is done, and the downtime of the VIPs.
func (r *DrillReport) Back() string {
	last := r.Drills[len(r.Drills)-1]
	node, owner := last.Target+" is done.", last.NewOwner
	if r.VIP == "" {
		return node
	}
	vip := fmt.Sprintf("%s stayed on %s.", r.VIP, owner)
	if !last.isUndisrupted() {
		vip = fmt.Sprintf("%s is on %s. Downtime: %s.", r.VIP, owner, last.formatDowntime())
	}
	if last.NewOwner == "" {
		vip = fmt.Sprintf("%s has no known owner. Downtime: %s.", r.VIP, last.formatDowntime())
	}
	if last.IsVIPRemoved {
		vip = r.VIP + " was removed from all nodes."
	}
	return strings.Join(slices.Concat([]string{node, vip}, describeOtherVIPs([]Drill{last})), " ")
}

// describeOtherVIPs returns a sentence on the downtime of each additional VIP of the cluster.
func describeOtherVIPs(drills []Drill) (lines []string) {
	var vips []string
	downtime := map[string]float64{}
	for _, d := range drills {
		for _, p := range d.Probes {
			vip := p.otherVIP()
			if vip == "" || !d.faultInjected() || p.Outage == nil {
				continue
			}
			vips = text.AppendUnique(vips, vip)
			if p.Outage.UpperSeconds == nil || p.Outage.Lost > 0 {
				downtime[vip] += p.Outage.maxDowntime()
			}
		}
	}
	for _, vip := range vips {
		lines = append(lines, describeTotalDowntime(vip, downtime[vip]))
	}
	return lines
}

// describeTotalDowntime describes the upper bound of a VIP's downtime, which is infinite if it is unknown.
func describeTotalDowntime(vip string, upper float64) string {
	switch {
	case math.IsInf(upper, 1):
		return "The downtime of " + vip + " is unknown."
	case upper > 0:
		return vip + " was down for " + downtime.AtMost(toDuration(upper)).String() + " in total."
	default:
		return "No probe of " + vip + " failed."
	}
}

// maxDowntime returns the upper bound of the downtime in seconds, including interruptions. It returns +Inf if
// the bound is unknown.
func (o *Outage) maxDowntime() float64 {
	if o == nil || o.UpperSeconds == nil {
		return math.Inf(1)
	}
	total := *o.UpperSeconds
	for _, w := range o.Interruptions {
		total += *cmp.Or(w.UpperSeconds, &w.LowerSeconds)
	}
	return total
}

// rollResultGrid returns a table with a row for each node. Nodes that pass a dry run have no row.
func (r *DrillReport) rollResultGrid() Grid {
	g := newGrid("NODE", "TALOS", "DURATION", "VIP OWNER", "DOWNTIME", "RESULT")
	for _, d := range r.Drills {
		result := qualifyResult(d.formatResult(r.DryRun), r.hasOnlyExpectedProblems())
		if d.faultInjected() {
			g.addRow(
				d.Target,
				cmp.Or(r.Roll.formatVersions(d.Target), "-"),
				cmp.Or(d.formatStepDuration(), "-"),
				d.formatNewOwner(),
				d.formatDowntime(),
				result,
			)
		} else if d.Result != chaos.ResultPass {
			g.addRow(d.Target, "-", "-", "-", "-", result)
		}
	}
	if r.VIP == "" {
		return g.withoutColumns("DURATION", "VIP OWNER")
	}
	return g
}

func (d Drill) formatNewOwner() string {
	if d.IsVIPRemoved {
		return "-"
	}
	return cmp.Or(d.NewOwner, "?")
}

// formatStepDuration formats the time from the start of a step until the cluster had recovered, whether or not the node
// rebooted. It returns "" if the cluster did not recover.
func (d Drill) formatStepDuration() string {
	for _, p := range d.Phases {
		if p.Name == chaos.ClusterWhole {
			return text.Seconds(toDuration(p.AtSeconds).Round(time.Second))
		}
	}
	return ""
}

// rollProgress reports how many nodes are done.
func (r *DrillReport) rollProgress() string {
	nodes := slices.Concat(r.Roll.Done, r.Roll.Left)
	for _, s := range r.Roll.Skipped {
		nodes = text.AppendUnique(nodes, s.Node)
	}
	return fmt.Sprintf("%d of %s done.", len(r.Roll.Done), text.Count(len(nodes), "node", "nodes"))
}

// SetResumeCommand sets Roll.ResumeCommand for the cluster of the snapshot. The command resumes the most recent roll.
func (r *Roll) SetResumeCommand(s *cluster.Snapshot) {
	if len(r.Left) > 0 {
		r.ResumeCommand = remedy.For(s).Line(r.resumeStep())
	}
}

// resumeStep returns the command for the remaining nodes. runID has at most one entry.
func (r *Roll) resumeStep(runID ...string) remedy.Step {
	if r.CommandAffectsOtherNodes { // --continue would repeat the command
		return remedy.Command("vipctl roll").WithArgs(r.Left).WithArgs([]string{"--", "COMMAND"})
	}
	return remedy.Command("vipctl roll --continue").WithArgs(runID)
}
