package lint

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// judgeAddress finds values that are not an address, and addresses that no machine can have.
func judgeAddress(_ *machine, v *virtualIP, found found) {
	const pointToPoint = 31 // has neither a network nor a broadcast address
	subnet := v.link.subnetWith(v.addr)
	prefix, _ := netip.ParsePrefix(v.text)
	switch {
	case tree.HasUnknown(v.text):
	case v.text == "" && v.inInterface:
		found(v.at, Error, "Set ip to the address of the VIP.", "the VIP has no address")
	case v.text == "":
		found(v.at, Error, "Set name to the address of the VIP.", "the VIP has no address")
	case prefix.IsValid():
		found(v.at, Error, prefix.Addr().String(), "VIP %q must not have a prefix length", v.text)
	case !v.addr.IsValid():
		found(v.at, Error, "", "VIP %q is not a valid IP address", v.text)
	case !v.addr.IsGlobalUnicast():
		found(v.at, Error, "", "VIP %s is not a routable unicast address", v.addr)
	case !subnet.IsValid() || v.addr.Is6() || subnet.Bits() >= pointToPoint:
	case v.addr == subnet.Addr():
		found(v.at, Error, "", "VIP %s is the network address of %s", v.addr, subnet)
	case !subnet.Contains(v.addr.Next()):
		found(v.at, Error, "", "VIP %s is the broadcast address of %s", v.addr, subnet)
	}
}

// isOnRightLink reports whether the VIP's link is in its subnet. It also does if that is unknown, or if a provider moves the
// VIP, which then needs no common subnet.
func (v *virtualIP) isOnRightLink() bool {
	return v.link.subnetWith(v.addr).IsValid() || v.cloud || v.link.hasUnknownSubnets() || !v.addr.IsValid()
}

// otherLinkFor returns another link that is in the VIP's subnet, or nil.
func (m *machine) otherLinkFor(v *virtualIP) *link {
	return find(m.links, func(l *link) bool { return l != v.link && l.subnetWith(v.addr).IsValid() })
}

func judgeLink(m *machine, v *virtualIP, found found) {
	if other := m.otherLinkFor(v); other != nil && !v.isOnRightLink() {
		v.reportWrongLink(other, found)
	}
}

// reportWrongLink reports that the VIP belongs on another link, which has its subnet.
func (v *virtualIP) reportWrongLink(right *link, found found) {
	found(v.linkAt, Error, v.on(right), "VIP %s is configured on %s, but its subnet %s is on %s", v.addr, v.link, right.subnetWith(v.addr), right)
}

// on returns what to write to put the VIP on another link.
func (v *virtualIP) on(other *link) string {
	if v.inInterface {
		return fmt.Sprintf("Move the VIP to %s:\nvip:\n  ip: %s", other, v.text)
	}
	return "link: " + other.name
}

// judgeSubnet only warns for IPv6, because a router can announce further subnets.
func judgeSubnet(m *machine, v *virtualIP, found found) {
	subnets, severity := strings.Join(v.link.subnets(v.addr), ", "), Error
	if v.addr.Is6() {
		severity = Warning
	}
	switch {
	case v.isOnRightLink():
	case v.link.reaches(v.addr): // by a route without a gateway, as to an address of a subnet
	case v.link.hasDHCP():
		judgeFar(m, v, found)
	case subnets != "" && m.otherLinkFor(v) == nil:
		found(v.at, severity, free(subnets), "VIP %s is outside the subnet of %s (%s)", v.addr, v.link, subnets)
	}
}

// free returns the instruction to choose another address in these subnets.
func free(subnets string) string { return "Choose an unused address in " + subnets + "." }

// judgeFar compares the VIP with the address by which a tool reaches the machine. With DHCP its subnet is unknown,
// but few are larger than /16.
func judgeFar(m *machine, v *virtualIP, found found) {
	const usual = 16
	if len(m.reached) == 0 || !v.addr.Is4() {
		return
	}
	own := m.reached[0].Addr()
	near := netip.PrefixFrom(own, usual)
	switch {
	case m.kubeletUses(own) && !m.kubeletUses(v.addr):
		found(v.at, Warning, "", "VIP %s is outside the kubelet's validSubnets and may not be on the same network as %s (%s)", v.addr, m.name, own)
	case len(m.links) == 1 && own.Is4() && !near.Contains(v.addr):
		found(v.at, Warning, "", "VIP %s is probably outside the subnet of %s (%s), assuming a /%d subnet", v.addr, m.name, own, usual)
	}
}

// kubeletUses reports whether an address is in one of the subnets to which the configuration limits the kubelet.
func (m *machine) kubeletUses(addr netip.Addr) bool {
	return slices.ContainsFunc(m.kubeletSubnets.All(), func(at *tree.Node) bool {
		subnet, err := netip.ParsePrefix(at.Text())
		return err == nil && subnet.Contains(addr)
	})
}

