package lint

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
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// Limits of a file, far above any real one, which bound the time and memory to read it. Talos's loader takes time
// that grows with the square of the number of keys in a mapping.
const (
	// MaxSize is how many bytes a file may have.
	MaxSize  = 4 << 20
	maxNodes = 400_000
	maxKeys  = 5_000
	maxDepth = 100
)

// oddSpaces matches a value that begins or ends with a character that only looks like a space, or has one after its key.
var oddSpaces = text.Pattern(`^(\w+:)?[\x{00a0}\x{2000}-\x{200b}\x{202f}\x{3000}]|[\x{00a0}\x{2000}-\x{200b}\x{202f}\x{3000}]$`)

// syntaxError is why a file cannot be read.
type syntaxError struct {
	notyaml.Problem
	template bool // it must be rendered first
}

func problem(line, column int, instead, reason string, values ...any) *syntaxError {
	return &syntaxError{Problem: notyaml.Problem{Line: max(line, 1), Column: max(column, 1), Reason: fmt.Sprintf(reason, values...), Instead: instead}}
}

// parse reads the documents of a file. With an error, it also returns the documents before it.
func parse(name string, data []byte) (documents []*tree.Node, err *syntaxError) {
	defer func() {
		if p := recover(); p != nil {
			var known bool
			if err, known = p.(*syntaxError); !known { // the library is a release candidate
				err = problem(1, 1, "", "the file is not valid YAML")
			}
		}
	}()
	if len(data) > MaxSize {
		return nil, problem(1, 1, "", "the file is larger than %d MiB", MaxSize>>20)
	}
	decoder, lines := yaml.NewDecoder(bytes.NewReader(data)), bytes.Split(data, []byte("\n"))
	for {
		var document yaml.Node
		if err := decoder.Decode(&document); errors.Is(err, io.EOF) {
			return documents, nil
		} else if err != nil {
			if template := unrendered(name, data); template != nil {
				return documents, template
			}
			return documents, &syntaxError{Problem: notyaml.Explain(err, data)}
		}
		p := &parser{file: name, data: data, lines: lines, anchors: make(map[*yaml.Node]*tree.Node)}
		for _, y := range document.Content {
			if n := p.read(y, 0); n.Exists() {
				documents = append(documents, n)
			}
		}
	}
}

// parser converts the nodes of the YAML library. It replaces aliases and merge keys with their values.
type parser struct {
	file    string
	data    []byte
	lines   [][]byte
	anchors map[*yaml.Node]*tree.Node // those read so far
}

// fail ends parse with an error.
func (p *parser) fail(at *yaml.Node, reason string, values ...any) {
	panic(problem(at.Line, at.Column, "", reason, values...))
}

// misread ends parse at something that is YAML, but not what was meant. It prefers the cause to the symptom.
func (p *parser) misread(at *yaml.Node, symptom string) {
	if template := unrendered(p.file, p.data); template != nil {
		panic(template)
	}
	if usual := notyaml.Find(p.data, max(at.Line, 1)); usual != nil {
		panic(&syntaxError{Problem: *usual})
	}
	p.fail(at, "%s", symptom)
}

func (p *parser) read(y *yaml.Node, depth int) *tree.Node {
	if y.Kind == yaml.AliasNode {
		if p.anchors[y.Alias] == nil {
			p.fail(y, "a YAML anchor refers to itself")
		}
		alias := *p.anchors[y.Alias]
		alias.Anchored = false
		return &alias
	}
	if depth > maxDepth {
		p.fail(y, "the document is nested more than %d levels deep", maxDepth)
	}
	isPlain := y.Kind == yaml.ScalarNode && y.Style == 0
	if isPlain && strings.ContainsFunc(y.Value, func(r rune) bool { return r > unicode.MaxASCII }) && oddSpaces().MatchString(y.Value) {
		p.misread(y, notyaml.UnicodeSpace)
	}
	place := tree.Place{File: p.file, Line: max(y.Line, 1), Column: max(y.Column, 1)}
	if y.Style&(yaml.LiteralStyle|yaml.FoldedStyle) != 0 { // the text begins on the next line
		place.Line, place.Column = place.Line+1, 1
		if place.Line <= len(p.lines) {
			text := p.lines[place.Line-1]
			place.Column += len(text) - len(bytes.TrimLeft(text, " "))
		}
	}
	n := &tree.Node{Place: place, Kind: y.Kind, Tag: y.ShortTag(), Style: y.Style, Value: y.Value, Size: 1}
	if y.Kind == yaml.MappingNode {
		p.readMapping(n, y, depth)
	} else {
		for _, item := range y.Content {
			n.Below = append(n.Below, p.read(item, depth+1))
		}
	}
	n.Size += len(n.Keys)
	for _, b := range n.Below {
		n.Size += b.Size
		n.Anchored = n.Anchored || b.Anchored
	}
	if n.Size > maxNodes {
		p.fail(y, "the document has more than %d values", maxNodes)
	}
	if y.Anchor != "" {
		n.Anchored = true
		p.anchors[y] = n
	}
	return n
}

func (p *parser) readMapping(n *tree.Node, y *yaml.Node, depth int) {
	if len(y.Content) > 2*maxKeys {
		p.fail(y, "the mapping has more than %d keys", maxKeys)
	}
	seen := make(map[string]*tree.Node)
	var merged []*tree.Node
	for i := 0; i+1 < len(y.Content); i += 2 {
		key, value := p.read(y.Content[i], depth+1), p.read(y.Content[i+1], depth+1)
		switch {
		case key.Kind != yaml.ScalarNode: // such as {{ vip }}
			p.misread(y.Content[i], "a key must be a string, not a mapping or list")
		case key.Tag == "!!merge":
			merged = append(merged, value.All()...)
			continue
		case depth == 0 && key.Value == "apiVersion" && value.Value == "v1alpha1" && (seen["apiVersion"] != nil || seen["machine"] != nil || seen["cluster"] != nil):
			panic(problem(key.Line, key.Column, "---\napiVersion: v1alpha1", "missing --- separator before this document"))
		case seen[key.Value] != nil:
			p.fail(y.Content[i], "duplicate key %s (first defined on line %d)", key.Value, seen[key.Value].Line)
		}
		seen[key.Value] = key
		n.Put(key, value)
	}
	for _, from := range merged {
		for key, value := range from.Pairs() {
			if key != nil && seen[key.Value] == nil {
				seen[key.Value] = key
				n.Put(key, value)
			}
		}
	}
}
