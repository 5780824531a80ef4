// Package tree represents YAML values with their source positions and applies Talos patches to them.
package tree

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"iter"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/vipctl/vipctl/internal/util/text"
)

// Position is the location of a value in a file.
type Position struct {
	File         string
	Line, Column int
}

// Node is a YAML value with its position. A nil *Node represents a missing value, and accessors such as Get,
// Text and Items accept it.
type Node struct {
	Position
	Kind  yaml.Kind // a scalar, a sequence or a mapping
	Tag   string
	Style yaml.Style
	Value string // set for scalars only
	// StandIn replaces an unknown value, such as a variable, when the node is passed to the Talos loader.
	StandIn string
	// Anchored is true if the value or one of its descendants defines a YAML anchor.
	Anchored bool
	Keys     []*Node // set for mappings only
	Children []*Node // the values of a mapping, or the items of a sequence
}

// Null is the YAML null value.
var Null = &Node{Kind: yaml.ScalarNode, Tag: "!!null", Value: "null"}

// Scalar returns a string node with the position of at.
func Scalar(at *Node, text string) *Node {
	return &Node{Position: at.Position, Kind: yaml.ScalarNode, Tag: "!!str", Value: text}
}

// Mapping returns a mapping with the position of at. pairs alternates between string keys and *Node values.
// Pairs with a nil value are omitted.
func Mapping(at *Node, pairs ...any) *Node {
	m := &Node{Position: at.Position, Kind: yaml.MappingNode, Tag: "!!map"}
	for i := 0; i+1 < len(pairs); i += 2 {
		key, _ := pairs[i].(string)
		if value, _ := pairs[i+1].(*Node); value != nil {
			m.Append(Scalar(value, key), value)
		}
	}
	return m
}

// Sequence returns a sequence of items with the position of at.
func Sequence(at *Node, items ...*Node) *Node {
	return &Node{Position: at.Position, Kind: yaml.SequenceNode, Tag: "!!seq", Children: items}
}

// Pairs yields the keys and values of a mapping, or the items of a sequence with a nil key.
func (n *Node) Pairs() iter.Seq2[*Node, *Node] {
	return func(yield func(key, value *Node) bool) {
		for i, value := range n.Or(Null).Children {
			var key *Node
			if n.Kind == yaml.MappingNode {
				key = n.Keys[i]
			}
			if !yield(key, value) {
				return
			}
		}
	}
}

// Append appends a key and its value to a mapping, or an item with a nil key to a sequence.
func (n *Node) Append(key, value *Node) {
	if key != nil {
		n.Keys = append(n.Keys, key)
	}
	n.Children = append(n.Children, value)
}

// AppendAll appends the entries of another mapping or sequence to n.
func (n *Node) AppendAll(other *Node) {
	n.Keys, n.Children = append(n.Keys, other.Keys...), append(n.Children, other.Children...)
}

// EmptyCopy returns a node with the position, kind, tag and style of n but without content.
func (n *Node) EmptyCopy() *Node {
	return &Node{Position: n.Position, Kind: n.Kind, Tag: n.Tag, Style: n.Style}
}

// Index returns the index of a key in a mapping, or -1.
func (n *Node) Index(key string) int {
	if n == nil {
		return -1
	}
	return slices.IndexFunc(n.Keys, func(k *Node) bool { return k.Value == key })
}

// Get returns the value at a path of mapping keys, or nil.
func (n *Node) Get(path ...string) *Node {
	for _, key := range path {
		at := n.Index(key)
		if at < 0 {
			return nil
		}
		n = n.Children[at]
	}
	return n
}

// Has reports whether a path of mapping keys leads to a value other than null.
func (n *Node) Has(path ...string) bool { return n.Get(path...).Exists() }

// TextAt returns the Text of the value at a path of mapping keys, or "".
func (n *Node) TextAt(path ...string) string { return n.Get(path...).Text() }

// DocumentKind returns the kind of a document. It is "" for the legacy v1alpha1 document.
func (n *Node) DocumentKind() string { return n.TextAt("kind") }

// Items returns the items of a sequence.
func (n *Node) Items() []*Node {
	if n == nil || n.Kind != yaml.SequenceNode {
		return nil
	}
	return n.Children
}

// Values returns the values of a mapping.
func (n *Node) Values() []*Node {
	if n == nil || n.Kind != yaml.MappingNode {
		return nil
	}
	return n.Children
}

// AsList returns the items of a sequence. Any other non-null value is returned as a one-item list.
func (n *Node) AsList() []*Node {
	if n.Items() == nil && n.Exists() {
		return []*Node{n}
	}
	return n.Items()
}

// Text is RawText with each newline written as \n, so that a value cannot add lines to a suggestion that repeats it.
func (n *Node) Text() string { return strings.ReplaceAll(n.RawText(), "\n", `\n`) }

// RawText returns the value of a scalar, or "" for null and for any other kind of node. It is for values that may span
// lines, such as expressions and embedded files.
func (n *Node) RawText() string {
	if n == nil || n.Kind != yaml.ScalarNode || n.Tag == "!!null" {
		return ""
	}
	return strings.TrimSpace(n.Value)
}

// KnownText is like Text but returns "" if the value contains a placeholder.
func (n *Node) KnownText() string {
	if n.HasPlaceholder() {
		return ""
	}
	return n.Text()
}

