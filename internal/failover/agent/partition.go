package agent

import (
	"net/netip"
	"time"
)

// peerPort is the port on which etcd members connect to each other.
const peerPort = 2380

// recordPartition tells the controller of each VIP if this node can reach neither etcd nor any other node.
func (a *Agent) recordPartition(isIsolated bool) {
	if !isIsolated || a.hasEtcd {
		return
	}
	for _, v := range a.vips {
		v.controller.RecordPartition()
	}
}

// resetAfterPartition closes the local etcd member's peer connections when a network partition ends. During a
// partition, TCP retransmissions back off exponentially, which would delay etcd's recovery. With new
// connections, Talos detects immediately that it has lost the VIP. Closing the connections requires
// CAP_NET_ADMIN.
func (a *Agent) resetAfterPartition(now time.Duration, isIsolated bool) {
	peers := a.detectPartitionEnd(now, isIsolated)
	if len(peers) == 0 || !a.canReset {
		return
	}
	go func() {
		closed, err := closeConnections(peers)
		if err != nil {
			a.Log("failed to reset etcd peer connections after a network partition (%d closed): %v", closed, err)
			return
		}
		a.Log("reset %d etcd peer connections after a network partition", closed)
	}()
}

// detectPartitionEnd returns the addresses of the peers when this node reconnects after being isolated from
// all of them. It returns the addresses once per partition, and nil otherwise.
func (a *Agent) detectPartitionEnd(now time.Duration, isIsolated bool) map[netip.Addr]bool {
	switch {
	case isIsolated && a.isolatedSince == 0:
		a.isolatedSince = now
	case !isIsolated && a.isolatedSince > 0:
		wasPartitioned := now-a.isolatedSince >= failureThreshold && !a.hasEtcd
		if a.isolatedSince = 0; !wasPartitioned {
			return nil
		}
		peers := map[netip.Addr]bool{}
		for id, n := range a.nodes {
			peers[n.addr.Addr()] = id != a.leadership.Member
		}
		return peers
	}
	return nil
}
