package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/downtime"
	"github.com/vipctl/vipctl/pkg/chaos"
)

// summary is the top of the HTML and Markdown reports. For drills, it states how long the Kubernetes API was down, whether
// that is normal, and what to do. It must make sense to a reader who has never used vipctl.
type summary struct {
	Headline, Introduction string
	Table                  Grid
	Sections               []section
}

// section is a part of a summary. A line that starts with a prompt is a command.
type section struct {
	Title, Lead string // optional
	Lines       []string
	Footnotes   []string // definitions, and hints for the operator who ran vipctl
}

func (r *DrillReport) summarize() summary {
	s := summary{Headline: r.headline(), Introduction: r.introduction(), Table: r.resultGrid()}
	evidence := append(optionalLine("Error: ", r.Error), r.keyRemarks(Drill.evidenceLines)...)
	if slices.ContainsFunc(r.Drills, Drill.wouldBenefitFromAgents) {
		evidence = append(evidence, leaseExplanation)
	}
	evidence = append(evidence, r.caveatLines(r.remarks(Drill.certificateCauses), describeProbes(r.Drills))...)
	hints := r.keyRemarks(func(d Drill) []string { return optionalLine("For the operator: ", d.Hint) })
	hints = append(hints, optionalLine("For the operator: ", r.Hint)...)
	c := r.conclude()
	if c.answer == "" {
		problems := slices.DeleteFunc(r.newProblemLines(), isEmpty)
		if r.Roll != nil { // the caveats of a roll omit its other VIPs
			evidence = append(evidence, describeOtherVIPs(r.Drills)...)
		}
		lines := slices.Concat(r.dryRunLines(), problems, evidence, joinSentences(r.certificateAdvice()), r.nextStepLines())
		s.Sections = []section{{Lines: lines, Footnotes: hints}}
		return s
	}
	s.Table.Footer = joinSentences("The expected downtime follows from how Talos moves the VIP.", explainMargin(s.Table), r.explainPass())
	s.Sections = []section{
		{Title: "Is this normal?", Lead: c.answer, Lines: evidence, Footnotes: explainStalls(r.Drills)},
		{Title: "What should we do?", Lead: paragraph(r.certificateAdvice(), c.advice), Footnotes: hints},
	}
	return s
}

func explainStalls(drills []Drill) []string {
	if describeStalls(drills) == nil {
		return nil
	}
	return []string{"A watch is an open connection that waits for changes. It is expected to stall until its client reconnects, " +
		"which does not affect new requests."}
}

func explainMargin(table Grid) string {
	if !strings.Contains(strings.Join(slices.Concat(table.Rows...), " "), "±") {
		return ""
	}
	return "± is the margin of error."
}

// evidenceLines returns the remarks on a drill that support the conclusion of a summary.
func (d Drill) evidenceLines() (lines []string) {
	for _, message := range d.failureMessages() {
		lines = append(lines, upperFirst(strings.TrimSuffix(message, ".")+"."))
	}
	return append(lines, d.explanationLines()...)
}

// detailLines returns the remarks on a drill that the summary omits.
func (r *DrillReport) detailLines(d Drill) []string {
	var shown []string
	for _, key := range r.keyDrills() {
		shown = slices.Concat(shown, key.failureMessages(), key.explanationLines(), key.hintLines(), key.outageLines())
	}
	shown = slices.Concat(shown, d.leaseLines(), d.certificateLines(), d.Caveats, r.caveatLines(nil, describeProbes(r.Drills)))
	return slices.DeleteFunc(d.failureAndNoteLines(), func(line string) bool { return slices.Contains(shown, line) })
}

// headline states the result of the run and its longest downtime.
func (r *DrillReport) headline() string {
	result := Drill{Result: r.Result, HasNewProblems: r.newProblemLines() != nil}.formatResult(r.DryRun)
	result = qualifyResult(result, r.hasOnlyExpectedProblems())
	tested := slices.DeleteFunc(slices.Clone(r.Drills), func(d Drill) bool { return !d.faultInjected() })
	switch {
	case r.Roll != nil && len(tested) == 0:
		return result + ": " + r.rollProgress()
	case r.Roll != nil:
		return result + ": " + r.rollProgress() + " Longest downtime: " + withLongestDowntime(tested).formatDowntime() + "."
	case len(tested) == 0:
		return result + ": No failover was tested."
	}
	if worst := mostSevere(tested); worst.Result == r.Result {
		result = worst.formatResult(r.DryRun)
	}
	if worst := mostSevere(tested); worst.Result == chaos.ResultInconclusive && r.Result == worst.Result {
		return result + ": The test could not determine reliably how long the Kubernetes API is down after a " + faultName(worst.Mode) + "."
	}
	return strings.TrimSpace(result + ": " + describeLongestDowntime(tested) + " " + r.conclude().failure)
}

// describeLongestDowntime returns a sentence on the mode whose downtime may have been the longest. drills must not be empty.
func describeLongestDowntime(drills []Drill) string {
	if !slices.ContainsFunc(drills, func(d Drill) bool { return !d.isUndisrupted() }) {
		return "The Kubernetes API stayed up."
	}
	longestIn := func(mode string) downtime.Duration {
		return downtime.Longest(durationsOf(withMode(drills, mode), Drill.downtime))
	}
	mode := slices.MaxFunc(modesOf(drills), func(a, b string) int { return cmp.Compare(longestIn(a).Upper, longestIn(b).Upper) })
	longest, when := longestIn(mode), "after a "+faultName(mode)
	switch {
	case longest.IsUnknown():
		return "The downtime of the Kubernetes API " + when + " is unknown."
	case len(drills) > 1:
		return fmt.Sprintf("In the slowest drill, the Kubernetes API was down for %s %s.", longest, when)
	default:
		return fmt.Sprintf("The Kubernetes API was down for %s %s.", longest, when)
	}
}

// introduction explains what the run did, and when.
func (r *DrillReport) introduction() string {
	started := "started " + r.StartedAt.UTC().Format(time.DateTime) + " UTC"
	if r.Context != "" {
		started += " in context " + r.Context
	}
	target := cmp.Or(r.VIP, "the control plane")
	switch {
	case r.Roll != nil:
		return fmt.Sprintf("Roll of %s, %s.", target, started)
	case r.finding() == findingNotTested:
		return fmt.Sprintf("Failover test of %s, %s.", target, started)
	default:
		return fmt.Sprintf("Clients such as kubectl reach the Kubernetes API at a virtual IP (VIP), %s, which Talos moves between the "+
			"control plane nodes. Pods keep running while the API is down. Each drill disrupted one node on purpose, while the host that ran "+
			"vipctl measured the downtime. The test %s.", target, started)
	}
}

// provenance identifies the run and the vipctl version, for the end of a report.
func (r *DrillReport) provenance() string {
	if r.Version == "" {
		return "Run " + r.RunID + "."
	}
	return "Run " + r.RunID + ", recorded by vipctl " + r.Version + "."
}