// EqualsBool reports whether n decodes to the given boolean. As in Talos, yes and True mean true. A missing or
// unknown value is neither true nor false.
func (n *Node) EqualsBool(value bool) bool {
	var is bool
	return n.KnownText() != "" && n.toYAML(true).Decode(&is) == nil && is == value
}

// Exists reports whether n is present and not null.
func (n *Node) Exists() bool { return n != nil && n.Tag != "!!null" }

// Or returns n if it exists, and other otherwise.
func (n *Node) Or(other *Node) *Node {
	if n.Exists() {
		return n
	}
	return other
}

// Walk calls do for n and all its descendants, including keys. A node that aliases share is visited once.
func (n *Node) Walk(do func(*Node)) { n.walk(do, make(map[*Node]bool)) }

func (n *Node) walk(do func(*Node), seen map[*Node]bool) {
	if seen[n] {
		return
	}
	seen[n] = true
	do(n)
	for _, key := range n.Keys {
		key.walk(do, seen)
	}
	for _, b := range n.Children {
		b.walk(do, seen)
	}
}

// Scalars returns all scalars in n, without keys.
func (n *Node) Scalars() []*Node {
	if n != nil && n.Kind == yaml.ScalarNode {
		return []*Node{n}
	}
	return AllScalars(n.Or(Null).Children)
}

// AllScalars returns the scalars in all the nodes.
func AllScalars(nodes []*Node) (list []*Node) {
	for _, n := range nodes {
		list = append(list, n.Scalars()...)
	}
	return list
}

// Equal reports whether two nodes have the same value, regardless of formatting. A variable equals only the
// same variable.
func (n *Node) Equal(other *Node) bool {
	if !n.Exists() || !other.Exists() {
		return n.Exists() == other.Exists()
	}
	if n.Tag == "!!str" && other.Tag == "!!str" { // fast path for the common case
		return n.Value == other.Value
	}
	var a, b any
	_, _ = n.toYAML(false).Decode(&a), other.toYAML(false).Decode(&b)
	return reflect.DeepEqual(a, b)
}

// toYAML converts n to a node of the YAML library, optionally with stand-ins for unknown values. It uses block style,
// because the library encodes an empty value in flow style as a string.
func (n *Node) toYAML(standIns bool) *yaml.Node {
	y := &yaml.Node{Kind: n.Kind, Tag: n.Tag, Style: n.Style &^ yaml.FlowStyle, Value: n.Value}
	if standIns {
		y.Value = cmp.Or(n.StandIn, n.Value)
	}
	for key, value := range n.Pairs() {
		if key != nil {
			y.Content = append(y.Content, key.toYAML(standIns))
		}
		y.Content = append(y.Content, value.toYAML(standIns))
	}
	return y
}

// Encode returns the documents as YAML, or nil if they cannot be encoded.
func Encode(documents ...*Node) []byte {
	var text bytes.Buffer
	encoder := yaml.NewEncoder(&text)
	encoder.SetIndent(2)
	for _, d := range documents {
		if encoder.Encode(d.toYAML(true)) != nil {
			return nil
		}
	}
	return text.Bytes()
}

// CheckDecodesAs decodes n as a value of type t, as Talos does. It ignores unknown keys.
func (n *Node) CheckDecodesAs(t reflect.Type) error {
	if t == reflect.TypeFor[[]byte]() && n.Exists() { // a certificate or key in Base64
		if _, err := base64.StdEncoding.DecodeString(cmp.Or(n.StandIn, n.Value)); err != nil {
			return err
		}
		t = reflect.TypeFor[string]()
	}
	return n.toYAML(true).Decode(reflect.New(t).Interface())
}

// placeholderPattern matches text that a tool or a user replaces before Talos reads the value: variables,
// template expressions, names such as REPLACE_WITH_MAC, SOPS ciphertext, secret store references, and
// asterisks that mask a secret.
var placeholderPattern = text.LazyRegexp(`\$\{[^\s"']*\}|\$\([^\s"']*\)|\$\w+|(?:\{\{|\$\{|#\{)[^\n]*?\}+|<[^<>=\s][^<>\n]*>|ENC\[[^\n]*?\]|` +
	`%\w+%|@\w+@|__\w+__|!!\w+!!|\b[A-Z][A-Z0-9]*(?:_[A-Z0-9]+)+\b|(?:op://|azkv://|ref\+|vault:)[^\s"']+|\*{3,}\w*\**`)

// placeholderMarkers holds characters of which every match of placeholderPattern contains one. Searching for them is much
// faster than running the pattern.
const placeholderMarkers = "${<%@_!*[:+"

// ReplacePlaceholders replaces every placeholder in text.
func ReplacePlaceholders(text, with string) string {
	return placeholderPattern().ReplaceAllString(text, with)
}

// ContainsPlaceholder reports whether text contains a placeholder, such as a variable.
func ContainsPlaceholder(text string) bool {
	return strings.ContainsAny(text, placeholderMarkers) && placeholderPattern().MatchString(text)
}

// HasPlaceholder reports whether n is a scalar that contains a placeholder, so that its value is unknown.
func (n *Node) HasPlaceholder() bool { return ContainsPlaceholder(n.Text()) }
