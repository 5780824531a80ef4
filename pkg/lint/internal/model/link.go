package model

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// SuggestPrefixLength returns the advice to add a prefix length, with the most common length as an example.
func SuggestPrefixLength(text string) string {
	text, _, _ = strings.Cut(text, "/")
	if strings.Contains(text, ":") {
		return "Use the prefix length of the subnet, for example " + text + "/64."
	}
	return "Use the prefix length of the subnet, for example " + text + "/24."
}

// Link is the configuration of a network interface.
type Link struct {
	Name              string     // "" if a deviceSelector chooses the interface
	At                *tree.Node // the first entry or document that mentions the link, not necessarily its definition
	Definition        *tree.Node // the link's own entry or link document; nil if it has none
	MAC               *tree.Node // the MAC address that selects the interface
	Alias             bool       // identified by an alias or selector, so the interface may also have another name
	Selector          *tree.Node
	VLAN              string // VLAN ID; "" if the link is not a VLAN
	Parent            *Link  // the interface entry that contains a VLAN entry; nil for other links
	macVLANParent     string // "" if the link is not a macvlan link
	DHCP              bool
	HasVIP            bool
	Addresses         []Address
	Routes            []Route
	HasUnknownAddress bool       // the link may have an unknown address, such as a variable
	BareAddress       *tree.Node // an address without a prefix length, which Talos treats as a single-address subnet
	Equivalents       []*Link    // all entries that may describe the same interface, starting with this entry
}

// Address is a node address with its prefix length.
type Address struct {
	netip.Prefix
	At *tree.Node
}

// Route is a static route of a link.
type Route struct {
	Network netip.Prefix
	Gateway netip.Addr
	At      *tree.Node // the gateway value; nil for a route without a gateway
}

// VIP is a VIP as configured on one machine.
type VIP struct {
	Addr          netip.Addr // invalid if text is not an address
	Text          string
	At            *tree.Node
	Link          *Link
	LinkReference *tree.Node // the link reference in a VIP document, or the enclosing interface entry
	IsDocument    bool       // Talos receives the VIP as a separate document
	InInterface   bool       // the VIP is written under the vip key of an interface entry
	Cloud         bool       // a cloud provider's API moves the VIP, rather than ARP
}

// ParseSubnet parses a prefix, or an address as a single-address subnet. The result is invalid for any other text.
func ParseSubnet(text string) netip.Prefix {
	if addr, err := netip.ParseAddr(text); err == nil {
		return netip.PrefixFrom(addr, addr.BitLen())
	}
	subnet, _ := netip.ParsePrefix(text)
	return subnet
}

func (l *Link) addAddress(at *tree.Node) {
	prefix := ParseSubnet(at.Text())
	if !prefix.IsValid() {
		l.HasUnknownAddress = l.HasUnknownAddress || at.Text() != ""
		return
	}
	l.Addresses = append(l.Addresses, Address{prefix, at})
	if !strings.Contains(at.Text(), "/") {
		l.BareAddress = at
	}
}

// IPv4Addresses returns the static IPv4 addresses of the link.
func (l *Link) IPv4Addresses() []Address {
	return slices.DeleteFunc(slices.Clone(l.Addresses), func(a Address) bool { return !a.Addr().Is4() })
}

// MatchesAlias reports whether the link's name matches an alias. A %d in the alias is a placeholder for a
// number.
func (l *Link) MatchesAlias(alias string) bool {
	before, after, pattern := strings.Cut(alias, "%d")
	if pattern {
		return strings.HasPrefix(l.Name, before) && strings.HasSuffix(l.Name, after)
	}
	return l.Name == alias
}

// String returns a description of the link for use in messages.
func (l *Link) String() string {
	switch {
	case l.Name == "":
		return fmt.Sprintf("the interface on line %d", l.At.Line)
	case strings.HasPrefix(l.Name, "."):
		return "VLAN " + l.Name[1:]
	default:
		return l.Name
	}
}

// IsInternal reports whether the link cannot connect the machine to a network without the help of another link.
func (l *Link) IsInternal() bool {
	if l.Name == "lo" || l.Definition.Get("dummy").EqualsBool(true) || l.Definition.Has("wireguard") {
		return true
	}
	return slices.Contains([]string{"DummyLinkConfig", "WireguardConfig", "VethConfig", "VXLANConfig"}, l.Definition.DocumentKind())
}

