package lint

import (
	"bytes"
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// source is an input file with its parsed YAML documents.
type source struct {
	File
	documents  []*tree.Node
	err        *syntaxError
	format     fileFormat
	consumed   bool   // the file was read as one of the formats, or as a file that another file references
	isReleased bool   // the file is unrelated to Talos, so its content was freed
	referenced bool   // a generator file uses the file as a patch
	skipReason string // why the file is skipped, in the form of Left.Why
	isMasked   bool   // the file is a template, and documents holds what remains after masking
	// partialReason is why parts of the file are skipped, in the form of Left.Why.
	partialReason string
	renderings    map[string]*source // see renderForRole
}

// firstDocument returns the first document, or nil if the file is empty.
func (s *source) firstDocument() *tree.Node {
	if len(s.documents) == 0 {
		return nil
	}
	return s.documents[0]
}

// isReadable reports whether the file has documents that can be checked.
func (s *source) isReadable() bool { return s.err == nil && s.skipReason == "" && len(s.documents) > 0 }

// talosContentPattern matches text in one of the supported formats. It identifies templates and other files
// that cannot be parsed.
var talosContentPattern = text.LazyRegexp(`(?m)^(talosVersion|clusterEndpoint|contexts):|^clusterName:(?s:.*)^nodes:|^apiVersion: v1alpha1\s*$|^kind: (ControlPlane|Talos\w+)\s*$|path"?: ["']?/(machine|cluster)/|` +
	`include "talos|^(data|resource|ephemeral) "talos_machine_configuration|^\s*source\s*= *"[^."\n][^"\n]*/[^"\n]*/talos\b|^ *"(machine|cluster)": *\{|^(machine|cluster):[^\n]*\n([ \t#{-][^\n]*\n|\n)*?[ \t]+(type|network|install|kubelet|features|sysctls|time|files|registries|controlPlane|apiServer|etcd|inlineManifests|allowSchedulingOnControlPlanes):`)

// hasReportableError reports whether the file failed to parse and the failure deserves a finding. A file that was
// discovered in a directory qualifies only if it resembles a Talos file and is not a template.
func (s *source) hasReportableError() bool {
	if s.err == nil {
		return false
	}
	if !s.Found {
		return true
	}
	return !s.err.isTemplate && talosContentPattern().Match(s.Data)
}

// explainSkip returns the value of Left.Why for the file.
func (s *source) explainSkip() string {
	if s.err != nil && s.err.isTemplate && (s.referenced || talosContentPattern().Match(s.Data)) {
		return s.err.Reason + ": " + s.err.Instead
	}
	return s.skipReason
}

// variablePattern matches a ${NAME} variable, which tools such as talhelper expand before Talos reads the
// file.
var variablePattern = text.LazyRegexp(`\$\{([^{}]*)\}`)

var unsafePlaceholderPattern = text.LazyRegexp(`\$\{([^{}]*)\}|(\*{3,}\w*\**)`)

// sanitizePlaceholders rewrites ${X} and ***X*** placeholders in the form $(X), because braces and asterisks
// can make the surrounding YAML invalid.
func sanitizePlaceholders(data []byte) []byte {
	return unsafePlaceholderPattern().ReplaceAll(data, []byte("$$($1$2)"))
}

// skipReasonByPrefix maps the leading bytes of an encrypted file or a Git LFS pointer to the reason for
// skipping the file.
var skipReasonByPrefix = map[string]string{
	"\x00GITCRYPT\x00":            "the file is encrypted with git-crypt: git-crypt unlock",
	"$ANSIBLE_VAULT":              "the file is encrypted with Ansible Vault: ansible-vault view FILE | vipctl lint -",
	"age-encryption.org/":         "the file is encrypted with age: age --decrypt FILE | vipctl lint -",
	"version https://git-lfs.git": "the file is a Git LFS pointer: git lfs pull",
}

// talosNamePattern matches file and directory names that suggest Talos configuration. The name is the only
// hint for an encrypted file or a Git LFS pointer.
var talosNamePattern = text.LazyRegexp(`(?i)talos|control-?plane|worker|machineconfig|vip|\bcp`)

// withData returns the file with its content loaded.
func (f File) withData() (_ File, err error) {
	if f.Load != nil {
		f.Data, err = f.Load()
	}
	return f, err
}

// addSource loads an input file. Only the name of an unrelated file is retained.
func (g *fileGroup) addSource(file File) {
	file, err := file.withData()
	if err != nil {
		return
	}
	s := loadSource(file)
	if s.isRelevant() {
		g.reserveMemoryForSource(s)
	} else {
		s.unload()
	}
	g.sources = append(g.sources, s)
	name := path.Clean(file.Name)
	g.directories[path.Dir(name)] = append(g.directories[path.Dir(name)], s)
	if g.opened[name] == nil {
		g.opened[name] = s
	}
}

func (g *fileGroup) reserveMemoryForSource(s *source) {
	g.reserveMemory(startOfFile(s.Name), len(s.Data)+estimateSize(s.documents...))
}

// listPatchFiles returns the input files in a directory that holds patches, in the order of the input.
func (g *fileGroup) listPatchFiles(directory string) []*source {
	for _, s := range g.directories[directory] {
		if path.Ext(s.Name) != ".json" {
			_ = g.reloadSource(s) // a file that has become unreadable counts as empty
		}
	}
	return g.directories[directory]
}

func loadSource(file File) *source {
	s := parseSource(file)
	if s.err != nil && s.err.isTemplate {
		s.readAsTemplate()
	}
	return s
}

func parseSource(file File) *source {
	s := &source{File: file}
	if IsTemplate(file.Name) && !needsNoRendering(file.Name, file.Data) {
		s.err = detectTemplate(file.Name, file.Data)
		return s
	}
	for prefix, reason := range skipReasonByPrefix {
		if bytes.HasPrefix(file.Data, []byte(prefix)) {
			if !file.Found || talosNamePattern().MatchString(file.Name) {
				s.skipReason = strings.ReplaceAll(reason, "FILE", text.ShellQuote(file.Name))
			}
			return s
		}
	}
	if file.Found && isUnrelatedFile(file) {
		return s
	}
	s.documents, s.err = parse(file.Name, file.Data)
	if s.err != nil && (bytes.Contains(file.Data, []byte("${")) || bytes.Contains(file.Data, []byte("***"))) {
		if documents, err := parse(file.Name, sanitizePlaceholders(file.Data)); err == nil {
			s.documents, s.err = documents, nil
		}
	}
	s.stripSOPSMetadata()
	if len(s.documents) == 0 && talmModelinePattern().Match(file.Data) {
		s.skipReason = "talm has not generated this node's configuration yet: talm template -f " + text.ShellQuote(file.Name) + " | vipctl lint -"
	}
	return s
}

// stripSOPSMetadata removes the sops key from each document. It marks the file as skipped if all values of a
// document are encrypted.
func (s *source) stripSOPSMetadata() {
	for i, d := range s.documents {
		at := d.Index("sops")
		if at < 0 {
			continue
		}
		s.documents[i] = d.WithoutEntry(at)
		if !slices.ContainsFunc(s.documents[i].Scalars(), func(n *tree.Node) bool { return n.Text() != "" && !strings.HasPrefix(n.Value, "ENC") }) {
			if !s.Found || isTalosDocument(s.documents[i], true) || strings.HasPrefix(path.Base(s.Name), "talconfig") {
				s.skipReason = "the file is encrypted with SOPS: sops --decrypt " + text.ShellQuote(s.Name) + " | vipctl lint -"
			}
		}
	}
}

// openReferencedFile returns a file that another file references. It reads the file unless the file is already
// loaded.
func (g *fileGroup) openReferencedFile(name string) (*source, error) {
	name = path.Clean(name)
	if s := g.opened[name]; s != nil {
		return s, g.reloadSource(s)
	}
	if g.readFile == nil {
		return nil, errors.New("file does not exist")
	}
	data, err := g.readFile(name)
	if err != nil {
		return nil, err
	}
	s := loadSource(File{Name: name, Data: data})
	g.reserveMemoryForSource(s)
	g.opened[name] = s
	return s, nil
}
