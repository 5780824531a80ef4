package diagnosis

import (
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/util/text"
)

// Check is a condition that a healthy cluster meets.
type Check struct {
	// ID is the stable, kebab-case name that --only, --skip and --accept take.
	ID       string
	Category Category
	// Title is a statement that is true when the check passes.
	Title string
	// Impact is the default consequence of a failure. A symptom can state a more specific one.
	Impact string
	// Evidence lists what the check needs. The first required evidence that is missing determines the outcome.
	// TestMissingFactsNeverImproveAResult finds the facts that a check omits.
	Evidence []Evidence
	// Rules find symptoms. A rule can also report symptoms of related checks, which then do not list the rule.
	Rules []Rule
	// RunsLast defers the rules until all others have run, so that they can read those symptoms.
	RunsLast bool
	// Details are Markdown paragraphs for "doctor explain" and docs/checks.md.
	Details []string
}

// Rule inspects a snapshot and reports the symptoms that it finds.
type Rule func(d *Diagnosis, found *Report)

// Category groups checks by the component that they inspect.
type Category string

// The categories. Their values appear in JSON output.
const (
	CategoryNodes      Category = "talos"
	CategoryVIP        Category = "vip"
	CategoryKubernetes Category = "kubernetes"
	CategoryEtcd       Category = "etcd"
)

// Check returns the check with the given ID. For an unknown ID, it returns a check that can never be evaluated.
func (d *Diagnosis) Check(id string) *Check {
	if check := analysis.FindFirst(d.Checks, func(c *Check) bool { return c.ID == id }); check != nil {
		return check
	}
	unmet := func(*Diagnosis) Outcome { return Outcome{Status: Unknown, Message: "there is no check " + id} }
	return &Check{ID: id, Title: "the check " + id + " passes", Evidence: []Evidence{Condition(unmet)}}
}

// Outcome is the result of a check.
type Outcome struct {
	Check  string
	Status Status
	// Message describes the symptoms, or states why the check was not evaluated. It is "" if the check passes.
	Message string
	// Nodes are the nodes at fault or, if there are none, the nodes that did not report a required fact.
	Nodes []string
	// Fix holds the steps for all symptoms.
	Fix []string
	// IsMissingFact is true if a required fact is missing, and nothing else is wrong.
	IsMissingFact bool
	// IsPartial is true if the check is skipped only because a supporting fact is missing. Its rules ran and found nothing.
	IsPartial bool
	// MissingFacts names the facts without which the check was not decided.
	MissingFacts []string

	isReported bool // some node has reported the missing fact
}

// Run evaluates the check with the given ID.
func (d *Diagnosis) Run(id string) Outcome {
	check := d.Check(id)
	unmet := d.unmetRequirement(check)
	outcome := Outcome{Check: id, Status: unmet.Status}
	var messages []string
	for _, s := range d.Symptoms() {
		if s.Check != id && s.AlsoFails != id {
			continue
		}
		if s.IsExemption && unmet.Status == Pass {
			unmet = Skipped(s.Describe())
		}
		severity := s.Severity
		if s.IsDeferred {
			severity = Warn
		}
		if severity == Note {
			continue
		}
		if severity.isWorseThan(outcome.Status) {
			outcome.Status = severity
		}
		messages = append(messages, s.Describe())
		outcome.Nodes = text.AppendUnique(outcome.Nodes, s.Nodes...)
		outcome.Fix = text.AppendUnique(outcome.Fix, s.AsProblem().FixText()...)
	}
	if len(messages) == 0 {
		unmet = d.withGaps(check, unmet)
		unmet.Check, unmet.IsMissingFact = id, unmet.Status == Unknown
		return unmet
	}
	if unmet.Status == Unknown {
		messages = append(messages, unmet.Message)
	}
	outcome.Message = strings.Join(messages, "; ")
	return outcome
}

// LacksFactsFor reports whether a required fact of a check is missing. Unlike Run, it can be called from a rule.
func (d *Diagnosis) LacksFactsFor(id string) bool {
	return d.unmetRequirement(d.Check(id)).Status == Unknown
}

func (d *Diagnosis) unmetRequirement(check *Check) Outcome {
	for _, e := range check.Evidence {
		if outcome := e.Evaluate(d); outcome.Status != Pass {
			return outcome
		}
	}
	return Met
}

// withGaps corrects the outcome of a check without symptoms. A check that lacks a supporting fact does not pass, and may
// only appear not to apply.
func (d *Diagnosis) withGaps(check *Check, outcome Outcome) Outcome {
	var missing nodesByReason
	var facts []string
	for _, e := range check.Evidence {
		if e.isRequired || e.isOnlyForActions {
			continue
		}
		for _, gap := range e.Gaps(d) {
			missing.add(gap.Node, gap.Description())
			facts = text.AppendUnique(facts, gap.Fact)
		}
	}
	if len(missing.all) == 0 || (outcome.Status != Pass && outcome.Status != Skip) {
		return outcome
	}
	return Outcome{Status: Unreadable, Message: missing.String(), MissingFacts: facts, IsPartial: outcome.Status == Pass}
}

func (s Status) isWorseThan(other Status) bool {
	order := []Status{Unknown, Warn, Fail}
	return slices.Index(order, s) > slices.Index(order, other)
}
