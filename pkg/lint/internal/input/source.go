package input

import (
	"bytes"
	"path"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// Source is an input file with its parsed YAML documents.
type Source struct {
	File
	Documents  []*tree.Node
	Err        *SyntaxError
	Format     Format
	Consumed   bool   // the file was read as one of the formats, or as a file that another file references
	isReleased bool   // the file is unrelated to Talos, so its content was freed
	Referenced bool   // a generator file uses the file as a patch
	SkipReason string // why the file is skipped, in the form of Skipped.Why
	IsMasked   bool   // the file is a template, and Documents holds what remains after masking
	// AssignsAddresses is true if the file of another tool selects a platform or kernel argument that assigns addresses.
	AssignsAddresses bool
	// PartialReason is why parts of the file are skipped, in the form of Skipped.Why.
	PartialReason string
}

// FirstDocument returns the first document, or nil if the file is empty.
func (s *Source) FirstDocument() *tree.Node {
	if len(s.Documents) == 0 {
		return nil
	}
	return s.Documents[0]
}

// talosContentPattern matches text in one of the supported formats. It identifies templates and other files
// that cannot be parsed.
var talosContentPattern = text.LazyRegexp(`(?m)^(talosVersion|clusterEndpoint|contexts):|^clusterName:(?s:.*)^nodes:|` +
	`^apiVersion: v1alpha1\s*$|^kind: (ControlPlane|Talos\w+)\s*$|path"?: ["']?/(machine|cluster)/|` +
	`include "talos|^(data|resource|ephemeral) "talos_machine_configuration|^\s*source\s*= *"[^."\n][^"\n]*/[^"\n]*/talos\b|` +
	`^ *"(machine|cluster)": *\{|^(machine|cluster):[^\n]*\n([ \t#{-][^\n]*\n|\n)*?[ \t]+` +
	`(type|network|install|kubelet|features|sysctls|time|files|registries|controlPlane|apiServer|etcd|inlineManifests|allowSchedulingOnControlPlanes):`)

// HasReportableError reports whether the file failed to parse and the failure deserves a finding. A file that was
// discovered in a directory qualifies only if it resembles a Talos file and is not a template.
func (s *Source) HasReportableError() bool {
	if s.Err == nil {
		return false
	}
	if !s.Found {
		return true
	}
	return !s.Err.IsTemplate && talosContentPattern().Match(s.Data)
}

// IsUnrendered reports whether the file is a template that could not be read.
func (s *Source) IsUnrendered() bool { return s.Err != nil && s.Err.IsTemplate }

// ExplainSkip returns the value of Skipped.Why for the file.
func (s *Source) ExplainSkip() string {
	if s.IsUnrendered() && (s.Referenced || talosContentPattern().Match(s.Data)) {
		return s.Err.Reason + ": " + s.Err.Instead
	}
	return s.SkipReason
}

// VariablePattern matches a ${NAME} variable, which tools such as talhelper expand before Talos reads the
// file.
var VariablePattern = text.LazyRegexp(`\$\{([^{}]*)\}`)

var unsafePlaceholderPattern = text.LazyRegexp(`\$\{([^{}]*)\}|(\*{3,}\w*\**)`)

// ParseWithPlaceholders is like Parse. After an error, it retries with ${X} and ***X*** placeholders in the form $(X),
// because braces and asterisks can make the surrounding YAML invalid.
func ParseWithPlaceholders(name string, data []byte) ([]*tree.Node, *SyntaxError) {
	documents, err := Parse(name, data)
	if err != nil && unsafePlaceholderPattern().Match(data) {
		if sanitized, err := Parse(name, unsafePlaceholderPattern().ReplaceAll(data, []byte("$$($1$2)"))); err == nil {
			return sanitized, nil
		}
	}
	return documents, err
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

// WithData returns the file with its content loaded.
func (f File) WithData() (_ File, err error) {
	if f.Load != nil {
		f.Data, err = f.Load()
	}
	return f, err
}

// LoadSource is like ParseSource, but also reads a template by masking its syntax.
func LoadSource(file File) *Source {
	s := ParseSource(file)
	if s.IsUnrendered() {
		s.readAsTemplate()
	}
	s.Format = detectFormat(s)
	return s
}

// ParseSource parses a file as plain YAML.
func ParseSource(file File) *Source {
	s := &Source{File: file}
	if IsTemplate(file.Name) && !needsNoRendering(file.Name, file.Data) {
		s.Err = detectTemplate(file.Name, file.Data)
		return s
	}
	for prefix, reason := range skipReasonByPrefix {
		if bytes.HasPrefix(file.Data, []byte(prefix)) {
			if !file.Found || talosNamePattern().MatchString(file.Name) {
				s.SkipReason = strings.ReplaceAll(reason, "FILE", text.ShellQuote(file.Name))
			}
			return s
		}
	}
	if file.Found && isUnrelatedFile(file) {
		return s
	}
	s.Documents, s.Err = ParseWithPlaceholders(file.Name, file.Data)
	s.stripSOPSMetadata()
	if len(s.Documents) == 0 && TalmModelinePattern().Match(file.Data) {
		s.SkipReason = "talm has not generated this node's configuration yet: talm template -f " + text.ShellQuote(file.Name) + " | vipctl lint -"
	}
	return s
}

// stripSOPSMetadata removes the sops key from each document. It marks the file as skipped if all values of a
// document are encrypted.
func (s *Source) stripSOPSMetadata() {
	for i, d := range s.Documents {
		if d.Get("sops") == nil {
			continue
		}
		s.Documents[i] = d.WithoutKey("sops")
		if !slices.ContainsFunc(s.Documents[i].Scalars(), func(n *tree.Node) bool { return n.Text() != "" && !strings.HasPrefix(n.Value, "ENC") }) {
			if !s.Found || isTalosDocument(s.Documents[i], true) || strings.HasPrefix(path.Base(s.Name), "talconfig") {
				s.SkipReason = "the file is encrypted with SOPS: sops --decrypt " + text.ShellQuote(s.Name) + " | vipctl lint -"
			}
		}
	}
}
