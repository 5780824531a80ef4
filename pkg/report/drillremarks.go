package report

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/outage"
)

// maxClosingLines is the number of lines below the table of a drill or roll, except with -o wide. Caveats do not count.
const maxClosingLines = 3

// closingLines returns the lines below the result table. The last line points to the full report, unless failures
// need all the lines.
func (r *DrillReport) closingLines() []string {
	lines := slices.Concat(r.remarks(Drill.actionLines), r.errorLines(), r.remarks(Drill.otherFailureLines))
	caveats := r.remarks(func(d Drill) []string { return d.Caveats })
	if resume := r.resumeLines(); resume != nil {
		return slices.Concat(lines[:min(len(lines), maxClosingLines-1)], caveats, resume)
	}
	if len(lines) >= maxClosingLines {
		return lines[:maxClosingLines]
	}
	lines = slices.Concat(lines, r.dryRunLines(), r.remarks(Drill.additionalOutageLines), r.remarks(Drill.explanationLines), r.rollLines(), describeStalls(r.Drills))
	if r.RunID == "" || r.DryRun {
		return lines[:min(len(lines), maxClosingLines)]
	}
	fullReport := "Full report: vipctl runs show " + text.ShellQuote(r.RunID) + " -o html > report.html"
	return slices.Concat(caveats, lines[:min(len(lines), maxClosingLines-1)], []string{fullReport})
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

// resumeLines returns the command that resumes a roll, unless no node is left.
func (r *DrillReport) resumeLines() []string {
	if r.Roll == nil || r.DryRun || len(r.Roll.Left) == 0 {
		return nil
	}
	return []string{"To resume with " + text.List(r.Roll.Left) + ", run: vipctl roll --continue"}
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
	lines := slices.Concat(d.hintLines(), d.Caveats, d.explanationLines(), d.additionalOutageLines())
	if d.MovedByAgent != nil && d.Cause != "" {
		lines = text.AppendUnique(lines, d.Cause)
	}
	return lines
}

// additionalOutageLines reports the outages other than the failover.
func (d Drill) additionalOutageLines() []string {
	if d.Outage == nil {
		return nil
	}
	return append(describeOutages("The VIP was also down", d.Outage.Interruptions), d.describeAPIOutages()...)
}

func (d Drill) explanationLines() []string { return optionalLine("", d.explainDowntime()) }

// explainDowntime returns "" if the downtime needs no explanation.
func (d Drill) explainDowntime() string {
	if d.Length == chaos.Longer {
		return strings.TrimSpace("Downtime was longer than expected. " + d.Cause)
	}
	if d.MovedByAgent != nil {
		return "The vipctl agent moved the VIP before the owner's etcd lease expired."
	}
	wasReleased := slices.ContainsFunc(d.Phases, func(p Phase) bool { return p.Name == chaos.AddressGone && p.Node == d.OldOwner })
	hasMoved := d.NewOwner != "" && d.NewOwner != d.OldOwner
	if d.Length == chaos.Shorter && hasMoved && !wasReleased { // a monitor leaves no evidence in the cluster
		return "Downtime was shorter than expected, as with fast failover or a shorter lease."
	}
	return d.Cause
}

func (d Drill) describeAPIOutages() []string {
	lines := describeOutages("The Kubernetes API was down", d.apiOutages())
	if len(lines) > 0 {
		lines[0] += " TCP downtime: " + d.Outage.formatShort() + "."
	}
	return lines
}

// formatAPIDowntime formats the total time in which /readyz failed on the VIP. It returns "" if the downtime of the VIP
// accounts for those failures, and for the result.
func (d Drill) formatAPIDowntime() string {
	if d.Outage == nil {
		return ""
	}
	total, prefix := 0.0, ""
	for _, w := range d.findProbe(chaos.HTTPS).windows() {
		total += w.end() - w.FromAtSeconds
		if w.ToAtSeconds == nil {
			prefix = ">"
		}
	}
	decidesResult := d.Objective == "missed" && d.Outage.LowerSeconds <= d.ObjectiveSeconds && total > 0
	if len(d.apiOutages()) == 0 && !decidesResult {
		return ""
	}
	return prefix + formatSeconds(total)
}

// apiOutages returns the periods in which /readyz failed on the VIP, except those that a VIP outage or a move
// of the VIP accounts for.
func (d Drill) apiOutages() []Window {
	if d.Outage == nil {
		return nil
	}
	explained := slices.Clone(d.Outage.Windows)
	for _, phase := range d.Phases {
		if phase.Name == chaos.AddressAdded { // a move breaks the requests in flight
			explained = append(explained, Window{FromAtSeconds: phase.AtSeconds, ToAtSeconds: &phase.AtSeconds})
		}
	}
	// A failed request can be sent up to its timeout before the outage. /readyz is probed less often than TCP, so the
	// end of its window is less exact.
	const maxInFlight = 2
	after := outage.Apart.Seconds()
	isExplained := func(w Window) bool {
		return slices.ContainsFunc(explained, func(down Window) bool {
			before := chaos.RequestTimeout.Seconds()
			if w.Lost > maxInFlight { // a terminating kube-apiserver fails /readyz before it closes its port
				before = min(before, (w.end()-w.FromAtSeconds)/4)
			}
			return down.FromAtSeconds-before <= w.FromAtSeconds && w.end() <= down.end()+after
		})
	}
	return slices.DeleteFunc(slices.Clone(d.findProbe(chaos.HTTPS).windows()), isExplained)
}

// describeOutages returns one sentence about the windows, or nothing if there are none.
func describeOutages(statement string, windows []Window) []string {
	if len(windows) == 0 {
		return nil
	}
	if len(windows) == 1 {
		return []string{statement + " " + windows[0].formatPeriod() + "."}
	}
	total := 0.0
	for _, w := range windows {
		total += w.end() - w.FromAtSeconds
	}
	return []string{fmt.Sprintf("%s %d times, for %s in total.", statement, len(windows), formatSeconds(total))}
}

// describeStalls reports the longest stall of an idle watch. A short downtime alone would suggest that no client
// noticed the failover.
func describeStalls(drills []Drill) []string {
	var stalls []stall
	for _, d := range drills {
		if idle, isKnown := d.idleWatchStall(); isKnown && idle.seconds > 0 {
			stalls = append(stalls, idle)
		}
	}
	if len(stalls) == 0 {
		return nil
	}
	longest := longestStall(stalls)
	if len(stalls) > 1 && !longest.isLowerBound {
		longest.text = "up to " + longest.text
	}
	return []string{"Open watches, such as kubectl get --watch, stalled for " + longest.text + "."}
}

// longestStall returns the longest of at least one stall. Any unfinished stall may be the longest.
func longestStall(stalls []stall) stall {
	longest := slices.MaxFunc(stalls, func(a, b stall) int { return cmp.Compare(a.seconds, b.seconds) })
	if slices.ContainsFunc(stalls, func(s stall) bool { return s.isLowerBound }) {
		return stallOfAtLeast(longest.seconds)
	}
	return longest
}
