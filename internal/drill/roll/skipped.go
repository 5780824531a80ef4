package roll

import (
	"slices"

	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// A roll accounts for every node that the user has selected. Each node is done, remains, or is skipped for a stated reason.

// The reasons complete a sentence whose subject is the node.
const (
	reasonRetired = "was unreachable and not an etcd member. If it rejoins the cluster, it needs a roll of its own"
	reasonRemoved = "is no longer in the cluster"
	reasonJoined  = "joined the cluster after the roll began, and needs a roll of its own"
)

// skip records why the result must name a node, replacing an earlier reason.
func (r *Roll) skip(node, reason string) {
	r.unskip(node)
	r.Skipped = append(r.Skipped, runstate.SkippedNode{Node: node, Reason: node + " " + reason + "."})
}

func (r *Roll) unskip(nodes ...string) {
	r.Skipped = slices.DeleteFunc(slices.Clone(r.Skipped), func(s runstate.SkippedNode) bool { return slices.Contains(nodes, s.Node) })
}

// skipUnlistedNodes names the nodes that a roll of all nodes has neither processed nor planned.
func (r *Roll) skipUnlistedNodes() {
	if !r.IsForAllNodes {
		return
	}
	for _, n := range r.latest.Snapshot.Each() {
		switch {
		case slices.ContainsFunc(r.namesOf(n), r.isListed):
		case r.latest.etcd.IsRetired(n):
			r.skip(n.Name, reasonRetired)
		default:
			r.skip(n.Name, reasonJoined)
		}
	}
}

func (r *Roll) isListed(node string) bool {
	isSkipped := slices.ContainsFunc(r.Skipped, func(s runstate.SkippedNode) bool { return s.Node == node })
	return isSkipped || slices.Contains(r.Done, node) || slices.Contains(r.Left, node)
}

// namesOf returns the name of a node, and its name in the baseline. The command may have renamed the node.
func (r *Roll) namesOf(n *cluster.Node) []string {
	if was := r.inBaseline(n); was != nil {
		return []string{n.Name, was.Name}
	}
	return []string{n.Name}
}
