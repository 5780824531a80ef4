package input

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode"

	"go.yaml.in/yaml/v4"

	"github.com/vipctl/vipctl/internal/util/notyaml"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// These limits bound the time and memory needed to parse a file. They are far above the size of real
// configurations. The run time of the Talos loader is quadratic in the number of keys in a mapping.
const (
	// MaxSize is the maximum size of a file in bytes.
	MaxSize  = 4 << 20
	maxNodes = 100_000
	maxKeys  = 5_000
	maxDepth = 100
	// maxSeparators rejects a file before the YAML library allocates its values. The count includes separators
	// within strings, so it is well above maxNodes.
	maxSeparators = 5 * maxNodes
)

// unicodeSpacePattern matches a non-ASCII space character at the start or end of a value, or directly after a
// key.
var unicodeSpacePattern = text.LazyRegexp(`^(\w+:)?[\x{00a0}\x{2000}-\x{200b}\x{202f}\x{3000}]|[\x{00a0}\x{2000}-\x{200b}\x{202f}\x{3000}]$`)

// SyntaxError describes why a file cannot be parsed.
type SyntaxError struct {
	notyaml.Problem
	IsTemplate bool // the file is a template that must be rendered first
}

func newSyntaxError(line, column int, fix, reason string, values ...any) *SyntaxError {
	return &SyntaxError{Line: line, Column: column, Reason: fmt.Sprintf(reason, values...), Instead: fix}
}

// Parse parses the YAML documents in a file. On error, it also returns the documents that precede the error.
func Parse(name string, data []byte) (documents []*tree.Node, err *SyntaxError) {
	defer func() {
		if p := recover(); p != nil {
			var known bool
			if err, known = p.(*SyntaxError); !known { // the YAML library is a release candidate and may panic
				err = newSyntaxError(1, 1, "", "the file is not valid YAML")
			}
		}
	}()
	if len(data) > MaxSize {
		return nil, newSyntaxError(1, 1, "", "the file is larger than %d MiB", MaxSize>>20)
	}
	if countSeparators(data) > maxSeparators {
		return nil, newSyntaxError(1, 1, "", "the file has more than %d values", maxNodes)
	}
	decoder := yaml.NewDecoder(bytes.NewReader(data))
	p := &parser{file: name, data: data, lines: bytes.Split(data, []byte("\n"))}
	for {
		var document yaml.Node
		if err := decoder.Decode(&document); errors.Is(err, io.EOF) {
			return documents, nil
		} else if err != nil {
			if template := detectTemplate(name, data); template != nil {
				return documents, template
			}
			return documents, p.explain(notyaml.Explain(err, data))
		}
		p.anchors = make(map[*yaml.Node]*tree.Node)
		for _, y := range document.Content {
			if n := p.convertNode(y, 0); n.Exists() {
				documents = append(documents, n)
			}
		}
	}
}

// countSeparators counts the characters that can start a YAML value.
func countSeparators(data []byte) (count int) {
	for _, separator := range []string{",", ":", "[", "{", "?", "- ", "-\t", "-\n", "-\r"} {
		count += bytes.Count(data, []byte(separator))
	}
	return count
}

// parser converts nodes of the YAML library to tree nodes. It resolves aliases and merge keys.
type parser struct {
	file    string
	data    []byte
	lines   [][]byte
	anchors map[*yaml.Node]*tree.Node // anchored nodes converted so far
	// values and textSize measure the file so far, with aliases expanded.
	values, textSize int
}

var (
	// unquotedValuePattern matches a line with a value that starts with a YAML indicator, but is neither the header of a
	// block scalar nor an alias. The matching group is the indicator.
	unquotedValuePattern = text.LazyRegexp(`^[^"'#]*[:-] +(?:([>|])(?:[-+\d]* *[^-+#\s\d]| +\d)|([@%])|(\*)[\w-]*[*.:])`)
	// sizeComparisonPattern matches a setting such as size: >= 100GB, which is known not to be a secret.
	sizeComparisonPattern = text.LazyRegexp(`size: +(>=? *[\d.]+ ?[a-zA-Z]*)`)
)

// explain names the cause of a problem on a line whose value needs quotation marks.
func (p *parser) explain(problem notyaml.Problem) *SyntaxError {
	line := p.lines[problem.Line-1]
	if groups := unquotedValuePattern().FindSubmatch(line); groups != nil && problem.Instead == "" {
		problem.Reason = fmt.Sprintf(finding.UnquotedValue, bytes.Join(groups[1:], nil))
		problem.Instead = finding.QuoteValue
		if size := sizeComparisonPattern().FindSubmatch(line); size != nil {
			problem.Instead = fmt.Sprintf("size: %q", size[1])
		}
	}
	return &SyntaxError{Problem: problem}
}

