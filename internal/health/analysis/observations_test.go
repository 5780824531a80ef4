package analysis

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// TestAddressObservations covers the nodes' own address lists.
func TestAddressObservations(t *testing.T) {
	noAPIServer := snap.EditVIP(func(v *cluster.VIP) { v.APIServer = cluster.Fact[cluster.APIServer]{} })
	noMembers := snap.ForEachNode(func(i int) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) { n.Members = snap.Missing[[]cluster.Member](cluster.Silent) })
	})
	notCollected := snap.ForEachNode(func(i int) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) { n.Members = cluster.Fact[[]cluster.Member]{} })
	})
	othersUnknown := vip.Witness{
		Source:  vip.Address,
		From:    Others,
		Silence: vip.NoAnswer,
		Error:   "cannot list the other control plane nodes from etcd or cluster discovery",
	}
	for _, tt := range []struct {
		name     string
		snapshot *cluster.Snapshot
		want     []vip.Witness
	}{
		{
			name:     "one owner",
			snapshot: snap.Healthy(2, noAPIServer),
			want: []vip.Witness{
				{Source: vip.Address, From: "cp-1", Owner: "cp-1"},
				{Source: vip.Address, From: "cp-2"},
			},
		},
		{
			name:     "a node is off",
			snapshot: snap.Healthy(2, noAPIServer, snap.PoweredOff(2)),
			want: []vip.Witness{
				{Source: vip.Address, From: "cp-1", Owner: "cp-1"},
				{Source: vip.Address, From: "cp-2", Silence: vip.NoAnswer, Error: "because of noConnection"},
			},
		},
		{
			name: "a node does not report its addresses",
			snapshot: snap.Healthy(2,
				noAPIServer,
				snap.EditNode(2, func(n *cluster.Node) {
					n.Addresses = snap.Missing[[]cluster.Address](cluster.Silent)
				}),
			),
			want: []vip.Witness{
				{Source: vip.Address, From: "cp-1", Owner: "cp-1"},
				{Source: vip.Address, From: "cp-2", Silence: vip.NoAnswer, Error: "because of silent"},
			},
		},
		{
			name:     "no owner, and etcd lists all nodes",
			snapshot: snap.Healthy(1, noAPIServer, snap.ReleaseVIP()),
			want:     []vip.Witness{{Source: vip.Address, From: "cp-1"}},
		},
		{
			name:     "no owner, and the node list is unknown",
			snapshot: snap.Healthy(1, noAPIServer, snap.ReleaseVIP(), noMembers),
			want:     []vip.Witness{{Source: vip.Address, From: "cp-1"}, othersUnknown},
		},
		{
			name:     "no owner, and discovery lists only this node",
			snapshot: snap.Healthy(1, noAPIServer, snap.ReleaseVIP(), noMembers, snap.SetDiscoveredNodeCount(1)),
			want:     []vip.Witness{{Source: vip.Address, From: "cp-1"}, othersUnknown},
		},
		{
			name:     "no owner, and discovery lists the other nodes",
			snapshot: snap.Healthy(1, noAPIServer, snap.ReleaseVIP(), noMembers, snap.SetDiscoveredNodeCount(2)),
			want:     []vip.Witness{{Source: vip.Address, From: "cp-1"}},
		},
		{
			name:     "no owner, and the member list was not collected",
			snapshot: snap.Healthy(1, noAPIServer, snap.ReleaseVIP(), notCollected),
			want:     []vip.Witness{{Source: vip.Address, From: "cp-1"}},
		},
		{
			name:     "one owner, and the node list is unknown",
			snapshot: snap.Healthy(1, noAPIServer, noMembers),
			want:     []vip.Witness{{Source: vip.Address, From: "cp-1", Owner: "cp-1"}},
		},

		// The origin of the address.
		{
			name:     "assigned by election",
			snapshot: snap.Healthy(1, noAPIServer, snap.AddAddressSpec(1, "192.0.2.50/32", "eth0", "operator")),
			want:     []vip.Witness{{Source: vip.Address, From: "cp-1", Owner: "cp-1", By: vip.ByElection}},
		},
		{
			name: "assigned by election, using the interface's alternative name",
			snapshot: snap.Healthy(1,
				noAPIServer,
				snap.AddAddressSpec(1, "192.0.2.50/32", "enx020000000001", "operator"),
			),
			want: []vip.Witness{{Source: vip.Address, From: "cp-1", Owner: "cp-1", By: vip.ByElection}},
		},
		{
			name:     "assigned by the configuration",
			snapshot: snap.Healthy(1, noAPIServer, snap.AddAddressSpec(1, "192.0.2.50/32", "eth0", "configuration")),
			want:     []vip.Witness{{Source: vip.Address, From: "cp-1", Owner: "cp-1", By: vip.ByConfig}},
		},
		{
			name: "assigned by DHCP, with a subnet prefix",
			snapshot: snap.Healthy(1,
				noAPIServer,
				snap.ReleaseVIP(),
				snap.AddAddress(1, "192.0.2.50/24", "eth0"),
				snap.AddAddressSpec(1, "192.0.2.50/24", "eth0", "operator"),
			),
			want: []vip.Witness{{Source: vip.Address, From: "cp-1", Owner: "cp-1", By: vip.ByConfig}},
		},
		{
			name: "assigned by election, and then by the configuration",
			snapshot: snap.Healthy(1,
				noAPIServer,
				snap.AddAddressSpec(1, "192.0.2.50/32", "eth0", "operator"),
				snap.AddAddressSpec(1, "192.0.2.50/32", "eth0", "platform"),
			),
			want: []vip.Witness{{Source: vip.Address, From: "cp-1", Owner: "cp-1", By: vip.ByElection}},
		},
		{
			name: "assigned by election, and by the configuration with another prefix",
			snapshot: snap.Healthy(1,
				noAPIServer,
				snap.AddAddressSpec(1, "192.0.2.50/32", "eth0", "operator"),
				snap.AddAddress(1, "192.0.2.50/24", "eth0"),
				snap.AddAddressSpec(1, "192.0.2.50/24", "eth0", "configuration"),
			),
			want: []vip.Witness{{Source: vip.Address, From: "cp-1", Owner: "cp-1", By: vip.ByConfig}},
		},
		{
			name:     "leftover address without a spec",
			snapshot: snap.Healthy(1, noAPIServer, snap.AddAddressSpec(1, "", "", "")),
			want:     []vip.Witness{{Source: vip.Address, From: "cp-1", Owner: "cp-1", By: vip.ByNobody}},
		},
		{
			name: "leftover address whose spec is for another interface",
			snapshot: snap.Healthy(1,
				noAPIServer,
				snap.AddAddressSpec(1, "192.0.2.50/32", "eth1", "operator"),
				snap.EditNode(1, func(n *cluster.Node) {
					n.Links.Value = append(n.Links.Value, cluster.Link{Name: "eth1"})
				}),
			),
			want: []vip.Witness{{Source: vip.Address, From: "cp-1", Owner: "cp-1", By: vip.ByNobody}},
		},
	} {
		got := Observations(tt.snapshot, &tt.snapshot.VIPs[0])
		if diff := cmp.Diff(tt.want, got); diff != "" {
			t.Errorf("%s: Observations() (-want +got):\n%s", tt.name, diff)
		}
	}
}

