package analysis

import (
	"net/netip"
	"slices"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// index holds the lookups in one snapshot that the checks repeat for every node or pair of nodes.
type index struct {
	snapshot *cluster.Snapshot
	nodes    []*cluster.Node

	byName     map[string]*cluster.Node
	positions  map[string][]int               // the indexes into nodes, by name
	byAddress  map[netip.Addr][]*cluster.Node // see HasAddress
	byMemberID map[string][]*cluster.Node     // by the ID that the node's etcd reports

	// connections holds the etcd peer connections.
	connections map[route][]cluster.Connection
	// reporters holds the nodes that report a peer connection with a remote address.
	reporters map[netip.Addr][]*cluster.Node
	// remoteAddresses holds the addresses of a node that are keys of reporters.
	remoteAddresses map[*cluster.Node][]netip.Addr
}

// route identifies the connections that a node reports with one remote address.
type route struct {
	reporter *cluster.Node
	remote   netip.Addr
}

// newIndex returns nil if the snapshot is nil.
func newIndex(s *cluster.Snapshot) *index {
	if s == nil {
		return nil
	}
	x := &index{
		snapshot:        s,
		nodes:           s.Each(),
		byName:          map[string]*cluster.Node{},
		positions:       map[string][]int{},
		byAddress:       map[netip.Addr][]*cluster.Node{},
		byMemberID:      map[string][]*cluster.Node{},
		connections:     map[route][]cluster.Connection{},
		reporters:       map[netip.Addr][]*cluster.Node{},
		remoteAddresses: map[*cluster.Node][]netip.Addr{},
	}
	for i, n := range x.nodes {
		x.positions[n.Name] = append(x.positions[n.Name], i)
		if x.byName[n.Name] == nil {
			x.byName[n.Name] = n
		}
		if status, ok := n.LatestEtcd().Get(); ok {
			x.byMemberID[status.MemberID] = append(x.byMemberID[status.MemberID], n)
		}
		x.addConnections(n)
	}
	for _, n := range x.nodes {
		x.addAddress(n, n.Addr)
		for _, a := range n.Addresses.Value {
			x.addAddress(n, a.Prefix.Addr())
		}
	}
	return x
}

func (x *index) addConnections(n *cluster.Node) {
	for _, c := range n.Peers.Value {
		if c.Remote.Port() != PeerPort && c.Local.Port() != PeerPort {
			continue
		}
		r := route{reporter: n, remote: c.Remote.Addr()}
		if x.connections[r] == nil {
			x.reporters[r.remote] = append(x.reporters[r.remote], n)
		}
		x.connections[r] = append(x.connections[r], c)
	}
}

// addAddress must be called after addConnections, and for one node at a time.
func (x *index) addAddress(n *cluster.Node, addr netip.Addr) {
	owners := x.byAddress[addr]
	if len(owners) > 0 && owners[len(owners)-1] == n {
		return
	}
	x.byAddress[addr] = append(owners, n)
	if x.reporters[addr] != nil {
		x.remoteAddresses[n] = append(x.remoteAddresses[n], addr)
	}
}

// connectionsOf returns the node's etcd peer connections with the other node that match the predicate. The
// timer is omitted, so that both ends of a connection can be compared.
func (x *index) connectionsOf(n, other *cluster.Node, is func(cluster.Connection) bool) (list []cluster.Connection) {
	for _, addr := range x.remoteAddresses[other] {
		for _, c := range x.connections[route{reporter: n, remote: addr}] {
			if is(c) {
				list = append(list, cluster.Connection{Local: c.Local, Remote: c.Remote, State: c.State})
			}
		}
	}
	return list
}

// nodesReportingConnectionTo returns the nodes that report a peer connection with the node. A node can occur more than once.
func (x *index) nodesReportingConnectionTo(n *cluster.Node) (nodes []*cluster.Node) {
	for _, addr := range x.remoteAddresses[n] {
		nodes = append(nodes, x.reporters[addr]...)
	}
	return nodes
}

// nodeWithMemberID returns the first node whose etcd reports the member ID, or nil.
func (x *index) nodeWithMemberID(id string) *cluster.Node {
	if nodes := x.byMemberID[id]; len(nodes) > 0 {
		return nodes[0]
	}
	return nil
}

// Node returns the node with the given name, or nil.
func (s *Nodes) Node(name string) *cluster.Node { return s.index.byName[name] }

// FilterByNames returns the nodes that have one of the names, in snapshot order.
func (s *Nodes) FilterByNames(names []string) (nodes []*cluster.Node) {
	var positions []int
	for _, name := range names {
		positions = append(positions, s.index.positions[name]...)
	}
	slices.Sort(positions)
	for _, i := range slices.Compact(positions) {
		nodes = append(nodes, s.index.nodes[i])
	}
	return nodes
}

// Each returns the nodes of the snapshot. The caller must not modify the list.
func (s *Nodes) Each() []*cluster.Node { return slices.Clip(s.nodes) }

// Any reports whether a node matches the predicate.
func (s *Nodes) Any(is func(*cluster.Node) bool) bool { return slices.ContainsFunc(s.nodes, is) }

// filter returns the nodes that match the predicate.
func (s *Nodes) filter(is func(*cluster.Node) bool) (nodes []*cluster.Node) {
	for _, n := range s.nodes {
		if is(n) {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// hasNodeOtherThan reports whether a list of distinct nodes contains a node other than n.
func hasNodeOtherThan(nodes []*cluster.Node, n *cluster.Node) bool {
	return len(nodes) > 1 || (len(nodes) == 1 && nodes[0] != n)
}
