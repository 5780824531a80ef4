package report

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/outage"
)

// maxClosingLines is the number of lines below the table of a drill or roll, except with -o wide. Caveats do not count,
// and neither do other VIPs and stalled watches, without which the downtime would mislead.
const maxClosingLines = 3

// closingLines returns the lines below the result table. The last line points to the full report, unless failures
// need all the lines.
func (r *DrillReport) closingLines() []string {
	return slices.Concat(r.remarks(Drill.measuredLines), r.conclusionLines())
}

func (r *DrillReport) conclusionLines() []string {
	lines := slices.Concat(r.remarks(Drill.actionLines), r.errorLines(), r.remarks(Drill.otherFailureLines))
	caveats := slices.Concat(r.remarks(Drill.caveatLines), describeStalls(r.Drills))
	if r.Roll == nil {
		caveats = slices.Concat(r.remarks(Drill.otherVIPLines), caveats)
	}
	if resume := r.resumeLines(); resume != nil {
		return slices.Concat(lines[:min(len(lines), maxClosingLines-1)], caveats, resume)
	}
	if len(lines) >= maxClosingLines {
		return slices.Concat(lines[:maxClosingLines], caveats)
	}
	lines = slices.Concat(lines, r.dryRunLines(), r.remarks(Drill.explanationLines), r.remarks(Drill.additionalOutageLines), r.rollLines())
	if r.RunID == "" || r.DryRun {
		return slices.Concat(lines[:min(len(lines), maxClosingLines)], caveats)
	}
	fullReport := "Full report: vipctl runs show " + text.ShellQuote(r.RunID) + " -o html > report.html"
	return slices.Concat(lines[:min(len(lines), maxClosingLines-1)], caveats, []string{fullReport})
}

// wideClosingLines returns all remarks and statistics.
func (r *DrillReport) wideClosingLines() []string {
	return slices.Concat(
		r.remarks(Drill.failureAndNoteLines), r.rollLines(), r.summaryLines(), r.dryRunLines(), r.errorLines(),
		r.resumeLines(), optionalLine("Event log and probe samples: ", r.Directory),
	)
}

// optionalLine returns a line with the label and the value, or no lines if the value is empty.
func optionalLine(label, value string) []string {
	if value == "" {
		return nil
	}
	return []string{label + value}
}

// remarks returns the distinct lines of all drills, each labeled with the drills that it applies to. The last drill
// comes first, because a failure that requires action ends the run.
func (r *DrillReport) remarks(linesOf func(Drill) []string) []string {
	var lines []string
	subjects := map[string][]string{}
	for i, d := range slices.Backward(r.Drills) {
		subject := strconv.Itoa(i + 1)
		if r.Roll != nil {
			subject = d.Target
		}
		for _, line := range linesOf(d) {
			lines = text.AppendUnique(lines, line)
			subjects[line] = slices.Insert(subjects[line], 0, subject)
		}
	}
	for i, line := range lines {
		if r.Roll != nil {
			lines[i] = text.List(subjects[line]) + ": " + line
		} else if len(subjects[line]) < len(r.Drills) {
			lines[i] = text.SingularOrPlural(subjects[line], "Drill ", "Drills ") + text.List(subjects[line]) + ": " + line
		}
	}
	return lines
}

// errorLines reports why the run ended early.
func (r *DrillReport) errorLines() []string {
	return slices.Concat(optionalLine("error: ", r.Error), optionalLine("hint: ", r.Hint))
}

func (r *DrillReport) dryRunLines() []string {
	if !r.DryRun {
		return nil
	}
	line := "Dry run: no changes were made."
	if r.Roll != nil && r.Result == chaos.ResultPass {
		line += " Node order: " + strings.Join(r.Roll.Left, ", ") + "."
	}
	return []string{line}
}

// rollLines reports the progress of a roll, and the downtime of the VIPs that its table does not show.
func (r *DrillReport) rollLines() []string {
	if r.Roll == nil || r.DryRun {
		return nil
	}
	return []string{strings.Join(append([]string{r.rollProgress()}, describeOtherVIPs(r.Drills)...), " ")}
}

