package tree

import "slices"

// WithChild returns a copy of a mapping or sequence in which value replaces the child at the given index. A nil value
// removes the child.
func (n *Node) WithChild(at int, value *Node) *Node {
	edited := n.EmptyCopy()
	edited.AppendAll(n)
	if value != nil {
		edited.Children[at] = value
		return edited
	}
	edited.Children = slices.Delete(edited.Children, at, at+1)
	if len(edited.Keys) > 0 {
		edited.Keys = slices.Delete(edited.Keys, at, at+1)
	}
	return edited
}

// WithoutKey returns a copy of a mapping without the entry for a key.
func (n *Node) WithoutKey(name string) *Node {
	kept := n.EmptyCopy()
	for key, value := range n.Pairs() {
		if key.Value != name {
			kept.Append(key, value)
		}
	}
	return kept
}
