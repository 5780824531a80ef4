package rules

import (
	"fmt"
	"slices"

	"go.yaml.in/yaml/v4"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
	"github.com/vipctl/vipctl/pkg/lint/internal/input"
	"github.com/vipctl/vipctl/pkg/lint/internal/model"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// mistakeKey identifies the mistake behind a finding. Rules report at the value that must change, so all findings at one
// value have the same cause, whichever rules and machines they come from. A mapping or list can contain several
// mistakes, so there the rule is part of the cause.
type mistakeKey struct {
	tree.Position
	rule string
}

// Evaluate runs all rules and records one finding for each cause. It returns the findings that each recorded
// finding supersedes, most important first.
func Evaluate(log *finding.Log, files *input.Files, inv *model.Inventory) (superseded map[finding.Finding][]finding.Finding) {
	var causes []mistakeKey
	groups, seen := make(map[mistakeKey][]finding.Finding), make(map[finding.Finding]bool)
	for _, rule := range All {
		if rule.check == nil {
			continue
		}
		rule.check(inv, func(at *tree.Node, severity finding.Severity, fix, message string, values ...any) {
			if severity == finding.Error && files.IsPartialTemplate(at.File) { // an omitted block could resolve the problem
				severity = finding.Warning
			}
			f := finding.New(rule.ID, at, severity, fix, message, values)
			if seen[f] {
				return
			}
			seen[f] = true
			key := mistakeKey{Position: at.Position}
			if at.Kind != yaml.ScalarNode || rule.ID == "release" { // a release can reject a key whose value is also wrong
				key.rule = rule.ID
			}
			if groups[key] == nil {
				causes = append(causes, key)
			}
			groups[key] = append(groups[key], log.ReserveFindingMemory(at, f))
		})
	}
	superseded = make(map[finding.Finding][]finding.Finding)
	for _, key := range causes {
		group := groups[key]
		slices.SortStableFunc(group, func(a, b finding.Finding) int { return importance(b) - importance(a) })
		first := collapseSimilarFindings(group)
		log.Findings = append(log.Findings, first)
		superseded[first] = group[1:]
	}
	return superseded
}

// importance ranks the findings of one cause by severity, and then prefers a finding that knows the correct value.
func importance(f finding.Finding) int {
	rank := 2 * slices.Index([]finding.Severity{finding.Note, finding.Warning, finding.Error}, f.Severity)
	if f.Instead != "" && !finding.InstructionPattern().MatchString(f.Instead) {
		rank++
	}
	return rank
}

// collapseSimilarFindings returns the first finding of a group, with the number of other findings from the same rule. Those
// usually differ only in the machine that they name.
func collapseSimilarFindings(group []finding.Finding) finding.Finding {
	first, similar := group[0], 0
	for _, f := range group[1:] {
		if f.ID == first.ID {
			similar++
		}
	}
	if similar > 0 {
		first.What += fmt.Sprintf(" (and %s)", text.Count(similar, "similar finding", "similar findings"))
	}
	return first
}
