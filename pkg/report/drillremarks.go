package report

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/vipctl/vipctl/internal/downtime"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/outage"
)

// maxClosingLines is the number of lines below the table of a drill or roll, except with -o wide. Caveats do not count,
// because the downtime would mislead without them.
const maxClosingLines = 3

// closingLines returns the lines below the result table. The last line points to the full report, unless failures
// need all the lines.
func (r *DrillReport) closingLines() []string {
	lines := slices.Concat(r.remarks(Drill.actionLines), r.errorLines(), r.remarks(Drill.otherFailureLines))
	advice, certificates, probes := r.briefAdvice(), r.remarks(Drill.certificateLines), describeProbes(r.Drills)
	switch last := len(certificates) - 1; { // advice follows the known causes, unless it is urgent
	case probes != nil && r.finding() == findingImprecise:
		probes[0], advice = paragraph(probes[0], advice), ""
	case certificates != nil && r.finding() < findingInconclusive:
		certificates[last], advice = paragraph(certificates[last], advice), ""
	}
	caveats := r.caveatLines(certificates, probes)
	if resume := r.nextStepLines(); resume != nil {
		return slices.Concat(lines[:min(len(lines), maxClosingLines-1)], caveats, resume)
	}
	if len(lines) >= maxClosingLines {
		return slices.Concat(lines[:maxClosingLines], caveats)
	}
	lines = slices.Concat(lines, r.dryRunLines(), r.conclusionLines(advice), r.rollLines())
	if r.RunID == "" || r.DryRun {
		return slices.Concat(lines[:min(len(lines), maxClosingLines)], caveats)
	}
	fullReport := "Full report: vipctl runs show " + text.ShellQuote(r.RunID) + " -o html > report.html"
	return slices.Concat(lines[:min(len(lines), maxClosingLines-1)], caveats, []string{fullReport})
}

// conclusionLines tells the operator whether the downtime is normal, and what to do.
func (r *DrillReport) conclusionLines(advice string) []string {
	if r.finding() == findingNotTested {
		return nil
	}
	if r.Roll != nil {
		return slices.Concat(r.remarks(Drill.explanationLines), r.remarks(Drill.briefOutageLines))
	}
	answer := r.conclude().briefAnswer
	if answer != "" && slices.ContainsFunc(r.Drills, Drill.wouldBenefitFromAgents) {
		answer += " " + leaseExplanation
	}
	for _, explanation := range r.remarksOn([]Drill{mostSevere(r.Drills)}, Drill.explanationLines) {
		answer = strings.TrimSpace(answer + " " + explanation)
	}
	if r.finding() >= findingIncomplete { // a failure message has taken one of the lines
		return joinSentences(answer, advice)
	}
	return append(joinSentences(answer, r.explainPass()), joinSentences(advice)...)
}

// briefAdvice returns the advice for the terminal, or "" if a hint already names the next step.
func (r *DrillReport) briefAdvice() string {
	if r.Hint != "" || r.remarks(Drill.hintLines) != nil {
		return ""
	}
	return r.conclude().advice
}

// caveatLines returns what the downtimes in the result table would hide. The lines on certificates and probes are parameters,
// because only the terminal has their fixes in the same line.
func (r *DrillReport) caveatLines(certificates, probes []string) []string {
	lines := slices.Concat(certificates, r.keyRemarks(Drill.outageLines), r.remarks(func(d Drill) []string { return d.Caveats }))
	if r.Roll == nil { // see rollLines
		lines = append(lines, describeOtherVIPs(r.Drills)...)
	}
	return slices.Concat(r.Roll.skippedLines(), lines, probes, describeStalls(r.Drills))
}

// wideClosingLines returns all remarks.
func (r *DrillReport) wideClosingLines() []string {
	return slices.Concat(
		r.remarks(Drill.failureAndNoteLines), r.rollLines(), r.Roll.skippedLines(), describeStalls(r.Drills),
		joinSentences(r.conclude().briefAnswer, r.explainPass()), joinSentences(r.briefAdvice()), r.idleWatchHint(),
		r.dryRunLines(), r.errorLines(), r.nextStepLines(), optionalLine("Event log and probe samples: ", r.Directory),
	)
}

// optionalLine returns a line with the label and the value, or no lines if the value is empty.
func optionalLine(label, value string) []string {
	if value == "" {
		return nil
	}
	return []string{label + value}
}

// remarks returns the distinct lines of all drills.
func (r *DrillReport) remarks(linesOf func(Drill) []string) []string {
	return r.remarksOn(r.Drills, linesOf)
}

// keyRemarks returns the distinct lines of the key drills, so that their number does not grow with the rounds.
func (r *DrillReport) keyRemarks(linesOf func(Drill) []string) []string {
	return r.remarksOn(r.keyDrills(), linesOf)
}

