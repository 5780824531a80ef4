// Package lint checks configuration files before they are applied. It finds what Talos accepts but the VIP does not
// survive. It does no I/O, and never repeats a secret from a file.
package lint

import (
	"cmp"
	"fmt"
	"path"
	"slices"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// Severity is how bad a finding is.
type Severity string

// The severities.
const (
	Error   Severity = "error"   // the VIP, or the node, does not work
	Warning Severity = "warning" // it works until something else fails
	Note    Severity = "note"    // good to know
)

// Finding is something wrong, and where.
type Finding struct {
	File string `json:"file"`
	// Line and Column count from 1.
	Line     int      `json:"line"`
	Column   int      `json:"column"`
	Severity Severity `json:"severity" jsonschema:"enum=error,enum=warning,enum=note"`
	// ID is the rule's, and its heading in docs/lint.md.
	ID string `json:"id"`
	// What is wrong, in lower case and without a full stop.
	What string `json:"what"`
	// Instead is the correction: YAML in the style of the file, a command, or an instruction. It is "" if unknown.
	Instead string `json:"instead,omitempty"`
}

// File is a file, or a patch.
type File struct {
	Name string
	Data []byte
	// Found means that the file was found in a directory, not named by the user.
	Found bool
	// Only limits a patch to controlplane or worker machines; "" means all.
	Only string
}

// Left is a file that was skipped.
type Left struct {
	Name string
	// Why has the form "REASON: COMMAND", where the command makes the file readable. It is "" for a file that is
	// unrelated to Talos.
	Why string
	// Found is copied from the File.
	Found bool
}

// Result is the outcome of Lint.
type Result struct {
	// Findings are in the order of the files, and in each from top to bottom. Notes come last.
	Findings []Finding
	// Judged and Passed are the names of the files that were checked and skipped.
	Judged, Passed []string
	// Left has the reason for each file in Passed.
	Left []Left
	// VIPs are the configured VIPs as written, so one can be a variable.
	VIPs []string
}

// Lint checks all files together, after applying the patches to each machine configuration. read reads a file that
// another one names; its path is relative to the same directory as the names of the files.
//
// It loads the files (source.go), reads the machines in them (forms.go), groups these by cluster (cluster.go), and
// applies the rules (rules.go).
func Lint(files, patches []File, read func(name string) ([]byte, error)) *Result {
	return LintFor("", files, patches, read)
}

// LintFor is Lint for a release of Talos, such as v1.14, whatever release the files name.
func LintFor(talos string, files, patches []File, read func(name string) ([]byte, error)) *Result {
	g := &group{talos: talos, readFile: read, opened: make(map[string]*source)}
	for _, file := range patches {
		if s := load(file); s.err != nil {
			g.syntaxIn(s)
		} else if len(s.documents) > 0 {
			p := newPatch(s.documents[0], s.documents...)
			p.only = file.Only
			g.patches = append(g.patches, p)
		}
	}
	for _, file := range files {
		s := load(file)
		g.sources = append(g.sources, s)
		if name := path.Clean(file.Name); g.opened[name] == nil {
			g.opened[name] = s
		}
	}
	for _, form := range forms {
		for _, s := range g.sources {
			readable := s.err == nil && s.left == "" && len(s.documents) > 0
			if readable && !s.read && form.is(s) {
				s.read, s.form = true, form
				form.read(g, s)
			}
		}
	}
	g.findClusters()
	for _, rule := range Rules {
		if rule.find != nil {
			rule.find(g, func(at *tree.Node, severity Severity, instead, what string, values ...any) {
				g.found(rule.ID, at, severity, instead, what, values...)
			})
		}
	}
	for _, s := range g.sources {
		g.judgeNext(s)
	}
	return g.result()
}

// group is everything known about the files.
type group struct {
	talos        string // the release to judge for, "" for that of the files
	readFile     func(name string) ([]byte, error)
	sources      []*source
	opened       map[string]*source // the sources, and further files that these name
	patches      []*patch           // for every machine configuration
	machines     []*machine
	clusters     []*cluster
	contexts     []*tree.Node // of talosconfigs
	kubeClusters []*tree.Node // of kubeconfigs
	// refused has what Talos rejects. A rule's error at the same place replaces it, because that explains more.
	findings, refused []Finding
}

func newFinding(id string, at *tree.Node, severity Severity, instead, what string, values []any) Finding {
	return Finding{
		File: at.File, Line: max(at.Line, 1), Column: max(at.Column, 1),
		Severity: severity, ID: id, What: text.Printable(fmt.Sprintf(what, values...)), Instead: instead,
	}
}

func (g *group) found(id string, at *tree.Node, severity Severity, instead, what string, values ...any) {
	g.findings = append(g.findings, newFinding(id, at, severity, instead, what, values))
}

// refuse records something that Talos rejects.
func (g *group) refuse(at *tree.Node, instead, what string, values ...any) {
	g.refused = append(g.refused, newFinding(Invalid, at, Error, instead, what, values))
}

func (g *group) syntaxIn(s *source) {
	g.syntax(&tree.Node{Place: tree.Place{File: s.Name, Line: 1, Column: 1}}, s.err)
}

// syntax records why the text that begins at a place is not YAML.
func (g *group) syntax(at *tree.Node, err *syntaxError) {
	n := &tree.Node{Place: tree.Place{File: at.File, Line: at.Line - 1 + err.Line, Column: at.Column - 1 + err.Column}}
	g.found(Syntax, n, Error, err.Instead, "%s", err.Reason)
}

func (g *group) result() *Result {
	result := &Result{}
	for _, s := range g.sources {
		switch {
		case s.read:
		case s.isBroken():
			g.syntaxIn(s)
		default:
			result.Passed = append(result.Passed, s.Name)
			result.Left = append(result.Left, Left{s.Name, s.why(), s.Found})
			continue
		}
		result.Judged = append(result.Judged, s.Name)
	}
	result.Findings = inOrder(g.findings, g.refused, result.Judged)
	for _, m := range g.machines {
		for _, v := range m.vips {
			if v.text != "" {
				result.VIPs = text.Add(result.VIPs, v.text)
			}
		}
	}
	return result
}

func (f Finding) place() tree.Place { return tree.Place{File: f.File, Line: f.Line, Column: f.Column} }

// inOrder sorts findings by place, with notes last, and drops duplicates.
func inOrder(findings, refused []Finding, files []string) []Finding {
	explained, seen := make(map[tree.Place]bool), make(map[Finding]bool)
	for _, f := range findings {
		if f.ID != Invalid && f.Severity == Error {
			explained[f.place()] = true
		}
	}
	refused = slices.DeleteFunc(refused, func(f Finding) bool { return explained[f.place()] })
	list := []Finding{} // which JSON writes as [], not null
	for _, f := range append(refused, findings...) {
		if !seen[f] {
			seen[f] = true
			list = append(list, f)
		}
	}
	order, notesLast := make(map[string]int), map[Severity]int{Note: 1}
	for i, file := range files {
		order[file] = i - len(files) // a patch has 0 and comes last
	}
	slices.SortStableFunc(list, func(a, b Finding) int {
		return cmp.Or(
			cmp.Compare(notesLast[a.Severity], notesLast[b.Severity]), cmp.Compare(order[a.File], order[b.File]), cmp.Compare(a.File, b.File),
			cmp.Compare(a.Line, b.Line), cmp.Compare(a.Column, b.Column),
		)
	})
	return list
}
