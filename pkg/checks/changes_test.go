package checks

import (
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// apiServerReturns makes the kube-apiserver on node i respond with an HTTP status.
func apiServerReturns(i, status int) snap.Change {
	return snap.SetNodeResponse(i, snap.APIServerResponse(i, status))
}

// allMembersFollow makes every etcd member report the same leader.
func allMembersFollow(memberID string) snap.Change {
	return snap.ForEachNode(func(i int) snap.Change { return snap.SetEtcdLeader(i, memberID) })
}

func etcdStatusMissing(i int, reason cluster.Reason) snap.Change {
	return snap.EditNode(i, func(n *cluster.Node) { n.Etcd = snap.Missing[cluster.EtcdStatus](reason) })
}

func memberListMissing(i int, reason cluster.Reason) snap.Change {
	return snap.EditNode(i, func(n *cluster.Node) { n.Members = snap.Missing[[]cluster.Member](reason) })
}

func addressesMissing(i int, reason cluster.Reason) snap.Change {
	return snap.EditNode(i, func(n *cluster.Node) { n.Addresses = snap.Missing[[]cluster.Address](reason) })
}

func bootTimeMissing(i int, reason cluster.Reason) snap.Change {
	return snap.EditNode(i, func(n *cluster.Node) { n.BootTime = snap.Missing[time.Time](reason) })
}

var vipNotProbed = snap.EditVIP(func(v *cluster.VIP) { v.APIServer = cluster.Fact[cluster.APIServer]{} })

var addUnstartedLearner = snap.EditAllMemberLists(func(l []cluster.Member) []cluster.Member {
	return append(l, cluster.Member{ID: "f9", Learner: true})
})