// keyDrills returns the drill that determines each row of the result table.
func (r *DrillReport) keyDrills() (drills []Drill) {
	if r.Roll != nil {
		return r.Drills
	}
	for _, mode := range modesOf(r.Drills) {
		drills = append(drills, mostSevere(withMode(r.Drills, mode)))
	}
	return drills
}

// remarksOn returns the distinct lines of some drills, each labeled with all drills of the run that it applies to. The
// last drill comes first, because a failure that requires action ends the run.
func (r *DrillReport) remarksOn(drills []Drill, linesOf func(Drill) []string) []string {
	var lines []string
	for _, d := range slices.Backward(drills) {
		lines = text.AppendUnique(lines, linesOf(d)...)
	}
	subjects := map[string][]string{}
	for i, d := range slices.Backward(r.Drills) {
		subject := strconv.Itoa(i + 1)
		if r.Roll != nil {
			subject = d.Target
		}
		for _, line := range linesOf(d) {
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

// nextStepLines returns the undo of a roll, and then the next step for its remaining nodes.
func (r *DrillReport) nextStepLines() []string {
	return append(formatSteps(r.Roll.undoSteps()), r.resumeLines()...)
}

func (r *DrillReport) resumeLines() []string {
	if r.Roll == nil || r.DryRun || len(r.Roll.Left) == 0 || (len(r.Drills) == 0 && r.Roll.ResumeCommand == "") {
		return nil
	}
	left := text.List(r.Roll.Left)
	command := cmp.Or(r.Roll.ResumeCommand, remedy.Renderer{Context: r.Context}.Line(r.Roll.resumeStep(r.RunID))) // older reports lack the field
	switch {
	case r.Roll.ReplacedBy != "":
		return []string{"Roll " + r.Roll.ReplacedBy + " has replaced this roll. To process " + left + ", start a new roll."}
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
	one := []Drill{d}
	return slices.Concat(d.hintLines(), explanation, d.leaseLines(), d.certificateLines(), d.outageLines(), d.briefOutageLines(),
		d.Caveats, describeProbes(one), describeOtherVIPs(one))
}

// outageLines returns what the downtime of a drill hides about its outages.
func (d Drill) outageLines() []string {
	lines := optionalLine("", d.describeDowntimeBeyondFailover())
	if !d.hasFurtherOutages() {
		return lines
	}
	if spans := d.downtimeRecord().outages(); len(spans) >= 3 {
		return append(lines, describeSpans("The Kubernetes API was down", spans)...)
	}
	return append(lines, d.describeOtherOutages()...)
}

// briefOutageLines reports the other outages if they are too short for outageLines.
func (d Drill) briefOutageLines() []string {
	if d.hasFurtherOutages() {
		return nil
	}
	return d.describeOtherOutages()
}

// describeOtherOutages reports the outages other than the longest and the failover.
func (d Drill) describeOtherOutages() []string {
	spans := d.downtimeRecord().outages()
	longest := spans.Longest()
	hasFailoverSentence := d.describeDowntimeBeyondFailover() != "" || d.hasHiddenFailover()
	return describeSpans("The Kubernetes API was also down", slices.DeleteFunc(spans, func(s outage.Span) bool {
		return s == longest || (hasFailoverSentence && d.includesFailover(s))
	}))
}

// describeDowntimeBeyondFailover returns one sentence if the downtime is more than the time that the VIP took to move.
func (d Drill) describeDowntimeBeyondFailover() string {
	record := d.downtimeRecord()
	if record == nil {
		return ""
	}
	longest, hasOnlyBounds := record.outages().Longest(), record.Seconds == nil
	failed := fmt.Sprintf("to the Kubernetes API failed for %s at %s.", downtime.Estimate(longest.Length()), formatOffset(longest.From.Seconds()))
	if !d.hasMeasuredFailover() {
		if hasOnlyBounds && record.UpperSeconds != nil && longest.Length() > 0 {
			return "Requests " + failed
		}
		return ""
	}
	failover := "The failover took " + d.Outage.String()
	switch {
	case !d.outlastsFailover():
		return ""
	case hasOnlyBounds:
		return failover + ", and requests " + failed
	case !d.includesFailover(longest):
		return failover + ", and the longest outage began separately at " + formatOffset(longest.From.Seconds()) + "."
	default:
		rest := downtime.Estimate(toDuration(*record.Seconds - *d.Outage.Seconds))
		return fmt.Sprintf("%s, and requests to kube-apiserver failed for the other %s.", failover, rest)
	}
}

func (d Drill) hasMeasuredFailover() bool {
	return d.NewOwner != d.OldOwner && d.Outage.duration().IsMeasured()
}

// outlastsFailover reports whether the longest outage was longer than a measured failover.
func (d Drill) outlastsFailover() bool {
	return d.downtimeRecord().outages().Longest().Length().Seconds() > *d.Outage.UpperSeconds+d.ResolutionSeconds
}

// includesFailover reports whether the VIP moved during an outage, give or take a second.
func (d Drill) includesFailover(s outage.Span) bool {
	isDuring := func(seconds float64) bool {
		return s.From-outage.Apart <= toDuration(seconds) && toDuration(seconds) <= s.To+outage.Apart
	}
	if len(d.Outage.Windows) > len(d.Outage.Interruptions) {
		return isDuring(d.Outage.Windows[0].FromAtSeconds)
	}
	i := slices.IndexFunc(d.Phases, func(p Phase) bool { return p.Name == chaos.AddressAdded })
	if i < 0 {
		return isDuring(0)
	}
	return isDuring(d.Phases[i].AtSeconds)
}

func (d Drill) explanationLines() []string { return optionalLine("", d.explainDowntime()) }

// explainDowntime explains a downtime that is longer or shorter than Talos alone would cause, or returns "".
func (d Drill) explainDowntime() string {
	if d.downtimeRating() == downtime.FarTooSlow {
		return strings.TrimSpace("Downtime was far longer than expected. " + d.Cause)
	}
	if d.downtimeRating() == downtime.Slow {
		return strings.TrimSpace("Downtime was longer than expected. " + d.Cause)
	}
	if d.MovedByAgent != nil {
		return "The vipctl agent moved the VIP before the owner's etcd lease expired."
	}
	wasReleased := slices.ContainsFunc(d.Phases, func(p Phase) bool { return p.Name == chaos.AddressGone && p.Node == d.OldOwner })
	if d.Length == chaos.Shorter && d.hasMoved() && !wasReleased { // a monitor leaves no evidence in the cluster
		return "Downtime was shorter than expected, as with fast failover or a shorter lease."
	}
	return d.Cause
}

// leaseLines explains the ordinary downtime after a crash.
func (d Drill) leaseLines() []string {
	if !d.wouldBenefitFromAgents() {
		return nil
	}
	return []string{leaseExplanation}
}

const leaseExplanation = "After a crash or power cut, Talos waits for the failed node's etcd lease to expire."

func (d Drill) hasMoved() bool { return d.NewOwner != "" && d.NewOwner != d.OldOwner }

func (d Drill) isCrash() bool {
	mode, _ := chaos.ModeNamed(d.Mode)
	return mode.CutsPower && d.hasMoved()
}

// wouldBenefitFromAgents reports whether the owner's lease alone explains the downtime after a crash.
func (d Drill) wouldBenefitFromAgents() bool {
	if !d.isCrash() || d.Result == chaos.ResultSplitBrain {
		return false
	}
	return d.explainDowntime() == "" && d.hasWaitedForLease()
}

// hasWaitedForLease reports whether a failover after a crash took as long as was expected without an agent.
func (d Drill) hasWaitedForLease() bool {
	expectsAgent := strings.Contains(d.Predicted.Basis, "an agent") // a stored report has no other record of the agents
	return !expectsAgent && d.Outage.duration().IsMeasured() && *d.Outage.UpperSeconds >= d.Predicted.LowerSeconds
}

// describeSpans returns one sentence about the spans, or nothing if there are none.
func describeSpans(statement string, spans outage.Spans) []string {
	total := downtime.Estimate(spans.Total())
	switch len(spans) {
	case 0:
		return nil
	case 1:
		return []string{fmt.Sprintf("%s for %s at %s.", statement, total, formatOffset(spans[0].From.Seconds()))}
	default:
		return []string{fmt.Sprintf("%s %d times, for %s in total.", statement, len(spans), total)}
	}
}

// describeStalls reports the longest stall of an idle watch in each mode in which a stall outlasted the downtime of its
// drill. The downtime alone would suggest that no client was affected for longer.
func describeStalls(drills []Drill) []string {
	outlastsDowntime := func(d Drill) bool {
		return d.idleWatchStall().Observed().Seconds() > d.downtime().Worst().Seconds()+d.ResolutionSeconds
	}
	stalls := formatByMode(drills, func(rounds []Drill) string {
		rounds = slices.DeleteFunc(rounds, func(d Drill) bool { return !outlastsDowntime(d) })
		if len(rounds) == 0 {
			return ""
		}
		return formatLongestStall(rounds, Drill.idleWatchStall)
	})
	if stalls == "" {
		return nil
	}
	return []string{"Idle watches (kubectl get -w) stalled for " + stalls + "."}
}

// formatByMode lists a figure for the rounds of each mode, except the figures that are empty.
func formatByMode(drills []Drill, figureOf func(rounds []Drill) string) string {
	modes := modesOf(drills)
	var figures []string
	for _, mode := range modes {
		figure := figureOf(withMode(drills, mode))
		if figure == "" {
			continue
		}
		if len(modes) > 1 {
			figure += " in " + mode + " mode"
		}
		figures = append(figures, figure)
	}
	return text.List(figures)
}
