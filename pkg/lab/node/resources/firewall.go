//go:build linux

package resources

import (
	"cmp"
	"net/netip"
	"slices"

	talosconfig "github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/nethelpers"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"

	"github.com/vipctl/vipctl/pkg/lab/node"
)

// PublishFirewall publishes the ingress chain of a configuration with a firewall, and otherwise removes the chain
// (Talos internal/app/machined/pkg/controllers/network/nftables_chain_config.go).
func (s *Store) PublishFirewall(cfg talosconfig.Provider) {
	const owner = "network.NfTablesChainConfigController"
	resource, firewall := network.NewNfTablesChain(network.NamespaceName, "ingress"), node.FirewallOf(cfg)
	if !firewall.IsEnabled() {
		Remove(s, owner, resource.Metadata())
		return
	}
	c := chain{Type: nethelpers.ChainTypeFilter, Hook: nethelpers.ChainHookInput, Priority: nethelpers.ChainPriorityFilter, Policy: accept}
	if s.Config.HasChange(node.EarlyIngressChain) {
		c.Priority = nethelpers.ChainPriorityMangle + 10
	}
	c.add(accept, network.NfTablesRule{MatchIIfName: &network.NfTablesIfNameMatch{
		InterfaceNames: []string{"lo", constants.SideroLinkName, constants.KubeSpanLinkName}, Operator: nethelpers.OperatorEqual,
	}})
	if firewall.BlocksByDefault || s.Config.HasChange(node.AlwaysTracksConnections) {
		c.add(accept, matchStates(nethelpers.ConntrackStateEstablished, nethelpers.ConntrackStateRelated))
		c.add(drop, matchStates(nethelpers.ConntrackStateInvalid))
	}
	verdict := drop
	if firewall.BlocksByDefault {
		c.Policy, verdict = drop, accept
		c.addICMPRules(s.Config.Release())
		c.addPodRules(cfg)
	}
	for _, rule := range firewall.Rules {
		sources := &network.NfTablesAddressMatch{IncludeSubnets: rule.Subnets, ExcludeSubnets: rule.Except, Invert: verdict == drop}
		c.add(verdict, network.NfTablesRule{MatchSourceAddress: sources, MatchLayer4: matchPorts(rule.Protocol, rule.Ports...)})
	}
	SetSpec(s, owner, resource, network.NfTablesChainSpec(c))
}

const accept, drop = nethelpers.VerdictAccept, nethelpers.VerdictDrop

// chain is an nftables chain under construction.
type chain network.NfTablesChainSpec

func (c *chain) add(verdict nethelpers.NfTablesVerdict, rule network.NfTablesRule) {
	rule.AnonCounter, rule.Verdict = true, &verdict
	c.Rules = append(c.Rules, rule)
}

func (c *chain) addICMPRules(release node.Release) {
	if release.HasChange(node.DropsICMPTimestamps) {
		types := &network.NfTablesICMPTypeMatch{Types: []nethelpers.ICMPType{
			nethelpers.ICMPTypeTimestampRequest, nethelpers.ICMPTypeTimestampReply,
			nethelpers.ICMPTypeAddressMaskRequest, nethelpers.ICMPTypeAddressMaskReply,
		}}
		c.add(drop, network.NfTablesRule{MatchLayer4: &network.NfTablesLayer4Match{Protocol: nethelpers.ProtocolICMP, MatchICMPType: types}})
	}
	for _, protocol := range []nethelpers.Protocol{nethelpers.ProtocolICMP, nethelpers.ProtocolICMPv6} {
		c.add(accept, network.NfTablesRule{
			MatchLayer4: &network.NfTablesLayer4Match{Protocol: protocol}, MatchLimit: &network.NfTablesLimitMatch{PacketRatePerSecond: 5},
		})
	}
}

// addPodRules lets pods reach the host's DNS resolver and each other.
func (c *chain) addPodRules(cfg talosconfig.Provider) {
	pods := &network.NfTablesAddressMatch{}
	for _, subnet := range slices.Concat(cfg.Cluster().Network().PodCIDRs(), cfg.Cluster().Network().ServiceCIDRs()) {
		if prefix, err := netip.ParsePrefix(subnet); err == nil {
			pods.IncludeSubnets = append(pods.IncludeSubnets, prefix)
		}
	}
	if cfg.Machine().Features().HostDNS().ForwardKubeDNSToHost() {
		resolver := &network.NfTablesAddressMatch{IncludeSubnets: []netip.Prefix{netip.MustParsePrefix(constants.HostDNSAddress + "/32")}}
		for _, protocol := range []nethelpers.Protocol{nethelpers.ProtocolUDP, nethelpers.ProtocolTCP} {
			dns := matchPorts(protocol, [2]uint16{53, 53})
			c.add(accept, network.NfTablesRule{MatchSourceAddress: pods, MatchDestinationAddress: resolver, MatchLayer4: dns})
		}
	}
	c.add(accept, network.NfTablesRule{MatchSourceAddress: pods, MatchDestinationAddress: pods})
}

func matchStates(states ...nethelpers.ConntrackState) network.NfTablesRule {
	return network.NfTablesRule{MatchConntrackState: &network.NfTablesConntrackStateMatch{States: states}}
}

func matchPorts(protocol nethelpers.Protocol, ranges ...[2]uint16) *network.NfTablesLayer4Match {
	ports := &network.NfTablesPortMatch{}
	for _, r := range ranges {
		ports.Ranges = append(ports.Ranges, network.PortRange{Lo: r[0], Hi: r[1]})
	}
	slices.SortFunc(ports.Ranges, func(a, b network.PortRange) int { return cmp.Compare(a.Lo, b.Lo) })
	return &network.NfTablesLayer4Match{Protocol: protocol, MatchDestinationPort: ports}
}