// judgeUnaddressed ignores IPv6, because a link can configure such an address itself.
func judgeUnaddressed(m *machine, v *virtualIP, found found) {
	known := v.addr.Is4() || tree.HasUnknown(v.text)
	addressed := v.cloud || m.cloud || v.link.hasUnknownSubnets() || v.link.hasDHCP() || len(v.link.subnets(netip.IPv4Unspecified())) > 0
	if addressed || m.hasUnread || !known || m.otherLinkFor(v) != nil {
		return
	}
	instead := "dhcp: true"
	why := "configuring an interface explicitly disables DHCP on it by default"
	if v.isDocument {
		why = "Talos stops running DHCP by default once any link configuration document exists"
	}
	if !v.inInterface {
		instead = "apiVersion: v1alpha1\nkind: DHCPv4Config\nname: " + v.link.name
	}
	if other := find(m.links, func(l *link) bool { return l.hasUnreadAddress }); other != nil {
		why += " (the node's address is on " + other.String() + ")"
		instead = v.on(other)
	}
	m.misses(found, v.linkAt, instead, fmt.Sprintf("%s has a VIP but no IPv4 address, because %s", v.link, why))
}

// judgeGateways ignores IPv6, because routers announce themselves.
func judgeGateways(_ *cluster, m *machine, found found) {
	for _, l := range m.links {
		unknown := l.hasUnreadAddress || m.hasUnread || l.singleAddress() != nil
		if l.dhcp || unknown {
			continue
		}
		for _, r := range l.routes {
			if subnets := strings.Join(l.subnets(r.gateway), ", "); r.gateway.Is4() && !l.reaches(r.gateway) && subnets != "" {
				found(r.at, Error, "Choose a gateway in "+subnets+".", "gateway %s is unreachable from %s (%s)", r.gateway, l, subnets)
			}
		}
	}
}

// reaches reports whether an address is in a subnet of the link, or has a route without a gateway.
func (l *link) reaches(addr netip.Addr) bool {
	return l.subnetWith(addr).IsValid() || slices.ContainsFunc(l.routes, func(r route) bool { return !r.at.Exists() && r.network.Contains(addr) })
}

func judgeTaken(c *cluster, found found) {
	for _, addr := range c.vips {
		for _, m := range c.machines {
			for _, a := range m.own() {
				if a.Addr() == addr {
					instead := "Remove this address. Talos assigns the VIP to one node at a time."
					if !a.IsSingleIP() {
						instead = free(a.Masked().String())
					}
					found(a.at, Error, instead, "VIP %s is also the node address of %s", addr, m.name)
				}
			}
			for _, l := range m.links {
				for _, r := range l.routes {
					if r.gateway == addr {
						found(r.at, Error, "", "VIP %s is also configured as a gateway", addr)
					}
				}
			}
		}
	}
}

// judgeShared finds a VIP or an address that two clusters have. If they share more than one machine, one is an old state of the other.
func judgeShared(g *group, found found) {
	for i, c := range g.clusters {
		for _, o := range g.clusters[:i] {
			name, other := c.name(), o.name()
			if name == "" || other == "" || name == other {
				continue
			}
			isUnmarked := func(m *machine) bool { return !m.isPatch && len(m.marks) == 0 && m.commonFile == "" }
			shared := slices.DeleteFunc(slices.Clone(c.machines), func(m *machine) bool { return !slices.ContainsFunc(o.machines, m.sharesMark) })
			if len(shared) == 1 && len(c.machines) > 1 && len(o.machines) > 1 {
				judgeAddressOf(shared[0], o, found)
			}
			for _, addr := range c.vips {
				if with, _ := c.with(addr); len(shared) == 0 && !slices.ContainsFunc(c.machines, isUnmarked) && len(with) > 0 && o.hasVIP(addr.String()) {
					found(with[0].vip(addr).at, Warning, "", "VIP %s is also used by cluster %s and will conflict if the clusters share a network", addr, other)
				}
			}
		}
	}
}

// judgeAddressOf finds an address of a machine that one of another cluster has.
func judgeAddressOf(m *machine, o *cluster, found found) {
	for _, a := range m.outside() {
		if holder := o.holder(a.Addr().String()); holder != nil && holder.name != m.name {
			found(a.at, Warning, "", "address %s of %s is also used by %s in cluster %s and will conflict if the nodes share a network", a.Addr(), m.name, holder.name, o.name())
		}
	}
}

