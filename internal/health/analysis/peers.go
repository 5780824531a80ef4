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

// pair is what one snapshot has of the connections between two members.
type pair struct {
	*cluster.Snapshot
	a, b *Member
}

func (p pair) nodes() (from, to *cluster.Node) {
	if p.a.Node == nil || p.b.Node == nil {
		return nil, nil
	}
	return p.Node(p.a.Node.Name), p.Node(p.b.Node.Name)
}

func (p pair) bothAnswer() bool {
	from, to := p.nodes()
	return from != nil && to != nil && !Silent(from) && !Silent(to)
}

// manyAttempts are more new connections than two members that reach each other open at once: on a busy machine two wait
// for an answer. Between two members that are cut off from each other, Talos shows 10 and more.
const manyAttempts = 5

// looksCut reports whether one look alone shows that the members cannot reach each other: new connections are not
// established, or they are but large packets such as a certificate get lost, so that each soon ends and not even that is
// confirmed.
func (p pair) looksCut() bool {
	return len(p.between(isOpening)) >= manyAttempts || len(p.between(endsInVain)) >= manyAttempts || p.hasNone()
}

// hasNone reports whether two healthy members have no connection with each other, or look for each other at wrong
// addresses.
func (p pair) hasNone() bool {
	from, to := p.nodes()
	if WrongAddress(p.Snapshot, p.b, to).IsValid() && WrongAddress(p.Snapshot, p.a, from).IsValid() {
		return true
	}
	wereAsked := from.Peers.Known() && to.Peers.Known()
	return wereAsked && p.a.IsWell() && p.b.IsWell() && len(p.between(isAlive)) == 0
}

// manyRetransmits take the kernel more than a second; between members that reach each other, there is only an occasional one.
// After lateRetransmits it has tried for ten seconds, so the connection may be left from before a network recovered.
const (
	manyRetransmits = 3
	lateRetransmits = 5
)

// What the kernel says of a connection. One whose data the other side does not confirm stays ESTABLISHED for a quarter of
// an hour.
func isOpening(c cluster.Connection) bool { return c.State == "SYN_SENT" }
func isEnding(c cluster.Connection) bool  { return c.State == "FIN_WAIT1" }
func isAlive(c cluster.Connection) bool   { return c.State == "ESTABLISHED" && !isStalled(c) }
func isStalled(c cluster.Connection) bool {
	return c.State == "ESTABLISHED" && c.Timer == "ON" && c.Retransmits >= manyRetransmits
}

// isConfirmed excludes the connections of older snapshots, which do not show retransmissions.
func isConfirmed(c cluster.Connection) bool { return isAlive(c) && c.Timer != "" }

// isConfirmedNow reports whether everything that was sent on a connection has been confirmed.
func isConfirmedNow(c cluster.Connection) bool { return isAlive(c) && c.Timer == "KEEPALIVE" }

func endsInVain(c cluster.Connection) bool {
	return isEnding(c) && c.Timer == "ON" && c.Retransmits >= manyRetransmits && c.Retransmits <= lateRetransmits
}

// hasStalled reports whether data on an open connection is not confirmed although the other side has that connection
// too. A node that has booted since does not know it any more. One that has waited for long does not count if both sides confirm
// what they get on others: it is left from before a node stood still, or the network recovered.
func (p pair) hasStalled() bool {
	from, to := p.nodes()
	open := slices.Concat(p.between(isAlive), p.between(isStalled))
	isNew := func(c cluster.Connection) bool { return isStalled(c) && c.Retransmits <= lateRetransmits }
	theirs, stalls := connectionsOf(to, from, isConfirmedNow), isStalled
	isQuiet := func(c cluster.Connection) bool { return slices.Contains(theirs, otherEnd(c)) } // neither waits for the other
	if slices.ContainsFunc(connectionsOf(from, to, isConfirmedNow), isQuiet) {
		stalls = isNew
	}
	return slices.ContainsFunc(p.between(stalls), func(c cluster.Connection) bool {
		isKnown := slices.ContainsFunc(open, func(other cluster.Connection) bool { return other.Local == c.Remote && other.Remote == c.Local })
		return isKnown || !from.Peers.Known() || !to.Peers.Known()
	})
}

