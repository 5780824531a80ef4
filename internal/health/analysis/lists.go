package analysis

import (
	"cmp"
	"net/netip"
	"net/url"
	"slices"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// memberList is the list of members that counts if the nodes disagree. A node whose etcd is a cluster of its own lists
// only itself, so the longest list shows which cluster is meant, or the one with the longer log if two are equally long.
// Within that cluster the list of a node with a leader is the newest, then the one that most nodes give.
func memberList(nodes []*cluster.Node) []cluster.Member {
	var longest, best []cluster.Member
	var log uint64
	for _, n := range nodes {
		list, said := n.Members.Value, n.LatestEtcd().Value
		if order := cmp.Or(len(list)-len(longest), cmp.Compare(said.Index, log)); order > 0 {
			longest, log = list, said.Index
		}
	}
	most := 0
	for _, n := range nodes {
		list, weight := n.Members.Value, 0
		if !slices.ContainsFunc(list, func(m cluster.Member) bool { return lists(longest, m.ID) }) {
			continue
		}
		for _, other := range nodes {
			if sameMembers(other.Members.Value, list) {
				weight += 2
			}
		}
		switch said := n.LatestEtcd().Value; said.Leader {
		case "":
		case said.MemberID:
			weight += 2*len(nodes) + 1
		default:
			weight += 2 * len(nodes)
		}
		if weight > most {
			best, most = list, weight
		}
	}
	return best
}

func lists(list []cluster.Member, id string) bool {
	return slices.ContainsFunc(list, func(m cluster.Member) bool { return m.ID == id })
}

// sameMembers reports whether two lists have the same members, in any order.
func sameMembers(a, b []cluster.Member) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(m cluster.Member) bool {
		return !slices.ContainsFunc(b, func(o cluster.Member) bool {
			return m.ID == o.ID && m.Hostname == o.Hostname && m.Learner == o.Learner
		})
	})
}

// nodeOf finds a member's node: by the ID that its etcd reports or, if no node reports that ID, by address or host name
// among the nodes that report none. If two nodes report it because a disk was copied, the address or name decides.
func (s *Etcd) nodeOf(m cluster.Member) *cluster.Node {
	isListedAs := func(n *cluster.Node) bool {
		at := n.Addr.IsValid() && slices.ContainsFunc(slices.Concat(m.PeerURLs, m.ClientURLs), func(u string) bool { return HostOf(u) == n.Addr })
		return at || m.Hostname != "" && slices.Contains([]string{n.Name, n.Hostname.Value}, m.Hostname)
	}
	original := First(s.nodes, func(n *cluster.Node) bool {
		return n.LatestEtcd().Known() && n.LatestEtcd().Value.MemberID == m.ID && isListedAs(n)
	})
	if says := cmp.Or(original, s.nodeReporting(m.ID)); says != nil {
		return says
	}
	return First(s.nodes, func(n *cluster.Node) bool { return !n.LatestEtcd().Known() && isListedAs(n) })
}

// nodeReporting returns the node whose etcd reports the member ID, or nil.
func (s *Nodes) nodeReporting(id string) *cluster.Node {
	return First(s.nodes, func(n *cluster.Node) bool { return n.LatestEtcd().Known() && n.LatestEtcd().Value.MemberID == id })
}

// replacedBy is the node that a lost member was on and that has another member now; nil if there is none. The member was
// on that node if etcd lists both under one host name, or if it has the node's address and no other node has its name.
func (s *Etcd) replacedBy(m cluster.Member) *cluster.Node {
	if m.Hostname == "" || s.nodeReporting(m.ID) != nil {
		return nil
	}
	named := slices.ContainsFunc(s.nodes, func(n *cluster.Node) bool { return n.Name == m.Hostname || n.Hostname.Value == m.Hostname })
	for _, n := range s.nodes {
		said := n.LatestEtcd().Value
		here := !named && slices.ContainsFunc(m.PeerURLs, func(u string) bool { return HostOf(u).IsValid() && HostOf(u) == n.Addr })
		for _, now := range s.listed {
			if said.Leader != "" && now.ID == said.MemberID && (here || now.Hostname == m.Hostname) {
				return n
			}
		}
	}
	return nil
}

