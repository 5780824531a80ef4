package vips

import (
	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/internal/health/rules/kubernetes"
	"github.com/vipctl/vipctl/internal/health/rules/nodes"
)

// RequiredChecks are the doctor checks that must pass before and after a drill. A warning or an unknown result is a
// blocker too.
var RequiredChecks = []string{
	nodes.ReachableID,
	nodes.UpID,
	nodes.ReadyID,
	nodes.HostnamesID,
	etcd.StaleMembersID,
	etcd.LearnersID,
	etcd.AlarmsID,
	etcd.MemberListsID,
	etcd.PeerAddressesID,
	etcd.PeersID,
	etcd.VotersID,
	etcd.LeaderID,
	kubernetes.APIServerID,
}
