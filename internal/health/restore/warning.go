package restore

import (
	"fmt"
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Warning returns the reason why the copies of every node, in the order in which they were saved, are not an ordinary backup.
// It returns "" only if the role cannot list the members, and the copies themselves show a working cluster.
func Warning(etcd *analysis.Etcd, copies []Copy) string {
	clusters := groupByCluster(etcd.Snapshot, copies)
	isListDenied := func(n *cluster.Node) bool { return n.Members.Reason == cluster.Unauthorized }
	switch {
	case len(clusters) == 0:
		return "no copy has data that can be restored"
	case len(clusters) > 1:
		return fmt.Sprintf("the copies come from %d different etcd clusters, so the newest file may have the wrong data", len(clusters))
	case slices.ContainsFunc(etcd.Alarms(), analysis.IsCorruptAlarm):
		return "etcd has a CORRUPT alarm, so the copies may have the wrong data"
	case etcd.Any(hasQuorum):
		return "some nodes may not belong to the etcd cluster, so the newest file may have the wrong data"
	case etcd.Any(isListDenied):
		return warningFromCopies(clusters[0], copies)
	default:
		return "etcd has no quorum on the reachable nodes, so this backup may have older data than an earlier one"
	}
}

// warningFromCopies evaluates a backup whose role can only save snapshots, as os:etcd:backup before Talos 1.9.6 and on 1.10.0.
// Every committed write has reached one member of any quorum.
func warningFromCopies(c *etcdCluster, copies []Copy) string {
	if !quorum.IsMajority(len(c.nodes), len(c.members())) {
		return fmt.Sprintf("this role cannot check quorum, and only %d of %d members were saved, so the data may be outdated "+
			"(list every control plane node as an endpoint, or use os:operator)", len(c.nodes), len(c.members()))
	}
	var last Copy
	for _, saved := range copies {
		if saved.State == Corrupt {
			return "the copy of " + saved.Node + " is corrupt"
		}
		if saved.IsValid() {
			last = saved
		}
	}
	if last.Revision < c.latest.Revision {
		return fmt.Sprintf("the newest file, from %s, has older data than the copy of %s", last.Node, c.latest.Node)
	}
	return ""
}
