package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
)

// SummaryText returns the summary. For a symptom that has ended, it starts with the time.
func (s *Symptom) SummaryText() string { return formatPeriods(s.Past) + s.Expand(s.Summary) }

// formatPeriods returns a prefix such as "Wed 03:12 to 03:14: ", or "" if there are no periods.
func formatPeriods(periods []Period) string {
	if len(periods) == 0 {
		return ""
	}
	const layout = "Mon 15:04"
	start := slices.MinFunc(periods, func(a, b Period) int { return a.From.Compare(b.From) }).From
	end := slices.MaxFunc(periods, func(a, b Period) int { return a.To.Compare(b.To) }).To
	prefix, until := start.Local().Format(layout), end.Local().Format(layout)
	if until != prefix {
		prefix += " to " + strings.TrimPrefix(until, start.Local().Format("Mon "))
	}
	if len(periods) > 1 {
		prefix += fmt.Sprintf(", %d times", len(periods))
	}
	return prefix + ": "
}

// EvidenceText returns the observations behind the symptom, or "" if its summary has them all.
func (p Problem) EvidenceText() string {
	sentences := []string{p.Expand(p.Evidence), p.recentStart}
	if analysis.IsError(p.Error) {
		sentences = append(sentences, `The error is "`+p.Error+`".`)
	} else if p.Error != "" {
		sentences = append(sentences, `The service status is "`+p.Error+`".`)
	}
	sentences = append(sentences, p.memory, p.Expand(p.difference))
	if event := p.firstEvent(); event != nil {
		sentences = append(sentences, event.memory)
	}
	var effects []string
	for _, effect := range p.effects {
		effects = append(effects, effect.SummaryText())
	}
	if len(effects) > 0 {
		sentences = append(sentences, "At the same time, "+strings.Join(effects, ", and "))
	}
	for _, witness := range p.witnesses() {
		if witness.hasOwnError() && witness.Error != p.Error {
			sentences = text.AppendUnique(sentences, witness.Expand("A service on {nodes} failed with ")+`"`+witness.Error+`".`)
		}
	}
	return joinSentences(sentences)
}

// Describe returns the summary and the evidence as one line.
func (p Problem) Describe() string {
	return strings.TrimSuffix(joinSentences([]string{p.SummaryText(), p.EvidenceText()}), ".")
}

// Describe is like Problem.Describe, without the consequences.
func (s *AnalyzedSymptom) Describe() string { return s.AsProblem().Describe() }

// Describe is like Problem.Describe, with only what the rule has reported.
func (s *Symptom) Describe() string { return s.AsProblem().Describe() }

// BlockReasonText returns the reason why the symptom makes an action unsafe.
func (s *AnalyzedSymptom) BlockReasonText() string {
	return cmp.Or(s.Expand(s.BlockReason), s.Describe())
}

// ImpactText returns the impact of a problem. It starts with what users lose, from the VIP down to the nodes.
func (p Problem) ImpactText() string {
	var losses, warnings []string
	for _, symptom := range slices.Backward(p.symptoms()) {
		if symptom.Loss != "" {
			losses = text.AppendUnique(losses, symptom.Expand(symptom.Loss))
		}
		if symptom.Warning != "" && len(symptom.BlockedNodes) > 0 {
			warnings = text.AppendUnique(warnings, symptom.Expand(symptom.Warning))
		}
	}
	impact := p.Expand(p.Impact)
	if impact == "" && len(losses)+len(warnings) == 0 && p.Severity != Note {
		impact = p.d.Check(p.Check).Impact
	}
	return joinSentences(slices.Concat(losses, []string{impact}, warnings))
}

