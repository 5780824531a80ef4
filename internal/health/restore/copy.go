// Package restore decides which nodes "vipctl etcd backup" copies, and which steps the copies make safe. It does no I/O.
//
// The steps keep three invariants:
//   - A node is wiped only if its data has just been saved, and a verified copy exists where the wipe runs.
//   - No node is wiped for a restore while its cluster can regain quorum.
//   - Of several clusters, the operator chooses the one to keep.
package restore

import (
	"cmp"
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// State is the result of copying the etcd data of one node.
type State string

// These are the possible values of [State].
const (
	Valid       State = "valid"
	Corrupt     State = "corrupt" // the copy is complete, but the data is damaged
	Absent      State = "absent"  // the node has no database file
	Failed      State = "failed"  // the node could not send its data
	Denied      State = "denied"  // the Talos role may not read the data
	Unreachable State = "unreachable"
)

// Copy describes the saved etcd data of one node.
type Copy struct {
	Node  string
	State State
	Error string // the reason why the copy is not valid
	File  string // "" unless the copy is valid or corrupt
	Size  int64  // in bytes
	Contents
}

// Contents is what a valid copy reveals about its cluster.
type Contents struct {
	// Revision is the revision of the last write, and Index that of the last applied Raft entry. Both can be compared only
	// within one cluster.
	Revision int64
	Index    uint64
	Members  []cluster.Member
	// RemovedIDs are the IDs of the former members.
	RemovedIDs []string
}

// IsValid reports whether the copy is complete and undamaged.
func (c Copy) IsValid() bool { return c.State == Valid }

// isEmpty reports whether the copy is a valid database without keys, which must never be restored.
func (c Copy) isEmpty() bool { return c.IsValid() && c.Revision == 0 }

// hasKnownAll reports whether each of the members belongs, or once belonged, to the cluster. The database does not store the
// cluster ID. One common member proves nothing, because a node gets the same member ID whenever it is bootstrapped.
func (c Contents) hasKnownAll(members []cluster.Member) bool {
	for _, m := range members {
		isListed := slices.ContainsFunc(c.Members, func(own cluster.Member) bool { return own.ID == m.ID })
		if !isListed && !slices.Contains(c.RemovedIDs, m.ID) {
			return false
		}
	}
	return true
}

// SnapshotSources returns the nodes of which one snapshot is a complete backup, the most current first. It returns nil unless
// there is one cluster, which has quorum and consistent data. Every node must then be copied.
func SnapshotSources(etcd *analysis.Etcd) []*cluster.Node {
	if etcd.Any(etcd.MayHaveForeignData) || slices.ContainsFunc(etcd.Alarms(), analysis.IsCorruptAlarm) {
		return nil
	}
	sources := slices.DeleteFunc(etcd.Snapshot.Each(), func(n *cluster.Node) bool { return !hasQuorum(n) || !n.Addr.IsValid() })
	slices.SortStableFunc(sources, func(a, b *cluster.Node) int {
		return cmp.Compare(b.LatestEtcd().Value.AppliedIndex, a.LatestEtcd().Value.AppliedIndex)
	})
	return sources
}

// hasQuorum reports whether the node's etcd member has listed the members, which requires quorum.
func hasQuorum(n *cluster.Node) bool {
	status := n.LatestEtcd()
	return len(n.Members.Value) > 0 && (status.Value.Leader != "" || status.Reason == cluster.Unauthorized)
}
