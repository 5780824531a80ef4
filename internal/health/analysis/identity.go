package analysis

import (
	"cmp"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// FindSameNode returns the node of a later snapshot, or nil. The hostname and the address can change, and an unreachable node
// may have no ID.
func FindSameNode(later *cluster.Snapshot, was *cluster.Node) *cluster.Node {
	return cmp.Or(
		FindFirst(later.Each(), func(n *cluster.Node) bool { return was.ID != "" && n.ID == was.ID }),
		FindFirst(later.Each(), func(n *cluster.Node) bool { return n.At() == was.At() }),
		later.Node(was.Name),
	)
}
