package checks

import (
	"net/netip"
	"slices"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// statusNotReady is the HTTP status of a kube-apiserver that is running but not ready.
const statusNotReady = 500

// checkFailover returns the reasons why moving the VIPs would not help. A failover is used during outages, so it
// requires only quorum, a known owner and a successor.
func (a *Assessment) checkFailover(r Request) []Blocker {
	var blockers []Blocker
	isOwnerKnown := r.ByLease || slices.ContainsFunc(a.Snapshot.Each(), func(n *cluster.Node) bool { return hasName(n, r.Node) })
	for _, v := range a.VIPs {
		if !slices.Contains(r.VIPs, v.Addr) {
			continue
		}
		switch a.Etcd().Verdict {
		case EtcdNoQuorum:
			blockers = append(blockers, certain(BlockerQuorum, "etcd has no quorum, so no node can acquire %s", v.Addr).withFix("vipctl etcd"))
		case EtcdUnknown:
			blockers = append(blockers, uncertain(BlockerQuorum, "cannot verify etcd quorum, which is required to move %s", v.Addr).withFix("vipctl etcd"))
		default:
		}
		if r.Node == "" || !isOwnerKnown {
			blockers = append(blockers, uncertain(BlockerOwner, "%s: %s", v.Addr, v.Reason).withFix("vipctl doctor"))
		}
		blockers = append(blockers, a.checkFailoverSuccessor(r, v.Addr)...)
	}
	return blockers
}

// checkFailoverSuccessor blocks a failover if no other node would acquire the VIP and serve the Kubernetes API.
func (a *Assessment) checkFailoverSuccessor(r Request, addr netip.Addr) []Blocker {
	if r.ByLease && r.Successor == "" {
		return []Blocker{certain(BlockerSuccessor, "no other node is in the election for %s", addr).withFix("vipctl owner --election")}
	}
	isReady := func(server cluster.APIServer) bool {
		return server.Answered && server.Status != statusNotReady
	}
	isServed := isReady(a.Snapshot.VIP(addr).APIServer.Value)
	for _, n := range a.Snapshot.Each() {
		isCandidate := r.Successor == "" || n.Hostname.Value == r.Successor
		if !isCandidate || hasName(n, r.Node) || !n.Reachable.Known() {
			continue
		}
		// After a crash no kube-apiserver is ready until etcd has a new leader, so any response is enough then.
		if isReady(n.APIServer.Value) || (n.APIServer.Value.Answered && !isServed) {
			return nil
		}
	}
	if r.Successor == "" {
		return []Blocker{certain(BlockerSuccessor, "no other node is serving the Kubernetes API").withFix("vipctl doctor")}
	}
	return []Blocker{certain(BlockerSuccessor, "the next candidate, %s, is not serving the Kubernetes API", r.Successor).withFix("vipctl doctor")}
}

// hasName reports whether name is the node's name or its hostname, which identifies the node in the election.
func hasName(n *cluster.Node, name string) bool {
	return name != "" && (n.Name == name || n.Hostname.Value == name)
}
