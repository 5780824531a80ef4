package talos

import (
	"net/netip"
	"reflect"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/nethelpers"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

func TestReadPeerFirewallKeepsTheRulesForNewPeerConnections(t *testing.T) {
	accept := new(nethelpers.VerdictAccept)
	subnets, excluded := []netip.Prefix{netip.MustParsePrefix("10.5.0.0/24")}, []netip.Prefix{netip.MustParsePrefix("10.5.0.9/32")}
	ports := func(protocol nethelpers.Protocol, lo, hi uint16) *network.NfTablesLayer4Match {
		return &network.NfTablesLayer4Match{Protocol: protocol, MatchDestinationPort: &network.NfTablesPortMatch{Ranges: []network.PortRange{{Lo: lo, Hi: hi}}}}
	}
	chain := network.NewNfTablesChain(network.NamespaceName, "ingress")
	chain.TypedSpec().Policy = nethelpers.VerdictDrop
	chain.TypedSpec().Rules = []network.NfTablesRule{
		{MatchIIfName: &network.NfTablesIfNameMatch{InterfaceNames: []string{"lo"}, Operator: nethelpers.OperatorEqual}, AnonCounter: true, Verdict: accept},
		{MatchConntrackState: &network.NfTablesConntrackStateMatch{States: []nethelpers.ConntrackState{nethelpers.ConntrackStateEstablished}}, Verdict: accept},
		{MatchLayer4: &network.NfTablesLayer4Match{Protocol: nethelpers.ProtocolICMP}, MatchLimit: &network.NfTablesLimitMatch{}, Verdict: accept},
		{MatchLayer4: ports(nethelpers.ProtocolUDP, 2380, 2380), Verdict: accept},
		{MatchLayer4: ports(nethelpers.ProtocolTCP, 2379, 2379), Verdict: accept},
		{
			MatchLayer4:        ports(nethelpers.ProtocolTCP, 2379, 2380),
			MatchSourceAddress: &network.NfTablesAddressMatch{IncludeSubnets: subnets, ExcludeSubnets: excluded, Invert: true},
			Verdict:            accept,
		},
		{MatchDestinationAddress: &network.NfTablesAddressMatch{IncludeSubnets: subnets}, Verdict: accept},
		{MatchMark: &network.NfTablesMark{Value: 1}, Verdict: accept},
	}
	want := []cluster.FirewallRule{
		{Verdict: cluster.FirewallAccept, Interfaces: []string{"lo"}},
		{Verdict: cluster.FirewallAccept, Source: &cluster.AddressSet{Include: subnets, Exclude: excluded, Invert: true}},
		{Verdict: cluster.FirewallAccept, Destination: &cluster.AddressSet{Include: subnets}},
		{}, // vipctl cannot evaluate a mark
		{Verdict: cluster.FirewallDrop},
	}
	runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
		w.StartNode("cp-1", "10.5.0.2").PutResources(chain)
		if got := readNode(t, newTestClient(t, w, "10.5.0.2"), Direct(cp1), Everything).PeerFirewall; !reflect.DeepEqual(got, cluster.Got(want)) {
			t.Errorf("PeerFirewall = %+v; want %+v", got, want)
		}
	})
}
