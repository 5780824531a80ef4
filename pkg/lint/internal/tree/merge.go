package tree

import (
	"slices"

	"go.yaml.in/yaml/v4"
)

// SameDocument reports whether both documents have the same kind and name, so that one patches the other.
func (n *Node) SameDocument(other *Node) bool {
	return n.Get("kind").Text() == other.Get("kind").Text() && n.Get("name").Text() == other.Get("name").Text()
}

// Deletes reports whether n is a patch that deletes the value in its place.
func (n *Node) Deletes() bool { return n.Get("$patch").Text() == "delete" }

// WithoutDeletes drops the $patch: delete entries of a document that patches nothing.
func WithoutDeletes(d *Node) *Node { return Merged("", nil, d, func(*Node) {}) }

// How Talos merges lists and mappings (Merge, and merge:"replace", in config/types of its pkg/machinery). In some
// lists, an item of the patch changes the item that has the same value for one of these keys. Other lists are
// appended to or replaced.
var (
	mergedBy      = map[string][]string{"interfaces": {"interface", "deviceSelector"}, "vlans": {"vlanId"}, "admissionControl": {"name"}, "configFiles": {"mountPath"}}
	replacedLists = []string{"podSubnets", "serviceSubnets", "auditPolicy"}
)

// Merged applies the patch b to a, which is nil if there is nothing yet. Both are the value of key. missing is called
// with each delete in b that finds nothing to delete.
func Merged(key string, a, b *Node, missing func(*Node)) *Node {
	isEmpty := !b.Exists() || b.Kind == yaml.ScalarNode && b.Value == "" // which changes nothing
	switch {
	case a.Exists() && (isEmpty || b.Kind == yaml.ScalarNode && a.Value == b.Value):
		return a
	case b.Kind == yaml.ScalarNode || slices.Contains(replacedLists, key):
		return b
	}
	m := b.Bare()
	if a.Exists() && a.Kind == b.Kind {
		m = a.Bare()
		m.Add(a)
	}
	if b.Kind == yaml.SequenceNode {
		m.mergeItems(mergedBy[key], b.Below, missing)
		return m
	}
	return m.mergeKeys(key, b, a == nil, missing)
}

func (n *Node) mergeKeys(key string, patch *Node, isNew bool, missing func(*Node)) *Node {
	for name, change := range patch.Pairs() {
		at := n.Index(name.Value)
		switch {
		case change.Deletes() && at < 0:
			if isNew { // else Talos accepts it
				missing(change)
			}
		case change.Deletes():
			n = n.Without(at)
		case at < 0:
			n.Put(name, Merged(name.Value, nil, change, missing))
		case key == "extraArgs":
			n.Below[at] = change
		default:
			n.Below[at] = Merged(name.Value, n.Below[at], change, missing)
		}
	}
	return n
}

func (n *Node) mergeItems(keys []string, changes []*Node, missing func(*Node)) {
	for _, change := range changes {
		at := n.itemFor(change, keys)
		switch {
		case change.Deletes() && at < 0:
			missing(change)
		case change.Deletes():
			n.Below = slices.Delete(n.Below, at, at+1)
		case at < 0:
			n.Below = append(n.Below, Merged("", nil, change, missing))
		default:
			n.Below[at] = Merged("", n.Below[at], change, missing)
		}
	}
}

// itemFor returns the index of the item that a patch changes, or -1. Talos compares the first of the keys that the patch
// has; for a delete, that is its first key besides $patch, whose value must be a scalar.
func (n *Node) itemFor(change *Node, keys []string) int {
	if change.Deletes() {
		rest := change.Without(change.Index("$patch"))
		if len(rest.Keys) == 0 || rest.Below[0].Kind != yaml.ScalarNode {
			return -1
		}
		keys = []string{rest.Keys[0].Value}
	}
	for _, key := range keys {
		if value := change.Get(key); value.Exists() {
			return slices.IndexFunc(n.Below, func(item *Node) bool { return value.Equal(item.Get(key)) })
		}
	}
	return -1
}
