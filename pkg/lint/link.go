package lint

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// link is a network interface, as configured.
type link struct {
	name             string     // "" if a deviceSelector chooses it
	at               *tree.Node // the first entry or document about it, which need not be the one that makes it
	hardware         *tree.Node // the hardware address that selects it
	alias            bool       // it is named by an alias or a selector, so another name can mean the same link
	selector         *tree.Node
	vlan             string // its ID, "" if it is not a VLAN
	named            bool   // it is configured, not only given a VIP
	dhcp             bool
	addresses        []address
	routes           []route
	hasUnreadAddress bool       // one of its addresses is a variable
	bare             *tree.Node // an address without a prefix length, which Talos treats as a subnet of its own
	sameLink         []*link    // all entries that can be about the same link, this one first
}

// address is a machine's own address, with the subnet.
type address struct {
	netip.Prefix
	at *tree.Node
}

type route struct {
	network netip.Prefix
	gateway netip.Addr
	at      *tree.Node // the gateway, nil if there is none
}

// virtualIP is a VIP on one machine.
type virtualIP struct {
	addr        netip.Addr // invalid if text is not an address
	text        string
	at          *tree.Node
	link        *link
	linkAt      *tree.Node // the name of the link, or its interface
	isDocument  bool       // Talos gets it as a document
	inInterface bool       // it is written as a key of its interface
	cloud       bool       // a provider's API moves it, not ARP
}

func (l *link) add(at *tree.Node) {
	text := at.Text()
	prefix, err := netip.ParsePrefix(text)
	if addr, bare := netip.ParseAddr(text); bare == nil {
		prefix, err = netip.PrefixFrom(addr, addr.BitLen()), nil
		l.bare = at
	}
	switch {
	case err == nil:
		l.addresses = append(l.addresses, address{prefix, at})
	case text != "":
		l.hasUnreadAddress = true
	}
}

// isAlias reports whether an alias names the link. A %d in it stands for a number.
func (l *link) isAlias(alias string) bool {
	before, after, pattern := strings.Cut(alias, "%d")
	if pattern {
		return strings.HasPrefix(l.name, before) && strings.HasSuffix(l.name, after)
	}
	return l.name == alias
}

// String names the link for people.
func (l *link) String() string {
	switch {
	case l.name == "":
		return fmt.Sprintf("the interface on line %d", l.at.Line)
	case strings.HasPrefix(l.name, "."):
		return "VLAN " + l.name[1:]
	default:
		return l.name
	}
}

func (l *link) hasDHCP() bool {
	return slices.ContainsFunc(l.sameLink, func(l *link) bool { return l.dhcp })
}

// hasUnknownSubnets reports whether the link can be in further subnets, which are unknown.
func (l *link) hasUnknownSubnets() bool {
	return slices.ContainsFunc(l.sameLink, func(l *link) bool { return l.hasUnreadAddress || l.singleAddress() != nil })
}

// singleAddress returns an address that Talos treats as a subnet of its own: one without a prefix length, or with /32 or /128
// if there is no other.
func (l *link) singleAddress() *tree.Node {
	if l.bare != nil || len(l.addresses) == 0 || slices.ContainsFunc(l.addresses, func(a address) bool { return !a.IsSingleIP() }) {
		return l.bare
	}
	return l.addresses[0].at
}

// subnetWith returns the subnet of the link that contains an address, or an invalid prefix. Single addresses do not
// count.
func (l *link) subnetWith(addr netip.Addr) netip.Prefix {
	for _, part := range l.sameLink {
		for _, a := range part.addresses {
			if !a.IsSingleIP() && a.Contains(addr) {
				return a.Masked()
			}
		}
	}
	return netip.Prefix{}
}

// subnets returns the subnets of the link in the address family of addr.
func (l *link) subnets(addr netip.Addr) (list []string) {
	var last netip.Prefix // mostly, all have the same
	for _, part := range l.sameLink {
		for _, a := range part.addresses {
			if subnet := a.Masked(); subnet != last && a.Addr().Is4() == addr.Is4() {
				last, list = subnet, text.Add(list, subnet.String())
			}
		}
	}
	return list
}

// canBeSame reports whether both entries can be about the same link: they have the same name, one has an alias or a
// selector, or one is named like eth0 and the other like enp3s0.
func (l *link) canBeSame(other *link) bool {
	bySelector := strings.Trim(l.name, "."+l.vlan) == "" || strings.Trim(other.name, "."+other.vlan) == ""
	both := func(a, b string) bool { return strings.HasPrefix(l.name, a) && strings.HasPrefix(other.name, b) }
	switch {
	case l.vlan != other.vlan || exclude(l.selector, other.selector):
		return false
	case l.name == other.name || bySelector:
		return true
	}
	byAlias := l.alias && fromHardware().MatchString(other.name) || other.alias && fromHardware().MatchString(l.name)
	return l.vlan == "" && (byAlias || both("eth", "en") || both("en", "eth"))
}

// fromHardware matches the names that the kernel and Talos give to network cards.
var fromHardware = text.Pattern(`^(eth\d|en[a-z]|em\d|p\d)`)

// exclude reports whether no link can match both selectors, because they want different values for the same key.
func exclude(a, b *tree.Node) bool {
	if a == nil {
		return false
	}
	for _, key := range a.Keys {
		mine, others := a.Get(key.Value).Text(), b.Get(key.Value).Text()
		if others != "" && !strings.EqualFold(mine, others) && !strings.Contains(mine+others, "*") && !tree.HasUnknown(mine+others) {
			return true
		}
	}
	return false
}
