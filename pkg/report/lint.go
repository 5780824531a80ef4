package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/jstemmer/go-junit-report/v2/junit"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint"
)

// LintReport holds the lint findings for a set of configuration files.
type LintReport struct {
	Meta
	Findings []lint.Finding `json:"findings"`
	// Files lists the files that were checked. VIPs lists the VIPs that those files configure.
	Files []string `json:"files"`
	VIPs  []string `json:"vips"`
	// Skipped lists the Talos files that could not be checked, such as templates, encrypted files and missing
	// patches. If there are any, an empty Findings does not show that the configuration is correct.
	Skipped []LintSkippedFile `json:"skipped,omitempty"`
	// Incomplete is true if Skipped is not empty.
	Incomplete bool `json:"incomplete,omitempty"`
	// Explain returns the documentation of a rule in Markdown. It is optional and used only for SARIF output.
	Explain func(rule string) string `json:"-"`
}

// LintSkippedFile is a Talos file that lint could not check.
type LintSkippedFile struct {
	File   string `json:"file"`
	Reason string `json:"reason"`
	// Command is the shell command that renders or decrypts the file. It is "" if no command is known.
	Command string `json:"command"`
	// Partial is true if lint checked the rest of the file.
	Partial bool `json:"partial,omitempty"`
}

// NewLint returns the LintReport for a lint result.
func NewLint(r *lint.Result) *LintReport {
	l := &LintReport{
		Meta: newMeta(KindLint), Findings: append([]lint.Finding{}, r.Findings...),
		Files: append([]string{}, r.Judged...), VIPs: append([]string{}, r.VIPs...),
	}
	for _, file := range r.Left {
		if reason, command := file.Explanation(); reason != "" {
			l.Skipped = append(l.Skipped, LintSkippedFile{File: file.Name, Reason: reason, Command: command, Partial: file.IsPartial})
		}
	}
	l.Incomplete = len(l.Skipped) > 0
	return l
}

// Grids shows each finding as compilers do, followed by its fix, and ends with a summary. A finding that is identical
// in several places is shown once, with a list of the other places.
func (l *LintReport) Grids(bool) (grids []Grid) {
	withoutPosition := func(f lint.Finding) lint.Finding {
		f.File, f.Line, f.Column = "", 0, 0
		return f
	}
	positions := make(map[lint.Finding][]string)
	for _, f := range l.Findings {
		key := withoutPosition(f)
		positions[key] = append(positions[key], formatPosition(f))
	}
	for _, f := range l.Findings {
		key := withoutPosition(f)
		if all, ok := positions[key]; ok {
			grids = append(grids, findingGrid(f, all[1:]))
			delete(positions, key)
		}
	}
	return append(grids, Grid{Title: l.summary()})
}

// formatTruncatedList lists the first items and counts the rest.
func formatTruncatedList(items []string) string {
	const maxListed = 3
	if len(items) > maxListed {
		items = append(items[:maxListed:maxListed], fmt.Sprintf("%d more", len(items)-maxListed))
	}
	return text.List(items)
}

// findingGrid shows a finding, its fix, and the other positions at which it occurs.
func findingGrid(f lint.Finding, others []string) Grid {
	g := Grid{Title: fmt.Sprintf("%s: %s: %s [%s]", formatPosition(f), f.Severity, f.What, f.ID)}
	fix := fixLines(f.Fix())
	if len(fix) == 1 {
		g.Footer = []string{"  " + fix[0]}
	} else {
		for _, line := range fix { // a drawing is never wrapped, which would corrupt YAML and commands
			g.Drawing = append(g.Drawing, []stroke{{Text: "  " + line}})
		}
	}
	if len(others) > 0 {
		g.addFooter("  Also at: " + formatTruncatedList(others))
	}
	return g
}

// fixLines returns the "Fix:" line, followed by the indented YAML or command. It returns nil if no fix is known.
func fixLines(fix lint.Fix) []string {
	if fix.Advice == "" {
		return nil
	}
	lines := []string{"Fix: " + fix.Advice}
	for line := range strings.Lines(fix.YAML) {
		lines = append(lines, "  "+strings.TrimSuffix(line, "\n"))
	}
	if fix.Command != "" {
		lines = append(lines, "  $ "+fix.Command)
	}
	return lines
}

