package rules

import (
	"cmp"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/configpatch"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
	"github.com/vipctl/vipctl/pkg/lint/internal/model"
	"github.com/vipctl/vipctl/pkg/lint/internal/schema"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// partitionByVIP splits the control plane nodes by whether they have the VIP configured. A node is in neither
// list if the VIP may be configured in another file or in a part that could not be read.
func partitionByVIP(c *model.Cluster, addr netip.Addr) (with, without []*model.Machine) {
	for _, m := range c.ControlPlanes {
		elsewhere := func(o *model.Machine) bool {
			return o.FindVIP(addr) != nil && m.MayBeSameNode(o) && (o.IsPerNode || !m.Complete) &&
				findDivergentVIP(m, addr, c.Index.Lookup(m.Traits.ClusterKeys...)) == nil
		}
		hasUnknownVIP := slices.ContainsFunc(m.VIPs, func(v *model.VIP) bool { return !v.Addr.IsValid() })
		switch {
		case m.FindVIP(addr) != nil:
			with = append(with, m)
		case !m.HasUnreadParts && !slices.ContainsFunc(c.Peers[m], elsewhere) && !hasUnknownVIP:
			without = append(without, m)
		}
	}
	return with, without
}

func machineNames(machines []*model.Machine) (list []string) {
	for _, m := range machines {
		list = append(list, m.Name)
	}
	return model.Unique(list)
}

// rankVIPs sorts the VIPs by how likely each is the intended VIP: the cluster endpoint comes first, then the VIP of the
// most nodes. In a tie, the VIP of the earlier node comes first.
func rankVIPs(c *model.Cluster) []netip.Addr {
	endpoints := make(tally)
	for _, m := range c.ControlPlanes {
		endpoints[m.EndpointHost()]++
	}
	return slices.SortedStableFunc(slices.Values(c.VIPs), func(a, b netip.Addr) int {
		return cmp.Or(endpoints[b.String()]-endpoints[a.String()], len(c.MachinesByVIP[b])-len(c.MachinesByVIP[a]))
	})
}

func checkVIPsMatch(c *model.Cluster, report reportFunc) {
	ranksHigher, isReported := make(map[netip.Addr]bool), make(map[*model.VIP]bool)
	for _, addr := range rankVIPs(c) {
		ranksHigher[addr] = true
		with, without := partitionByVIP(c, addr)
		if len(with) == 0 {
			continue
		}
		others, sample := truncateNameList(machineNames(with)), model.LimitCandidates(with)
		for _, m := range without {
			// A partial file may lack the settings that would show that it belongs to another cluster.
			isOfCluster := func(other *model.Machine) bool {
				if m.Complete || path.Dir(other.At.File) == path.Dir(m.At.File) || isInFileSeries(m, other) {
					return true
				}
				return m.Endpoint.Exists() && m.EndpointHost() == other.EndpointHost()
			}
			if !slices.ContainsFunc(sample, isOfCluster) {
				continue
			}
			if own := findDivergentVIP(m, addr, sample); own != nil {
				if !ranksHigher[own.Addr] && !isReported[own] {
					isReported[own] = true
					report(own.At, finding.Error, addr.String(),
						"%s uses VIP %s, but %s %s %s", m.Name, own.Addr, text.List(others), text.SingularOrPlural(others, "uses", "use"), addr)
				}
				continue
			}
			role, caveat, severity := "the VIP", "", finding.Error
			if m.EndpointHost() == addr.String() {
				role = "the cluster endpoint"
			}
			if m.IsPatch {
				caveat, severity = finding.UnlessSetElsewhere, finding.Warning
			}
			name, owners := m.Name, text.List(others)
			if slices.Contains(others, name) { // each node has a directory with the same file names
				name, owners = "this node", "other nodes"
			}
			at, fix := suggestAddingVIP(m, addr, with[0])
			report(at, severity, fix, "%[3]s cannot take over %[4]s because VIP %[1]s is configured only on %[2]s%[5]s", addr, owners, name, role, caveat)
		}
	}
}

// checkLoneVIPs reports a VIP that only one patch has, while its sibling patches agree on another VIP. Patches are
// grouped by VIP, so a typo places a patch in a cluster of its own, where checkVIPsMatch has nothing to compare.
func checkLoneVIPs(inv *model.Inventory, report reportFunc) {
	for _, c := range inv.Clusters {
		for _, addr := range c.VIPs {
			machines := c.MachinesByVIP[addr]
			m := machines[0]
			if len(machines) > 1 || m.Endpoint.Exists() || m.GeneratesConfig {
				continue
			}
			for _, other := range inv.ClusterIndex.Lookup(m.Location, model.IndexKey{}) {
				if other != c && len(other.VIPs) > 0 && isSiblingOfVIPNodes(m, addr, other) {
					report(m.FindVIP(addr).At, finding.Warning, other.VIPs[0].String(),
						"only this file has VIP %s, and the other nodes use %s (ignore this if the file is for another cluster)", addr, other.VIPs[0])
				}
			}
		}
	}
}

// isSiblingOfVIPNodes reports whether m, which has the given VIP, appears to be a further node of c. Either all nodes
// share a directory, or each node has its own directory under a common parent.
func isSiblingOfVIPNodes(m *model.Machine, vip netip.Addr, c *model.Cluster) bool {
	nodes := c.MachinesByVIP[c.VIPs[0]]
	if len(nodes) < 2 || slices.Contains(c.VIPs, vip) || vip.Is4() != c.VIPs[0].Is4() {
		return false
	}
	first := nodes[0]
	hasSameLayout := path.Dir(m.Location) == path.Dir(first.Location)
	if first.Location == nodes[1].Location {
		hasSameLayout = m.Location == first.Location && m.IsPerNode
	}
	isCopy := slices.ContainsFunc(nodes, func(o *model.Machine) bool {
		return model.HaveCommonAddress(m.PrimaryAddresses(), o.PrimaryAddresses())
	})
	return hasSameLayout && !isCopy && (isInFileSeries(m, first) || netip.PrefixFrom(vip, usualBits).Contains(c.VIPs[0]))
}

// isInFileSeries reports whether the paths of two files differ only in digits, such as cp-1/a.yaml and cp-2/a.yaml.
func isInFileSeries(m, other *model.Machine) bool {
	return model.StripDigits(m.At.File) == model.StripDigits(other.At.File)
}

// findDivergentVIP returns a VIP of m that is in the address family of addr and that none of the other
// machines has, or nil.
func findDivergentVIP(m *model.Machine, addr netip.Addr, others []*model.Machine) *model.VIP {
	for _, v := range m.VIPs {
		known := slices.ContainsFunc(others, func(o *model.Machine) bool { return o != m && o.FindVIP(v.Addr) != nil })
		if v.Addr.IsValid() && v.Addr.Is4() == addr.Is4() && !known {
			return v
		}
	}
	return nil
}

// suggestAddingVIP returns the position and the YAML for adding a missing VIP to m. The argument like is a
// machine that has the VIP, and determines the style of the YAML. The VIP is placed on the link in its
// subnet, or else on the same link as on that machine. The YAML is "" if the link is only known by an alias
// or selector.
func suggestAddingVIP(m *model.Machine, addr netip.Addr, like *model.Machine) (at *tree.Node, fix string) {
	has := like.FindVIP(addr)
	own := model.Find(m.Links, func(l *model.Link) bool { return l.HasSubnetFor(addr) })
	if own == nil {
		own = model.Find(m.Links, has.Link.MayBeSameInterface)
	}
	at, name := m.At, has.Link.Name
	if own != nil {
		at, name = own.At, own.Name
	}
	switch {
	case own != nil && has.InInterface:
		return at, configpatch.VIPSetting(addr.String()).YAML()
	case own == nil && has.Link.Alias:
		return at, ""
	case !has.InInterface:
		return at, configpatch.VIPDocument(addr.String(), name).YAML()
	case m.At.Has("ipAddress"): // a talhelper node
		return at, configpatch.TalhelperVIP(addr.String(), configpatch.ParseInterface(name).AssumingDHCP()).YAML()
	}
	return at, configpatch.AnnouncedLegacyVIP(addr.String(), configpatch.ParseInterface(name).AssumingDHCP()).YAML()
}

// checkVIPLinksMatch reports a VIP that is on different links on different nodes. It compares
// names such as eth0 and bond0, but not names such as enp3s0, which depend on the hardware.
func checkVIPLinksMatch(c *model.Cluster, report reportFunc) {
	first := make(map[netip.Addr]*model.Machine)
	for _, m := range c.ControlPlanes {
		for _, v := range m.VIPs {
			proven := v.Link.HasSubnetFor(v.Addr)
			numbered := strings.HasPrefix(v.Link.Name, "eth") || strings.HasPrefix(v.Link.Name, "bond")
			if proven || v.Link.Alias || !numbered || !v.Addr.IsValid() {
				continue
			}
			other := first[v.Addr]
			if other == nil {
				first[v.Addr] = m
			} else if there := other.FindVIP(v.Addr).Link; there.Name != v.Link.Name {
				report(v.LinkReference, finding.Note, "", "VIP %s uses interface %s here, but %s on %s", v.Addr, v.Link, there, other.Name)
			}
		}
	}
}

const removeVIP = "Remove the VIP from this worker."

// checkVIPOnWorker reports a VIP on a worker. A VIP document in a patch for all machines is allowed, because
// workers ignore the document.
func checkVIPOnWorker(c *model.Cluster, m *model.Machine, report reportFunc) {
	for _, v := range m.VIPs {
		isForAll := slices.ContainsFunc(model.LimitCandidates(c.ControlPlanes), func(o *model.Machine) bool {
			return slices.ContainsFunc(o.VIPs, func(other *model.VIP) bool { return other.At.Position == v.At.Position })
		})
		switch {
		case m.Role != schema.Worker || (v.IsDocument && isForAll):
		case m.IsPatch: // the machine type is inferred from a name
			report(v.At, finding.Warning, removeVIP,
				"the name of %s suggests a worker, which cannot own VIP %s (ignore this if the patch is for a control plane node)", m.Name, v.Text)
		case v.IsDocument:
			report(v.At, finding.Warning, removeVIP, "worker %s cannot own VIP %s because workers do not run etcd", m.Name, v.Text)
		default:
			fix := removeVIP
			if isForAll {
				fix = "Move the VIP to a patch that applies only to control plane nodes."
			}
			report(v.At, finding.Error, fix, "%s is a worker, and Talos allows VIP %s only on control plane nodes", m.Name, v.Text)
		}
	}
}

// checkControlPlaneCount reports a cluster with fewer than three control plane nodes. It runs only if every
// node has its own configuration, because the count is otherwise unknown.
func checkControlPlaneCount(c *model.Cluster, report reportFunc) {
	isPartial := func(m *model.Machine) bool { return !m.IsPerNode || m.IsPatch || m.IsLayered }
	isComplete := !c.HasUnreadableFile && !c.HasLargerVersion && !slices.ContainsFunc(c.ControlPlanes, isPartial)
	if len(c.VIPs) == 0 || !isComplete {
		return
	}
	count := 0
	for _, m := range c.ControlPlanes {
		count += max(len(m.ToolAddresses), 1)
	}
	switch count {
	case 1:
		m := c.ControlPlanes[0]
		report(m.At, finding.Note, "", "%s is the only control plane node in these files, so the VIP cannot fail over", m.Name)
	case 2:
		report(c.ControlPlanes[len(c.ControlPlanes)-1].At, finding.Warning, "",
			"with only two control plane nodes, etcd loses quorum and the VIP goes down if either node fails")
	}
}

// claim is a value that must be unique to one machine, such as an address or a hostname.
type claim struct {
	description string
	at          *tree.Node
}

// findUniqueAddressSubnets returns the subnets in which node addresses are expected to be unique: those with at least
// three addresses and at most one duplicate. In other subnets, such as on a link that is private to each node, all
// nodes may use the same address.
func findUniqueAddressSubnets(c *model.Cluster) map[netip.Prefix]bool {
	all := make(map[netip.Prefix][]netip.Addr)
	for _, m := range c.Machines {
		for _, a := range m.StaticAddresses() {
			all[a.Masked()] = append(all[a.Masked()], a.Addr())
		}
	}
	isUnique := make(map[netip.Prefix]bool)
	for subnet, addresses := range all {
		isUnique[subnet] = len(addresses) > 2 && len(model.Unique(addresses)) >= len(addresses)-1
	}
	return isUnique
}

// listIdentifierClaims returns the hostname, addresses and MAC addresses of a machine. VIPs are excluded
// because checkVIPConflicts covers them.
func listIdentifierClaims(c *model.Cluster, m *model.Machine, isUnique map[netip.Prefix]bool) (list []claim) {
	if name := m.Hostname.KnownText(); name != "" && len(m.ToolAddresses) < 2 {
		list = append(list, claim{"hostname " + name, m.Hostname})
	}
	for _, a := range append(m.PrimaryAddresses(), slices.DeleteFunc(m.KnownAddresses(), func(a model.Address) bool { return !isUnique[a.Masked()] })...) {
		if len(c.MachinesByVIP[a.Addr()]) == 0 {
			list = append(list, claim{"address " + a.Addr().String(), a.At})
		}
	}
	for _, d := range m.Aliases {
		if at := model.ExtractMAC(d.Get("selector", "match")); at != nil {
			list = append(list, claim{"MAC address " + strings.ToLower(at.Text()), at})
		}
	}
	for _, l := range m.Links {
		if text := l.MAC.KnownText(); text != "" && !strings.Contains(text, "*") {
			list = append(list, claim{"MAC address " + strings.ToLower(text), l.MAC})
		}
	}
	return list
}

// checkDuplicateHostnamesAndAddresses reports hostnames, addresses and MAC addresses that several machines
// use. It ignores shared files, and pairs of files that may apply to the same node.
func checkDuplicateHostnamesAndAddresses(c *model.Cluster, report reportFunc) {
	owners := make(map[string][]*model.Machine)
	isUnique := findUniqueAddressSubnets(c)
	var more []claim
	for _, m := range c.Machines {
		if !m.IsPerNode {
			continue
		}
		for _, claim := range listIdentifierClaims(c, m, isUnique) {
			others := owners[claim.description]
			isRepeated := len(others) > 0 && others[len(others)-1] == m
			if isRepeated || slices.ContainsFunc(model.LimitCandidates(others), m.MayBeSameNode) {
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
		report(claim.at, finding.Error, "", "duplicate %s on %s", claim.description, names[claim.description])
	}
}

// formatMachineList lists machines by name, or by file name if some of them have the same name.
func formatMachineList(owners []*model.Machine) string {
	who := machineNames(owners)
	if len(who) < len(owners) {
		who = nil
		for _, m := range owners {
			who = append(who, path.Base(m.At.File))
		}
		if who = model.Unique(who); len(who) == 1 {
			return "several nodes"
		}
	}
	return text.List(truncateNameList(who))
}

// tally counts how often each value of a setting occurs in a cluster.
type tally map[string]int

// with counts one more occurrence of a value. The tally may be nil.
func (t tally) with(value string) tally {
	if t == nil {
		t = make(tally)
	}
	t[value]++
	return t
}

// findConsensus returns the value of all other occurrences if the outlier occurs once, and "" otherwise. At least two
// occurrences must agree.
func (t tally) findConsensus(outlier string) string {
	if len(t) != 2 || t[outlier] != 1 {
		return ""
	}
	for value, count := range t {
		if count > 1 {
			return value
		}
	}
	return ""
}

// checkVIPVLANs reports a VIP whose VLAN differs from the VLAN on all other nodes.
func checkVIPVLANs(c *model.Cluster, report reportFunc) {
	for _, addr := range c.VIPs {
		nodes, _ := partitionByVIP(c, addr)
		vlans := make(tally)
		for _, m := range nodes {
			vlans[m.FindVIP(addr).Link.VLAN]++
		}
		for _, m := range nodes {
			v, key := m.FindVIP(addr), "vlanID"
			if v.InInterface {
				key = "vlanId"
			}
			if other := vlans.findConsensus(v.Link.VLAN); other != "" && v.Link.VLAN != "" && !m.HasUnreadParts {
				report(v.Link.At, finding.Warning, key+": "+other,
					"VIP %s will be unreachable while %s owns it, because %[2]s uses VLAN %s and the other nodes use VLAN %s", addr, m.Name, v.Link.VLAN, other)
			}
		}
	}
}

// checkVLANSubnets reports a machine whose mapping between VLANs and subnets differs from the mapping on all
// other machines. It compares the first IPv4 subnet of each link. checkVIPVLANs covers links with a VIP.
func checkVLANSubnets(c *model.Cluster, report reportFunc) {
	links := make(map[*model.Link]string) // the subnet of each link
	subnets, vlans := make(map[string]tally), make(map[string]tally)
	for _, m := range c.Machines {
		for _, l := range m.Links {
			if own := l.IPv4Addresses(); len(own) > 0 && !own[0].IsSingleIP() && l.VLAN != "" && !l.HasVIP {
				subnet := own[0].Masked().String()
				links[l] = subnet
				subnets[l.VLAN] = subnets[l.VLAN].with(subnet)
				vlans[subnet] = vlans[subnet].with(l.VLAN)
			}
		}
	}
	for l, subnet := range links {
		at := l.IPv4Addresses()[0].At
		if other := subnets[l.VLAN].findConsensus(subnet); other != "" {
			report(at, finding.Warning, "Choose an address in "+other+".", "VLAN %s uses subnet %s here, but %s on the other nodes", l.VLAN, subnet, other)
		} else if other := vlans[subnet].findConsensus(l.VLAN); other != "" {
			report(at, finding.Warning, "", "subnet %s is on VLAN %s here, but on VLAN %s on the other nodes", subnet, l.VLAN, other)
		}
	}
}

// checkJoinTokens reports workers that cannot join the cluster because their tokens differ from the control
// plane's tokens.
func checkJoinTokens(c *model.Cluster, report reportFunc) {
	for _, key := range []string{"machine", "cluster"} {
		token := func(m *model.Machine) *tree.Node { return m.LegacySetting(key, "token") }
		isKnown := func(m *model.Machine) bool {
			text := token(m).KnownText()
			return text != "" && !strings.HasPrefix(text, "ENC")
		}
		first := model.Find(c.Machines, func(m *model.Machine) bool { return m.Role == schema.ControlPlane && isKnown(m) })
		if first == nil {
			continue
		}
		right := token(first)
		for _, m := range c.Machines {
			if m.Role == schema.Worker && isKnown(m) && token(m).Text() != right.Text() {
				report(token(m), finding.Warning, "", "%s cannot join the cluster because its %s.token differs from the token in %s", m.Name, key, right.File)
			}
		}
	}
}
