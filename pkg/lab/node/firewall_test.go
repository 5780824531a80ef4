//go:build integration || slow

package node

import (
	"net/netip"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/nethelpers"
)

func TestFirewallAcceptsTCP(t *testing.T) {
	rule := func(protocol nethelpers.Protocol, subnet string, except ...netip.Prefix) FirewallRule {
		subnets := []netip.Prefix{netip.MustParsePrefix(subnet)}
		return FirewallRule{Protocol: protocol, Ports: [][2]uint16{{2379, 2380}}, Subnets: subnets, Except: except}
	}
	own, other := rule(nethelpers.ProtocolTCP, "10.5.0.0/24"), rule(nethelpers.ProtocolTCP, "10.9.0.0/24")
	excepted := rule(nethelpers.ProtocolTCP, "10.5.0.0/24", netip.MustParsePrefix("10.5.0.2/32"))
	for name, test := range map[string]struct {
		rules               []FirewallRule
		ifAccepts, ifBlocks bool // by the default action
	}{
		"no rule":        {ifAccepts: true},
		"own subnet":     {rules: []FirewallRule{own}, ifAccepts: true, ifBlocks: true},
		"other subnet":   {rules: []FirewallRule{other}},
		"both subnets":   {rules: []FirewallRule{other, own}, ifBlocks: true},
		"exception":      {rules: []FirewallRule{excepted}},
		"other protocol": {rules: []FirewallRule{rule(nethelpers.ProtocolUDP, "10.9.0.0/24")}, ifAccepts: true},
	} {
		for blocks, want := range map[bool]bool{false: test.ifAccepts, true: test.ifBlocks} {
			disk := t.TempDir()
			if err := (Firewall{BlocksByDefault: blocks, Rules: test.rules}).Enforce(disk); err != nil {
				t.Fatal(err)
			}
			if got := EnforcedFirewall(disk).AcceptsTCP(netip.MustParseAddr("10.5.0.2"), 2380); got != want {
				t.Errorf("%s, blocks by default %t: AcceptsTCP() = %t; want %t", name, blocks, got, want)
			}
		}
	}
}
