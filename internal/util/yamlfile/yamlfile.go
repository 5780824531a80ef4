// Package yamlfile decodes a user's YAML file in time and memory proportional to its size.
//
// The YAML library compares every pair of keys in a mapping, creates an error for each equal pair, and expands
// aliases to a large multiple of the input. This package checks keys and aliases before the library decodes them.
package yamlfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"go.yaml.in/yaml/v4"
)

// These limits bound the time and memory of parsing. A talosconfig or kubeconfig context has about 30 values.
const (
	maxValues = 250_000 // keys, scalars, lists and mappings, after aliases are expanded
	maxText   = 16 << 20
	maxLines  = 250_000
	maxDepth  = 100
	// maxDirectives limits lines such as %TAG, which the library compares pairwise.
	maxDirectives = 1000
)

// LimitError is returned for a file that exceeds a limit.
type LimitError struct{ reason string }

func (e *LimitError) Error() string { return e.reason }

// Hint returns a suggestion for fixing the error.
func (e *LimitError) Hint() string {
	return "check that this is the intended file, and remove unused entries from it"
}

func newLimitError(format string, limit int) error {
	return &LimitError{reason: fmt.Sprintf(format, limit)}
}

// Document is the first YAML document of a file.
type Document struct {
	// Root is the document node. Its Kind is zero if the file has no document.
	Root yaml.Node

	rest *yaml.Decoder
}

// Parse parses the first document in data. The error is a *LimitError or a syntax error of the YAML library.
func Parse(data []byte) (*Document, error) {
	if countAfterLineBreak(data, "") > maxLines {
		return nil, newLimitError("file has more than %d lines", maxLines)
	}
	if countAfterLineBreak(data, "%") > maxDirectives {
		return nil, newLimitError("file has more than %d YAML directives", maxDirectives)
	}
	// A parsed value takes 100 times the memory of its shortest form, so the limit is also applied before
	// parsing. A value needs at most two indicators.
	if countIndicators(data) > 2*maxValues {
		return nil, newLimitError("file has more than %d YAML values", maxValues)
	}
	document := &Document{rest: yaml.NewDecoder(bytes.NewReader(data))}
	if err := document.rest.Decode(&document.Root); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if err := new(expandedSize).add(&document.Root, 0); err != nil {
		return nil, err
	}
	return document, nil
}

// countAfterLineBreak counts the line breaks that are followed by a prefix. CRLF counts once.
func countAfterLineBreak(data []byte, prefix string) int {
	return max(bytes.Count(data, []byte("\n"+prefix)), bytes.Count(data, []byte("\r"+prefix)))
}

// countIndicators counts the characters that can start a value or a comment. It skips the hyphens and colons
// inside hostnames and addresses.
func countIndicators(data []byte) int {
	count := 0
	for i, c := range data {
		switch c {
		case ',', '[', '{':
			count++
		case '-', ':', '?', '#':
			if i+1 == len(data) || data[i+1] <= ' ' || data[i+1] > '~' {
				count++
			}
		}
	}
	return count
}

// expandedSize is the size of a document with its aliases expanded.
type expandedSize struct {
	values int
	text   int // bytes
}

// add stops at the first exceeded limit, which also ends the expansion of a recursive alias.
func (s *expandedSize) add(n *yaml.Node, depth int) error {
	if n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	s.values++
	s.text += len(n.Value)
	switch {
	case depth > maxDepth:
		return newLimitError("file is nested more than %d levels deep", maxDepth)
	case s.values > maxValues:
		return newLimitError("file has more than %d YAML values, including those of aliases", maxValues)
	case s.text > maxText:
		return newLimitError("file is larger than %d MiB when its YAML aliases are expanded", maxText>>20)
	}
	for _, child := range n.Content {
		if err := s.add(child, depth+1); err != nil {
			return err
		}
	}
	return nil
}

// IsEmpty reports whether the file has no document.
func (d *Document) IsEmpty() bool { return d.Root.Kind == 0 }

// IsLast reports whether the file ends after the document. It can be called only once.
func (d *Document) IsLast() bool { return errors.Is(d.rest.Decode(&yaml.Node{}), io.EOF) }

// Decode stores the document in out like yaml.Unmarshal, and returns the same types of errors.
func (d *Document) Decode(out any, options ...yaml.Option) error {
	if d.IsEmpty() {
		return nil
	}
	if duplicate := findDuplicateKey(&d.Root); duplicate != nil {
		return &yaml.LoadErrors{Errors: []*yaml.LoadError{duplicate}}
	}
	return d.Root.Load(out, yaml.WithV3Defaults(), yaml.WithUniqueKeys(false), yaml.Options(options...))
}

// findDuplicateKey returns an error for the first key that is repeated in its mapping, or nil.
func findDuplicateKey(n *yaml.Node) *yaml.LoadError {
	if n.Kind == yaml.MappingNode {
		lines := make(map[string]int, len(n.Content)/2)
		for i := 0; i < len(n.Content); i += 2 {
			key := n.Content[i]
			name := key
			if key.Kind == yaml.AliasNode {
				name = key.Alias
			}
			if name.Kind != yaml.ScalarNode {
				continue
			}
			if line, isRepeated := lines[name.Value]; isRepeated {
				return &yaml.LoadError{
					Stage:   yaml.ConstructorStage,
					Message: fmt.Sprintf("mapping key %q already defined at line %d", name.Value, line),
					Mark:    yaml.Mark{Line: key.Line, Column: key.Column},
				}
			}
			lines[name.Value] = key.Line
		}
	}
	for _, child := range n.Content {
		if duplicate := findDuplicateKey(child); duplicate != nil {
			return duplicate
		}
	}
	return nil
}