// countValue adds a value to the size of the file, and fails if the file exceeds a limit.
func (p *parser) countValue(at *yaml.Node, text string, depth int) {
	p.values++
	p.textSize += len(text)
	switch {
	case depth > maxDepth:
		p.fail(at, "the document is nested more than %d levels deep", maxDepth)
	case p.values > maxNodes:
		p.fail(at, "the file has more than %d values", maxNodes)
	case p.textSize > MaxSize:
		p.fail(at, "the file is larger than %d MiB with its aliases expanded", MaxSize>>20)
	}
}

// countAlias counts the values that an alias repeats.
func (p *parser) countAlias(at *yaml.Node, n *tree.Node, depth int) {
	p.countValue(at, n.Value, depth)
	for key, value := range n.Pairs() {
		if key != nil {
			p.countValue(at, key.Value, depth+1)
		}
		p.countAlias(at, value, depth+1)
	}
}

// fail aborts parsing with a panic that parse recovers.
func (p *parser) fail(at *yaml.Node, reason string, values ...any) {
	panic(newSyntaxError(at.Line, at.Column, "", reason, values...))
}

// failWithCause aborts parsing at valid YAML that the author cannot have intended. It reports the likely
// cause, such as an unrendered template, and falls back to the symptom.
func (p *parser) failWithCause(at *yaml.Node, symptom string) {
	if template := detectTemplate(p.file, p.data); template != nil {
		panic(template)
	}
	if usual := notyaml.FindCommonMistake(p.data, max(at.Line, 1)); usual != nil {
		panic(&SyntaxError{Problem: *usual})
	}
	p.fail(at, "%s", symptom)
}

func (p *parser) convertNode(y *yaml.Node, depth int) *tree.Node {
	if y.Kind == yaml.AliasNode {
		if p.anchors[y.Alias] == nil {
			p.fail(y, "a YAML anchor refers to itself")
		}
		alias := *p.anchors[y.Alias]
		alias.Anchored = false
		p.countAlias(y, &alias, depth)
		return &alias
	}
	p.countValue(y, y.Value, depth)
	isPlain := y.Kind == yaml.ScalarNode && y.Style == 0
	if isPlain && strings.ContainsFunc(y.Value, func(r rune) bool { return r > unicode.MaxASCII }) && unicodeSpacePattern().MatchString(y.Value) {
		p.failWithCause(y, notyaml.UnicodeSpace)
	}
	place := tree.Position{File: p.file, Line: max(y.Line, 1), Column: max(y.Column, 1)}
	if y.Style&(yaml.LiteralStyle|yaml.FoldedStyle) != 0 { // the text of a block scalar starts on the next line
		place.Line, place.Column = place.Line+1, 1
		if place.Line <= len(p.lines) {
			text := p.lines[place.Line-1]
			place.Column += len(text) - len(bytes.TrimLeft(text, " "))
		}
	}
	n := &tree.Node{Position: place, Kind: y.Kind, Tag: y.ShortTag(), Style: y.Style, Value: y.Value}
	if y.Kind == yaml.MappingNode {
		p.convertMapping(n, y, depth)
	} else {
		for _, item := range y.Content {
			n.Children = append(n.Children, p.convertNode(item, depth+1))
		}
	}
	for _, b := range n.Children {
		n.Anchored = n.Anchored || b.Anchored
	}
	if y.Anchor != "" {
		n.Anchored = true
		p.anchors[y] = n
	}
	return n
}

func (p *parser) convertMapping(n *tree.Node, y *yaml.Node, depth int) {
	if len(y.Content) > 2*maxKeys {
		p.fail(y, "the mapping has more than %d keys", maxKeys)
	}
	seen := make(map[string]*tree.Node)
	var merged []*tree.Node
	for i := 0; i+1 < len(y.Content); i += 2 {
		key, value := p.convertNode(y.Content[i], depth+1), p.convertNode(y.Content[i+1], depth+1)
		// A second document that lacks its --- separator becomes part of the first document's mapping.
		startsDocument := depth == 0 && key.Value == "apiVersion" && value.Value == "v1alpha1"
		switch {
		case key.Kind != yaml.ScalarNode: // such as {{ vip }}
			p.failWithCause(y.Content[i], "a key must be a string, not a mapping or list")
		case key.Tag == "!!merge":
			merged = append(merged, value.AsList()...)
			continue
		case startsDocument && (seen["apiVersion"] != nil || seen["machine"] != nil || seen["cluster"] != nil):
			panic(newSyntaxError(key.Line, key.Column, "---\napiVersion: v1alpha1", "missing --- separator before this document"))
		case seen[key.Value] != nil:
			p.fail(y.Content[i], "duplicate key %s (first defined on line %d)", key.Value, seen[key.Value].Line)
		}
		seen[key.Value] = key
		n.Append(key, value)
	}
	for _, from := range merged {
		for key, value := range from.Pairs() {
			if key != nil && seen[key.Value] == nil {
				seen[key.Value] = key
				n.Append(key, value)
			}
		}
	}
}
