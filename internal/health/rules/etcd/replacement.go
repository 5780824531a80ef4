package etcd

import (
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/evidence"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/pkg/cluster"
)

var oldMemberListed = diagnosis.Type{
	Check: VotersID, AlsoFails: StaleMembersID, Severity: diagnosis.Fail,
	Breaks: diagnosis.LocalEtcd, Needs: diagnosis.EtcdNeeds, Logs: evidence.Etcd,
	Summary:  "{nodes} cannot join etcd while the old member {member} is listed",
	Evidence: "{node} has no etcd data, so it must join as a new member.",
}

// dataOfWaitingNodes is whether each node that may be waiting to join has etcd data.
var dataOfWaitingNodes = diagnosis.FromEachNode("etcd data", func(n *cluster.Node) cluster.Fact[bool] {
	if !analysis.MayAwaitEtcdCluster(n) || analysis.IsEtcdDataReported(n) {
		return cluster.Got(n.EtcdDatabase.Value)
	}
	return n.EtcdDatabase
})

// isBlockedByOldMember reports whether a node without data waits to join, while etcd still lists the member that had its address
// or its hostname. Talos removes only a member with the same hostname (addMember in system/services/etcd.go).
func isBlockedByOldMember(d *diagnosis.Diagnosis, n *cluster.Node) bool {
	m := d.Etcd.MemberOn(n)
	if m == nil || !d.Etcd.IsKnownToLackData(n) || d.Etcd.Quorum.CurrentStatus() != quorum.Won {
		return false
	}
	if analysis.RestoreError(n) != "" || d.Nodes.IsEtcdPullFailing(n) {
		return false
	}
	hasOtherName := n.Hostname.Known() && m.Hostname != n.Hostname.Value
	since := analysis.Service(n, "etcd").Since
	return hasOtherName || (!since.IsZero() && d.Nodes.Clocks.Since(n, since) > analysis.StartingLimit)
}

func reportOldMember(d *diagnosis.Diagnosis, found *diagnosis.Report, n *cluster.Node) {
	m := d.Etcd.MemberOn(n)
	s := found.Add(&oldMemberListed, n.Name).With("member", m.Label())
	s.Error = analysis.ShortenError(n.EtcdMembership.Value.Error)
	if n.Stage.Value.Stage == cluster.StageBooting {
		s.Breaks = diagnosis.AllOfNode // the node's other services do not run until it has booted
	}
	if m.Hostname == n.Hostname.Value {
		s.Evidence += " Talos removes a member with the same hostname, but only once it reaches the other members."
		s.FixIfUnexplained = findMembers
	}
	s.AddMemberRemoval(m, remedy.OnlyIf("the etcd data of %s is permanently lost", m.Label()))
	if analysis.HasJoinTimedOut(n) {
		s.AddReboot(remedy.ConfirmedBySnapshot(), "Talos has stopped trying to join. Reboot the node, so that it tries again:")
	}
}
