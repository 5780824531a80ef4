package watch

import (
	"errors"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/talos"
)

// clusterView is the latest known state of the nodes and VIPs.
type clusterView struct {
	vips  map[netip.Addr]*watchedVIP
	nodes map[string]*watchedNode
	// lastPoll is the last successful poll.
	lastPoll pollResult
	// lastReachable holds each node as of the last poll in which it was reachable.
	lastReachable map[string]*cluster.Node
	// foreignCerts are the certificate fingerprints of foreign hosts that have responded on a VIP.
	foreignCerts map[string]bool
}

// isNodeCert reports whether a certificate belongs to a node's kube-apiserver.
func (cv *clusterView) isNodeCert(fingerprint string) bool {
	return slices.ContainsFunc(cv.lastPoll.Snapshot.Nodes, func(n cluster.Node) bool { return n.APIServer.Value.Certificate.Fingerprint == fingerprint })
}

// syncNodes replaces the tracked nodes with those of the last poll.
func (cv *clusterView) syncNodes() {
	for _, n := range cv.lastPoll.Snapshot.Nodes {
		if cv.nodes[n.Name] == nil {
			cv.nodes[n.Name] = &watchedNode{name: n.Name, last: talos.AddressChange{Gap: errors.New("the node has not been queried yet")}}
		}
		cv.nodes[n.Name].addr = n.Addr
	}
	maps.DeleteFunc(cv.nodes, func(name string, _ *watchedNode) bool { return cv.lastPoll.Snapshot.Node(name) == nil })
}

// requiresPoll reports whether a node has become unreachable or has reconnected since the last poll.
func (cv *clusterView) requiresPoll(n *watchedNode, c talos.AddressChange) bool {
	if n.last.At.IsZero() && cv.lastPoll.Assessment != nil { // compare the node's first report with the poll that found the node
		return isUnreachable(*cv.lastPoll.Snapshot.Node(n.name)) == (c.Gap == nil)
	}
	return n.last.Gap != nil || c.Gap != nil
}

// ownerSince returns when the owner acquired the VIP, or the zero time if the last poll does not show it.
func (cv *clusterView) ownerSince(v *watchedVIP) time.Time {
	if owner := cv.lastPoll.Snapshot.Node(v.owner); owner != nil {
		return acquiredAt(owner, v.addr)
	}
	return time.Time{}
}

// acquiredAt returns when a node acquired an address, or the zero time if that is unknown.
func acquiredAt(n *cluster.Node, addr netip.Addr) time.Time {
	for _, a := range n.Addresses.Value {
		if a.Prefix.Addr() == addr {
			return a.Since
		}
	}
	return time.Time{}
}

// isNodeUnreachable reports whether a node is known and its address watch is disconnected.
func (cv *clusterView) isNodeUnreachable(name string) bool {
	n := cv.nodes[name]
	return n != nil && n.last.Gap != nil
}
