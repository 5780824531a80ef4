package analysis

import (
	"slices"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// IsOverloaded reports whether a request to a kube-apiserver has timed out together with several Talos API requests to
// every reachable node. The timeouts then have a common cause, and are no evidence against a kube-apiserver or a firewall.
func (s *Nodes) IsOverloaded() bool {
	isSlow := func(n *cluster.Node) bool { return TalosAPIResponds(n) && len(TimedOutRequests(n)) > 1 }
	if !s.Any(isSlow) || s.Count(isSlow) < s.Count(TalosAPIResponds) {
		return false
	}
	atNode := func(n *cluster.Node) bool { return TalosAPIResponds(n) && hasTimedOut(n.APIServer.Value) }
	atVIP := func(v cluster.VIP) bool { return hasTimedOut(v.APIServer.Value) }
	return s.Any(atNode) || slices.ContainsFunc(s.VIPs, atVIP)
}

// hasTimedOut reports whether a server presented its certificate, which proves that it runs, and then did not respond.
// The kernel accepts connections even for a process that hangs.
func hasTimedOut(server cluster.APIServer) bool {
	return server.Reason == cluster.Silent && server.Certificate.Fingerprint != ""
}

// TimedOutRequests names the Talos API requests that timed out on a node. Each request depends on a different component,
// so a single timeout points to that component, and several point to the node or the path to the node.
func TimedOutRequests(n *cluster.Node) (requests []string) {
	for request, reason := range map[string]cluster.Reason{
		"machine status":      n.Stage.Reason,
		"addresses":           n.Addresses.Reason,
		"services":            n.Services.Reason,
		"static pods":         n.StaticPods.Reason,
		"controller log":      n.FailingControllers.Reason,
		"etcd status":         n.LatestEtcd().Reason,
		"network connections": n.Peers.Reason,
		"containers":          n.Agent.Reason,
	} {
		if reason == cluster.Silent {
			requests = append(requests, request)
		}
	}
	slices.Sort(requests)
	return requests
}
