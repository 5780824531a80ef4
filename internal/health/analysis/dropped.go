package analysis

import (
	"slices"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// DroppedConnections returns the nodes that respond to no new peer connection, although their established connections work,
// and the nodes whose attempts fail. A stateful firewall has that effect. It omits what the Talos firewall explains.
//
// etcd dials a connected peer only now and then. Unless Node.DroppedPeers confirms a failure, one direction must therefore fail
// in both snapshots, and any other direction in one of them.
func (pc *PeerConnections) DroppedConnections() (servers, clients []string) {
	if len(pc.Partitioned) > 0 {
		return nil, nil
	}
	isConfirmed := false
	for _, members := range pc.candidatePairs() {
		for _, p := range [][2]*Member{members, {members[1], members[0]}} {
			now, before := pair{pc.etcd.index, p[0], p[1]}, pair{pc.etcd.earlier, p[0], p[1]}
			if !p[1].IsHealthy() || pc.Firewall.Drops(p[0].Node, p[1].Node) {
				continue
			}
			isListed := slices.Contains(p[0].Node.DroppedPeers, PeerAddr(p[1]))
			fails, isProven := isListed, isListed
			if !isListed && pc.etcd.Earlier != nil {
				fails, isProven = now.hasFailedAttempts(before)
			}
			if fails {
				servers, clients = append(servers, p[1].Node.Name), append(clients, p[0].Node.Name)
			}
			isConfirmed = isConfirmed || isProven
		}
	}
	if !isConfirmed {
		return nil, nil
	}
	slices.Sort(servers)
	return slices.Compact(servers), text.AppendUnique(nil, clients...)
}

// hasFailedAttempts reports whether the first member's attempts to connect to the second fail, and whether both snapshots show that.
func (p pair) hasFailedAttempts(before pair) (fails, isProven bool) {
	isLasting := p.isDialingDespiteConnection() && before.isDialingDespiteConnection()
	isRepeated := p.repeatsAttempt() || before.repeatsAttempt() // a slow network does not have to repeat its attempts
	isFutile := isRepeated && p.hasSharedConnection() && !p.haveConnectedSince(before)
	return isLasting || isFutile, isLasting && isRepeated
}

// isDialingDespiteConnection reports whether the first member is connected to the second, and waits for a further connection.
func (p pair) isDialingDespiteConnection() bool {
	from, to := p.nodes()
	return p.areBothReachable() && p.hasSharedConnection() && len(p.connectionsOf(from, to, isOpening)) > 0
}

// repeatsAttempt reports whether the first member has had to repeat a connection attempt to the second.
func (p pair) repeatsAttempt() bool {
	from, to := p.nodes()
	isRepeated := func(c cluster.Connection) bool { return isOpening(c) && c.Retransmits > 0 }
	return p.areBothReachable() && len(p.connectionsOf(from, to, isRepeated)) > 0
}
