package diagnosis

import (
	"cmp"
	"slices"

	"github.com/vipctl/vipctl/internal/util/text"
)

// Problem is a symptom that no other symptom explains. It depends on the checks that the caller selects.
type Problem struct {
	*AnalyzedSymptom
	// Consequences are the symptoms that the problem explains, directly or indirectly.
	Consequences []*AnalyzedSymptom
}

// AsProblem returns the problem that a symptom would be on its own, for use outside a run of the rules. It quotes no logs.
func (s *Symptom) AsProblem() Problem { return Problem{AnalyzedSymptom: &AnalyzedSymptom{Symptom: s}} }

// AsProblem returns the problem that the symptom would be without its cause and its consequences.
func (s *AnalyzedSymptom) AsProblem() Problem { return Problem{AnalyzedSymptom: s} }

// missingFact is the symptom of a check that cannot be evaluated.
var missingFact = Type{
	Severity: Warn, Breaks: TalosAPI,
	Summary: "{reason}",
	Impact:  "vipctl cannot confirm that {title}.",
	Fix:     []string{"$ vipctl doctor --all"},
}

// IsMissingFact reports whether the symptom stands for a check that cannot be evaluated.
func (s *Symptom) IsMissingFact() bool { return s.Is(&missingFact) }

// RootCauses returns the root causes behind the outcomes, each with its consequences. The most harmful comes first.
// It considers only the symptoms that belong to the checks of the outcomes.
func (d *Diagnosis) RootCauses(outcomes []Outcome) []Problem {
	return d.rootCauses(outcomes, func(s *Symptom) []string { return []string{s.Check} })
}

// Problems is like RootCauses, but also considers the symptoms of other checks that fail one of these checks.
func (d *Diagnosis) Problems(outcomes []Outcome) []Problem {
	return d.rootCauses(outcomes, func(s *Symptom) []string { return []string{s.Check, s.AlsoFails} })
}

func (d *Diagnosis) rootCauses(outcomes []Outcome, checksOf func(*Symptom) []string) (problems []Problem) {
	var all analyzedSymptoms
	missing, isChosen := NewReport(d), map[string]bool{}
	for _, o := range outcomes {
		isChosen[o.Check] = true
		if o.IsMissingFact {
			s := missing.Add(&missingFact, o.Nodes...).With("reason", o.Message).With("title", d.Check(o.Check).Title)
			s.Check = o.Check
			all = append(all, &AnalyzedSymptom{Symptom: s})
		}
	}
	for _, s := range d.Symptoms() {
		isCovered := s.CoveredBy != nil && isChosen[s.CoveredBy.Check]
		if !isCovered && slices.ContainsFunc(checksOf(s.Symptom), func(id string) bool { return isChosen[id] }) {
			all = append(all, s)
		}
	}
	causes := all.findCauses()
	for _, s := range all {
		if causes[s] == nil {
			problems = append(problems, newProblem(s, all, causes))
		}
	}
	slices.SortStableFunc(problems, func(a, b Problem) int { return a.rank() - b.rank() })
	return joinNotes(problems)
}

func newProblem(root *AnalyzedSymptom, all analyzedSymptoms, causes causeGraph) Problem {
	p := Problem{AnalyzedSymptom: root}
	for _, s := range all {
		if s != root && causes.root(s) == root {
			p.Consequences = append(p.Consequences, s)
		}
	}
	if root.CausesFailures && slices.ContainsFunc(p.Consequences, (*AnalyzedSymptom).isFailure) {
		return p.edited(func(s *Symptom) { s.Severity = Fail })
	}
	return p
}

func (s *Symptom) isFailure() bool { return s.Severity == Fail }

// edited returns the problem with a changed symptom. The symptom of the diagnosis stays the same.
func (p Problem) edited(edit func(*Symptom)) Problem {
	analyzed := *p.AnalyzedSymptom
	analyzed.Symptom = new(*p.Symptom)
	edit(analyzed.Symptom)
	return Problem{AnalyzedSymptom: &analyzed, Consequences: p.Consequences}
}

// symptoms returns the root cause, followed by its consequences.
func (p Problem) symptoms() analyzedSymptoms {
	return append(analyzedSymptoms{p.AnalyzedSymptom}, p.Consequences...)
}

// rank orders the problems: failures that cost users something now, other failures, warnings, and notes. The loss of a
// symptom that depends on other components does not count, because an earlier problem may still be its cause.
func (p Problem) rank() int {
	hasLoss := func(s *AnalyzedSymptom) bool { return s.Loss != "" }
	causesLoss := slices.ContainsFunc(p.Consequences, hasLoss) || (p.Loss != "" && p.Needs == 0)
	if p.Severity == Fail && causesLoss {
		return -2
	}
	return map[Status]int{Fail: -1, Note: 1}[p.Severity]
}

// joinNotes combines the notes that have a JointSummary. It only affects the output, because each note can block other actions.
func joinNotes(problems []Problem) (joined []Problem) {
	for _, p := range problems {
		i := slices.IndexFunc(joined, func(other Problem) bool { return p.JointSummary != "" && other.JointSummary == p.JointSummary })
		if i < 0 {
			joined = append(joined, p)
			continue
		}
		joined[i] = joined[i].edited(func(first *Symptom) {
			nodes := slices.Concat(first.Nodes, first.Affected, p.Nodes, p.Affected)
			slices.Sort(nodes)
			first.Nodes, first.Past = slices.Compact(nodes), nil
			first.Summary, first.Evidence = p.JointSummary, cmp.Or(first.Evidence, p.Evidence)
		})
	}
	return joined
}

// OtherAffectedChecks returns the IDs of the other checks that fail because of the problem.
func (p Problem) OtherAffectedChecks() []string {
	others := []string{}
	for _, s := range p.symptoms() {
		for _, id := range []string{s.Check, s.AlsoFails} {
			if id != "" && id != p.Check {
				others = text.AppendUnique(others, id)
			}
		}
	}
	return others
}
