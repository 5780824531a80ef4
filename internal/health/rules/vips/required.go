package vips

import (
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/internal/health/rules/kubernetes"
	"github.com/vipctl/vipctl/internal/health/rules/nodes"
	"github.com/vipctl/vipctl/pkg/cluster"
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

// isDegraded reports whether the cluster has a problem that must be fixed before a roll changes its VIP or endpoint.
func isDegraded(d *diagnosis.Diagnosis, found *diagnosis.Report) bool {
	if d.Nodes.Any(func(n *cluster.Node) bool { return !analysis.IsReady(n) }) { // the check of the stage runs last
		return true
	}
	if slices.ContainsFunc(RequiredChecks, d.LacksFactsFor) {
		return true
	}
	return slices.ContainsFunc(found.Symptoms, func(s *diagnosis.Symptom) bool {
		switch {
		case s.Check == UsedID, s.Check == ConfiguredID: // the roll is their fix
			return false
		case s.Severity == diagnosis.Note, s.IsLatent:
			return false
		case s.Check == OwnerID, s.Check == SourcesID:
			return true
		default:
			return s.Severity == diagnosis.Fail || slices.Contains(RequiredChecks, s.Check)
		}
	})
}