// TestOtherObservations covers the sources other than the address lists.
func TestOtherObservations(t *testing.T) {
	apid := func(fingerprint string) snap.Change {
		return snap.EditVIP(func(v *cluster.VIP) {
			v.APIServer = cluster.Got(cluster.APIServer{Error: "refused"})
			v.Apid = cluster.Got(cluster.Certificate{Fingerprint: fingerprint})
		})
	}
	presents := func(i int, fingerprint string) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) { n.Apid = cluster.Got(cluster.Certificate{Fingerprint: fingerprint}) })
	}
	neighbor := func(mac, state string) snap.Change {
		return snap.EditVIP(func(v *cluster.VIP) { v.Neighbour = cluster.Got(cluster.Neighbour{HardwareAddr: mac, State: state}) })
	}
	noARP := func(reason cluster.Reason) snap.Change {
		return snap.EditVIP(func(v *cluster.VIP) { v.ARP = snap.Missing[[]cluster.ARPReply](reason) })
	}
	noElection := func(reason cluster.Reason) snap.Change {
		return snap.EditVIP(func(v *cluster.VIP) {
			v.Elections = append(v.Elections, cluster.ElectionView{Node: "cp-3", Election: snap.Missing[cluster.Election](reason)})
		})
	}
	neighborEntryFor3 := snap.EditNode(3, func(n *cluster.Node) {
		n.Neighbour = cluster.Got(cluster.Neighbour{HardwareAddr: snap.MAC(9)})
	})
	for _, tt := range []struct {
		name    string
		changes []snap.Change
		want    []vip.Witness
	}{
		{name: "no source was queried"},

		{
			name:    "the owner's kube-apiserver",
			changes: []snap.Change{snap.SetVIPResponse(snap.APIServerResponse(1, 401))},
			want:    []vip.Witness{{Source: vip.Certificate, Owner: "cp-1"}},
		},
		{
			name:    "an unknown certificate",
			changes: []snap.Change{snap.SetVIPResponse(snap.APIServerResponse(9, 401))},
			want:    []vip.Witness{{Source: vip.Certificate, Stranger: "f9"}},
		},
		{
			name:    "an unknown certificate, while a node other than the owner is off",
			changes: []snap.Change{snap.SetVIPResponse(snap.APIServerResponse(9, 401)), snap.PoweredOff(3)},
			want:    []vip.Witness{{Source: vip.Certificate, Stranger: "f9"}},
		},
		{
			name: "an unknown certificate, while a node that may be the owner is off",
			changes: []snap.Change{
				snap.SetVIPResponse(snap.APIServerResponse(9, 401)),
				snap.ReleaseVIP(),
				snap.PoweredOff(3),
			},
			want: []vip.Witness{{Source: vip.Certificate, Silence: vip.Unclear, Error: "f9 may belong to cp-3"}},
		},
		{
			name: "a certificate shared by two nodes",
			changes: []snap.Change{
				snap.SetVIPResponse(snap.APIServerResponse(1, 401)),
				snap.SetNodeResponse(2, snap.APIServerResponse(1, 401)),
			},
			want: []vip.Witness{
				{Source: vip.Certificate, Silence: vip.Unclear, Error: "f1 belongs to cp-1 and cp-2"},
			},
		},
		{
			name:    "the apid certificate, if kube-apiserver presents none",
			changes: []snap.Change{apid("b2"), presents(1, "b1"), presents(2, "b2"), presents(3, "b3")},
			want:    []vip.Witness{{Source: vip.Certificate, Owner: "cp-2"}},
		},
		{
			name:    "connection refused",
			changes: []snap.Change{snap.SetVIPResponse(cluster.APIServer{Error: "refused"})},
			want:    []vip.Witness{{Source: vip.Certificate, Silence: vip.NoAnswer, Error: "refused"}},
		},
		{
			name:    "no certificate presented",
			changes: []snap.Change{snap.SetVIPResponse(cluster.APIServer{})},
			want:    []vip.Witness{{Source: vip.Certificate, Silence: vip.NoAnswer, Error: "no certificate presented"}},
		},

		{
			name:    "ARP reply from the owner",
			changes: []snap.Change{snap.SetARPReplies(snap.MAC(1))},
			want:    []vip.Witness{{Source: vip.ARP, Owner: "cp-1"}},
		},
		{
			name: "uppercase MAC address",
			changes: []snap.Change{
				snap.SetARPReplies("02:00:00:00:00:0A"),
				snap.EditNode(2, func(n *cluster.Node) { n.Links.Value[0].HardwareAddr = "02:00:00:00:00:0a" }),
			},
			want: []vip.Witness{{Source: vip.ARP, Owner: "cp-2"}},
		},
		{
			name:    "two ARP replies",
			changes: []snap.Change{snap.SetARPReplies(snap.MAC(1), snap.MAC(9))},
			want:    []vip.Witness{{Source: vip.ARP, Owner: "cp-1"}, {Source: vip.ARP, Stranger: "02:00:00:00:00:09"}},
		},
		{
			name:    "ARP reply matched to a node by the local neighbor table",
			changes: []snap.Change{snap.SetARPReplies(snap.MAC(9)), snap.PoweredOff(3), neighborEntryFor3},
			want:    []vip.Witness{{Source: vip.ARP, Owner: "cp-3"}},
		},
		{
			name: "every node replies to ARP because a Service has the address",
			changes: []snap.Change{
				snap.ForEachNode(func(i int) snap.Change { return snap.AddAddress(i, "192.0.2.50/32", "kube-ipvs0") }),
				snap.SetARPReplies(snap.MAC(2)),
			},
			want: []vip.Witness{
				{
					Source:  vip.ARP,
					Silence: vip.Unclear,
					Error:   "every node responds because the VIP is assigned to kube-ipvs0",
				},
			},
		},
		{
			name:    "no ARP reply",
			changes: []snap.Change{snap.SetARPReplies()},
			want:    []vip.Witness{{Source: vip.ARP, Silence: vip.NoAnswer, Error: "no ARP or NDP reply"}},
		},
		{
			name:    "no permission to send ARP requests",
			changes: []snap.Change{noARP(cluster.Unauthorized)},
			want:    []vip.Witness{{Source: vip.ARP, Silence: vip.NotAsked, Error: "because of unauthorized"}},
		},
		{
			name:    "ARP is unsupported from another segment",
			changes: []snap.Change{noARP(cluster.Unsupported)},
			want:    []vip.Witness{{Source: vip.ARP, Silence: vip.NotAsked, Error: "because of unsupported"}},
		},
		{
			name:    "the ARP request failed",
			changes: []snap.Change{noARP(cluster.Failed)},
			want:    []vip.Witness{{Source: vip.ARP, Silence: vip.NoAnswer, Error: "because of failed"}},
		},

		{
			name:    "reachable neighbor entry",
			changes: []snap.Change{neighbor(snap.MAC(3), "reachable")},
			want:    []vip.Witness{{Source: vip.Neighbour, Owner: "cp-3"}},
		},
		{name: "stale neighbor entry", changes: []snap.Change{neighbor(snap.MAC(3), "stale")}},

		{
			name:    "the first candidate in the queue",
			changes: []snap.Change{snap.AddElectionView(7, "cp-2", "cp-1")},
			want:    []vip.Witness{{Source: vip.Election, Owner: "cp-2"}},
		},
		{
			name:    "no candidates",
			changes: []snap.Change{snap.AddElectionView(7)},
			want:    []vip.Witness{{Source: vip.Election}},
		},
		{
			name:    "a host that is not a node",
			changes: []snap.Change{snap.AddElectionView(7, "old")},
			want:    []vip.Witness{{Source: vip.Election, Stranger: "old"}},
		},
		{
			name:    "a powered-off candidate matched by hostname",
			changes: []snap.Change{snap.AddElectionView(7, "cp-3"), snap.PoweredOff(3)},
			want:    []vip.Witness{{Source: vip.Election, Owner: "cp-3"}},
		},
		{
			name:    "a lagging member reports a different owner",
			changes: []snap.Change{snap.AddElectionView(7, "cp-1"), snap.AddElectionView(8, "cp-2")},
			want: []vip.Witness{
				{
					Source:  vip.Election,
					Silence: vip.Unclear,
					Error:   "another etcd member returned a newer revision (8)",
				},
				{Source: vip.Election, Owner: "cp-2"},
			},
		},
		{
			name:    "a lagging member reports the same owner",
			changes: []snap.Change{snap.AddElectionView(8, "cp-1"), snap.AddElectionView(7, "cp-1")},
			want:    []vip.Witness{{Source: vip.Election, Owner: "cp-1"}, {Source: vip.Election, Owner: "cp-1"}},
		},
		{
			name:    "two queues at one revision",
			changes: []snap.Change{snap.AddElectionView(8, "cp-1"), snap.AddElectionView(8, "cp-2")},
			want:    []vip.Witness{{Source: vip.Election, Owner: "cp-1"}, {Source: vip.Election, Owner: "cp-2"}},
		},
		{
			name:    "etcd times out",
			changes: []snap.Change{noElection(cluster.Silent)},
			want:    []vip.Witness{{Source: vip.Election, Silence: vip.NoAnswer, Error: "because of silent"}},
		},
		{
			name:    "no permission to query etcd",
			changes: []snap.Change{noElection(cluster.Unauthorized)},
			want:    []vip.Witness{{Source: vip.Election, Silence: vip.NotAsked, Error: "because of unauthorized"}},
		},
		{
			name:    "etcd was not queried",
			changes: []snap.Change{noElection(cluster.NotAsked)},
			want:    []vip.Witness{{Source: vip.Election, Silence: vip.NotAsked, Error: "not collected"}},
		},
	} {
		notCollected := snap.EditVIP(func(v *cluster.VIP) { *v = cluster.VIP{Addr: v.Addr} })
		s := snap.Healthy(3, append([]snap.Change{notCollected}, tt.changes...)...)
		got := slices.DeleteFunc(Observations(s, &s.VIPs[0]), func(c vip.Witness) bool { return c.Source == vip.Address })
		ignored := cmpopts.IgnoreFields(vip.Witness{}, "From", "Perhaps")
		if diff := cmp.Diff(tt.want, got, ignored, cmpopts.EquateEmpty()); diff != "" {
			t.Errorf("%s: Observations() (-want +got):\n%s", tt.name, diff)
		}
	}
}
