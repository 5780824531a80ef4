package report

import (
	"fmt"
	"slices"
	"strings"

	"github.com/jstemmer/go-junit-report/v2/junit"

	"github.com/vipctl/vipctl/internal/text"
	"github.com/vipctl/vipctl/pkg/lint"
)

// LintReport is what is wrong with configuration files.
type LintReport struct {
	Meta
	Findings []lint.Finding `json:"findings"`
	// Files are those that were judged, VIPs what they configure.
	Files []string `json:"files"`
	VIPs  []string `json:"vips"`
	// Explain returns what the documentation says of a rule, in Markdown. Only SARIF has it; nil leaves it out.
	Explain func(rule string) string `json:"-"`
}

// NewLint returns the document on what was found.
func NewLint(r *lint.Result) *LintReport {
	return &LintReport{
		Meta: meta(KindLint), Findings: append([]lint.Finding{}, r.Findings...),
		Files: append([]string{}, r.Judged...), VIPs: append([]string{}, r.VIPs...),
	}
}

// Grids shows each finding as compilers do, with what to write instead, and then how many there are. One that is the same in
// several places is shown once, with the other places.
func (l *LintReport) Grids(bool) (grids []Grid) {
	count := make(map[lint.Severity]int)
	others := make(map[lint.Finding][]string) // by the finding without its place
	words := func(f lint.Finding) lint.Finding {
		f.File, f.Line, f.Column = "", 0, 0
		return f
	}
	for _, f := range l.Findings {
		others[words(f)] = append(others[words(f)], position(f))
	}
	for _, f := range l.Findings {
		count[f.Severity]++
		places := others[words(f)]
		if len(places) == 0 {
			continue
		}
		delete(others, words(f))
		g := Grid{Title: fmt.Sprintf("%s: %s: %s", places[0], f.Severity, f.What)}
		lead := "  instead  "
		for line := range strings.Lines(f.Instead) {
			g.Footer = append(g.Footer, lead+strings.TrimSuffix(line, "\n"))
			lead = strings.Repeat(" ", len(lead))
		}
		const most = 3
		if also := places[1:]; len(also) > most {
			g.Footer = append(g.Footer, fmt.Sprintf("  also     %s and %d more", strings.Join(also[:most], ", "), len(also)-most))
		} else if len(also) > 0 {
			g.Footer = append(g.Footer, "  also     "+text.List(also))
		}
		grids = append(grids, g)
	}
	var found []string
	for _, s := range []lint.Severity{lint.Error, lint.Warning, lint.Note} {
		if n := count[s]; n > 0 {
			found = append(found, text.Count(n, string(s), string(s)+"s"))
		}
	}
	if len(found) == 0 {
		found = []string{"no mistakes found"}
	}
	about := []string{text.Count(len(l.Files), "file", "files")}
	if len(l.VIPs) > 0 {
		about = append(about, text.List(l.VIPs))
	}
	return append(grids, Grid{Title: strings.Join(about, ", ") + ": " + text.List(found)})
}

// position formats the place of a finding as FILE:LINE:COLUMN. A file name that starts with "::" is prefixed with "./",
// because GitHub Actions treats a line that starts with "::" as a workflow command.
func position(f lint.Finding) string {
	file := f.File
	if strings.HasPrefix(strings.TrimSpace(file), "::") {
		file = "./" + file
	}
	return fmt.Sprintf("%s:%d:%d", file, f.Line, f.Column)
}

// Suites has a suite for each file and each patch with findings, and a case for each rule. Warnings and notes pass, and
// are the output of the case.
func (l *LintReport) Suites() (suites []junit.Testsuite) {
	files := slices.Clone(l.Files)
	for _, f := range l.Findings {
		files = text.Add(files, f.File)
	}
	for _, file := range files {
		suite := junit.Testsuite{Name: file}
		for _, rule := range lint.Rules {
			suite.AddTestcase(l.testcase(file, rule))
		}
		suites = append(suites, suite)
	}
	return suites
}

func (l *LintReport) testcase(file string, rule lint.Rule) junit.Testcase {
	t := junit.Testcase{Name: rule.ID + ": " + rule.Title, Classname: "vipctl.lint." + rule.ID}
	var failures, others []string
	for _, f := range l.Findings {
		line := fmt.Sprintf("%s: %s: %s", position(f), f.Severity, f.What)
		switch {
		case f.File != file || f.ID != rule.ID:
		case f.Severity == lint.Error:
			failures = append(failures, line)
		default:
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
