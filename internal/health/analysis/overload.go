package analysis

import (
	"slices"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// IsOverloaded reports whether a request to a kube-apiserver has timed out together with several Talos API requests to
// every reachable node. The timeouts then have a common cause, and are no evidence against a kube-apiserver or a firewall.
func (s *Nodes) IsOverloaded() bool {
	isSlow := func(n *cluster.Node) bool { return TalosAPIResponds(n) && countTimeouts(n) > 1 }
	if !s.Any(isSlow) || s.Count(isSlow) < s.Count(TalosAPIResponds) {
		return false
	}
	atNode := func(n *cluster.Node) bool { return TalosAPIResponds(n) && hasTimedOut(n.APIServer.Value) }
	atVIP := func(v cluster.VIP) bool { return hasTimedOut(v.APIServer.Value) }
	return s.Any(atNode) || slices.ContainsFunc(s.VIPs, atVIP)
}

// hasTimedOut reports whether a server accepted the connection and then did not respond. The kernel accepts connections
// even on an overloaded machine, so any other failure still counts.
func hasTimedOut(server cluster.APIServer) bool { return server.Reason == cluster.Silent }

// countTimeouts counts the requests to a node that timed out, although they depend on no other host.
func countTimeouts(n *cluster.Node) (count int) {
	for _, reason := range []cluster.Reason{
		n.Stage.Reason, n.Addresses.Reason, n.Services.Reason, n.StaticPod.Reason, n.StaticPods.Reason,
		n.TimeSync.Reason, n.Peers.Reason, n.Agent.Reason, n.FailingControllers.Reason,
	} {
		if reason == cluster.Silent {
			count++
		}
	}
	return count
}
