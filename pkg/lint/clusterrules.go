package lint

import (
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// partitionByVIP splits the control plane nodes by whether they have the VIP configured. A node is in neither
// list if the VIP may be configured in another file or in a part that could not be read.
func (c *cluster) partitionByVIP(addr netip.Addr) (with, without []*machine) {
	lists := memoize(c, indexKey{kind: "partition", value: addr}, func() (lists [2][]*machine) {
		lists[0], lists[1] = c.computePartitionByVIP(addr)
		return lists
	})
	return lists[0], lists[1]
}

func (c *cluster) computePartitionByVIP(addr netip.Addr) (with, without []*machine) {
	for _, m := range c.controlPlanes {
		elsewhere := func(o *machine) bool {
			return o.findVIP(addr) != nil && m.mayBeSameNode(o) && (o.isPerNode || !m.complete) && m.findDivergentVIP(addr, c.index.lookup(m.traits.clusterKeys...)) == nil
		}
		switch {
		case m.findVIP(addr) != nil:
			with = append(with, m)
		case !m.hasUnreadParts && !slices.ContainsFunc(c.peers[m], elsewhere) && !slices.ContainsFunc(m.vips, func(v *virtualIP) bool { return !v.addr.IsValid() }):
			without = append(without, m)
		}
	}
	return with, without
}

func machineNames(machines []*machine) (list []string) {
	for _, m := range machines {
		list = append(list, m.name)
	}
	return unique(list)
}

func checkVIPsMatch(c *cluster, report reportFunc) {
	for _, addr := range c.vips {
		with, without := c.partitionByVIP(addr)
		if len(with) == 0 {
			continue
		}
		others, sample := truncateNameList(machineNames(with)), limitCandidates(with)
		for _, m := range without {
			// A partial file may lack the settings that would show that it belongs to another cluster.
			isOfCluster := func(other *machine) bool {
				if m.complete || path.Dir(other.at.File) == path.Dir(m.at.File) {
					return true
				}
				return m.endpoint.Exists() && m.endpointHost() == other.endpointHost()
			}
			if !slices.ContainsFunc(sample, isOfCluster) {
				continue
			}
			if own := m.findDivergentVIP(addr, sample); own != nil {
				alike := c.countVLANsOfVIP(own.addr).nodes
				// In a tie, the VIP of the first control plane node is assumed to be correct.
				isMinority := alike < len(with) || (alike == len(with) && m != c.controlPlanes[0])
				if isMinority {
					report(own.at, Error, addr.String(), "%s uses VIP %s, but %s %s %s", m.name, own.addr, text.List(others), text.SingularOrPlural(others, "uses", "use"), addr)
				}
				continue
			}
			role, caveat, severity := "the VIP", "", Error
			if m.endpointHost() == addr.String() {
				role = "the cluster endpoint"
			}
			if m.isPatch {
				caveat, severity = unlessSetElsewhere, Warning
			}
			at, fix := m.suggestAddingVIP(addr, with[0])
			report(at, severity, fix, "%[3]s cannot take over %[4]s because VIP %[1]s is configured only on %[2]s%[5]s", addr, text.List(others), m.name, role, caveat)
		}
	}
}

// findDivergentVIP returns a VIP of m that is in the address family of addr and that none of the other
// machines has, or nil.
func (m *machine) findDivergentVIP(addr netip.Addr, others []*machine) *virtualIP {
	for _, v := range m.vips {
		known := slices.ContainsFunc(others, func(o *machine) bool { return o != m && o.findVIP(v.addr) != nil })
		if v.addr.IsValid() && v.addr.Is4() == addr.Is4() && !known {
			return v
		}
	}
	return nil
}

// suggestAddingVIP returns the position and the YAML for adding a missing VIP to m. The argument like is a
// machine that has the VIP, and determines the style of the YAML. The VIP is placed on the link in its
// subnet, or else on the same link as on that machine. The YAML is "" if the link is only known by an alias
// or selector.
func (m *machine) suggestAddingVIP(addr netip.Addr, like *machine) (at *tree.Node, fix string) {
	has := like.findVIP(addr)
	own := find(m.links, func(l *link) bool { return l.subnetContaining(addr).IsValid() })
	if own == nil {
		own = find(m.links, has.link.mayBeSameInterface)
	}
	at, name := m.at, has.link.name
	if own != nil {
		at, name = own.at, own.name
	}
	switch {
	case own != nil && has.inInterface:
		return at, fmt.Sprintf("vip:\n  ip: %s", addr)
	case own == nil && has.link.alias:
		return at, ""
	case !has.inInterface:
		return at, strings.TrimSpace(Snippet(Documents, addr, name))
	case m.at.Get("ipAddress").Exists(): // a talhelper node
		return at, "networkInterfaces:" + renderInterfaceWithVIP(addr, name, "\n  ")
	}
	return at, strings.TrimSpace(Snippet(Legacy, addr, name))
}

// checkVIPLinksMatch reports a VIP that is on different links on different nodes. It compares VLAN IDs and
// names such as eth0 and bond0, but not names such as enp3s0, which depend on the hardware.
func checkVIPLinksMatch(c *cluster, report reportFunc) {
	first := make(map[netip.Addr]*machine)
	for _, m := range c.controlPlanes {
		for _, v := range m.vips {
			checkVIPVLAN(c, m, v, report)
			proven := v.link.subnetContaining(v.addr).IsValid()
			numbered := strings.HasPrefix(v.link.name, "eth") || strings.HasPrefix(v.link.name, "bond")
			if proven || v.link.alias || !numbered || !v.addr.IsValid() {
				continue
			}
			other := first[v.addr]
			if other == nil {
				first[v.addr] = m
			} else if there := other.findVIP(v.addr).link; there.name != v.link.name {
				report(v.linkAt, Note, "", "VIP %s uses interface %s here, but %s on %s", v.addr, v.link, there, other.name)
			}
		}
	}
}

// checkVIPVLAN reports a VIP whose VLAN differs from the VLAN on all other nodes. At least two other nodes
// must agree.
func checkVIPVLAN(c *cluster, m *machine, v *virtualIP, report reportFunc) {
	here, vlans := v.link.vlan, c.countVLANsOfVIP(v.addr).byVLAN
	if here == "" || vlans[here] != 1 || len(vlans) != 2 || m.hasUnreadParts {
		return
	}
	for other, count := range vlans {
		if other == here || other == "" || count < 2 {
			continue
		}
		key := "vlanID"
		if v.inInterface {
			key = "vlanId"
		}
		report(v.link.at, Warning, key+": "+other, "VIP %[1]s will be unreachable while %[4]s owns it, because %[4]s uses VLAN %[2]s and the other nodes use VLAN %[3]s", v.addr, here, other, m.name)
	}
}

// vipCount counts the control plane nodes that configure a VIP.
type vipCount struct {
	nodes  int
	byVLAN map[string]int // "" means no VLAN
}

func (c *cluster) countVLANsOfVIP(addr netip.Addr) vipCount {
	return memoize(c, "VLANs by VIP", func() map[netip.Addr]vipCount {
		counts := make(map[netip.Addr]vipCount)
		for _, m := range c.controlPlanes {
			for _, v := range m.vips {
				if m.findVIP(v.addr) != v {
					continue
				}
				count := counts[v.addr]
				if count.nodes++; count.byVLAN == nil {
					count.byVLAN = make(map[string]int)
				}
				count.byVLAN[v.link.vlan]++
				counts[v.addr] = count
			}
		}
		return counts
	})[addr]
}

const removeVIP = "Remove the VIP from this worker."

// checkVIPOnWorker reports a VIP on a worker. A VIP document in a patch for all machines is allowed, because
// workers ignore the document.
func checkVIPOnWorker(c *cluster, m *machine, report reportFunc) {
	onControlPlanes := memoize(c, "control plane VIP positions", func() map[tree.Position]bool {
		positions := make(map[tree.Position]bool)
		for _, o := range c.controlPlanes {
			for _, v := range o.vips {
				positions[v.at.Position] = true
			}
		}
		return positions
	})
	for _, v := range m.vips {
		isForAll := onControlPlanes[v.at.Position]
		switch {
		case m.role != worker || (v.isDocument && isForAll):
		case m.isPatch: // the machine type is inferred from a name
			report(v.at, Warning, removeVIP, "the name of %s suggests a worker, which cannot own VIP %s (ignore this if the patch is for a control plane node)", m.name, v.text)
		case isForAll:
			report(v.at, Error, "Move the VIP to a patch that applies only to control plane nodes.", "%s is a worker, and Talos allows VIP %s only on control plane nodes", m.name, v.text)
		case v.isDocument:
			report(v.at, Warning, removeVIP, "worker %s cannot own VIP %s because workers do not run etcd", m.name, v.text)
		default:
			report(v.at, Error, removeVIP, "%s is a worker, and Talos allows VIP %s only on control plane nodes", m.name, v.text)
		}
	}
}

// checkControlPlaneCount reports a cluster with fewer than three control plane nodes. It runs only if every
// node has its own configuration, because the count is otherwise unknown.
func checkControlPlaneCount(c *cluster, report reportFunc) {
	isPartial := func(m *machine) bool { return !m.isPerNode || m.isPatch || m.isLayered }
	isComplete := !c.hasUnreadableFile && !c.hasLargerVersion && !slices.ContainsFunc(c.controlPlanes, isPartial)
	if len(c.vips) == 0 || !isComplete {
		return
	}
	count := 0
	for _, m := range c.controlPlanes {
		count += max(len(m.toolAddresses), 1)
	}
	switch count {
	case 1:
		m := c.controlPlanes[0]
		report(m.at, Note, "", "%s is the only control plane node in these files, so the VIP cannot fail over", m.name)
	case 2:
		report(c.controlPlanes[len(c.controlPlanes)-1].at, Warning, "", "with only two control plane nodes, etcd loses quorum and the VIP goes down if either node fails")
	}
}

// claim is a value that must be unique to one machine, such as an address or a hostname.
type claim struct {
	description string
	at          *tree.Node
}

// listIdentifierClaims returns the hostname, addresses and MAC addresses of a machine. VIPs are excluded
// because checkVIPConflicts covers them.
func (c *cluster) listIdentifierClaims(m *machine) (list []claim) {
	if name := m.hostname.KnownText(); name != "" && len(m.toolAddresses) < 2 {
		list = append(list, claim{"hostname " + name, m.hostname})
	}
	for _, a := range append(m.primaryAddresses(), slices.DeleteFunc(m.knownAddresses(), func(a address) bool { return !c.uniqueAddressSubnets[a.Masked()] })...) {
		if len(c.listMachinesWithVIP(a.Addr())) == 0 {
			list = append(list, claim{"address " + a.Addr().String(), a.at})
		}
	}
	for _, d := range m.documents {
		if at := extractMAC(d.Get("selector", "match")); d.Get("kind").Text() == "LinkAliasConfig" && at != nil {
			list = append(list, claim{"MAC address " + strings.ToLower(at.Text()), at})
		}
	}
	for _, l := range m.links {
		if text := l.mac.KnownText(); text != "" && !strings.Contains(text, "*") {
			list = append(list, claim{"MAC address " + strings.ToLower(text), l.mac})
		}
	}
	return list
}

// markSubnetsWithUniqueAddresses marks the subnets in which node addresses are expected to be unique: those
// with at least three addresses and at most one duplicate. In other subnets, such as on a link that is
// private to each node, all nodes may use the same address.
func (c *cluster) markSubnetsWithUniqueAddresses() {
	all := map[netip.Prefix][]netip.Addr{}
	for _, m := range c.machines {
		for _, a := range m.knownAddresses() {
			if !a.IsSingleIP() {
				all[a.Masked()] = append(all[a.Masked()], a.Addr())
			}
		}
	}
	c.uniqueAddressSubnets = map[netip.Prefix]bool{}
	for subnet, addresses := range all {
		slices.SortFunc(addresses, netip.Addr.Compare)
		count := len(addresses)
		c.uniqueAddressSubnets[subnet] = count > 2 && len(slices.Compact(addresses)) >= count-1
	}
}

// checkDuplicateHostnamesAndAddresses reports hostnames, addresses and MAC addresses that several machines
// use. It ignores shared files, and pairs of files that may apply to the same node.
func checkDuplicateHostnamesAndAddresses(c *cluster, report reportFunc) {
	owners := make(map[string][]*machine)
	var more []claim
	for _, m := range c.machines {
		if !m.isPerNode {
			continue
		}
		for _, claim := range c.listIdentifierClaims(m) {
			others := owners[claim.description]
			isRepeated := len(others) > 0 && others[len(others)-1] == m
			if isRepeated || slices.ContainsFunc(limitCandidates(others), m.mayBeSameNode) {
				continue
			}
			if len(others) > 0 {
				more = append(more, claim)
			}
			owners[claim.description] = append(others, m)
		}
	}
	names := make(map[string]string)
	for _, claim := range more {
		if names[claim.description] == "" {
			names[claim.description] = formatMachineList(owners[claim.description])
		}
		report(claim.at, Error, "", "duplicate %s on %s", claim.description, names[claim.description])
	}
}

// formatMachineList lists machines by name, or by file name if some of them have the same name.
func formatMachineList(owners []*machine) string {
	who := machineNames(owners)
	if len(who) < len(owners) {
		who = nil
		for _, m := range owners {
			who = append(who, path.Base(m.at.File))
		}
		if who = unique(who); len(who) == 1 {
			return "several nodes"
		}
	}
	return text.List(truncateNameList(who))
}

// vlanAddress is a machine's address on a VLAN.
type vlanAddress struct {
	m            *machine
	vlan, subnet string
	at           *tree.Node
}

// checkVLANSubnets reports a machine whose mapping between VLANs and subnets differs from the mapping on all
// other machines.
func checkVLANSubnets(c *cluster, report reportFunc) {
	var all []vlanAddress
	for _, m := range c.machines {
		for _, l := range m.links {
			hasVIP := slices.ContainsFunc(m.vips, func(v *virtualIP) bool { return v.link == l }) // checkVIPVLAN covers links with a VIP
			for _, a := range l.addresses {
				if l.vlan != "" && !hasVIP && a.Addr().Is4() && !a.IsSingleIP() {
					all = append(all, vlanAddress{m, l.vlan, a.Masked().String(), a.at})
				}
			}
		}
	}
	vlan, subnet := func(a vlanAddress) string { return a.vlan }, func(a vlanAddress) string { return a.subnet }
	byVLAN, bySubnet := sampleVLANAddresses(all, vlan, subnet), sampleVLANAddresses(all, subnet, vlan)
	for _, a := range all {
		if other := a.findConflictingConsensus(byVLAN[a.vlan], vlan, subnet); other != "" {
			report(a.at, Warning, "Choose an address in "+other+".", "VLAN %s uses subnet %s here, but %s on the other nodes", a.vlan, a.subnet, other)
		} else if other := a.findConflictingConsensus(bySubnet[a.subnet], subnet, vlan); other != "" {
			report(a.at, Warning, "", "subnet %s is on VLAN %s here, but on VLAN %s on the other nodes", a.subnet, a.vlan, other)
		}
	}
}

// sampleVLANAddresses groups addresses by key. A consensus depends only on a few machines for each value, so each group
// keeps a bounded sample.
func sampleVLANAddresses(all []vlanAddress, key, value func(vlanAddress) string) map[string][]vlanAddress {
	samples, counts := make(map[string][]vlanAddress), make(map[[2]string]int)
	for _, a := range all {
		pair := [2]string{key(a), value(a)}
		if counts[pair]++; counts[pair] <= maxCandidates && len(samples[key(a)]) < 2*maxCandidates {
			samples[key(a)] = append(samples[key(a)], a)
		}
	}
	return samples
}

// findConflictingConsensus returns the value on which the other machines agree for the key of a. At least two
// other machines must have the key. The result is "" if there is no consensus, or if a's machine has the same
// value.
func (a vlanAddress) findConflictingConsensus(all []vlanAddress, key, value func(vlanAddress) string) string {
	here := []string{value(a)}
	var there, machines []string
	for _, other := range all {
		switch {
		case key(other) != key(a):
		case other.m == a.m:
			here = text.AppendUnique(here, value(other))
		default:
			there, machines = text.AppendUnique(there, value(other)), text.AppendUnique(machines, other.m.name)
		}
		if len(there) > 1 || slices.Contains(there, value(a)) {
			return ""
		}
	}
	if len(there) != 1 || len(machines) < 2 || slices.Contains(here, there[0]) {
		return ""
	}
	return there[0]
}

// checkJoinTokens reports workers that cannot join the cluster because their tokens differ from the control
// plane's tokens.
func checkJoinTokens(c *cluster, report reportFunc) {
	for _, key := range []string{"machine", "cluster"} {
		token := func(m *machine) *tree.Node { return m.document("").Get(key, "token") }
		isKnown := func(m *machine) bool {
			text := token(m).KnownText()
			return text != "" && !strings.HasPrefix(text, "ENC")
		}
		first := find(c.machines, func(m *machine) bool { return m.role == controlplane && isKnown(m) })
		if first == nil {
			continue
		}
		right := token(first)
		for _, m := range c.machines {
			if m.role == worker && isKnown(m) && token(m).Text() != right.Text() {
				report(token(m), Warning, "", "%s cannot join the cluster because its %s.token differs from the token in %s", m.name, key, right.File)
			}
		}
	}
}
