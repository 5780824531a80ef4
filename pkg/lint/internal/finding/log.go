package finding

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// Log collects the findings of a run, and estimates the memory of the run. The zero value is ready to use.
type Log struct {
	Findings []Finding
	// Rejections are the errors that Talos or a generator would report. A rule's error at the same position
	// supersedes a rejection, because the rule's message is more helpful.
	Rejections []Finding
	// Trimmed holds the mappings and lists from which a rejected value was removed, and their entries.
	Trimmed map[tree.Position]bool
	// Reserved is the estimated memory in bytes.
	Reserved int
}

// New returns a finding. message is a format string for values.
func New(id string, at *tree.Node, severity Severity, fix, message string, values []any) Finding {
	return Finding{
		File: at.File, Line: max(at.Line, 1), Column: max(at.Column, 1),
		Severity: severity, ID: id, What: text.Printable(fmt.Sprintf(message, values...)), Instead: fix,
	}
}

// Report records a finding.
func (log *Log) Report(id string, at *tree.Node, severity Severity, fix, message string, values ...any) {
	log.Findings = append(log.Findings, log.ReserveFindingMemory(at, New(id, at, severity, fix, message, values)))
}

// RecordRejection records an error that Talos or a generator would report.
func (log *Log) RecordRejection(at *tree.Node, fix, message string, values ...any) {
	log.Rejections = append(log.Rejections, log.ReserveFindingMemory(at, New(Invalid, at, Error, fix, message, values)))
}

// Position returns the position of the finding.
func (f Finding) Position() tree.Position {
	return tree.Position{File: f.File, Line: f.Line, Column: f.Column}
}

// Sort merges findings and rejections and sorts them by position, with notes last. It drops
// duplicates and superseded rejections.
func Sort(findings, rejections []Finding, files []string) []Finding {
	explained, seen := make(map[tree.Position]bool), make(map[Finding]bool)
	for _, f := range findings {
		if f.ID != Invalid && f.Severity == Error {
			explained[f.Position()] = true
		}
	}
	hasFix := make(map[Finding]bool) // machines share a rejected value, but only some may determine a fix
	for _, f := range rejections {
		if f.Instead != "" {
			f.Instead = ""
			hasFix[f] = true
		}
	}
	rejections = slices.DeleteFunc(rejections, func(f Finding) bool { return explained[f.Position()] || hasFix[f] })
	var list []Finding
	for _, f := range append(rejections, findings...) {
		if !seen[f] {
			seen[f] = true
			list = append(list, f)
		}
	}
	order, notesLast := make(map[string]int), map[Severity]int{Note: 1}
	for i, file := range files {
		order[file] = i - len(files) // patches are not in the map, so they get 0 and sort last
	}
	slices.SortStableFunc(list, func(a, b Finding) int {
		return cmp.Or(
			cmp.Compare(notesLast[a.Severity], notesLast[b.Severity]), cmp.Compare(order[a.File], order[b.File]), cmp.Compare(a.File, b.File),
			cmp.Compare(a.Line, b.Line), cmp.Compare(a.Column, b.Column),
		)
	})
	return list
}

// MarkTrimmed records that a value was removed from n, so that validation does not report the value as missing. The
// entries are marked too, because a merged mapping keeps only their positions.
func (log *Log) MarkTrimmed(n *tree.Node) {
	if log.Trimmed == nil {
		log.Trimmed = make(map[tree.Position]bool)
	}
	log.Trimmed[n.Position] = true
	for _, child := range n.Children {
		log.Trimmed[child.Position] = true
	}
}