// HasDHCP reports whether any entry that may describe the interface enables DHCP.
func (l *Link) HasDHCP() bool {
	return slices.ContainsFunc(l.Equivalents, func(l *Link) bool { return l.DHCP })
}

// HasUnknownSubnets reports whether the link may be in subnets that the files do not reveal. A host-only address in
// another entry counts only if the link has no address of its own.
func (l *Link) HasUnknownSubnets() bool {
	return slices.ContainsFunc(l.Equivalents, func(entry *Link) bool {
		definesSubnet := entry == l || len(l.Addresses) == 0
		return entry.HasUnknownAddress || (definesSubnet && entry.FindHostOnlyAddress() != nil)
	})
}

// FindHostOnlyAddress returns an address that Talos treats as a single-address subnet, or nil. An address
// without a prefix length always qualifies. A /32 or /128 address qualifies if the link has no address with a
// shorter prefix.
func (l *Link) FindHostOnlyAddress() *tree.Node {
	if l.BareAddress != nil || len(l.Addresses) == 0 || slices.ContainsFunc(l.Addresses, func(a Address) bool { return !a.IsSingleIP() }) {
		return l.BareAddress
	}
	return l.Addresses[0].At
}

// SubnetContaining returns the link's subnet that contains addr, or an invalid prefix. Single-address subnets
// are ignored.
func (l *Link) SubnetContaining(addr netip.Addr) netip.Prefix {
	for _, part := range l.Equivalents {
		for _, a := range part.Addresses {
			if !a.IsSingleIP() && a.Contains(addr) {
				return a.Masked()
			}
		}
	}
	return netip.Prefix{}
}

// HasSubnetFor reports whether a subnet of the link contains addr.
func (l *Link) HasSubnetFor(addr netip.Addr) bool { return l.SubnetContaining(addr).IsValid() }

// SubnetsInFamily returns the subnets of the link in the address family of addr.
func (l *Link) SubnetsInFamily(addr netip.Addr) (list []string) {
	var last netip.Prefix // skips repeats cheaply, since most addresses share a subnet
	for _, part := range l.Equivalents {
		for _, a := range part.Addresses {
			if subnet := a.Masked(); subnet != last && a.Addr().Is4() == addr.Is4() {
				last, list = subnet, text.AppendUnique(list, subnet.String())
			}
		}
	}
	return list
}

// MayBeSameInterface reports whether two entries may describe the same interface. This is the case if the
// names are equal, if either entry uses an alias or a selector, or if the names follow different schemes,
// such as eth0 and enp3s0. An internal link is identified only by its name. A macvlan link counts as its parent,
// because both are on the same network.
func (l *Link) MayBeSameInterface(other *Link) bool {
	bySelector := strings.Trim(l.Name, "."+l.VLAN) == "" || strings.Trim(other.Name, "."+other.VLAN) == ""
	both := func(a, b string) bool { return strings.HasPrefix(l.Name, a) && strings.HasPrefix(other.Name, b) }
	switch {
	case l.isMacVLANOf(other) || other.isMacVLANOf(l):
		return true
	case l.VLAN != other.VLAN || selectorsConflict(l.Selector, other.Selector):
		return false
	case l.IsInternal() || other.IsInternal():
		return l.Name == other.Name
	case l.Name == other.Name || bySelector:
		return true
	}
	byAlias := (l.Alias && NICNamePattern().MatchString(other.Name)) || (other.Alias && NICNamePattern().MatchString(l.Name))
	return l.VLAN == "" && (byAlias || both("eth", "en") || both("en", "eth"))
}

func (l *Link) isMacVLANOf(parent *Link) bool {
	return l.macVLANParent != "" && l.macVLANParent == parent.Name
}

// NICNamePattern matches the names that the kernel and Talos assign to physical NICs.
var NICNamePattern = text.LazyRegexp(`^(eth\d|en[a-z]|em\d|p\d)`)

// selectorsConflict reports whether two device selectors require different values for the same key, so that
// no interface can match both.
func selectorsConflict(a, b *tree.Node) bool {
	for key, value := range a.Pairs() {
		mine, others := value.Text(), b.Get(key.Text()).Text()
		if others != "" && !strings.EqualFold(mine, others) && !strings.Contains(mine+others, "*") && !tree.ContainsPlaceholder(mine+others) {
			return true
		}
	}
	return false
}