// oneWaitsSince reports whether a connection has waited for an answer since the earlier look: to its first packet or to
// its last. The last one counts only while new connections fail: after a network has recovered, it can wait for up to
// two minutes. A node that has booted since does not know the connection any more.
func (p pair) oneWaitsSince(before pair) bool {
	attempts, ends, open := before.between(isOpening), before.between(isEnding), p.between(isAlive)
	return slices.ContainsFunc(p.between(isOpening), func(c cluster.Connection) bool { return slices.Contains(attempts, c) }) ||
		slices.ContainsFunc(p.between(isEnding), func(c cluster.Connection) bool {
			return slices.Contains(ends, c) && slices.Contains(open, otherEnd(c))
		})
}

// haveConnectedSince reports whether the members have opened a connection since the earlier look, so that they do reach
// each other.
func (p pair) haveConnectedSince(before pair) bool {
	was := before.between(isAlive)
	return slices.ContainsFunc(p.between(isAlive), func(c cluster.Connection) bool {
		return !slices.Contains(was, c) && !slices.Contains(was, otherEnd(c))
	})
}

// otherEnd is the connection as the other node has it, if it is open.
func otherEnd(c cluster.Connection) cluster.Connection {
	return cluster.Connection{Local: c.Remote, Remote: c.Local, State: "ESTABLISHED"}
}

// between are the connections of a kind that either member has with the other.
func (p pair) between(is func(cluster.Connection) bool) []cluster.Connection {
	from, to := p.nodes()
	return slices.Concat(connectionsOf(from, to, is), connectionsOf(to, from, is))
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

// connectionsOf are the connections of a kind between the node and the other one that use etcd's port for peers on
// either side.
func connectionsOf(n, other *cluster.Node, is func(cluster.Connection) bool) (list []cluster.Connection) {
	for _, c := range n.Peers.Value {
		forPeers := c.Remote.Port() == PeerPort || c.Local.Port() == PeerPort
		if forPeers && is(c) && Has(other, c.Remote.Addr()) {
			list = append(list, cluster.Connection{Local: c.Local, Remote: c.Remote, State: c.State}) // as the other end may have it
		}
	}
	return list
}

// StallsWith are the other nodes whose connections with that node have long waited for a confirmation. Nodes that do not
// respond are left out, because they may be the reason themselves.
func (s *Nodes) StallsWith(n *cluster.Node) []string {
	waitsLong := func(c cluster.Connection) bool { return c.Timer == "ON" && c.Retransmits >= manyRetransmits }
	return s.NamesOf(func(other *cluster.Node) bool {
		return other != n && !Silent(other) && len(connectionsOf(other, n, waitsLong))+len(connectionsOf(n, other, waitsLong)) > 0
	})
}

// StallsHere reports whether this machine got no answer from the Talos API of a node, although other nodes did, and although its
// kube-apiserver answered from here: packets from or to that node get lost. Of two looks one is enough. If several nodes are like
// that, a firewall may allow the Talos API of the others only. If the connections were repeated, those count.
func (s *Nodes) StallsHere(n *cluster.Node) bool {
	if n.Tries != nil { // that is certain
		return Loses(n) && s.Count(Loses) < len(s.nodes)
	}
	return slices.ContainsFunc([]*cluster.Snapshot{s.Earlier, s.Snapshot}, func(look *cluster.Snapshot) bool {
		if look == nil || look.Forwarded || look.Node(n.Name) == nil {
			return false
		}
		others := slices.DeleteFunc(look.Each(), func(other *cluster.Node) bool { return other.Name == n.Name })
		return stalls(look.Node(n.Name)) && !slices.ContainsFunc(others, stalls)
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
