package safety

import (
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// firewallSymptom returns the symptom of a Talos firewall that blocks etcd's peer port, or nil.
func (p *Policy) firewallSymptom() *diagnosis.AnalyzedSymptom {
	return analysis.FindFirst(p.diagnosis.Symptoms(), func(s *diagnosis.AnalyzedSymptom) bool { return s.Is(&etcd.FirewallBlocksPeers) })
}

// checkFirewall blocks a drill or roll once a firewall has cost a member its connections to a peer. The action can move the etcd
// leadership to that peer, through which the member could not renew its leases. Until then, the firewall is only a warning.
func (p *Policy) checkFirewall(r Request) []Blocker {
	s := p.firewallSymptom()
	if s == nil || r.Action == Reconfigure || !p.nodes.Any(p.etcd.Peers.Firewall.HasCutOffClient) {
		return nil
	}
	return p.blockersOf([]diagnosis.Problem{s.AsProblem()})
}

// checkUnreadFirewalls blocks a boot if the node's rules could not be read, or if only unread rules may let the node reconnect.
func (p *Policy) checkUnreadFirewalls(n *cluster.Node) []Blocker {
	isUnread := func(other *cluster.Node) bool {
		return analysis.TalosAPIResponds(other) && analysis.IsRequestFailure(other.PeerFirewall)
	}
	mayBeIsolated := isUnread(n) || slices.ContainsFunc(p.etcd.Peers.Firewall.BlockedClients(n), isUnread)
	if !mayBeIsolated || !p.etcd.HasHealthyMember(n) {
		return nil
	}
	return []Blocker{uncertainBlocker(BlockerReturn, "cannot verify that the Talos firewall would let etcd on %s reconnect to its peers", n.Name)}
}