// findNonMembers finds the control-plane nodes without a member, by what their etcd reports and by the state of that
// service: Preparing if it never joined, Finished if it left. After each boot it waits for other services, so Waiting
// does not show why there is no member. Without a list of members there are no outsiders.
func (s *Etcd) findNonMembers() {
	for _, n := range s.nodes {
		if len(s.Members) == 0 || slices.ContainsFunc(s.Members, func(m *Member) bool { return m.Node == n }) {
			continue
		}
		o := NonMember{Node: n, Detail: n.LatestEtcd().Value.MemberID}
		listsOthers := len(n.Members.Value) > 0 && !slices.ContainsFunc(n.Members.Value, func(m cluster.Member) bool { return s.Member(m.ID) != nil })
		switch state := Service(n, "etcd").State; {
		case !n.Reachable.Known():
			o.State = Outside
		case s.Member(o.Detail) != nil:
			o.State = Copied
		case o.Detail != "" && listsOthers, CauseInError(n.EtcdError.Value) == ForeignClusterData:
			o.State = OwnCluster
		case CauseInError(n.EtcdError.Value) == RemovedMemberData:
			o.State = Removed
		case state == "Preparing", n.LatestEtcd().Value.Learner, IsEtcdStopped(n) && (n.Stage.Value.Stage == "booting" || IsRequestFailure(n.Stage)):
			o.State = Joining
		case state == "Finished":
			o.State = Left
		default:
			o.State = Outside
		}
		s.NonMembers = append(s.NonMembers, o)
	}
}

// HostOf is the address in a URL such as https://192.0.2.1:2380, the zero value if it holds a name.
func HostOf(text string) netip.Addr {
	u, err := url.Parse(text)
	if err != nil {
		return netip.Addr{}
	}
	addr, _ := netip.ParseAddr(u.Hostname())
	return addr.Unmap()
}

// ResurrectedMembers returns the members that only this node's etcd lists and that no node runs. etcd 3.6 can find
// members in its data that were removed long ago (etcd-io/etcd#20967).
func (s *Etcd) ResurrectedMembers(n *cluster.Node) (members []cluster.Member) {
	isOutsider := slices.ContainsFunc(s.NonMembers, func(o NonMember) bool { return o.Node == n })
	if isOutsider || !n.LatestEtcd().Known() {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(n.Members.Value), func(m cluster.Member) bool { return s.Member(m.ID) != nil || s.nodeReporting(m.ID) != nil })
}

// Difference is something that the nodes list differently.
type Difference struct {
	Member, ID string
	// What is "listed" if some do not list the member at all, otherwise what differs, such as "learner" or "peer URL
	// https://192.0.2.1:2380".
	What                  string
	ListedBy, MissingFrom []string
}

// Differences compares the lists of all nodes whose own etcd answers; otherwise a node's list comes from another member.
func Differences(s *cluster.Snapshot) []Difference {
	type trait struct{ id, what string }
	found, order, listers := []Difference{}, []trait{}, []string{}
	by, labels := map[trait][]string{}, map[string]string{}
	for _, n := range s.Each() {
		isOwn := n.LatestEtcd().Known() || isHidden(n)
		if !n.Members.Known() || !isOwn {
			continue
		}
		listers = append(listers, n.Name)
		for _, m := range n.Members.Value {
			labels[m.ID] = cmp.Or(m.Hostname, m.ID)
			traits := []string{"listed", "voter"}
			if m.Learner {
				traits[1] = "learner"
			}
			for _, u := range m.PeerURLs {
				traits = append(traits, "peer URL "+u)
			}
			for _, what := range traits {
				t := trait{m.ID, what}
				if by[t] == nil {
					order = append(order, t)
				}
				by[t] = append(by[t], n.Name)
			}
		}
	}
	for _, t := range order {
		all := listers
		if t.what != "listed" { // a node that does not list it at all is told once
			all = by[trait{t.id, "listed"}]
		}
		missing := slices.DeleteFunc(slices.Clone(all), func(name string) bool { return slices.Contains(by[t], name) })
		if len(missing) > 0 {
			found = append(found, Difference{labels[t.id], t.id, t.what, by[t], missing})
		}
	}
	return found
}
