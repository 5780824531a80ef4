package agent

import (
	"net/netip"
	"time"
)

// peerPort is the port on which etcd members connect to each other.
const peerPort = 2380

// resetAfterPartition closes the local etcd member's peer connections when a network partition ends. During a
// partition, TCP retransmissions back off exponentially, which would delay etcd's recovery. With new
// connections, Talos detects immediately that it has lost the VIP. Closing the connections requires
// CAP_NET_ADMIN.
func (a *Agent) reconnect(now time.Duration, isAlone bool) {
	peers := a.regained(now, isAlone)
	if len(peers) == 0 || !a.closes {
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
func (a *Agent) regained(now time.Duration, isAlone bool) map[netip.Addr]bool {
	switch {
	case isAlone && a.aloneSince == 0:
		a.aloneSince = now
	case !isAlone && a.aloneSince > 0:
		wasCutOff := now-a.aloneSince >= goneAfter && !a.hasEtcd
		if a.aloneSince = 0; !wasCutOff {
			return nil
		}
		peers := map[netip.Addr]bool{}
		for id, n := range a.nodes {
			peers[n.at.Addr()] = id != a.leadership.Member
		}
		return peers
	}
	return nil
}