// judgePrefix finds addresses without a prefix length. They are fine if neither the VIP nor a gateway needs their subnet.
func judgePrefix(_ *cluster, m *machine, found found) {
	for _, l := range m.links {
		at, needsSubnet := l.singleAddress(), false
		if at == nil {
			continue
		}
		for _, v := range m.vips {
			needsSubnet = needsSubnet || v.link == l && !v.cloud && v.addr.IsValid() && !l.reaches(v.addr)
		}
		for _, r := range l.routes {
			needsSubnet = needsSubnet || r.gateway.Is4() && l.bare != nil && !l.reaches(r.gateway)
		}
		if needsSubnet {
			found(at, Error, prefixed(at.Text()), "Talos treats %s as a single-address subnet that excludes the VIP and the gateway", at.Text())
		}
	}
}

// prefixed returns the instruction to add a prefix length, with the most common length as an example.
func prefixed(text string) string {
	text, _, _ = strings.Cut(text, "/")
	if strings.Contains(text, ":") {
		return "Use the prefix length of the subnet, for example " + text + "/64."
	}
	return "Use the prefix length of the subnet, for example " + text + "/24."
}

// usualSubnets has Talos's default subnets.
var usualSubnets = map[string]netip.Prefix{"pods": netip.MustParsePrefix("10.244.0.0/16"), "services": netip.MustParsePrefix("10.96.0.0/12")}

// subnetNames has the display name for each key of usualSubnets.
var subnetNames = map[string]string{"pods": "pod subnet", "services": "service subnet"}

// inCluster returns the pod or service subnet that contains an address, and its display name.
func (c *cluster) inCluster(m *machine, addr netip.Addr) (subnet netip.Prefix, whose string) {
	for _, whose := range []string{"pods", "services"} {
		said := m.subnets[whose]
		if len(said) == 0 {
			said = c.subnets[whose]
		}
		for _, at := range said {
			if subnet, err := netip.ParsePrefix(at.Text()); err == nil && subnet.Contains(addr) {
				return subnet, subnetNames[whose]
			}
		}
		if usual := usualSubnets[whose]; len(said) == 0 && !m.isPatch && usual.Contains(addr) {
			return usual, "default " + subnetNames[whose]
		}
	}
	return netip.Prefix{}, ""
}

// takesPods returns where the services have all addresses of the pods, or nil. Kubernetes copes with services that have some of them.
func (c *cluster) takesPods(m *machine) (at *tree.Node, pods netip.Prefix) {
	for _, at := range m.subnets["services"] {
		for _, other := range slices.Concat(m.subnets["pods"], c.subnets["pods"]) {
			services, _ := netip.ParsePrefix(at.Text())
			if pods, _ := netip.ParsePrefix(other.Text()); services.Overlaps(pods) && services.Bits() <= pods.Bits() {
				return at, pods
			}
		}
	}
	return nil, netip.Prefix{}
}

func judgeClusterNetwork(c *cluster, m *machine, found found) {
	if at, pods := c.takesPods(m); at != nil {
		found(at, Error, "Choose a service subnet that does not overlap the pod subnet.", "the service subnet contains the pod subnet %s, so traffic can be misrouted", pods)
	}
	judge := func(addr netip.Addr, at *tree.Node, format string) {
		subnet, whose := c.inCluster(m, addr)
		severity := Error
		if strings.HasPrefix(whose, "default ") && !m.complete { // another layer can set the subnet
			severity = Warning
		}
		if whose != "" {
			found(at, severity, "Choose pod and service subnets that do not overlap the node network.", format, addr, whose, subnet)
		}
	}
	for _, v := range m.vips {
		judge(v.addr, v.at, "VIP %s is inside the %s %s, so traffic to the VIP will not reach a node")
	}
	main := m.main()
	for _, l := range m.links {
		for _, a := range l.addresses {
			subnet, whose := c.inCluster(m, a.Addr())
			if slices.Contains(main, l) {
				judge(a.Addr(), a.at, "node address %s is inside the %s %s, so etcd and the kubelet will not use it")
			} else if whose == subnetNames["pods"] {
				found(a.at, Warning, "Choose a pod subnet that does not overlap the node's networks.", "node address %s is inside the pod subnet %s, so traffic can be misrouted", a.Addr(), subnet)
			}
		}
	}
}

// outside returns the addresses by which others reach the machine.
func (m *machine) outside() []address {
	list := slices.Clone(m.reached)
	for _, l := range m.main() {
		list = append(list, l.addresses...)
	}
	return list
}

// main returns the links by which others reach the machine, which have a VIP or a gateway. Further links can have the
// same addresses on all machines.
func (m *machine) main() (links []*link) {
	for _, l := range m.links {
		hasVIP := slices.ContainsFunc(m.vips, func(v *virtualIP) bool { return v.link == l })
		hasGateway := slices.ContainsFunc(l.routes, func(r route) bool { return r.at.Exists() })
		if hasVIP || hasGateway {
			links = append(links, l)
		}
	}
	return links
}
