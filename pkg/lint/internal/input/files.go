// Package input is the first stage of lint. It parses files and detects their formats.
//
// A YAML error in a template is a syntax error, unless an expression or a block is on the same or the preceding line.
// Any other template that does not parse is skipped. A template is ignored if its rendered result is next to it, or at
// the matching path outside a templates directory.
package input

import (
	"bytes"
	"cmp"
	"errors"
	"maps"
	"path"
	"slices"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// Files holds the input files and the files that they reference.
type Files struct {
	Log *finding.Log
	// ReadFile loads a referenced file. It may be nil.
	ReadFile func(name string) ([]byte, error)
	// Sources are the input files.
	Sources []*Source
	// Skipped lists the missing patches and the files with unknown addresses.
	Skipped []Skipped

	opened      map[string]*Source           // the sources and the files that they reference, by cleaned path
	Directories map[string][]*Source         // the sources by cleaned directory
	scriptWords map[string]map[string]string // by directory, the script that mentions each file name
	mentions    map[string]int               // the number of sources that contain a word
}

// Load parses the input files. readFile loads a file that another file references.
func Load(log *finding.Log, inputs []File, readFile func(name string) ([]byte, error)) *Files {
	files := &Files{
		Log:         log,
		ReadFile:    readFile,
		opened:      make(map[string]*Source),
		Directories: make(map[string][]*Source),
		scriptWords: make(map[string]map[string]string),
		mentions:    make(map[string]int),
	}
	for _, file := range inputs {
		files.addSource(file)
	}
	files.dropRenderedTemplates()
	return files
}

// CountMentions returns the number of input files that contain a word.
func (files *Files) CountMentions(word string) int {
	count, isCounted := files.mentions[word]
	if isCounted {
		return count
	}
	for _, s := range files.Sources {
		if bytes.Contains(s.Data, []byte(word)) {
			count++
		}
	}
	files.mentions[word] = count
	return count
}

// Summarize returns the names of the files that were checked, and the files that were skipped in full or in part. It
// reports the syntax errors of the files that could not be read.
func (files *Files) Summarize() (checked []string, skipped []Skipped) {
	for _, s := range files.Sources {
		switch {
		case s.Consumed && s.PartialReason != "":
			skipped = append(skipped, Skipped{Name: s.Name, Why: s.PartialReason, Found: s.Found, IsPartial: true})
		case s.Consumed:
		case s.HasReportableError():
			files.ReportFileSyntaxError(s)
		default:
			skipped = append(skipped, Skipped{Name: s.Name, Why: s.ExplainSkip(), Found: s.Found})
			continue
		}
		checked = append(checked, s.Name)
	}
	for _, name := range slices.Sorted(maps.Keys(files.opened)) {
		if s := files.opened[name]; s.Referenced && (!s.Consumed || s.PartialReason != "") {
			skipped = append(skipped, Skipped{Name: s.Name, Why: cmp.Or(s.PartialReason, s.ExplainSkip()), Found: true, IsPartial: s.Consumed})
		}
	}
	isListed := make(map[string]bool)
	return checked, slices.DeleteFunc(append(skipped, files.Skipped...), func(file Skipped) bool {
		isRepeated := isListed[file.Name]
		isListed[file.Name] = true
		return isRepeated
	})
}

// File is a configuration file or a patch. It must have the same fields as lint.File.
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

// Skipped describes a skipped file. It must have the same fields as lint.Left.
type Skipped struct {
	Name string
	// Why is the reason for skipping the file, in the form "REASON: COMMAND". The command makes the file
	// readable, and is empty if none is known. Why is "" if the file is unrelated to Talos.
	Why string
	// Found is true if the file was discovered in a directory rather than named by the user.
	Found bool
	// IsPartial is true if only parts of the file were skipped, such as the conditional blocks of a template.
	IsPartial bool
}

// FindOriginalGeneratorFile returns another generator file for the same cluster from which the patch is readable, or nil.
func (files *Files) FindOriginalGeneratorFile(s *Source, patchName string) *Source {
	clusterName := func(s *Source) string {
		return s.FirstDocument().Get("clusterName").Or(s.FirstDocument().Get("name")).Text()
	}
	name := clusterName(s)
	for _, other := range files.Sources {
		if name == "" || clusterName(other) != name {
			continue
		}
		if _, err := files.OpenReferencedFile(path.Join(path.Dir(other.Name), patchName)); err == nil {
			return other
		}
	}
	return nil
}

var (
	scriptNamePattern = text.LazyRegexp(`(?i)\.(sh|bash|ps1|py|just|mk)$|^\.?(makefile|justfile|taskfile\.ya?ml|mise\.toml)$`)
	yamlNamePattern   = text.LazyRegexp(`[\w.-]+\.(?:ya?ml|json|patch)\b`)
)

// FindScriptMentioning returns a script or task file next to a generator file that mentions the patch, or "".
func (files *Files) FindScriptMentioning(generatorFile, patchName string) string {
	const maxScripts = 20
	generator := files.opened[path.Clean(generatorFile)]
	if generator == nil || generator.Siblings == nil || files.ReadFile == nil {
		return ""
	}
	dir := path.Dir(generatorFile)
	if files.scriptWords[dir] == nil {
		files.scriptWords[dir] = make(map[string]string)
		scripts := slices.DeleteFunc(generator.Siblings(), func(name string) bool { return !scriptNamePattern().MatchString(name) })
		for _, script := range scripts[:min(len(scripts), maxScripts)] {
			data, _ := files.ReadFile(path.Join(dir, script)) // an unreadable script mentions nothing
			files.Log.ReserveMemory(finding.StartOfFile(generatorFile), len(data))
			for _, name := range yamlNamePattern().FindAll(data, -1) {
				files.scriptWords[dir][string(name)] = script
			}
		}
	}
	return files.scriptWords[dir][path.Base(patchName)]
}

// addSource loads an input file. Only the name of an unrelated file is retained.
func (files *Files) addSource(file File) {
	file, err := file.WithData()
	if err != nil {
		return
	}
	s := LoadSource(file)
	s.AssignsAddresses = s.Format == UnknownFormat && assignsAddresses(file)
	if s.isRelevant() {
		files.ReserveMemoryForSource(s)
	} else {
		s.unload()
	}
	files.Sources = append(files.Sources, s)
	name := path.Clean(file.Name)
	files.Directories[path.Dir(name)] = append(files.Directories[path.Dir(name)], s)
	if files.opened[name] == nil {
		files.opened[name] = s
	}
}

// ReserveMemoryForSource adds the text and the documents of a file to the memory estimate.
func (files *Files) ReserveMemoryForSource(s *Source) {
	files.Log.ReserveMemory(finding.StartOfFile(s.Name), len(s.Data)+finding.EstimateSize(s.Documents...))
}

// ListPatchFiles returns the input files in a directory that holds patches, in the order of the input.
func (files *Files) ListPatchFiles(directory string) []*Source {
	for _, s := range files.Directories[directory] {
		if path.Ext(s.Name) != ".json" {
			_ = files.reloadSource(s) // a file that has become unreadable counts as empty
		}
	}
	return files.Directories[directory]
}

// OpenReferencedFile returns a file that another file references. It reads the file unless the file is already
// loaded.
func (files *Files) OpenReferencedFile(name string) (*Source, error) {
	name = path.Clean(name)
	if s := files.opened[name]; s != nil {
		return s, files.reloadSource(s)
	}
	if files.ReadFile == nil {
		return nil, errors.New("file does not exist")
	}
	data, err := files.ReadFile(name)
	if err != nil {
		return nil, err
	}
	s := LoadSource(File{Name: name, Data: data})
	files.ReserveMemoryForSource(s)
	files.opened[name] = s
	return s, nil
}

// ReportFileSyntaxError records the syntax error of a file.
func (files *Files) ReportFileSyntaxError(s *Source) {
	ReportSyntaxError(files.Log, finding.StartOfFile(s.Name), s.Err)
}

// ReportSyntaxError records a syntax error in YAML text that starts at the given node. The position in err is
// relative to that text.
func ReportSyntaxError(log *finding.Log, at *tree.Node, err *SyntaxError) {
	n := &tree.Node{File: at.File, Line: at.Line - 1 + err.Line, Column: at.Column - 1 + err.Column}
	log.Report(finding.Syntax, n, finding.Error, err.Instead, "%s", err.Reason)
}

// reloadSource parses a released file, which has turned out to be a patch or a list of variables.
func (files *Files) reloadSource(s *Source) error {
	if !s.isReleased {
		return nil
	}
	file, err := s.WithData()
	if err != nil {
		return err
	}
	file.Found = false // bypasses isUnrelatedFile
	loaded := LoadSource(file)
	s.Data, s.Documents, s.Err, s.isReleased = loaded.Data, loaded.Documents, loaded.Err, false
	s.IsMasked, s.PartialReason = loaded.IsMasked, loaded.PartialReason
	files.ReserveMemoryForSource(s)
	return nil
}

// LookupClosest returns the value for the closest directory that contains the file, or "".
func LookupClosest(byDirectory map[string]string, file string) string {
	for dir := path.Dir(file); ; dir = path.Dir(dir) {
		if value, ok := byDirectory[dir]; ok || dir == path.Dir(dir) {
			return value
		}
	}
}

// ListUnreadableFiles returns the files that may define a machine but cannot be read, such as templates.
func (files *Files) ListUnreadableFiles() (names []string) {
	for _, s := range files.Sources {
		isUnread := !s.Consumed && (s.HasReportableError() || s.ExplainSkip() != "")
		if isUnread || s.IsMasked { // a template can stand for any number of machines
			names = append(names, s.Name)
		}
	}
	for _, f := range files.Log.Findings {
		if f.ID == finding.Syntax {
			names = append(names, f.File)
		}
	}
	return names
}
