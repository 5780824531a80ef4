package cluster

import (
	"net/netip"
	"slices"
)

// The values of FirewallRule.Verdict.
const (
	FirewallAccept = "accept"
	FirewallDrop   = "drop"
)

// FirewallRule is a rule of the Talos ingress firewall that can match a new TCP connection to etcd's peer port. A rule without
// conditions matches every such connection, as the policy at the end of the chain does.
type FirewallRule struct {
	// Verdict is "" if vipctl cannot evaluate the rule.
	Verdict string `json:"verdict,omitempty"`
	// Interfaces lists the interfaces on which the connection must arrive.
	Interfaces  []string    `json:"interfaces,omitempty"`
	Source      *AddressSet `json:"source,omitempty"`
	Destination *AddressSet `json:"destination,omitempty"`
}

// AddressSet has the addresses that are in Include and not in Exclude, or with Invert, all other addresses.
type AddressSet struct {
	Include []netip.Prefix `json:"include,omitempty"`
	Exclude []netip.Prefix `json:"exclude,omitempty"`
	Invert  bool           `json:"invert,omitempty"`
}

// Contains reports whether the set has an address. A nil set has every address.
func (s *AddressSet) Contains(addr netip.Addr) bool {
	if s == nil {
		return true
	}
	hasAddr := func(subnet netip.Prefix) bool { return subnet.Contains(addr) }
	isListed := slices.ContainsFunc(s.Include, hasAddr) && !slices.ContainsFunc(s.Exclude, hasAddr)
	return isListed != s.Invert
}
