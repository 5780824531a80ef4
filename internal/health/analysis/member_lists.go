package analysis

import (
	"cmp"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// memberList returns the authoritative etcd member list, even if the nodes disagree. The intended cluster is one that has
// a leader. A node that forms its own cluster lists only itself, so the longest list decides between those, and then the
// longer Raft log. Within that cluster, memberList prefers the list of a node that has a leader, and then the list that
// most nodes report.
func memberList(nodes []*cluster.Node) []cluster.Member {
	if len(nodes) == 0 {
		return nil
	}
	leadership := func(n *cluster.Node) int {
		if n.LatestEtcd().Value.Leader != "" && len(n.Members.Value) > 0 {
			return 1
		}
		return 0
	}
	intended := slices.MaxFunc(nodes, func(a, b *cluster.Node) int {
		return cmp.Or(
			leadership(a)-leadership(b),
			len(a.Members.Value)-len(b.Members.Value),
			cmp.Compare(a.LatestEtcd().Value.Index, b.LatestEtcd().Value.Index),
		)
	})
	var best []cluster.Member
	keys, reports := make([]string, len(nodes)), map[string]int{}
	for i, n := range nodes {
		keys[i] = memberListKey(n.Members.Value)
		reports[keys[i]]++
	}
	most, isIntended := 0, memberIDSet(intended.Members.Value)
	for i, n := range nodes {
		list, weight := n.Members.Value, 2*reports[keys[i]]
		if !slices.ContainsFunc(list, func(m cluster.Member) bool { return isIntended[m.ID] }) {
			continue
		}
		switch status := n.LatestEtcd().Value; status.Leader {
		case "":
		case status.MemberID:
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

func memberIDSet(list []cluster.Member) map[string]bool {
	ids := make(map[string]bool, len(list))
	for _, m := range list {
		ids[m.ID] = true
	}
	return ids
}

// memberListKey returns equal keys for lists that have the same members, in any order.
func memberListKey(list []cluster.Member) string {
	keys := make([]string, len(list))
	for i, m := range list {
		keys[i] = m.ID + "\x00" + m.Hostname + "\x00" + strconv.FormatBool(m.Learner)
	}
	slices.Sort(keys)
	return strings.Join(keys, "\x00")
}

// nodeOf returns the node that runs the member, or nil. It first matches the member ID that a node's etcd
// reports. Otherwise it matches the address or hostname among the nodes that report no ID. If two nodes
// report the same ID because a disk was cloned, the address or hostname decides.
func (s *Etcd) nodeOf(m cluster.Member) *cluster.Node {
	hasHost := map[netip.Addr]bool{}
	for _, u := range slices.Concat(m.PeerURLs, m.ClientURLs) {
		hasHost[AddrFromURL(u)] = true
	}
	isListedAs := func(n *cluster.Node) bool {
		at := n.Addr.IsValid() && hasHost[n.Addr]
		return at || (m.Hostname != "" && slices.Contains([]string{n.Name, n.Hostname.Value}, m.Hostname))
	}
	original := FindFirst(s.index.byMemberID[m.ID], isListedAs)
	if reporter := cmp.Or(original, s.index.nodeWithMemberID(m.ID)); reporter != nil {
		return reporter
	}
	return FindFirst(s.nodes, func(n *cluster.Node) bool { return !n.LatestEtcd().Known() && isListedAs(n) })
}

// nodeThatReplacedMember returns the node that used to run the member and now runs a new member, or nil. The old member
// belonged to that node if both members have the same hostname, or if the old member has the node's address
// and no node has its hostname.
func (s *Etcd) nodeThatReplacedMember(m cluster.Member) *cluster.Node {
	if m.Hostname == "" || s.index.nodeWithMemberID(m.ID) != nil {
		return nil
	}
	named := slices.ContainsFunc(s.nodes, func(n *cluster.Node) bool { return n.Name == m.Hostname || n.Hostname.Value == m.Hostname })
	for _, n := range s.nodes {
		status := n.LatestEtcd().Value
		if status.Leader == "" {
			continue
		}
		here := !named && slices.ContainsFunc(m.PeerURLs, func(u string) bool { return AddrFromURL(u).IsValid() && AddrFromURL(u) == n.Addr })
		for _, now := range s.listed {
			if now.ID == status.MemberID && (here || now.Hostname == m.Hostname) {
				return n
			}
		}
	}
	return nil
}

// findNonMembers finds and classifies the control plane nodes that are not in the member list. The etcd
// service is Preparing on a node that never joined, and Finished on a node that left. The state Waiting
// proves nothing, because etcd waits for other services after every boot. Without a member list, no node is a
// non-member.
func (s *Etcd) findNonMembers() {
	hasMember := map[*cluster.Node]bool{}
	for _, m := range s.Members {
		hasMember[m.Node] = true
	}
	for _, n := range s.nodes {
		if len(s.Members) == 0 || hasMember[n] {
			continue
		}
		s.NonMembers = append(s.NonMembers, s.classifyNonMember(n))
	}
}

func (s *Etcd) classifyNonMember(n *cluster.Node) NonMember {
	o := NonMember{Node: n, Detail: n.LatestEtcd().Value.MemberID}
	listsOthers := len(n.Members.Value) > 0 && !slices.ContainsFunc(n.Members.Value, func(m cluster.Member) bool { return s.Member(m.ID) != nil })
	isStoppedDuringBoot := IsEtcdStopped(n) && (n.Stage.Value.Stage == cluster.StageBooting || IsRequestFailure(n.Stage))
	switch state := Service(n, "etcd").State; {
	case !n.Reachable.Known():
		o.State = Outside
	case s.Member(o.Detail) != nil:
		o.State = Copied
	case o.Detail != "" && listsOthers, CauseInError(n.EtcdError.Value) == ForeignClusterData:
		o.State = OwnCluster
	case CauseInError(n.EtcdError.Value) == RemovedMemberData && state != cluster.ServiceFinished: // Talos deletes the data when a node leaves
		o.State = Removed
	case s.isNewLearner(n), MayAwaitEtcdCluster(n):
		o.State = Joining
	case n.EtcdDatabase.Value && !s.Boots.IsInTransition(n): // a node with data never joins
		o.State = Outside
	case state == cluster.ServicePreparing, isStoppedDuringBoot:
		o.State = Joining
	case state == cluster.ServiceFinished:
		o.State = Left
	default:
		o.State = Outside
	}
	return o
}

// AddrFromURL returns the IP address in a URL such as https://192.0.2.1:2380, or the zero value if the host is a
// DNS name.
func AddrFromURL(text string) netip.Addr {
	u, err := url.Parse(text)
	if err != nil {
		return netip.Addr{}
	}
	addr, _ := netip.ParseAddr(u.Hostname())
	return addr.Unmap()
}

// IsResurrected reports whether a member that some node lists is not in the authoritative list, and no node runs it. etcd
// 3.6 can find members in its data that were removed long ago (etcd-io/etcd#20967).
func (s *Etcd) IsResurrected(id string) bool {
	return s.Member(id) == nil && s.index.nodeWithMemberID(id) == nil
}

// Difference is a disagreement between the member lists of the nodes.
type Difference struct {
	Member, ID string
	// What is Listed if some nodes do not list the member at all. Otherwise it names the attribute that
	// differs, such as "learner" or "peer URL https://192.0.2.1:2380".
	What                  string
	ListedBy, MissingFrom []string
}

// Values of Difference.What.
const (
	Listed          = "listed"
	ListedAsVoter   = "voter"
	ListedAsLearner = "learner"
)

// MemberListDifferences compares the member lists of the nodes whose own etcd responds. Any other node returns the list
// of another member.
func MemberListDifferences(s *cluster.Snapshot) []Difference {
	type trait struct{ id, what string }
	found, order, listers := []Difference{}, []trait{}, []string{}
	by, labels := map[trait][]string{}, map[string]string{}
	for _, n := range s.Each() {
		isOwn := n.LatestEtcd().Known() || isStatusForbidden(n)
		if !n.Members.Known() || !isOwn {
			continue
		}
		listers = append(listers, n.Name)
		for _, m := range n.Members.Value {
			labels[m.ID] = cmp.Or(m.Hostname, m.ID)
			traits := []string{Listed, ListedAsVoter}
			if m.Learner {
				traits[1] = ListedAsLearner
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
		if t.what != Listed { // report a node that omits the member only once
			all = by[trait{t.id, Listed}]
		}
		if slices.Equal(all, by[t]) {
			continue
		}
		missing := text.Without(all, by[t]...)
		if len(missing) > 0 {
			found = append(found, Difference{labels[t.id], t.id, t.what, by[t], missing})
		}
	}
	return found
}
