package rules_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// A node address is in conflict only if two devices reply to ARP for it and neither is a proxy.
func TestNodeAddressConflictDetection(t *testing.T) {
	const unknownMAC = "06:00:00:00:00:66"
	arpReplies := func(i int, macs ...string) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) {
			n.ARP = cluster.Got([]cluster.ARPReply{})
			for _, mac := range macs {
				n.ARP.Value = append(n.ARP.Value, cluster.ARPReply{HardwareAddr: mac})
			}
		})
	}
	ownReplies := snap.ForEachNode(func(i int) snap.Change { return arpReplies(i, snap.MAC(i)) })
	conflict := arpReplies(2, unknownMAC, snap.MAC(2))
	addLinks := func(list ...cluster.Link) snap.Change {
		return snap.EditNode(2, func(n *cluster.Node) { n.Links = cluster.Got(append(n.Links.Value, list...)) })
	}
	for _, tt := range []struct {
		name     string
		snapshot *cluster.Snapshot
		problems string
	}{
		{name: "each node replies to ARP for its own address", snapshot: snap.Healthy(3, ownReplies), problems: ""},
		{
			name:     "another device also replies for a node's address",
			snapshot: snap.Healthy(3, ownReplies, conflict),
			problems: "fail nodes-answer [cp-2]",
		},
		{
			name:     "two nodes have the same address",
			snapshot: snap.Healthy(3, ownReplies, arpReplies(2, snap.MAC(2), snap.MAC(3)), snap.AddAddress(3, "192.0.2.2/24", "eth0")),
			problems: "fail nodes-answer [cp-2]",
		},
		{
			name:     "another node replies for an address that it does not have",
			snapshot: snap.Healthy(3, ownReplies, arpReplies(2, snap.MAC(2), snap.MAC(3))),
			problems: "",
		},
		{
			name: "the second MAC address belongs to the node's bond, bridge or VLAN",
			snapshot: snap.Healthy(3,
				ownReplies,
				addLinks(cluster.Link{Name: "eth1", State: "up", HardwareAddr: strings.ToUpper(unknownMAC)}),
				conflict,
			),
			problems: "",
		},
		{
			name:     "a router also replies for every node address",
			snapshot: snap.Healthy(3, snap.ForEachNode(func(i int) snap.Change { return arpReplies(i, snap.MAC(i), unknownMAC) })),
			problems: "",
		},
		{
			name: "a cloud network replies on behalf of the nodes",
			snapshot: snap.Healthy(3,
				snap.ForEachNode(func(i int) snap.Change { return arpReplies(i, "ee:ee:ee:ee:ee:0"+snap.NodeName(i)[3:]) }),
			),
			problems: "",
		},
		{
			name: "two devices reply, and the node's interfaces are unknown",
			snapshot: snap.Healthy(3,
				ownReplies,
				conflict,
				snap.EditNode(2, func(n *cluster.Node) { n.Links = snap.Missing[[]cluster.Link](cluster.Failed) }),
			),
			problems: "warn vip-link-up [cp-2]",
		},
		{
			name:     "the node is reached at an address that it does not have",
			snapshot: snap.Healthy(3, ownReplies, conflict, snap.SetOnlyAddress(2, "192.0.2.99/24", "eth0")),
			problems: "",
		},
	} {
		if _, problems := doctorOutput(tt.snapshot); formatProblems(problems) != tt.problems {
			t.Errorf("%s: problems are %s; want %s", tt.name, formatProblems(problems), tt.problems)
		}
	}
}

// A node's proxy ARP setting shows that the node replies for the VIP, regardless of the observed replies.
func TestProxyARPDetection(t *testing.T) {
	proxy := func(i int, links ...string) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) { n.ProxyARP = cluster.Got(links) })
	}
	neighborEntryFor := func(i int) snap.Change {
		return snap.EditVIP(func(v *cluster.VIP) {
			v.Neighbour = cluster.Got(cluster.Neighbour{HardwareAddr: snap.MAC(i), State: "reachable", Link: "eth0"})
		})
	}
	proxyFinding := vip.Finding{
		Kind: vip.ProxyARP,
		Node: "cp-2",
		Text: "proxy ARP: cp-1 and cp-2 reply to ARP requests for the VIP, but cp-2 does not own the VIP",
	}
	for _, tt := range []struct {
		name     string
		snapshot *cluster.Snapshot
		want     []vip.Finding
	}{
		{
			name:     "proxy ARP is enabled, but the reply was too late to be observed",
			snapshot: snap.Healthy(3, snap.SetARPReplies(snap.MAC(1)), proxy(2, "eth0")),
			want:     []vip.Finding{proxyFinding},
		},
		{name: "proxy ARP is enabled on all interfaces", snapshot: snap.Healthy(3, proxy(2, "all")), want: []vip.Finding{proxyFinding}},
		{
			name:     "proxy ARP is enabled, and the reply was observed",
			snapshot: snap.Healthy(3, snap.SetARPReplies(snap.MAC(1), snap.MAC(2)), proxy(2, "eth0")),
			want:     []vip.Finding{proxyFinding},
		},
		{
			name:     "the reply was observed, and the proxy ARP setting is unknown",
			snapshot: snap.Healthy(3, snap.SetARPReplies(snap.MAC(1), snap.MAC(2))),
			want:     []vip.Finding{proxyFinding},
		},
		{
			name:     "the local neighbor table points to the proxy",
			snapshot: snap.Healthy(3, neighborEntryFor(2), proxy(2, "eth0")),
			want:     []vip.Finding{proxyFinding},
		},
		{name: "proxy ARP is enabled on the owner", snapshot: snap.Healthy(3, proxy(1, "all")), want: nil},
		{name: "proxy ARP is enabled on another interface", snapshot: snap.Healthy(3, proxy(2, "eth1")), want: nil},
		{
			name:     "proxy ARP is enabled on a node in another subnet",
			snapshot: snap.Healthy(3, snap.InOtherSubnet(2), proxy(2, "all")),
			want:     nil,
		},
		{
			name:     "the VIP owner is unknown",
			snapshot: snap.Healthy(3, snap.ReleaseVIP(), proxy(2, "all"), snap.Down(1, cluster.NoConnection)),
			want:     nil,
		},
	} {
		var got []vip.Finding
		for _, f := range checks.Assess(tt.snapshot).VIPs[0].Findings {
			got = append(got, vip.Finding{Kind: f.Kind, Node: f.Node, Text: f.Message})
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: findings are %+v; want %+v", tt.name, got, tt.want)
		}
	}
}
