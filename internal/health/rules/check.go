package rules

import (
	"reflect"
	"slices"
)

// Check is a condition that a healthy cluster meets. Each check is declared in the file of its
// subject and registered in Checks.
type Check struct {
	// ID is the stable, kebab-case name that --only, --skip and --accept take.
	ID       string
	Category Category
	// Title is a statement that is true when the check passes.
	Title string
	// Impact is the default consequence of a failure. A symptom can state a more specific one.
	Impact string
	// Requires reports whether the snapshot has the facts that the check needs. A check without
	// them is unknown or skipped, and never passes. If nil, the check needs no particular fact.
	Requires Requirement
	// Rules find the symptoms that fail the check. A rule that several checks list runs once.
	Rules []Rule
	// After lists rules of other checks that must run before Rules. Their symptoms are then shown
	// first, and are preferred as the cause of a symptom that either could explain.
	After []Rule
	// RunsLast defers the rules until all others have run, so that they can read those symptoms.
	RunsLast bool
	// Details are Markdown paragraphs for "doctor explain" and docs/checks.md.
	Details []string
}

// Rule inspects a snapshot and reports the symptoms that it finds.
type Rule func(d *Diagnosis, found *Symptoms)

// Category groups checks by the component that they inspect.
type Category string

// The categories. Their values appear in JSON output.
const (
	CategoryNodes      Category = "talos"
	CategoryVIP        Category = "vip"
	CategoryKubernetes Category = "kubernetes"
	CategoryEtcd       Category = "etcd"
)

// Applicability reports whether the check can be evaluated on the snapshot; see Requirement.
func (c *Check) Applicability(d *Diagnosis) (status Status, reason string, nodes []string) {
	if c.Requires == nil {
		return Pass, "", nil
	}
	return c.Requires(d)
}

// evaluationOrder returns the checks in the order in which their rules run: each component before
// those that depend on it. Of two symptoms that could explain each other, the first one found is
// reported as the cause.
func evaluationOrder() []*Check {
	var first, last []*Check
	for _, category := range []Category{CategoryNodes, CategoryEtcd, CategoryKubernetes, CategoryVIP} {
		for _, check := range Checks {
			switch {
			case check.Category != category:
			case check.RunsLast:
				last = append(last, check)
			default:
				first = append(first, check)
			}
		}
	}
	return append(first, last...)
}

// runRules runs the rules of all checks, each once.
func runRules(d *Diagnosis) Symptoms {
	var found Symptoms
	hasRun := make(map[uintptr]bool)
	for _, check := range evaluationOrder() {
		for _, rule := range slices.Concat(check.After, check.Rules) {
			if id := reflect.ValueOf(rule).Pointer(); !hasRun[id] {
				hasRun[id] = true
				rule(d, &found)
			}
		}
	}
	return found.dropSuperseded()
}
