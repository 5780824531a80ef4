// Package lint checks Talos configuration files before they are applied. It detects settings that Talos
// accepts but that break the VIP. The package performs no I/O and never includes a secret from a file in its
// output.
//
// A talconfig.yaml, topf.yaml or Omni template defines one cluster. Other files are grouped by cluster ID, endpoint, VIP
// or directory, and two directories that configure the same machines are checked separately. A patch that sets a
// hostname or an address applies to a single machine. Two kinds of files are not machines of a cluster: a worker.yaml
// with the addresses and hostname of the adjacent controlplane.yaml, because "talosctl gen config" always writes both,
// and a configuration in another directory with another endpoint and a placeholder for the cluster ID.
//
// A configuration is complete if it has a machine type, a CA and an endpoint, and no adjacent template. Only then is a
// missing setting an error. Nothing is inferred to be missing from a template that has blocks. A YAML error in a
// template is a syntax error, unless an expression or a block is on the same or the preceding line. Any other template
// that does not parse is skipped. A template is ignored if its rendered result is next to it, or at the matching path
// outside a templates directory.
//
// One mistake produces one finding for each place where it occurs. If several rules or machines report the same value,
// the most severe finding remains.
//
// Memory is estimated as 200 bytes for each value plus the size of its text. A patch counts once for each machine that it
// applies to.
package lint

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/services"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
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

