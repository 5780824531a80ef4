package tree

import (
	"slices"

	"go.yaml.in/yaml/v4"
)

// HasSameKindAndName reports whether both documents have the same kind and name, so that one patches the other.
func (n *Node) HasSameKindAndName(other *Node) bool {
	return n.DocumentKind() == other.DocumentKind() && n.TextAt("name") == other.TextAt("name")
}

// IsDeleteDirective reports whether n is a mapping that contains $patch: delete.
func (n *Node) IsDeleteDirective() bool { return n.TextAt("$patch") == "delete" }

// WithoutDeletes returns d without its $patch: delete entries. It is used for a document that has no base to
// patch.
func WithoutDeletes(d *Node) *Node { return Merge("", nil, d, func(*Node) {}) }

// These tables mirror the merge rules of Talos (see the Merge methods and merge:"replace" tags in
// pkg/machinery/config/types). For a list in mergeKeysByList, a patch item modifies the existing item that
// has the same value for one of the keys. A list in replacedLists is replaced. Other lists are appended to.
var (
	mergeKeysByList = map[string][]string{
		"interfaces": {"interface", "deviceSelector"}, "vlans": {"vlanId"}, "admissionControl": {"name"}, "configFiles": {"mountPath"},
	}
	replacedLists = []string{"podSubnets", "serviceSubnets", "auditPolicy"}
)

// Merge returns the result of applying the strategic merge patch b to a, which may be nil. key is the mapping key of both
// values. Merge calls missing for each delete directive in b that has no target.
func Merge(key string, a, b *Node, missing func(*Node)) *Node {
	isEmpty := !b.Exists() || (b.Kind == yaml.ScalarNode && b.Value == "") // an empty patch changes nothing
	switch {
	case a.Exists() && (isEmpty || (b.Kind == yaml.ScalarNode && a.Value == b.Value)):
		return a
	case b.Kind == yaml.ScalarNode || slices.Contains(replacedLists, key):
		return b
	}
	m := b.EmptyCopy()
	if a.Exists() && a.Kind == b.Kind {
		m = a.EmptyCopy()
		m.AppendAll(a)
	}
	if b.Kind == yaml.SequenceNode {
		m.mergeItems(mergeKeysByList[key], b.Children, missing)
		return m
	}
	return m.mergeKeys(key, b, a == nil, missing)
}

func (n *Node) mergeKeys(key string, patch *Node, isNew bool, missing func(*Node)) *Node {
	for name, change := range patch.Pairs() {
		at := n.Index(name.Value)
		switch {
		case change.IsDeleteDirective() && at < 0:
			if isNew { // Talos allows deleting a nonexistent key from an existing mapping
				missing(change)
			}
		case change.IsDeleteDirective():
			n = n.WithoutKey(name.Value)
		case at < 0:
			n.Append(name, Merge(name.Value, nil, change, missing))
		case key == "extraArgs":
			n.Children[at] = change
		default:
			n.Children[at] = Merge(name.Value, n.Children[at], change, missing)
		}
	}
	return n
}

func (n *Node) mergeItems(keys []string, changes []*Node, missing func(*Node)) {
	for _, change := range changes {
		at := n.findPatchTarget(change, keys)
		switch {
		case change.IsDeleteDirective() && at < 0:
			missing(change)
		case change.IsDeleteDirective():
			n.Children = slices.Delete(n.Children, at, at+1)
		case at < 0:
			n.Children = append(n.Children, Merge("", nil, change, missing))
		default:
			n.Children[at] = Merge("", n.Children[at], change, missing)
		}
	}
}

// findPatchTarget returns the index of the list item that a patch item modifies, or -1. Talos matches on the
// first of keys that the patch item has. A delete directive matches on its first key other than $patch, which
// must have a scalar value.
func (n *Node) findPatchTarget(change *Node, keys []string) int {
	if change.IsDeleteDirective() {
		rest := change.WithoutKey("$patch")
		if len(rest.Keys) == 0 || rest.Children[0].Kind != yaml.ScalarNode {
			return -1
		}
		keys = []string{rest.Keys[0].Value}
	}
	for _, key := range keys {
		if value := change.Get(key); value.Exists() {
			return slices.IndexFunc(n.Children, func(item *Node) bool { return value.Equal(item.Get(key)) })
		}
	}
	return -1
}