// summary counts the findings by severity, and names the VIPs that were checked. It never declares the
// configuration free of problems if a Talos file was skipped or no VIP was checked.
func (l *LintReport) summary() string {
	count := make(map[lint.Severity]int)
	hasRejectedInput := false // rejected input may configure a VIP
	for _, f := range l.Findings {
		count[f.Severity]++
		if f.Severity == lint.Error && (f.ID == lint.Syntax || f.ID == lint.Invalid) {
			hasRejectedInput = true
		}
	}
	var found []string
	for _, s := range []lint.Severity{lint.Error, lint.Warning, lint.Note} {
		if n := count[s]; n > 0 {
			found = append(found, text.Count(n, string(s), string(s)+"s"))
		}
	}
	scope := text.Count(len(l.Files), "file", "files")
	if len(l.VIPs) > 0 {
		scope += fmt.Sprintf(" (%s %s)", text.SingularOrPlural(l.VIPs, "VIP", "VIPs"), text.List(l.VIPs))
	}
	outcome := fmt.Sprintf("%s found in %s", cmp.Or(text.List(found), "no problems"), scope)
	switch {
	case len(l.Skipped) > 0:
		return fmt.Sprintf("Incomplete check: %s, but %s.", outcome, l.describeSkipped())
	case len(l.VIPs) == 0 && !hasRejectedInput:
		return fmt.Sprintf("Incomplete check: %s, but no VIP is configured in the files that lint can read.", outcome)
	}
	return upperFirst(outcome) + "."
}

// describeSkipped names the skipped files and the reasons.
func (l *LintReport) describeSkipped() string {
	var names, reasons []string
	for _, file := range l.Skipped {
		names, reasons = append(names, file.File), text.AppendUnique(reasons, file.Reason)
	}
	return fmt.Sprintf("%s could not be checked in full (%s)", formatTruncatedList(names), strings.Join(reasons, "; "))
}

// formatPosition formats the place of a finding as FILE:LINE:COLUMN. A file name that starts with "::" is prefixed with "./",
// because GitHub Actions treats a line that starts with "::" as a workflow command.
func formatPosition(f lint.Finding) string {
	file := f.File
	if strings.HasPrefix(strings.TrimSpace(file), "::") {
		file = "./" + file
	}
	return fmt.Sprintf("%s:%d:%d", file, f.Line, f.Column)
}

// Suites returns a suite for each checked file and each patch with findings, with a test case for each rule.
// Warnings and notes do not fail a case, and appear in its output. A skipped file gets one skipped case.
func (l *LintReport) Suites() (suites []junit.Testsuite) {
	files := slices.Clone(l.Files)
	findings := make(map[string][]lint.Finding)
	for _, file := range files {
		findings[file] = nil
	}
	for _, f := range l.Findings {
		if _, isListed := findings[f.File]; !isListed {
			files = append(files, f.File)
		}
		findings[f.File] = append(findings[f.File], f)
	}
	for _, file := range files {
		suite := junit.Testsuite{Name: file}
		for _, rule := range lint.Rules {
			suite.AddTestcase(lintTestcase(findings[file], rule))
		}
		suites = append(suites, suite)
	}
	for _, file := range l.Skipped {
		suite := junit.Testsuite{Name: file.File}
		suite.AddTestcase(junit.Testcase{
			Name: "the file can be checked", Classname: "vipctl.lint",
			Skipped: &junit.Result{Message: file.Reason, Data: text.Printable(file.Command)},
		})
		suites = append(suites, suite)
	}
	return suites
}

func lintTestcase(findings []lint.Finding, rule lint.Rule) junit.Testcase {
	t := junit.Testcase{Name: rule.ID + ": " + rule.Title, Classname: "vipctl.lint." + rule.ID}
	var failures, others []string
	for _, f := range findings {
		if f.ID != rule.ID {
			continue
		}
		line := fmt.Sprintf("%s: %s: %s", formatPosition(f), f.Severity, f.What)
		if f.Severity == lint.Error {
			failures = append(failures, line)
		} else {
			others = append(others, line)
		}
	}
	if len(failures) > 0 {
		t.Failure = &junit.Result{Message: failures[0], Type: rule.ID, Data: text.PrintableLines(failures)}
	}
	if len(others) > 0 {
		t.SystemOut = &junit.Output{Data: text.PrintableLines(others)}
	}
	return t
}
