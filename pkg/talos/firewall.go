package talos

import (
	"context"
	"net/netip"
	"slices"

	"github.com/cosi-project/runtime/pkg/state"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// ingressChain is the chain of the Talos ingress firewall. It does not exist on a node without a firewall.
const ingressChain = "ingress"

// nftablesRule is a rule of that chain. It is decoded from YAML, so that the conditions of newer releases end up in Unknown.
type nftablesRule struct {
	Interface *struct {
		Names    []string `yaml:"interfaceName"`
		Operator string   `yaml:"operator"`
	} `yaml:"matchIIfName"`
	Conntrack *struct {
		States []string `yaml:"states"`
	} `yaml:"matchConntrackState"`
	Source      *nftablesAddresses `yaml:"matchSourceAddress"`
	Destination *nftablesAddresses `yaml:"matchDestinationAddress"`
	Layer4      *struct {
		Protocol string         `yaml:"protocol"`
		Ports    *nftablesPorts `yaml:"matchDestinationPort"`
		Unknown  map[string]any `yaml:",inline"`
	} `yaml:"matchLayer4"`
	HasCounter bool           `yaml:"anonymousCounter"`
	Verdict    string         `yaml:"verdict"`
	Unknown    map[string]any `yaml:",inline"`
}

type nftablesAddresses struct {
	Include []netip.Prefix `yaml:"includeSubnets"`
	Exclude []netip.Prefix `yaml:"excludeSubnets"`
	Invert  bool           `yaml:"invert"`
}

type nftablesPorts struct {
	Ranges []network.PortRange `yaml:"ranges"`
}

// readPeerFirewall reads the rules that decide on a new connection to etcd's peer port.
func readPeerFirewall(ctx context.Context, c *connection) ([]cluster.FirewallRule, error) {
	chain, _, err := readSpec[struct {
		Policy string         `yaml:"policy"`
		Rules  []nftablesRule `yaml:"rules"`
	}](ctx, c, network.NamespaceName, network.NfTablesChainType, ingressChain)
	rules := []cluster.FirewallRule{}
	if state.IsNotFoundError(err) {
		return rules, nil
	}
	for _, rule := range append(chain.Rules, nftablesRule{Verdict: chain.Policy}) {
		if rule.mayMatchPeerConnection() {
			rules = append(rules, rule.convert())
		}
	}
	return rules, err
}

func (r nftablesRule) mayMatchPeerConnection() bool {
	if r.Conntrack != nil && !slices.Contains(r.Conntrack.States, "new") {
		return false
	}
	if r.Layer4 == nil {
		return true
	}
	hasPeerPort := func(ports network.PortRange) bool {
		return ports.Lo <= constants.EtcdPeerPort && constants.EtcdPeerPort <= ports.Hi
	}
	return r.Layer4.Protocol == "tcp" && (r.Layer4.Ports == nil || slices.ContainsFunc(r.Layer4.Ports.Ranges, hasPeerPort))
}

func (r nftablesRule) convert() cluster.FirewallRule {
	rule := cluster.FirewallRule{Source: (*cluster.AddressSet)(r.Source), Destination: (*cluster.AddressSet)(r.Destination)}
	isUnderstood := len(r.Unknown) == 0 && (r.Layer4 == nil || len(r.Layer4.Unknown) == 0)
	switch {
	case r.Interface == nil:
	case r.Interface.Operator == "==":
		rule.Interfaces = r.Interface.Names
	default:
		isUnderstood = false
	}
	if isUnderstood && (r.Verdict == cluster.FirewallAccept || r.Verdict == cluster.FirewallDrop) {
		rule.Verdict = r.Verdict
	}
	return rule
}
