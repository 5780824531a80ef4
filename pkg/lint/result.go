package lint

import (
	"slices"
	"strings"

	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
)

// Severity classifies a finding by its impact.
type Severity string

// The severities, from highest to lowest.
const (
	Error   Severity = "error"   // the VIP or the node does not work
	Warning Severity = "warning" // the VIP works until another failure occurs
	Note    Severity = "note"    // informational
)

// Finding is a problem at a position in a file.
type Finding struct {
	File string `json:"file"`
	// Line and Column are 1-based.
	Line     int      `json:"line"`
	Column   int      `json:"column"`
	Severity Severity `json:"severity" jsonschema:"enum=error,enum=warning,enum=note"`
	// ID is the rule ID, which is also the rule's heading in docs/lint.md.
	ID string `json:"id"`
	// What describes the problem. The message starts in lower case and has no final period.
	What string `json:"what"`
	// Instead is the suggested fix: YAML in the style of the file, a command, or an instruction. It is "" if
	// no specific fix is known.
	Instead string `json:"instead,omitempty"`
}

// Left describes a skipped file.
type Left struct {
	Name string
	// Why is the reason for skipping the file, in the form "REASON: COMMAND". The command makes the file
	// readable, and is empty if none is known. Why is "" if the file is unrelated to Talos.
	Why string
	// Found is true if the file was discovered in a directory rather than named by the user.
	Found bool
	// IsPartial is true if only parts of the file were skipped, such as the conditional blocks of a template.
	IsPartial bool
}

// Explanation decodes Why.
func (l Left) Explanation() (reason, command string) {
	reason, command, _ = strings.Cut(l.Why, ": ")
	return reason, command
}

// Result is the outcome of Lint.
type Result struct {
	// Findings are sorted by file and then by position. Notes come last.
	Findings []Finding
	// Judged lists the files that were checked. Passed lists the files that were skipped. A file that was
	// checked in part is in both lists.
	Judged, Passed []string
	// Left gives the reason for skipping each file in Passed.
	Left []Left
	// VIPs lists the configured VIPs as written, so an entry may be a variable rather than an address.
	VIPs []string

	superseded map[Finding][]Finding // the other findings with the same cause
}

// newResult converts the outcome of a run to the public types.
func newResult(findings []finding.Finding, superseded map[finding.Finding][]finding.Finding) *Result {
	result := &Result{Findings: []Finding{}, superseded: make(map[Finding][]Finding)}
	for _, f := range findings {
		exported := exportFinding(f)
		result.Findings = append(result.Findings, exported)
		for _, other := range superseded[f] {
			result.superseded[exported] = append(result.superseded[exported], exportFinding(other))
		}
	}
	return result
}

func exportFinding(f finding.Finding) Finding {
	return Finding{File: f.File, Line: f.Line, Column: f.Column, Severity: Severity(f.Severity), ID: f.ID, What: f.What, Instead: f.Instead}
}

// Skip removes the findings of the given rules. If another rule found the same mistake, its finding takes the place of
// the removed finding. A file with a removed syntax error is listed as skipped.
func (r *Result) Skip(ids ...string) {
	kept := []Finding{}
	for _, f := range r.Findings {
		candidates := append([]Finding{f}, r.superseded[f]...)
		if i := slices.IndexFunc(candidates, func(f Finding) bool { return !slices.Contains(ids, f.ID) }); i >= 0 {
			kept = append(kept, candidates[i])
		} else if f.ID == Syntax {
			r.Passed = append(r.Passed, f.File)
			r.Left = append(r.Left, Left{Name: f.File, Why: "the file is not valid YAML: "})
		}
	}
	r.Findings = kept
}