// FixSteps returns the steps that fix the symptom, followed by the fallbacks of the symptom and its consequences.
func (p Problem) FixSteps() []remedy.Step {
	templates := slices.Concat(p.errorFix(), p.Fix)
	if !p.isExplained() {
		templates = slices.Concat(p.FixIfUnexplained, p.readLogSteps(), templates)
	}
	if len(templates)+len(p.Steps) == 0 && p.Severity != Note {
		templates = p.generalFix()
	}
	if p.precaution != "" {
		templates = slices.Concat([]string{p.precaution}, templates)
	}
	steps := slices.Concat(p.ExpandSteps(slices.Concat(p.waitSteps(), templates)...), p.Steps, p.Fallback)
	if event := p.firstEvent(); event != nil {
		steps = slices.Concat(event.ExpandSteps(event.Fix...), steps)
	}
	for _, consequence := range p.Consequences {
		steps = append(steps, consequence.Fallback...)
	}
	return WarnOfTalosctl(p.d.Nodes.Each(), p.d.withWorkingAPI(dropRepeatedSteps(steps)))
}

// RecoverOtherMembers returns the step templates that replace a fix for which etcd has too few healthy members. The reason is
// a full sentence.
func RecoverOtherMembers(reason string) []string {
	return []string{reason + " Recover the other members first. Then get the next step:", "$ vipctl etcd"}
}

// generalFix returns the step templates for a symptom whose fix was withheld, or whose error has no known fix.
func (s *AnalyzedSymptom) generalFix() []string {
	if s.isFixWithheld {
		return RecoverOtherMembers("The fix requires a healthy etcd quorum.")
	}
	if len(s.Nodes) > 0 && !s.d.IsAnyReachable(s.Nodes[:1]) {
		return []string{"Check the console of {nodes}."}
	}
	steps := s.readLogSteps()
	if len(steps) == 0 {
		steps = readKernelLog
	}
	if rejectedSetting().MatchString(s.Error) || (s.logLine != nil && rejectedSetting().MatchString(s.logLine.Line)) {
		const correctSetting = "If the error names a setting, or began with a configuration change, correct or revert that setting:"
		return append([]string{correctSetting, EditConfig}, steps...)
	}
	return steps
}

// rejectedSetting matches the errors that point to the machine configuration, which is the input of the Talos controllers.
var rejectedSetting = text.LazyRegexp(
	`(?i)controller.* panicked|config|pars(e|ing)|decod|download|unmarshal|validat|(invalid|duplicate|unsupported) value| --\w|not allowed`,
)

// FixText renders FixSteps.
func (p Problem) FixText() []string {
	lines, _ := remedy.For(p.d.Snapshot).Steps(p.FixSteps()...)
	return lines
}

// dropRepeatedSteps keeps the first of equal steps. It keeps a repeated command that follows its own introduction, and
// the repeated introduction of a new command.
func dropRepeatedSteps(steps []remedy.Step) (kept []remedy.Step) {
	isKept := map[string]bool{}
	for i, step := range steps {
		isIntroduced := step.IsCommand() && len(kept) > 0 && strings.HasSuffix(kept[len(kept)-1].Text(), ":")
		isIntroduction := strings.HasSuffix(step.Text(), ":") && i+1 < len(steps) && !isKept[steps[i+1].Text()]
		if isIntroduced || isIntroduction || !isKept[step.Text()] {
			isKept[step.Text()] = true
			kept = append(kept, step)
		}
	}
	return kept
}

// insertBefore inserts an instruction before a command, and before the sentence that introduces the command.
func insertBefore(steps []remedy.Step, command int, instruction remedy.Step) []remedy.Step {
	if command > 0 && strings.HasSuffix(steps[command-1].Text(), ":") {
		command--
	}
	return slices.Insert(steps, command, instruction)
}

// joinSentences joins the sentences that are not empty, and ends each with a period.
func joinSentences(sentences []string) string {
	var joined []string
	for _, sentence := range sentences {
		if sentence = strings.TrimSpace(sentence); sentence != "" {
			joined = append(joined, strings.TrimSuffix(sentence, ".")+".")
		}
	}
	return strings.Join(joined, " ")
}
