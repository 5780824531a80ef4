package analysis

import (
	"net/netip"
	"slices"

	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// PeerPort is the port on which members of etcd talk to each other.
const PeerPort = 2380

// Connected says whether other members of etcd are connected with that of the node: Won if they are, Lost if they try in
// vain, Pending if none reports it. They use their connections only while there is a leader: the kernel keeps those to a
// dead machine for a quarter of an hour. The leader knows best, because it constantly sends something to each member.
func (s *Etcd) Connected(n *cluster.Node) quorum.Answer {
	wereAsked, tryInVain, reach, mayReach := false, false, false, false
	for _, other := range s.nodes {
		if other == n || !other.Peers.Known() || StoppedEtcd(other) { // that has no connections, whoever is there
			continue
		}
		wereAsked = true
		said := other.LatestEtcd().Value
		switch isOpen := s.hasLeader() && len(connectionsOf(other, n, isAlive)) > 0; {
		case len(connectionsOf(other, n, isOpening))+len(connectionsOf(other, n, isStalled)) > 0: // what is open beside them may be left from before
			tryInVain = true
		case isOpen && len(connectionsOf(other, n, isConfirmed)) == 0:
			mayReach = true
		case isOpen && said.Leader == said.MemberID:
			return quorum.Won
		case isOpen:
			reach = true
		}
	}
	switch {
	case !wereAsked, tryInVain && reach: // then the network has split, or the node has just gone
		return quorum.Pending
	case tryInVain, !reach && !mayReach:
		return quorum.Lost
	default:
		return quorum.Won
	}
}

// findCut finds the pairs of members that cannot reach each other, and those for which that is unknown: only one end of a
// connection may show that it is dead. If no node can report its connections, as with older releases of Talos, all members are
// assumed to reach each other.
func (s *Etcd) findCut() {
	canReport := func(n *cluster.Node) bool { return n.Peers.Known() || IsUnanswered(n.Peers) }
	areReported := s.Count(canReport) > 0
	for _, p := range s.answeringPairs() {
		a, b := p[0], p[1]
		areKnown := a.Node.Peers.Known() && b.Node.Peers.Known()
		isFollowed := a.Said().Leader != "" && (a.Said().Leader == b.ID || b.Said().Leader == a.ID)
		switch {
		case s.isShutOut(a, b):
			s.addShutOut(a, b)
		case s.isShutOut(b, a):
			s.addShutOut(b, a)
		case s.cannotReach(a, b):
			s.Cut = append(s.Cut, p)
		case areReported && !isFollowed && !areKnown:
			s.Unseen = append(s.Unseen, p)
		}
	}
}

// MayBeCut reports whether a second look can show if all members reach each other.
func (s *Etcd) MayBeCut() bool {
	return slices.ContainsFunc(s.answeringPairs(), func(p [2]*Member) bool {
		now := pair{s.Snapshot, p[0], p[1]}
		return len(now.between(isOpening))+len(now.between(isEnding))+len(now.between(isStalled)) > 0 || now.hasNone()
	})
}

// LosesLarge reports whether members of etcd reach each other but large packets get lost.
func (s *Etcd) LosesLarge() bool {
	isOpened := func(p [2]*Member) bool { return len((pair{s.Snapshot, p[0], p[1]}).between(isOpening)) == 0 }
	waits := func(m *Member) bool { return m.State == Stuck || m.Node != nil && s.IsLeaderSilent(m.Node) }
	return slices.ContainsFunc(s.Cut, isOpened) || slices.ContainsFunc(s.Members, waits)
}

func (s *Etcd) answeringPairs() (pairs [][2]*Member) {
	members := s.OnNodes()
	for i, a := range members {
		for _, b := range members[i+1:] {
			isReplaced := a.State == Replaced || b.State == Replaced
			if !isReplaced && a.Node != b.Node && (pair{s.Snapshot, a, b}).bothAnswer() {
				pairs = append(pairs, [2]*Member{a, b})
			}
		}
	}
	return pairs
}

// cannotReach reports whether two members cannot reach each other. If there was a second look, it must agree; it also
// shows what one look cannot: that a single connection keeps waiting for an answer.
func (s *Etcd) cannotReach(a, b *Member) bool {
	now := pair{s.Snapshot, a, b}
	if s.Earlier == nil {
		return now.hasStalled() || now.looksCut()
	}
	before := pair{s.Earlier, a, b}
	if !before.bothAnswer() {
		return false
	}
	newOnesFail := len(now.between(isOpening))+len(before.between(isOpening)) > 0
	onesWait := now.hasStalled() || newOnesFail && now.oneWaitsSince(before)
	return now.looksCut() && before.looksCut() || onesWait && !now.haveConnectedSince(before)
}

func (s *Etcd) addShutOut(from, to *Member) {
	i := slices.IndexFunc(s.ShutOut, func(g Gap) bool { return g.There[0] == to.Node.Name })
	if i < 0 {
		i = len(s.ShutOut)
		s.ShutOut = append(s.ShutOut, Gap{There: []string{to.Node.Name}})
	}
	s.ShutOut[i].Here = append(s.ShutOut[i].Here, from.Node.Name)
}

// isShutOut reports whether a member tried in vain to connect to another one in both looks, though that one is connected with it: a
// filter drops what comes in there. etcd goes on over the connections that the other one opens.
func (s *Etcd) isShutOut(from, to *Member) bool {
	if s.Earlier == nil || s.IsStarting(to.Node) {
		return false
	}
	isTried := func(p pair) bool {
		here, there := p.nodes()
		dials := func(is func(cluster.Connection) bool) bool {
			return slices.ContainsFunc(connectionsOf(here, there, is), func(c cluster.Connection) bool { return c.Remote.Port() == PeerPort })
		}
		return p.bothAnswer() && dials(isOpening) && !dials(isAlive) && len(connectionsOf(there, here, isConfirmedNow)) > 0
	}
	return isTried(pair{s.Snapshot, from, to}) && isTried(pair{s.Earlier, from, to})
}

// confirms reports whether a node confirms what the leader of etcd constantly sends.
func (s *Etcd) confirms(n *cluster.Node) bool {
	isLate := func(c cluster.Connection) bool { return c.State != "ESTABLISHED" || c.Retransmits > 0 }
	leader := s.Leader
	return leader != nil && leader.Node != nil && len(connectionsOf(leader.Node, n, isConfirmed)) > 0 && len(connectionsOf(leader.Node, n, isLate)) == 0
}

// endsConnections reports whether the etcd of a node has ended connections with others, which only a running program
// does.
func (s *Nodes) endsConnections(n *cluster.Node) bool {
	isEnded := func(c cluster.Connection) bool { return c.State == "LASTACK" || c.State == "CLOSEWAIT" }
	return slices.ContainsFunc(s.nodes, func(other *cluster.Node) bool { return len(connectionsOf(other, n, isEnded)) > 0 })
}

// StallsWith are the other nodes whose connections with that node have long waited for a confirmation. Nodes that do not
// respond are left out, because they may be the reason themselves.
func (s *Nodes) StallsWith(n *cluster.Node) []string {
	waitsLong := func(c cluster.Connection) bool { return c.Timer == "ON" && c.Retransmits >= manyRetransmits }
	return s.NamesOf(func(other *cluster.Node) bool {
		return other != n && !Silent(other) && len(connectionsOf(other, n, waitsLong))+len(connectionsOf(n, other, waitsLong)) > 0
	})
}

// stalls reports whether some connections from here to a node were answered, and those to its Talos API were not.
func stalls(n *cluster.Node) bool {
	const ofOlderSnapshots = "no answer in time"
	isLate := n.ViaCause == cluster.Silent || n.ViaCause == "" && n.ViaReason == ofOlderSnapshots
	isOpen := KubeAPI(n.APIServer) >= Packet || KubeAPI(n.APIServer) == NotAsked
	return n.Via != "" && isLate && isOpen
}

// AllWaitFor are the other nodes if all of them wait for that node to confirm data, and not for each other; else nil.
func (s *Nodes) AllWaitFor(n *cluster.Node) (names []string) {
	waits := func(c cluster.Connection) bool { return c.State == "ESTABLISHED" && c.Timer == "ON" }
	for _, other := range s.nodes {
		if other == n {
			continue
		}
		for _, third := range s.nodes {
			if isWaiting := len(connectionsOf(other, third, waits)) > 0; third != other && isWaiting != (third == n) {
				return nil
			}
		}
		names = append(names, other.Name)
	}
	return names
}

// Has reports whether the address is one of the node's own, or a VIP that it holds.
func Has(n *cluster.Node, addr netip.Addr) bool {
	return n.Addr == addr || slices.ContainsFunc(n.Addresses.Value, func(a cluster.Address) bool { return a.Prefix.Addr() == addr })
}

// WrongAddress is the address at which etcd looks for a member although its node does not have it; the zero value if the
// node has it, or if that is unknown.
func WrongAddress(s *cluster.Snapshot, m *Member, n *cluster.Node) (wrong netip.Addr) {
	if n == nil || !n.Addresses.Known() {
		return netip.Addr{}
	}
	for _, text := range m.PeerURLs {
		addr := HostOf(text)
		if !addr.IsValid() || Has(n, addr) || s.VIP(addr) != nil {
			return netip.Addr{}
		}
		wrong = addr
	}
	return wrong
}

// peerAddresses are the addresses at which a node's etcd looks for the other members.
func peerAddresses(n *cluster.Node) (addrs []netip.Addr) {
	for _, c := range n.Peers.Value {
		if c.Remote.Port() == PeerPort && !slices.Contains(addrs, c.Remote.Addr()) {
			addrs = append(addrs, c.Remote.Addr())
		}
	}
	return addrs
}

// lostPeers are the addresses at which a node's etcd looks for others in vain and that no node has. haveMoved means that
// another node answers for which it does not look: the nodes have new addresses. Otherwise the members are at those
// addresses but silent.
func (s *Nodes) lostPeers(n *cluster.Node) (addrs []netip.Addr, haveMoved bool) {
	for _, addr := range peerAddresses(n) {
		isKnown := slices.ContainsFunc(s.nodes, func(other *cluster.Node) bool { return Has(other, addr) || !other.Addresses.Known() })
		hangs := slices.ContainsFunc(n.Peers.Value, func(c cluster.Connection) bool { return c.Remote.Addr() == addr && c.State == "SYN_SENT" })
		if hangs && !isKnown {
			addrs = append(addrs, addr)
		}
	}
	return addrs, slices.ContainsFunc(s.nodes, func(other *cluster.Node) bool {
		isLookedFor := slices.ContainsFunc(peerAddresses(n), func(addr netip.Addr) bool { return Has(other, addr) })
		return other.Name != n.Name && other.Reachable.Known() && !isLookedFor
	})
}

// AllNodes reports whether the snapshot has every control-plane node, according to etcd's members, to the peers for
// which a node's etcd looks, or to discovery if that knows more than the node that was asked. If no node was asked for
// the members, it is assumed.
func AllNodes(s *cluster.Snapshot) bool {
	asked := false
	for _, n := range s.Each() {
		controlPlanes := 0
		for _, p := range n.Discovery.Value {
			if p.ControlPlane {
				controlPlanes++
			}
		}
		addrs := peerAddresses(n)
		hasAll := len(addrs) > 0 && !slices.ContainsFunc(addrs, func(addr netip.Addr) bool {
			return !slices.ContainsFunc(s.Each(), func(other *cluster.Node) bool { return Has(other, addr) })
		})
		if len(n.Members.Value) > 0 || controlPlanes > 1 || hasAll {
			return true
		}
		asked = asked || n.Members.Reason != cluster.NotAsked
	}
	return !asked
}

// Gap is a split between members of etcd: none on one side reaches any on the other. It has the names of their nodes.
type Gap struct{ Here, There []string }

func (g Gap) String() string {
	if len(g.Here)+len(g.There) == 2 {
		return g.Here[0] + " and " + g.There[0] + " cannot reach each other"
	}
	return text.List(g.Here) + " cannot reach " + text.List(g.There)
}

// Gaps groups the pairs that cannot reach each other: members that miss the same others are on one side.
func (s *Etcd) Gaps() (gaps []Gap) {
	far, told := map[string][]string{}, map[[2]string]bool{}
	var names []string
	for _, cut := range s.Cut {
		one, other := cut[0].Node.Name, cut[1].Node.Name
		far[one], far[other] = append(far[one], other), append(far[other], one)
		names = text.Add(names, one, other)
	}
	for _, name := range names {
		if !slices.ContainsFunc(far[name], func(other string) bool { return !told[quorum.Pair(name, other)] }) {
			continue
		}
		side := slices.DeleteFunc(slices.Clone(names), func(other string) bool { return !slices.Equal(far[other], far[name]) })
		for _, here := range side {
			for _, there := range far[name] {
				told[quorum.Pair(here, there)] = true
			}
		}
		gaps = append(gaps, Gap{side, far[name]})
	}
	return gaps
}

func (s *Etcd) isCutFromLeader(m *Member) bool {
	return slices.ContainsFunc(s.Cut, func(cut [2]*Member) bool { return cut == [2]*Member{m, s.Leader} || cut == [2]*Member{s.Leader, m} })
}

// SoughtInVain are the addresses at which etcd looks for members in vain: of nodes that have moved, and of others.
func (s *Etcd) SoughtInVain() (moved, lost []string) {
	for _, n := range s.nodes {
		addrs, haveMoved := s.lostPeers(n)
		for _, addr := range addrs {
			if haveMoved {
				moved = text.Add(moved, addr.String())
			} else {
				lost = text.Add(lost, addr.String())
			}
		}
	}
	return moved, lost
}

// mayFollow reports whether a node that does not respond may follow a leader although no other node does: it confirms what the
// others send when they look for one.
func (s *Nodes) mayFollow(n *cluster.Node) bool {
	hangs := func(c cluster.Connection) bool { return isOpening(c) || isStalled(c) }
	return Silent(n) && slices.ContainsFunc(s.nodes, func(other *cluster.Node) bool {
		return len(connectionsOf(other, n, isConfirmedNow)) > 0 && len(connectionsOf(other, n, hangs)) == 0
	})
}
