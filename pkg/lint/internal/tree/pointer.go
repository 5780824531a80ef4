package tree

import (
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"
)

// Pointer splits a JSON pointer, the path of a JSON patch, into keys.
func Pointer(path string) []string {
	keys := strings.Split(strings.TrimPrefix(path, "/"), "/")
	for i, key := range keys {
		keys[i] = strings.NewReplacer("~1", "/", "~0", "~").Replace(key)
	}
	return keys
}

// item returns the index of an item to which a key of a JSON pointer leads, or -1. Talos counts negative numbers from
// the end. An item to add can be at the end, which is also "-".
func item(key string, length int, add bool) int {
	if add && key == "-" {
		return length
	}
	if add {
		length++
	}
	i, err := strconv.Atoi(key)
	if i < 0 {
		i += length
	}
	if err != nil || i < 0 || i >= length {
		return -1
	}
	return i
}

// To returns the value to which a JSON pointer leads, or nil.
func (n *Node) To(path []string) *Node {
	for _, key := range path {
		items := n.Items()
		if items == nil {
			n = n.Get(key)
			continue
		}
		i := item(key, len(items), false)
		if i < 0 {
			return nil
		}
		n = items[i]
	}
	return n
}

// With returns n with another value at a JSON pointer; nil removes it. It adds what is missing on the way, and replaces
// a scalar there. A missing item on the way is the last one, or else a new one. replace overwrites an item instead of
// inserting before it.
func (n *Node) With(path []string, at, value *Node, replace bool) *Node {
	if len(path) == 0 {
		return value
	}
	key, rest := path[0], path[1:]
	if !n.Exists() || n.Kind == yaml.ScalarNode {
		n = Mapping(value.Or(at))
		if strings.Trim(key, "-0123456789") == "" {
			n = Sequence(value.Or(at))
		}
	}
	if n.Kind == yaml.MappingNode {
		m := n.Bare()
		for other, beside := range n.Pairs() {
			if other.Value != key {
				m.Put(other, beside)
			}
		}
		if value = n.Get(key).With(rest, at, value, replace); value != nil {
			m.Put(Scalar(at, key), value)
		}
		return m
	}
	list := Sequence(value.Or(at), slices.Clone(n.Below)...)
	i := item(key, len(list.Below), len(rest) == 0 && !replace)
	if i < 0 {
		i = len(list.Below)
	}
	if len(rest) > 0 && len(list.Below) > 0 {
		i = min(i, len(list.Below)-1)
		value, replace = list.Below[i].With(rest, at, value, replace), true
	} else {
		value = (*Node)(nil).With(rest, at, value, replace)
	}
	if replace && i < len(list.Below) {
		list.Below = slices.Delete(list.Below, i, i+1)
	}
	if value != nil {
		list.Below = slices.Insert(list.Below, i, value)
	}
	return list
}

// Allows reports whether an operation of a JSON patch can be applied to a path. Talos's replace a missing key, but not a
// missing item.
func (n *Node) Allows(operation string, keys []string) bool {
	parent, key := n.To(keys[:len(keys)-1]), keys[len(keys)-1]
	isMapping := parent != nil && parent.Kind == yaml.MappingNode
	isList := parent != nil && parent.Kind == yaml.SequenceNode
	switch {
	case operation == "add" && isList:
		return item(key, len(parent.Below), true) >= 0
	case operation == "add" || operation == "replace" && !isList:
		return isMapping
	}
	return n.To(keys) != nil
}
