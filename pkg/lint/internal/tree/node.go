// Package tree has the values of YAML files with their places, and changes them as Talos's patches do.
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

// Place is where a value is written.
type Place struct {
	File         string
	Line, Column int
}

// Node is a value with its place. A missing value is nil, on which all methods that read work.
type Node struct {
	Place
	Kind  yaml.Kind // a scalar, a sequence or a mapping
	Tag   string
	Style yaml.Style
	Value string // of a scalar
	// StandIn is what Talos's loader gets instead of a value that is unknown here.
	StandIn string
	// Anchored means that the value has an anchor, or contains one.
	Anchored bool
	Keys     []*Node // of a mapping
	Below    []*Node // the values of a mapping, or the items of a sequence
	Size     int     // the number of nodes in it, including itself
}

// Null is an empty value.
var Null = &Node{Kind: yaml.ScalarNode, Tag: "!!null", Value: "null"}

// Scalar returns a string in the place of another value.
func Scalar(at *Node, text string) *Node {
	return &Node{Place: at.Place, Kind: yaml.ScalarNode, Tag: "!!str", Value: text}
}

// Mapping returns a mapping of keys to values. It skips nil values.
func Mapping(at *Node, pairs ...any) *Node {
	m := &Node{Place: at.Place, Kind: yaml.MappingNode, Tag: "!!map"}
	for i := 0; i+1 < len(pairs); i += 2 {
		key, _ := pairs[i].(string)
		if value, _ := pairs[i+1].(*Node); value != nil {
			m.Put(Scalar(value, key), value)
		}
	}
	return m
}

// Sequence returns a sequence of items.
func Sequence(at *Node, items ...*Node) *Node {
	return &Node{Place: at.Place, Kind: yaml.SequenceNode, Tag: "!!seq", Below: items}
}