// resumeLines returns the next step for the remaining nodes of a roll, if there are any.
func (r *DrillReport) resumeLines() []string {
	if r.Roll == nil || r.DryRun || len(r.Roll.Left) == 0 {
		return nil
	}
	left := text.List(r.Roll.Left)
	command := cmp.Or(r.Roll.ResumeCommand, remedy.Renderer{Context: r.Context}.Line(r.Roll.resumeStep())) // older reports lack the field
	switch {
	case r.Roll.CommandAffectsOtherNodes:
		return []string{"Correct the command, and then start a new roll: " + command}
	case len(r.Drills) > 0 && r.Drills[len(r.Drills)-1].Result.Stops():
		return []string{"Once the cause is fixed, resume with " + left + ": " + command}
	}
	return []string{"To resume with " + left + ", run: " + command}
}

// failureAndNoteLines returns everything to report about a drill, most severe first.
func (d Drill) failureAndNoteLines() []string { return append(d.failureMessages(), d.notes()...) }

// actionLines returns the main failure and the next step of a drill that ended the run.
func (d Drill) actionLines() []string {
	failures := d.failureMessages()
	if !d.Result.Stops() || len(failures) == 0 {
		return nil
	}
	return append(failures[:1], d.hintLines()...)
}

// otherFailureLines returns the failures and the hint that actionLines omits.
func (d Drill) otherFailureLines() []string {
	urgent := d.actionLines()
	return slices.DeleteFunc(append(d.failureMessages(), d.hintLines()...), func(line string) bool { return slices.Contains(urgent, line) })
}

func (d Drill) hintLines() []string { return optionalLine("hint: ", d.Hint) }

// notes returns everything to report about a drill except its failures.
func (d Drill) notes() []string {
	explanation := d.explanationLines()
	if d.MovedByAgent != nil && d.Cause != "" && d.Length != chaos.Longer {
		explanation = []string{d.Cause} // has the details of the agent's move
	}
	return slices.Concat(d.measuredLines(), d.hintLines(), d.caveatLines(), explanation, d.additionalOutageLines(), d.otherVIPLines())
}

func (d Drill) otherVIPLines() []string { return describeOtherVIPs([]Drill{d}) }

// measuredLines reports what the probes measured, if unobserved time has widened the bounds of the downtime.
func (d Drill) measuredLines() (lines []string) {
	if d.Downtime == nil || len(d.Downtime.Unobserved) == 0 {
		return nil
	}
	explained := 0.0
	if d.NewOwner != d.OldOwner && d.Outage.isMeasured() {
		explained = *d.Outage.UpperSeconds + d.ResolutionSeconds
		if d.Downtime.Seconds == nil || *d.Downtime.UpperSeconds > explained {
			lines = append(lines, "The failover took "+d.Outage.String()+".")
		}
	}
	if longest := d.Downtime.outages().Longest(); d.Downtime.Seconds == nil && longest.Length().Seconds() > explained {
		lines = append(lines, fmt.Sprintf("Requests to the Kubernetes API failed for %s at %s.",
			text.Estimate(longest.Length()), formatOffset(longest.From.Seconds())))
	}
	return lines
}

// caveatLines returns what the downtime alone would hide.
func (d Drill) caveatLines() []string {
	return slices.Concat(d.repeatedOutageLines(), d.Caveats, d.unobservedLines())
}

// repeatedOutageLines reports the count and the total of three or more outages, if they add at least a second to the longest.
func (d Drill) repeatedOutageLines() []string {
	spans := d.downtime().outages()
	if len(spans) < 3 || spans.Total()-spans.Longest().Length() < outage.Apart {
		return nil
	}
	return describeSpans("The Kubernetes API was down", spans)
}

// additionalOutageLines reports the outages other than the one that the downtime measures.
func (d Drill) additionalOutageLines() []string {
	downtime := d.downtime()
	if downtime == nil || downtime.Seconds == nil || d.repeatedOutageLines() != nil {
		return nil
	}
	spans := downtime.outages()
	return describeSpans("The Kubernetes API was also down", spans.Without(outage.Spans{spans.Longest()}))
}

// unobservedLines reports the time in which the VIP was not observed for a second or more, unless Doubt does.
func (d Drill) unobservedLines() []string {
	if d.Downtime == nil || strings.Contains(d.Doubt, "not observed") {
		return nil
	}
	spans := slices.DeleteFunc(toSpans(d.Downtime.Unobserved), func(s outage.Span) bool { return s.Length() < outage.Apart })
	return describeSpans("The VIP was not observed", spans)
}

