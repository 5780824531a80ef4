package rules

import (
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
	"github.com/vipctl/vipctl/pkg/lint/internal/model"
	"github.com/vipctl/vipctl/pkg/lint/internal/schema"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// partitionByVIP splits the control plane nodes by whether they have the VIP configured. A node is in neither
// list if the VIP may be configured in another file or in a part that could not be read.
func partitionByVIP(c *model.Cluster, addr netip.Addr) (with, without []*model.Machine) {
	lists := model.Memoize(c, model.IndexKey{Kind: "partition", Value: addr}, func() (lists [2][]*model.Machine) {
		lists[0], lists[1] = computePartitionByVIP(c, addr)
		return lists
	})
	return lists[0], lists[1]
}

func computePartitionByVIP(c *model.Cluster, addr netip.Addr) (with, without []*model.Machine) {
	for _, m := range c.ControlPlanes {
		elsewhere := func(o *model.Machine) bool {
			return o.FindVIP(addr) != nil && m.MayBeSameNode(o) && (o.IsPerNode || !m.Complete) && findDivergentVIP(m, addr, c.Index.Lookup(m.Traits.ClusterKeys...)) == nil
		}
		switch {
		case m.FindVIP(addr) != nil:
			with = append(with, m)
		case !m.HasUnreadParts && !slices.ContainsFunc(c.Peers[m], elsewhere) && !slices.ContainsFunc(m.VIPs, func(v *model.VIP) bool { return !v.Addr.IsValid() }):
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

func checkVIPsMatch(c *model.Cluster, report reportFunc) {
	for _, addr := range c.VIPs {
		with, without := partitionByVIP(c, addr)
		if len(with) == 0 {
			continue
		}
		others, sample := truncateNameList(machineNames(with)), model.LimitCandidates(with)
		for _, m := range without {
			// A partial file may lack the settings that would show that it belongs to another cluster.
			isOfCluster := func(other *model.Machine) bool {
				if m.Complete || path.Dir(other.At.File) == path.Dir(m.At.File) {
					return true
				}
				return m.Endpoint.Exists() && m.EndpointHost() == other.EndpointHost()
			}
			if !slices.ContainsFunc(sample, isOfCluster) {
				continue
			}
			if own := findDivergentVIP(m, addr, sample); own != nil {
				alike := countVLANsOfVIP(c, own.Addr).nodes
				// In a tie, the VIP of the first control plane node is assumed to be correct.
				isMinority := alike < len(with) || (alike == len(with) && m != c.ControlPlanes[0])
				if isMinority {
					report(own.At, finding.Error, addr.String(), "%s uses VIP %s, but %s %s %s", m.Name, own.Addr, text.List(others), text.SingularOrPlural(others, "uses", "use"), addr)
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
			at, fix := suggestAddingVIP(m, addr, with[0])
			report(at, severity, fix, "%[3]s cannot take over %[4]s because VIP %[1]s is configured only on %[2]s%[5]s", addr, text.List(others), m.Name, role, caveat)
		}
	}
}

// checkLoneVIPs reports a VIP that only one patch has, while its sibling patches agree on another VIP. Patches are
// grouped by VIP, so a typo places a patch in a cluster of its own, where checkVIPsMatch has nothing to compare.
func checkLoneVIPs(inv *model.Inventory, report reportFunc) {
	for _, c := range inv.Clusters {
		for _, addr := range c.VIPs {
			machines := listMachinesWithVIP(c, addr)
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
	nodes := listMachinesWithVIP(c, c.VIPs[0])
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
	isInSeries := model.DigitStripper.Replace(m.At.File) == model.DigitStripper.Replace(first.At.File)
	return hasSameLayout && !isCopy && (isInSeries || netip.PrefixFrom(vip, usualBits).Contains(c.VIPs[0]))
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
	own := model.Find(m.Links, func(l *model.Link) bool { return l.SubnetContaining(addr).IsValid() })
	if own == nil {
		own = model.Find(m.Links, has.Link.MayBeSameInterface)
	}
	at, name := m.At, has.Link.Name
	if own != nil {
		at, name = own.At, own.Name
	}
	switch {
	case own != nil && has.InInterface:
		return at, fmt.Sprintf("vip:\n  ip: %s", addr)
	case own == nil && has.Link.Alias:
		return at, ""
	case !has.InInterface:
		return at, strings.TrimSpace(RenderVIPDocument(addr, name))
	case m.At.Get("ipAddress").Exists(): // a talhelper node
		return at, "networkInterfaces:" + renderInterfaceWithVIP(addr, name, "\n  ")
	}
	return at, strings.TrimSpace(RenderLegacyVIP(addr, name))
}

// checkVIPLinksMatch reports a VIP that is on different links on different nodes. It compares VLAN IDs and
// names such as eth0 and bond0, but not names such as enp3s0, which depend on the hardware.
func checkVIPLinksMatch(c *model.Cluster, report reportFunc) {
	first := make(map[netip.Addr]*model.Machine)
	for _, m := range c.ControlPlanes {
		for _, v := range m.VIPs {
			checkVIPVLAN(c, m, v, report)
			proven := v.Link.SubnetContaining(v.Addr).IsValid()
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

// checkVIPVLAN reports a VIP whose VLAN differs from the VLAN on all other nodes. At least two other nodes
// must agree.
func checkVIPVLAN(c *model.Cluster, m *model.Machine, v *model.VIP, report reportFunc) {
	here, vlans := v.Link.VLAN, countVLANsOfVIP(c, v.Addr).byVLAN
	if here == "" || vlans[here] != 1 || len(vlans) != 2 || m.HasUnreadParts {
		return
	}
	for other, count := range vlans {
		if other == here || other == "" || count < 2 {
			continue
		}
		key := "vlanID"
		if v.InInterface {
			key = "vlanId"
		}
		report(v.Link.At, finding.Warning, key+": "+other, "VIP %[1]s will be unreachable while %[4]s owns it, because %[4]s uses VLAN %[2]s and the other nodes use VLAN %[3]s", v.Addr, here, other, m.Name)
	}
}

// vipCount counts the control plane nodes that configure a VIP.
type vipCount struct {
	nodes  int
	byVLAN map[string]int // "" means no VLAN
}

func countVLANsOfVIP(c *model.Cluster, addr netip.Addr) vipCount {
	return model.Memoize(c, "VLANs by VIP", func() map[netip.Addr]vipCount {
		counts := make(map[netip.Addr]vipCount)
		for _, m := range c.ControlPlanes {
			for _, v := range m.VIPs {
				if m.FindVIP(v.Addr) != v {
					continue
				}
				count := counts[v.Addr]
				if count.nodes++; count.byVLAN == nil {
					count.byVLAN = make(map[string]int)
				}
				count.byVLAN[v.Link.VLAN]++
				counts[v.Addr] = count
			}
		}
		return counts
	})[addr]
}

const removeVIP = "Remove the VIP from this worker."

// checkVIPOnWorker reports a VIP on a worker. A VIP document in a patch for all machines is allowed, because
// workers ignore the document.
func checkVIPOnWorker(c *model.Cluster, m *model.Machine, report reportFunc) {
	onControlPlanes := model.Memoize(c, "control plane VIP positions", func() map[tree.Position]bool {
		positions := make(map[tree.Position]bool)
		for _, o := range c.ControlPlanes {
			for _, v := range o.VIPs {
				positions[v.At.Position] = true
			}
		}
		return positions
	})
	for _, v := range m.VIPs {
		isForAll := onControlPlanes[v.At.Position]
		switch {
		case m.Role != schema.Worker || (v.IsDocument && isForAll):
		case m.IsPatch: // the machine type is inferred from a name
			report(v.At, finding.Warning, removeVIP, "the name of %s suggests a worker, which cannot own VIP %s (ignore this if the patch is for a control plane node)", m.Name, v.Text)
		case isForAll:
			report(v.At, finding.Error, "Move the VIP to a patch that applies only to control plane nodes.", "%s is a worker, and Talos allows VIP %s only on control plane nodes", m.Name, v.Text)
		case v.IsDocument:
			report(v.At, finding.Warning, removeVIP, "worker %s cannot own VIP %s because workers do not run etcd", m.Name, v.Text)
		default:
			report(v.At, finding.Error, removeVIP, "%s is a worker, and Talos allows VIP %s only on control plane nodes", m.Name, v.Text)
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
		report(c.ControlPlanes[len(c.ControlPlanes)-1].At, finding.Warning, "", "with only two control plane nodes, etcd loses quorum and the VIP goes down if either node fails")
	}
}

// claim is a value that must be unique to one machine, such as an address or a hostname.
type claim struct {
	description string
	at          *tree.Node
}

// listIdentifierClaims returns the hostname, addresses and MAC addresses of a machine. VIPs are excluded
// because checkVIPConflicts covers them.
func listIdentifierClaims(c *model.Cluster, m *model.Machine) (list []claim) {
	if name := m.Hostname.KnownText(); name != "" && len(m.ToolAddresses) < 2 {
		list = append(list, claim{"hostname " + name, m.Hostname})
	}
	for _, a := range append(m.PrimaryAddresses(), slices.DeleteFunc(m.KnownAddresses(), func(a model.Address) bool { return !c.UniqueAddressSubnets[a.Masked()] })...) {
		if len(listMachinesWithVIP(c, a.Addr())) == 0 {
			list = append(list, claim{"address " + a.Addr().String(), a.At})
		}
	}
	for _, d := range m.Documents {
		if at := model.ExtractMAC(d.Get("selector", "match")); d.Get("kind").Text() == "LinkAliasConfig" && at != nil {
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
	var more []claim
	for _, m := range c.Machines {
		if !m.IsPerNode {
			continue
		}
		for _, claim := range listIdentifierClaims(c, m) {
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

// vlanAddress is a machine's address on a VLAN.
type vlanAddress struct {
	m            *model.Machine
	vlan, subnet string
	at           *tree.Node
}

// checkVLANSubnets reports a machine whose mapping between VLANs and subnets differs from the mapping on all
// other machines.
func checkVLANSubnets(c *model.Cluster, report reportFunc) {
	var all []vlanAddress
	for _, m := range c.Machines {
		for _, l := range m.Links {
			hasVIP := slices.ContainsFunc(m.VIPs, func(v *model.VIP) bool { return v.Link == l }) // checkVIPVLAN covers links with a VIP
			for _, a := range l.Addresses {
				if l.VLAN != "" && !hasVIP && a.Addr().Is4() && !a.IsSingleIP() {
					all = append(all, vlanAddress{m, l.VLAN, a.Masked().String(), a.At})
				}
			}
		}
	}
	vlan, subnet := func(a vlanAddress) string { return a.vlan }, func(a vlanAddress) string { return a.subnet }
	byVLAN, bySubnet := sampleVLANAddresses(all, vlan, subnet), sampleVLANAddresses(all, subnet, vlan)
	for _, a := range all {
		if other := a.findConflictingConsensus(byVLAN[a.vlan], vlan, subnet); other != "" {
			report(a.at, finding.Warning, "Choose an address in "+other+".", "VLAN %s uses subnet %s here, but %s on the other nodes", a.vlan, a.subnet, other)
		} else if other := a.findConflictingConsensus(bySubnet[a.subnet], subnet, vlan); other != "" {
			report(a.at, finding.Warning, "", "subnet %s is on VLAN %s here, but on VLAN %s on the other nodes", a.subnet, a.vlan, other)
		}
	}
}

// sampleVLANAddresses groups addresses by key. A consensus depends only on a few machines for each value, so each group
// keeps a bounded sample.
func sampleVLANAddresses(all []vlanAddress, key, value func(vlanAddress) string) map[string][]vlanAddress {
	samples, counts := make(map[string][]vlanAddress), make(map[[2]string]int)
	for _, a := range all {
		pair := [2]string{key(a), value(a)}
		if counts[pair]++; counts[pair] <= model.MaxCandidates && len(samples[key(a)]) < 2*model.MaxCandidates {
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
			there, machines = text.AppendUnique(there, value(other)), text.AppendUnique(machines, other.m.Name)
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
func checkJoinTokens(c *model.Cluster, report reportFunc) {
	for _, key := range []string{"machine", "cluster"} {
		token := func(m *model.Machine) *tree.Node { return m.Document("").Get(key, "token") }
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