// Pairs yields the keys and values of a mapping, or the items of a sequence with a nil key.
func (n *Node) Pairs() iter.Seq2[*Node, *Node] {
	return func(yield func(key, value *Node) bool) {
		for i, value := range n.Below {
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

// Put appends a key and its value to a mapping, or an item with a nil key to a sequence.
func (n *Node) Put(key, value *Node) {
	if key != nil {
		n.Keys = append(n.Keys, key)
	}
	n.Below = append(n.Below, value)
}

// Add appends what is in another mapping or sequence.
func (n *Node) Add(other *Node) {
	n.Keys, n.Below = append(n.Keys, other.Keys...), append(n.Below, other.Below...)
}

// Bare returns an empty mapping or sequence in the place of n.
func (n *Node) Bare() *Node {
	return &Node{Place: n.Place, Kind: n.Kind, Tag: n.Tag, Style: n.Style}
}

// Without returns a mapping without one of its keys.
func (n *Node) Without(at int) *Node {
	rest := n.Bare()
	rest.Keys, rest.Below = slices.Concat(n.Keys[:at], n.Keys[at+1:]), slices.Concat(n.Below[:at], n.Below[at+1:])
	return rest
}

// Index returns the index of a key in a mapping, or -1.
func (n *Node) Index(key string) int {
	if n == nil {
		return -1
	}
	return slices.IndexFunc(n.Keys, func(k *Node) bool { return k.Value == key })
}

// Get returns the value to which a path of keys leads, or nil.
func (n *Node) Get(path ...string) *Node {
	for _, key := range path {
		at := n.Index(key)
		if at < 0 {
			return nil
		}
		n = n.Below[at]
	}
	return n
}

// Items returns the items of a sequence.
func (n *Node) Items() []*Node {
	if n == nil || n.Kind != yaml.SequenceNode {
		return nil
	}
	return n.Below
}

// Values returns the values of a mapping.
func (n *Node) Values() []*Node {
	if n == nil || n.Kind != yaml.MappingNode {
		return nil
	}
	return n.Below
}

// All returns the items of a sequence, or any other value as the only item.
func (n *Node) All() []*Node {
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

// KnownText is Text, or "" if part of it is unknown.
func (n *Node) KnownText() string {
	if n.Unknown() {
		return ""
	}
	return n.Text()
}

// Is reports whether n is true, or false, as Talos reads it: yes and True are true. A missing or unknown value is
// neither.
func (n *Node) Is(value bool) bool {
	var is bool
	return n.KnownText() != "" && n.yaml().Decode(&is) == nil && is == value
}

// Exists reports whether there is a value that is not null.
func (n *Node) Exists() bool { return n != nil && n.Tag != "!!null" }

// Or returns n if it exists, else another value.
func (n *Node) Or(other *Node) *Node {
	if n.Exists() {
		return n
	}
	return other
}

// Each calls a function for n and everything in it, including keys. A node that an alias repeats gets one call.
func (n *Node) Each(do func(*Node)) { n.each(do, make(map[*Node]bool)) }

func (n *Node) each(do func(*Node), seen map[*Node]bool) {
	if seen[n] {
		return
	}
	seen[n] = true
	do(n)
	for _, key := range n.Keys {
		key.each(do, seen)
	}
	for _, b := range n.Below {
		b.each(do, seen)
	}
}

// Scalars returns all scalars in n, without keys.
func (n *Node) Scalars() (list []*Node) {
	if n.Kind == yaml.ScalarNode {
		return []*Node{n}
	}
	for _, b := range n.Below {
		list = append(list, b.Scalars()...)
	}
	return list
}

// Equal compares values, not how they are written. An unknown value only equals the same variable.
func (n *Node) Equal(other *Node) bool {
	if !n.Exists() || !other.Exists() {
		return n.Exists() == other.Exists()
	}
	if n.Tag == "!!str" && other.Tag == "!!str" { // the usual case, without the work
		return n.Value == other.Value
	}
	var a, b any
	_, _ = n.convert(false).Decode(&a), other.convert(false).Decode(&b)
	return reflect.DeepEqual(a, b)
}

// yaml converts n to a node of the YAML library, with stand-ins.
func (n *Node) yaml() *yaml.Node { return n.convert(true) }

func (n *Node) convert(standIns bool) *yaml.Node {
	y := &yaml.Node{Kind: n.Kind, Tag: n.Tag, Style: n.Style, Value: n.Value}
	if standIns {
		y.Value = cmp.Or(n.StandIn, n.Value)
	}
	for key, value := range n.Pairs() {
		if key != nil {
			y.Content = append(y.Content, key.convert(standIns))
		}
		y.Content = append(y.Content, value.convert(standIns))
	}
	return y
}

// Encode writes documents as YAML.
func Encode(documents ...*Node) []byte {
	var text bytes.Buffer
	encoder := yaml.NewEncoder(&text)
	encoder.SetIndent(2)
	for _, d := range documents {
		if encoder.Encode(d.yaml()) != nil {
			return nil
		}
	}
	return text.Bytes()
}

// Decode decodes n as a value of type t, as Talos does. It ignores unknown keys.
func (n *Node) Decode(t reflect.Type) error {
	if t == reflect.TypeFor[[]byte]() && n.Exists() { // a certificate or key in Base64
		if _, err := base64.StdEncoding.DecodeString(cmp.Or(n.StandIn, n.Value)); err != nil {
			return err
		}
		t = reflect.TypeFor[string]()
	}
	return n.yaml().Decode(reflect.New(t).Interface())
}

// filledIn matches what another tool or a person replaces before Talos reads the value: variables, templates, names such as
// REPLACE_WITH_MAC, values that SOPS has encrypted, references to secret stores, and asterisks for a secret.
var filledIn = text.Pattern(`\$\{[^\s"']*\}|\$\([^\s"']*\)|\$\w+|(?:\{\{|\$\{|#\{)[^\n]*?\}+|<[^<>=\s][^<>\n]*>|ENC\[[^\n]*?\]|%\w+%|@\w+@|__\w+__|!!\w+!!|\b[A-Z][A-Z0-9]*(?:_[A-Z0-9]+)+\b|(?:op://|azkv://|ref\+|vault:)[^\s"']+|\*{3,}\w*\**`)

// FillIn replaces the unknown parts of a text.
func FillIn(text, with string) string { return filledIn().ReplaceAllString(text, with) }

// HasUnknown reports whether part of a text is unknown.
func HasUnknown(text string) bool { return filledIn().MatchString(text) }

// Unknown reports whether part of a scalar's value is unknown.
func (n *Node) Unknown() bool { return HasUnknown(n.Text()) }
