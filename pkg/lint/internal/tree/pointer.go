package tree

import (
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"
)

// SplitPointer splits a JSON pointer, such as the path of a JSON patch operation, into unescaped keys.
func SplitPointer(path string) []string {
	keys := strings.Split(strings.TrimPrefix(path, "/"), "/")
	for i, key := range keys {
		keys[i] = strings.NewReplacer("~1", "/", "~0", "~").Replace(key)
	}
	return keys
}

// parseIndex converts a JSON pointer key to a list index, or returns -1 if the key is invalid. As in Talos, a
// negative index counts from the end. If add is true, the position after the last item is also valid and can
// be written as "-".
func parseIndex(key string, length int, add bool) int {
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

// ResolvePointer returns the value at a JSON pointer, or nil.
func (n *Node) ResolvePointer(path []string) *Node {
	for _, key := range path {
		items := n.Items()
		if items == nil {
			n = n.Get(key)
			continue
		}
		i := parseIndex(key, len(items), false)
		if i < 0 {
			return nil
		}
		n = items[i]
	}
	return n
}

// WithValueAt returns a copy of n with value stored at a JSON pointer. A nil value removes the entry. Missing
// parents are created, and a scalar parent is replaced. An out-of-range index in a parent list selects the
// last item, or a new item if the list is empty. If replace is true, a list item is overwritten rather than
// inserted.
func (n *Node) WithValueAt(path []string, at, value *Node, replace bool) *Node {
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
		m := n.WithoutKey(key)
		if value = n.Get(key).WithValueAt(rest, at, value, replace); value != nil {
			m.Append(Scalar(at, key), value)
		}
		return m
	}
	list := Sequence(value.Or(at), slices.Clone(n.Children)...)
	i := parseIndex(key, len(list.Children), len(rest) == 0 && !replace)
	if i < 0 {
		i = len(list.Children)
	}
	if len(rest) > 0 && len(list.Children) > 0 {
		i = min(i, len(list.Children)-1)
		value, replace = list.Children[i].WithValueAt(rest, at, value, replace), true
	} else {
		value = (*Node)(nil).WithValueAt(rest, at, value, replace)
	}
	if replace && i < len(list.Children) {
		list.Children = slices.Delete(list.Children, i, i+1)
	}
	if value != nil {
		list.Children = slices.Insert(list.Children, i, value)
	}
	return list
}

// CanApply reports whether a JSON patch operation can be applied at a path. Talos allows replacing a missing
// mapping key but not a missing list item.
func (n *Node) CanApply(operation string, keys []string) bool {
	parent, key := n.ResolvePointer(keys[:len(keys)-1]), keys[len(keys)-1]
	isMapping := parent != nil && parent.Kind == yaml.MappingNode
	isList := parent != nil && parent.Kind == yaml.SequenceNode
	switch {
	case operation == "add" && isList:
		return parseIndex(key, len(parent.Children), true) >= 0
	case operation == "add" || (operation == "replace" && !isList):
		return isMapping
	}
	return n.ResolvePointer(keys) != nil
}