// File is an input to Lint, either a configuration file or a patch.
type File struct {
	Name string
	Data []byte
	// Load, if set, returns the content in place of Data, so that unrelated files need not stay in memory. Lint may
	// call Load twice. If Load fails, Lint ignores the file, and the caller must report the error.
	Load func() ([]byte, error)
	// Siblings, if set, returns the names of the entries in the file's directory. Lint uses it to find a script that
	// generates a missing patch.
	Siblings func() []string
	// Found is true if the file was discovered in a directory rather than named by the user.
	Found bool
	// Only restricts a patch to one machine type, "controlplane" or "worker". If Only is "", the patch
	// applies to all machines.
	Only string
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

// Result is the outcome of Lint.
type Result struct {
	// Findings are sorted by file and then by position. Notes come last.
	Findings []Finding
	// Judged lists the files that were checked. Passed lists the files that were skipped. A template that was
	// checked in part is in both lists.
	Judged, Passed []string
	// Left gives the reason for skipping each file in Passed.
	Left []Left
	// VIPs lists the configured VIPs as written, so an entry may be a variable rather than an address.
	VIPs []string

	superseded map[Finding][]Finding // the other findings with the same cause
}

// Lint applies the patches to each machine configuration and checks all files together. It calls read to load
// a file that another file references. The path passed to read is relative to the same directory as the file
// names.
//
// Lint loads the files (source.go), extracts their machines (formats.go), groups the machines by cluster
// (cluster.go), and evaluates the rules (rules.go).
func Lint(files, patches []File, read func(name string) ([]byte, error)) *Result {
	return LintFor("", files, patches, read)
}

// LintFor is like Lint but checks against the given Talos release, such as v1.14, instead of the release in
// the files.
func LintFor(talos string, files, patches []File, read func(name string) ([]byte, error)) (result *Result) {
	defer recoverLimitExceeded(&result)
	g := &fileGroup{targetVersion: talos, readFile: read, opened: make(map[string]*source), directories: make(map[string][]*source)}
	for _, file := range patches {
		g.addPatch(file)
	}
	for _, file := range files {
		g.addSource(file)
	}
	g.dropRenderedTemplates()
	for _, form := range fileFormats {
		for _, s := range g.sources {
			if s.isReadable() && !s.consumed && form.matches(s) {
				s.consumed, s.format = true, form
				form.read(g, s)
			}
		}
	}
	unused := g.findUnusedPatches()
	g.groupUsedFilesIntoClusters(unused)
	g.readServices()
	superseded := g.evaluateRules()
	g.checkTalosUpgradeCompatibility()
	result = g.buildResult()
	result.superseded = superseded
	demoteUnusedFiles(result.Findings, unused)
	return result
}

// addPatch loads a patch that applies to all machines, or to all machines of one type.
func (g *fileGroup) addPatch(file File) {
	file, err := file.withData()
	if err != nil {
		return
	}
	s := parseSource(file)
	g.reserveMemoryForSource(s)
	if s.err != nil {
		g.reportFileSyntaxError(s)
	} else if len(s.documents) > 0 {
		p := newPatch(s.documents[0], s.documents...)
		p.only = file.Only
		g.patches = append(g.patches, p)
	}
}

// fileGroup holds the state of one lint run: the files, the machines and clusters in them, and the findings.
type fileGroup struct {
	targetVersion string // target Talos release; "" selects the release in the files
	readFile      func(name string) ([]byte, error)
	sources       []*source
	opened        map[string]*source   // the sources and the files that they reference, by cleaned path
	directories   map[string][]*source // the sources by cleaned directory
	reserved      int                  // estimated memory in bytes; see reserve
	patches       []*patch             // applied to every machine configuration
	machines      []*machine
	clusters      []*cluster
	clusterIndex  clusterIndex
	services      []services.Addresses // from Kubernetes manifests
	contexts      []*tree.Node         // talosconfig contexts
	kubeClusters  []*tree.Node         // kubeconfig cluster entries

	skipped         []Left                       // the missing patches, and the files with unknown addresses
	patchReferences []patchReference             // from the generator file that is being read
	trimmed         map[tree.Position]bool       // mappings and lists from which a value was removed before validation, and their entries
	scriptWords     map[string]map[string]string // by directory, the script that mentions each file name
	mentions        map[string]int               // the number of sources that contain a word

	// rejections are the errors that Talos or a generator would report. A rule's error at the same position
	// supersedes a rejection, because the rule's message is more helpful.
	findings, rejections []Finding
}

func newFinding(id string, at *tree.Node, severity Severity, fix, message string, values []any) Finding {
	return Finding{
		File: at.File, Line: max(at.Line, 1), Column: max(at.Column, 1),
		Severity: severity, ID: id, What: text.Printable(fmt.Sprintf(message, values...)), Instead: fix,
	}
}

func (g *fileGroup) report(id string, at *tree.Node, severity Severity, fix, message string, values ...any) {
	g.findings = append(g.findings, g.reserveFindingMemory(at, newFinding(id, at, severity, fix, message, values)))
}

// recordRejection records an error that Talos or a generator would report.
func (g *fileGroup) recordRejection(at *tree.Node, fix, message string, values ...any) {
	g.rejections = append(g.rejections, g.reserveFindingMemory(at, newFinding(Invalid, at, Error, fix, message, values)))
}

func (g *fileGroup) reportFileSyntaxError(s *source) {
	g.reportSyntaxError(startOfFile(s.Name), s.err)
}

// reportSyntaxError records a syntax error in YAML text that starts at the given node. The position in err is
// relative to that text.
func (g *fileGroup) reportSyntaxError(at *tree.Node, err *syntaxError) {
	n := &tree.Node{Position: tree.Position{File: at.File, Line: at.Line - 1 + err.Line, Column: at.Column - 1 + err.Column}}
	g.report(Syntax, n, Error, err.Instead, "%s", err.Reason)
}

func (g *fileGroup) buildResult() *Result {
	result := &Result{}
	for _, s := range g.sources {
		switch {
		case s.consumed && s.partialReason != "":
			result.Passed = append(result.Passed, s.Name)
			result.Left = append(result.Left, Left{Name: s.Name, Why: s.partialReason, Found: s.Found, IsPartial: true})
		case s.consumed:
		case s.hasReportableError():
			g.reportFileSyntaxError(s)
		default:
			result.Passed = append(result.Passed, s.Name)
			result.Left = append(result.Left, Left{Name: s.Name, Why: s.explainSkip(), Found: s.Found})
			continue
		}
		result.Judged = append(result.Judged, s.Name)
	}
	result.addSkipped(slices.Concat(g.listSkippedReferences(), g.skipped))
	result.Findings = sortFindings(g.findings, g.rejections, result.Judged)
	for _, m := range g.machines {
		for _, v := range m.vips {
			if v.text != "" {
				result.VIPs = append(result.VIPs, v.text)
			}
		}
	}
	result.VIPs = unique(result.VIPs)
	return result
}

func (f Finding) position() tree.Position {
	return tree.Position{File: f.File, Line: f.Line, Column: f.Column}
}

// sortFindings merges findings and rejections and sorts them by position, with notes last. It drops
// duplicates and superseded rejections.
func sortFindings(findings, rejections []Finding, files []string) []Finding {
	explained, seen := make(map[tree.Position]bool), make(map[Finding]bool)
	for _, f := range findings {
		if f.ID != Invalid && f.Severity == Error {
			explained[f.position()] = true
		}
	}
	hasFix := make(map[Finding]bool) // machines share a rejected value, but only some may determine a fix
	for _, f := range rejections {
		if f.Instead != "" {
			f.Instead = ""
			hasFix[f] = true
		}
	}
	rejections = slices.DeleteFunc(rejections, func(f Finding) bool { return explained[f.position()] || hasFix[f] })
	list := []Finding{} // non-nil, so that JSON encodes it as [] rather than null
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