func (d Drill) explanationLines() []string { return optionalLine("", d.explainDowntime()) }

// explainDowntime returns "" if the downtime needs no explanation.
func (d Drill) explainDowntime() string {
	cause := d.Cause
	if d.NewOwner != d.OldOwner && d.Outage.isMeasured() && d.downtime().LowerSeconds > *d.Outage.UpperSeconds+outage.Apart.Seconds() {
		cause = "The failover itself took " + d.Outage.String() + ", but the Kubernetes API was down for longer."
	}
	if d.isFarSlowerThanExpected() {
		return strings.TrimSpace("Downtime was far longer than expected. " + cause)
	}
	if d.Length == chaos.Longer {
		return strings.TrimSpace("Downtime was longer than expected. " + cause)
	}
	if d.MovedByAgent != nil {
		return "The vipctl agent moved the VIP before the owner's etcd lease expired."
	}
	wasReleased := slices.ContainsFunc(d.Phases, func(p Phase) bool { return p.Name == chaos.AddressGone && p.Node == d.OldOwner })
	hasMoved := d.NewOwner != "" && d.NewOwner != d.OldOwner
	if d.Length == chaos.Shorter && hasMoved && !wasReleased { // a monitor leaves no evidence in the cluster
		return "Downtime was shorter than expected, as with fast failover or a shorter lease."
	}
	mode, _ := chaos.ModeNamed(d.Mode)
	isCrashFailover := mode.CutsPower && hasMoved && d.Result != chaos.ResultSplitBrain
	if cause == "" && isCrashFailover && d.hasWaitedForLease() {
		return `After a crash, Talos moves the VIP only when the owner's etcd lease expires. The agent cuts that to about 1s: see "vipctl agent --help".`
	}
	return cause
}

// hasWaitedForLease reports whether a failover after a crash took as long as was expected without an agent.
func (d Drill) hasWaitedForLease() bool {
	expectsAgent := strings.Contains(d.Predicted.Basis, "an agent") // a stored report has no other record of the agents
	return !expectsAgent && d.Outage.isMeasured() && *d.Outage.UpperSeconds >= d.Predicted.LowerSeconds
}

// describeSpans returns one sentence about the spans, or nothing if there are none.
func describeSpans(statement string, spans outage.Spans) []string {
	switch len(spans) {
	case 0:
		return nil
	case 1:
		return []string{fmt.Sprintf("%s for %s at %s.", statement, text.Seconds(spans.Total()), formatOffset(spans[0].From.Seconds()))}
	default:
		return []string{fmt.Sprintf("%s %d times, for %s in total.", statement, len(spans), text.Seconds(spans.Total()))}
	}
}

// describeStalls reports how long idle watches stalled in each mode, if a stall outlasted the downtime of its drill. The
// downtime alone would suggest that no client was affected for longer.
func describeStalls(drills []Drill) []string {
	outlastsDowntime := func(d Drill) bool {
		idle, isKnown := d.idleWatchStall()
		return isKnown && idle.seconds > d.downtime().worstSeconds()+d.ResolutionSeconds
	}
	if !slices.ContainsFunc(drills, outlastsDowntime) {
		return nil
	}
	modes := modesOf(drills)
	var figures []string
	for _, mode := range modes {
		var stalls []stall
		for _, d := range drills {
			if idle, isKnown := d.idleWatchStall(); isKnown && idle.seconds > 0 && d.Mode == mode {
				stalls = append(stalls, idle)
			}
		}
		if len(stalls) == 0 {
			continue
		}
		longest := longestStall(stalls)
		if len(stalls) > 1 && !longest.isLowerBound {
			longest.text = "as long as " + longest.text
		}
		if len(modes) > 1 {
			longest.text += " in " + mode + " mode"
		}
		figures = append(figures, longest.text)
	}
	return []string{"Open watches, such as kubectl get --watch, stalled for " + text.List(figures) + "."}
}

// longestStall returns the longest of at least one stall. Any unfinished stall may be the longest.
func longestStall(stalls []stall) stall {
	longest := slices.MaxFunc(stalls, compareStalls)
	if slices.ContainsFunc(stalls, func(s stall) bool { return s.isLowerBound }) {
		return stallOfAtLeast(longest.seconds)
	}
	return longest
}
