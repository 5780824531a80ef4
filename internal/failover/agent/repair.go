package agent

import (
	"net/netip"
	"time"
)

// peerPort is the port at which members of etcd connect to each other.
const peerPort = 2380

// reconnect closes the connections of this node's etcd to the others once these answer again. After a cut, the kernel waits
// longer and longer before it sends again on them, and etcd waits with it. With the connections closed, Talos notices at once that
// it has lost the VIP. That takes CAP_NET_ADMIN.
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

// regained returns the addresses of the other nodes once, when these answer again after this node was cut off from all of them.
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
