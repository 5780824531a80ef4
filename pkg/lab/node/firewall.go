package node

import (
	"encoding/json"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/nethelpers"
)

// Firewall is the ingress firewall of a machine configuration. The zero value accepts everything.
//
// Not every kernel offers nftables in a user namespace, so the switch enforces the firewall. The node saves the
// firewall on its disk, where the supervisor reads it.
type Firewall struct {
	BlocksByDefault bool           `json:"blocksByDefault"`
	Rules           []FirewallRule `json:"rules"`
}

// FirewallRule admits only some sources to a set of ports, as a NetworkRuleConfig document does.
type FirewallRule struct {
	Protocol nethelpers.Protocol `json:"protocol"`
	Ports    [][2]uint16         `json:"ports"` // inclusive ranges
	Subnets  []netip.Prefix      `json:"subnets"`
	Except   []netip.Prefix      `json:"except"`
}

// FirewallOf returns the firewall in a machine configuration.
func FirewallOf(cfg config.Provider) Firewall {
	f := Firewall{BlocksByDefault: cfg.NetworkRules().DefaultAction() == nethelpers.DefaultActionBlock}
	for _, rule := range cfg.NetworkRules().Rules() {
		f.Rules = append(f.Rules, FirewallRule{
			Protocol: rule.Protocol(), Ports: rule.PortRanges(), Subnets: rule.Subnets(), Except: rule.ExceptSubnets(),
		})
	}
	return f
}

// IsEnabled reports whether the firewall can drop anything.
func (f Firewall) IsEnabled() bool { return f.BlocksByDefault || len(f.Rules) > 0 }

// AcceptsTCP reports whether another host can open a connection to the port. With the default action block, one
// rule for the port must admit the source. Otherwise, all of them must.
func (f Firewall) AcceptsTCP(source netip.Addr, port uint16) bool {
	hasPort := func(r [2]uint16) bool { return r[0] <= port && port <= r[1] }
	hasSource := func(p netip.Prefix) bool { return p.Contains(source) }
	for _, rule := range f.Rules {
		if rule.Protocol != nethelpers.ProtocolTCP || !slices.ContainsFunc(rule.Ports, hasPort) {
			continue
		}
		admits := slices.ContainsFunc(rule.Subnets, hasSource) && !slices.ContainsFunc(rule.Except, hasSource)
		if admits == f.BlocksByDefault {
			return admits
		}
	}
	return !f.BlocksByDefault
}

func firewallPath(disk string) string { return filepath.Join(disk, "firewall.json") }

// Enforce makes the firewall take effect on the node with the given disk.
func (f Firewall) Enforce(disk string) error {
	path := firewallPath(disk)
	if !f.IsEnabled() {
		return os.RemoveAll(path)
	}
	data, err := json.Marshal(f)
	if err != nil {
		return err
	}
	return WriteFile(path, data)
}

// EnforcedFirewall returns the firewall that is in effect on the node with the given disk.
func EnforcedFirewall(disk string) (f Firewall) {
	if data, err := os.ReadFile(firewallPath(disk)); err == nil {
		_ = json.Unmarshal(data, &f) // Enforce replaces the file atomically
	}
	return f
}
