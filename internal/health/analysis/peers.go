package analysis

import (
	"net/netip"
	"slices"
	"sync"

	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// PeerConnections analyzes the TCP connections between etcd members, as reported by the kernel of each node.
type PeerConnections struct {
	// Partitioned are the pairs of members that cannot reach each other.
	Partitioned [][2]*Member
	// Unverified are the pairs of members whose connectivity is unknown.
	Unverified [][2]*Member
	// Filtered lists one-way connection failures. In each Partition, the nodes in the field Here cannot open
	// connections to etcd on the node in the field There.
	Filtered []Partition
	Firewall Firewall

	etcd *Etcd
	// reporting lists the nodes that reported their connections, unless their etcd is stopped.
	reporting            []*cluster.Node
	unreachableAddresses func() (moved, lost []string)
	partitions           func() []Partition
}

func newPeerConnections(etcd *Etcd) *PeerConnections {
	pc := &PeerConnections{Firewall: Firewall{etcd}, etcd: etcd, reporting: etcd.filter(reportsConnections)}
	pc.unreachableAddresses = sync.OnceValues(pc.findUnreachableAddresses)
	pc.partitions = sync.OnceValue(pc.groupPartitions)
	return pc
}

// reportsConnections excludes a stopped etcd, which has no connections to any node.
func reportsConnections(n *cluster.Node) bool { return n.Peers.Known() && !IsEtcdStopped(n) }

// hasConnection reports whether n lists a connection with other that matches the predicate.
func (pc *PeerConnections) hasConnection(n, other *cluster.Node, is func(cluster.Connection) bool) bool {
	return len(pc.etcd.index.connectionsOf(n, other, is)) > 0
}

// PeerPort is the port of etcd peer connections.
const PeerPort = 2380

// ArePeersConnectedTo reports whether other members are connected to the node's member: Won if they are, Lost if their attempts
// fail, and Pending if the reports are missing or conflict. An open connection counts only while etcd has a leader,
// because the kernel keeps an unused connection to a dead machine for 15 minutes. The leader's report takes precedence,
// because the leader sends to every member constantly.
func (pc *PeerConnections) ArePeersConnectedTo(n *cluster.Node) quorum.VoteResult {
	wereQueried := hasNodeOtherThan(pc.reporting, n)
	attemptsFail, reach, mayReach := false, false, false
	for _, other := range pc.etcd.index.nodesReportingConnectionTo(n) {
		if other == n || !reportsConnections(other) {
			continue
		}
		status := other.LatestEtcd().Value
		switch isOpen := pc.etcd.hasLeader && pc.hasConnection(other, n, isAlive); {
		case pc.hasConnection(other, n, isOpening) || pc.hasConnection(other, n, isStalled): // other open connections may be stale
			attemptsFail = true
		case isOpen && !pc.hasConnection(other, n, isAcknowledged):
			mayReach = true
		case isOpen && status.Leader == status.MemberID:
			return quorum.Won
		case isOpen:
			reach = true
		}
	}
	switch {
	case !wereQueried, attemptsFail && reach: // the network is partitioned, or the node has just failed
		return quorum.Pending
	case attemptsFail, !reach && !mayReach:
		return quorum.Lost
	default:
		return quorum.Won
	}
}

// findPartitions fills in Partitioned, Unverified and Filtered. A pair is unverified if its connections are stale,
// or if one side did not report, because a dead connection may be visible at only one end. If no node can report its
// connections, as with older Talos releases, all members are assumed to reach each other.
func (pc *PeerConnections) findPartitions() {
	areReported := pc.canAnyNodeReportConnections()
	for _, p := range pc.candidatePairs() {
		a, b := p[0], p[1]
		bothReported := a.Node.Peers.Known() && b.Node.Peers.Known()
		isFollowed := a.Status().Leader != "" && (a.Status().Leader == b.ID || b.Status().Leader == a.ID)
		switch {
		case pc.Firewall.onlyDropsAttempts(pair{pc.etcd.index, a, b}):
		case pc.isBlockedByFirewall(a, b):
			pc.recordBlockedDirection(a, b)
		case pc.isBlockedByFirewall(b, a):
			pc.recordBlockedDirection(b, a)
		case pc.isPartitioned(a, b):
			pc.Partitioned = append(pc.Partitioned, p)
		case isFollowed: // the leader's heartbeats are fresh evidence
		case areReported && !bothReported, bothReported && pc.hasOnlyStaleConnections(a, b):
			pc.Unverified = append(pc.Unverified, p)
		}
	}
}

// hasOnlyStaleConnections reports whether no data is known to have crossed between two members recently. etcd redials a
// stream after 5s without data, so if both members are dialing, their open connections are idle ones from earlier.
func (pc *PeerConnections) hasOnlyStaleConnections(a, b *Member) bool {
	now := pair{pc.etcd.index, a, b}
	if !a.IsHealthy() || !b.IsHealthy() { // the member's vote does not count anyway
		return false
	}
	if !now.hasSharedConnection() {
		return true
	}
	before := pair{pc.etcd.earlier, a, b}
	if pc.etcd.Earlier == nil || !before.areBothReachable() {
		return now.areBothDialing()
	}
	if now.hasWorkingStreams() { // connected members also dial each other, for etcd's health probes
		return false
	}
	return (now.areBothDialing() || before.areBothDialing()) && !now.haveConnectedSince(before)
}

// canAnyNodeReportConnections reports whether the Talos release of any node can report connections.
func (pc *PeerConnections) canAnyNodeReportConnections() bool {
	return pc.etcd.Any(func(n *cluster.Node) bool { return n.Peers.Known() || IsRequestFailure(n.Peers) })
}

// MayBePartitioned reports whether a second snapshot is required to tell if all members reach each other.
func (pc *PeerConnections) MayBePartitioned() bool {
	return slices.ContainsFunc(pc.candidatePairs(), func(p [2]*Member) bool {
		now := pair{pc.etcd.index, p[0], p[1]}
		isWaiting := func(c cluster.Connection) bool { return isOpening(c) || isRetransmitting(c) }
		return len(now.connections(isWaiting)) > 0 || now.isDisconnected()
	})
}

// isPartitioned reports whether two members cannot reach each other. If there are two snapshots, both must agree. Two
// snapshots also reveal a single connection that stays unacknowledged.
func (pc *PeerConnections) isPartitioned(a, b *Member) bool {
	now := pair{pc.etcd.index, a, b}
	if pc.etcd.Earlier == nil {
		return now.hasStalledConnection() || now.appearsPartitioned()
	}
	before := pair{pc.etcd.earlier, a, b}
	if !before.areBothReachable() {
		return false
	}
	attemptsFail := len(now.connections(isOpening))+len(before.connections(isOpening)) > 0
	isWaiting := now.hasStalledConnection() || (attemptsFail && now.hasHandshakeStuckSince(before))
	// A member loses its leader seconds before all of its connections have stalled.
	isOneLeaderless := (a.State == NoLeader) != (b.State == NoLeader)
	isWaiting = isWaiting || (isOneLeaderless && len(now.connections(isRetransmitting)) > 0)
	bothAgree := now.appearsPartitioned() && before.appearsPartitioned()
	return bothAgree || (isWaiting && !now.haveConnectedSince(before))
}

// recordBlockedDirection records that one member cannot open connections to another.
func (pc *PeerConnections) recordBlockedDirection(from, to *Member) {
	i := slices.IndexFunc(pc.Filtered, func(g Partition) bool { return g.There[0] == to.Node.Name })
	if i < 0 {
		i = len(pc.Filtered)
		pc.Filtered = append(pc.Filtered, Partition{There: []string{to.Node.Name}})
	}
	pc.Filtered[i].Here = append(pc.Filtered[i].Here, from.Node.Name)
}

// isBlockedByFirewall reports whether a firewall drops one member's connections to another: its attempts failed in both
// snapshots, while connections in the other direction work. etcd keeps working over those connections.
func (pc *PeerConnections) isBlockedByFirewall(from, to *Member) bool {
	if pc.etcd.Earlier == nil || pc.etcd.Boots.IsStarting(to.Node) {
		return false
	}
	isTried := func(p pair) bool {
		here, there := p.nodes()
		dials := func(is func(cluster.Connection) bool) bool {
			return slices.ContainsFunc(p.connectionsOf(here, there, is), func(c cluster.Connection) bool { return c.Remote.Port() == PeerPort })
		}
		if !p.areBothReachable() || !dials(isOpening) || dials(isAlive) {
			return false
		}
		return p.hasSharedConnection() && !p.areBothDialing()
	}
	return isTried(pair{pc.etcd.index, from, to}) && isTried(pair{pc.etcd.earlier, from, to})
}

// acknowledgesLeader reports whether the node acknowledges the heartbeats of the etcd leader.
func (pc *PeerConnections) acknowledgesLeader(n *cluster.Node) bool {
	isLate := func(c cluster.Connection) bool { return c.State != cluster.TCPEstablished || c.Retransmits > 0 }
	leader := pc.etcd.Leader
	return leader != nil && leader.Node != nil && pc.hasConnection(leader.Node, n, isAcknowledged) &&
		!pc.hasConnection(leader.Node, n, isLate)
}

// hasClosedPeerConnections reports whether the node's etcd has closed peer connections, which only a running process does.
func (pc *PeerConnections) hasClosedPeerConnections(n *cluster.Node) bool {
	isEnded := func(c cluster.Connection) bool {
		return c.State == cluster.TCPLastAck || c.State == cluster.TCPCloseWait
	}
	return slices.ContainsFunc(pc.etcd.index.nodesReportingConnectionTo(n),
		func(other *cluster.Node) bool { return pc.hasConnection(other, n, isEnded) })
}

// StalledPeers returns the nodes whose peer connections with the given node have had several retransmissions.
// Unreachable nodes are left out, because they may be the cause themselves.
func (pc *PeerConnections) StalledPeers(n *cluster.Node) []string {
	waitsLong := func(c cluster.Connection) bool {
		return c.Timer == cluster.TimerRetransmit && c.Retransmits >= manyRetransmits
	}
	hasStalled := func(other *cluster.Node) bool { return pc.hasConnection(other, n, waitsLong) }
	if !slices.ContainsFunc(n.Peers.Value, waitsLong) && !slices.ContainsFunc(pc.etcd.index.nodesReportingConnectionTo(n), hasStalled) {
		return nil
	}
	return pc.etcd.NamesMatching(func(other *cluster.Node) bool {
		return other != n && !IsUnreachable(other) && (pc.hasConnection(other, n, waitsLong) || pc.hasConnection(n, other, waitsLong))
	})
}

// directTalosAPITimedOut reports whether the node's Talos API timed out from this machine, while its kube-apiserver responded or was
// not queried.
func directTalosAPITimedOut(n *cluster.Node) bool {
	const ofOlderSnapshots = "no answer in time"
	isLate := n.ViaCause == cluster.Silent || (n.ViaCause == "" && n.ViaReason == ofOlderSnapshots)
	isOpen := KubeAPILayerReached(n.APIServer) >= CertificateReceived || KubeAPILayerReached(n.APIServer) == NotQueried
	return n.Via != "" && isLate && isOpen
}

// PeersAwaitingAcksOnlyFrom returns the other nodes if each has unacknowledged data for the given node and for no other node.
// Otherwise it returns nil.
func (pc *PeerConnections) PeersAwaitingAcksOnlyFrom(n *cluster.Node) (names []string) {
	waits := func(c cluster.Connection) bool {
		return c.State == cluster.TCPEstablished && c.Timer == cluster.TimerRetransmit
	}
	for _, other := range pc.etcd.nodes {
		if other == n {
			continue
		}
		for _, third := range pc.etcd.nodes {
			if isWaiting := pc.hasConnection(other, third, waits); third != other && isWaiting != (third == n) {
				return nil
			}
		}
		names = append(names, other.Name)
	}
	return names
}

// HasAddress reports whether the address is one of the node's own addresses, or a VIP that the node owns.
func HasAddress(n *cluster.Node, addr netip.Addr) bool {
	return n.Addr == addr || slices.ContainsFunc(n.Addresses.Value, func(a cluster.Address) bool { return a.Prefix.Addr() == addr })
}

// UnassignedPeerAddress returns the member's peer address if the node does not have that address. It returns the zero value if
// the node has the address, or its addresses are unknown.
func UnassignedPeerAddress(s *cluster.Snapshot, m *Member, n *cluster.Node) (wrong netip.Addr) {
	if n == nil || !n.Addresses.Known() {
		return netip.Addr{}
	}
	for _, text := range m.PeerURLs {
		addr := AddrFromURL(text)
		if !addr.IsValid() || HasAddress(n, addr) || s.VIP(addr) != nil {
			return netip.Addr{}
		}
		wrong = addr
	}
	return wrong
}

// peerAddresses returns the addresses to which the node's etcd opens peer connections.
func peerAddresses(n *cluster.Node) (addrs []netip.Addr) {
	isListed := map[netip.Addr]bool{}
	for _, c := range n.Peers.Value {
		if c.Remote.Port() == PeerPort && !isListed[c.Remote.Addr()] {
			isListed[c.Remote.Addr()] = true
			addrs = append(addrs, c.Remote.Addr())
		}
	}
	return addrs
}

// unreachablePeerAddresses returns the peer addresses that the node's etcd fails to connect to and that no node has. haveMoved
// is true if etcd makes no attempt to connect to some reachable node, which means that the nodes have new addresses.
// Otherwise the members are still at those addresses, but are down.
func (pc *PeerConnections) unreachablePeerAddresses(n *cluster.Node) (addrs []netip.Addr, haveMoved bool) {
	isHanging := map[netip.Addr]bool{}
	for _, c := range n.Peers.Value {
		if isOpening(c) {
			isHanging[c.Remote.Addr()] = true
		}
	}
	isDialed := map[*cluster.Node]bool{}
	for _, addr := range peerAddresses(n) {
		owners := pc.etcd.index.byAddress[addr]
		if isHanging[addr] && len(owners) == 0 {
			addrs = append(addrs, addr)
		}
		for _, owner := range owners {
			isDialed[owner] = true
		}
	}
	return addrs, pc.etcd.Any(func(other *cluster.Node) bool {
		return other != n && other.Reachable.Known() && !isDialed[other]
	})
}

// HasAllControlPlaneNodes reports whether the snapshot has every control plane node. The evidence is the etcd member list, the peer
// addresses of a node's etcd, or discovery data with more than one control plane node. If a node responded, but none
// was queried for the member list, the snapshot is assumed to be complete.
func HasAllControlPlaneNodes(s *cluster.Snapshot) bool {
	queried := false
	nodes := s.Each()
	for _, n := range nodes {
		controlPlanes := 0
		for _, p := range n.Discovery.Value {
			if p.ControlPlane {
				controlPlanes++
			}
		}
		if len(n.Members.Value) > 0 || controlPlanes > 1 {
			return true
		}
		addrs := peerAddresses(n)
		hasAll := len(addrs) > 0 && !slices.ContainsFunc(addrs, func(addr netip.Addr) bool {
			return !slices.ContainsFunc(nodes, func(other *cluster.Node) bool { return HasAddress(other, addr) })
		})
		if hasAll {
			return true
		}
		queried = queried || n.Members.Reason != cluster.NotAsked
	}
	return !queried && slices.ContainsFunc(nodes, TalosAPIResponds)
}

// Partition is a split between etcd members: no node in Here reaches a node in There.
type Partition struct{ Here, There []string }

func (g Partition) String() string {
	if len(g.Here)+len(g.There) == 2 {
		return g.Here[0] + " and " + g.There[0] + " cannot reach each other"
	}
	return text.List(g.Here) + " cannot reach " + text.List(g.There)
}

// Partitions groups the partitioned pairs. Members that cannot reach the same set of members are on the same side.
// The smaller side is Here.
func (pc *PeerConnections) Partitions() []Partition { return pc.partitions() }

func (pc *PeerConnections) groupPartitions() (partitions []Partition) {
	far, reported := map[string][]string{}, map[[2]string]bool{}
	var names []string
	for _, cut := range pc.Partitioned {
		one, other := cut[0].Node.Name, cut[1].Node.Name
		far[one], far[other] = append(far[one], other), append(far[other], one)
		names = append(names, one, other)
	}
	names = text.AppendUnique(nil, names...)
	slices.SortStableFunc(names, func(a, b string) int { return len(far[b]) - len(far[a]) })
	for _, name := range names {
		if !slices.ContainsFunc(far[name], func(other string) bool { return !reported[quorum.PairKey(name, other)] }) {
			continue
		}
		side := slices.DeleteFunc(slices.Clone(names), func(other string) bool { return !slices.Equal(far[other], far[name]) })
		for _, here := range side {
			for _, there := range far[name] {
				reported[quorum.PairKey(here, there)] = true
			}
		}
		partitions = append(partitions, Partition{side, far[name]})
	}
	return partitions
}

// isPartitionedFromLeader reports whether the member and the leader cannot reach each other.
func (pc *PeerConnections) isPartitionedFromLeader(m *Member) bool {
	return slices.ContainsFunc(pc.Partitioned, func(cut [2]*Member) bool {
		return cut == [2]*Member{m, pc.etcd.Leader} || cut == [2]*Member{pc.etcd.Leader, m}
	})
}

// UnreachableAddresses returns the peer addresses that etcd fails to connect to and that no node has. The moved
// addresses are former addresses of running nodes, and the lost addresses are all others.
func (pc *PeerConnections) UnreachableAddresses() (moved, lost []string) {
	return pc.unreachableAddresses()
}

func (pc *PeerConnections) findUnreachableAddresses() (moved, lost []string) {
	if pc.etcd.Any(func(n *cluster.Node) bool { return !n.Addresses.Known() }) {
		return nil, nil // any address may belong to that node
	}
	for _, n := range pc.etcd.nodes {
		addrs, haveMoved := pc.unreachablePeerAddresses(n)
		for _, addr := range addrs {
			if haveMoved {
				moved = append(moved, addr.String())
			} else {
				lost = append(lost, addr.String())
			}
		}
	}
	return text.AppendUnique(nil, moved...), text.AppendUnique(nil, lost...)
}

// mayFollowLeader reports whether an unreachable node may follow a leader although no reachable node does. The sign is
// that the node acknowledges the election traffic of other members.
func (pc *PeerConnections) mayFollowLeader(n *cluster.Node) bool {
	hangs := func(c cluster.Connection) bool { return isOpening(c) || isStalled(c) }
	return IsUnreachable(n) && slices.ContainsFunc(pc.etcd.index.nodesReportingConnectionTo(n), func(other *cluster.Node) bool {
		return pc.hasConnection(other, n, isIdle) && !pc.hasConnection(other, n, hangs)
	})
}
