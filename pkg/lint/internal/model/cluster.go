package model

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"unicode"

	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
	"github.com/vipctl/vipctl/pkg/lint/internal/schema"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// Cluster is a set of machines that could run together. An older copy of a cluster's files forms a separate
// cluster.
type Cluster struct {
	Machines, ControlPlanes []*Machine
	VIPs                    []netip.Addr            // VIPs of all machines, at most MaxCandidates
	Subnets                 map[string][]*tree.Node // pod and service subnets, from the first machine that sets them
	MachinesByVIP           map[netip.Addr][]*Machine
	// IsBaseConfig marks the generic configurations from talosctl gen config from which the per-node files were
	// derived. A base configuration does not count as a node.
	IsBaseConfig map[*Machine]bool
	// HasUnreadableFile is true if a nearby file, such as a template, could not be read and may define
	// another machine.
	HasUnreadableFile bool
	// talosconfigHosts are the hosts that talosconfigs list as endpoints or nodes.
	talosconfigHosts map[string]bool
	// ServiceAddresses are the addresses that Kubernetes Services in any of the files request.
	ServiceAddresses map[netip.Addr]bool
	// HasLargerVersion is true if the files contain another version of this cluster with more control plane
	// nodes.
	HasLargerVersion bool

	Index machineIndex
	// variants holds one machine for each combination of the settings that identify a cluster.
	variants []*Machine
	// Peers lists, for each machine, the machine itself and the configurations that may apply to the same node.
	Peers map[*Machine][]*Machine
}

// SharesIdentifier reports whether a machine of the cluster has the hostname or an address of m.
func (c *Cluster) SharesIdentifier(m *Machine) bool {
	return slices.ContainsFunc(c.Index.Lookup(m.Traits.nodeKeys...), m.sharesIdentifier)
}

// IsSharedPatch reports whether m is a patch that is not specific to one node.
func (m *Machine) IsSharedPatch() bool { return m.IsPatch && !m.IsPerNode }

// Location returns the directory or generator file that contains the cluster.
func (c *Cluster) Location() string { return c.Machines[0].Location }

// Name returns the cluster name, or "" if no file sets it.
func (c *Cluster) Name() (name string) {
	for _, m := range c.variants {
		name = cmp.Or(name, m.ClusterName)
	}
	return name
}

// hostnameAndAddresses returns the hostname and the primary addresses of the machine. It returns nil for a
// patch without addresses.
func (m *Machine) hostnameAndAddresses() (list []IndexKey) {
	if m.IsPatch && len(m.KnownAddresses()) == 0 {
		return nil
	}
	if name := m.Hostname.KnownText(); name != "" {
		list = append(list, identifierKey(name))
	} else if m.GeneratorFile != "" && m.IsPerNode {
		list = append(list, identifierKey(m.Name))
	}
	for _, a := range m.PrimaryAddresses() {
		list = append(list, identifierKey(a.Addr()))
	}
	return list
}

func (m *Machine) sharesIdentifier(o *Machine) bool {
	return slices.ContainsFunc(m.Identifiers, func(mark IndexKey) bool { return slices.Contains(o.Identifiers, mark) })
}

// MayBeSameNode reports whether m and o may apply to the same node. A node has only one base configuration,
// so at least one of them must be a patch.
func (m *Machine) MayBeSameNode(o *Machine) bool {
	if !m.IsPatch && !o.IsPatch {
		return false
	}
	host, other := m.Traits.hostname, o.Traits.hostname
	hostnamesDiffer := host != "" && other != "" && host != other
	if m.isNumberedSibling(o) || hostnamesDiffer {
		return false
	}
	mine, others := m.Traits.addresses, o.Traits.addresses
	return HaveCommonAddress(mine, others) || !slices.ContainsFunc(mine, func(a Address) bool {
		return slices.ContainsFunc(others, func(b Address) bool { return a.Contains(b.Addr()) || b.Contains(a.Addr()) })
	})
}

// HaveCommonAddress reports whether any address is in both lists.
func HaveCommonAddress(some, others []Address) bool {
	return slices.ContainsFunc(some, func(a Address) bool {
		return slices.ContainsFunc(others, func(b Address) bool { return a.Addr() == b.Addr() })
	})
}

// isNumberedSibling reports whether the hostnames or file names of two machines differ only in their digits,
// such as cp-1 and cp-2.
func (m *Machine) isNumberedSibling(o *Machine) bool {
	if !m.IsPerNode || !o.IsPerNode {
		return false
	}
	a, b := &m.Traits, &o.Traits
	return (m.Name != o.Name && a.nameSeries == b.nameSeries) || (a.stem != b.stem && a.stemSeries == b.stemSeries)
}

// StripDigits removes all digits, so that names such as cp-1 and cp-2 become equal.
func StripDigits(name string) string {
	return strings.Join(strings.FieldsFunc(name, unicode.IsDigit), "")
}

// deriveSettingsFromMachines derives the cluster's VIPs, subnets and control plane nodes from its machines.
func (c *Cluster) deriveSettingsFromMachines() {
	c.Subnets = make(map[string][]*tree.Node)
	c.MachinesByVIP = make(map[netip.Addr][]*Machine)
	c.inferRolesFromSiblings()
	c.markBaseConfigs()
	for _, m := range c.Machines {
		for _, v := range m.VIPs {
			c.MachinesByVIP[v.Addr] = append(c.MachinesByVIP[v.Addr], m)
			if v.Addr.IsValid() && len(c.VIPs) < MaxCandidates && !slices.Contains(c.VIPs, v.Addr) {
				c.VIPs = append(c.VIPs, v.Addr)
			}
		}
		m.Complete = m.Complete && !m.HasUnreadParts && (m.GeneratesConfig || !c.HasUnreadableFile)
		for subnetKind, subnets := range m.Subnets {
			if len(c.Subnets[subnetKind]) == 0 {
				c.Subnets[subnetKind] = subnets
			}
		}
		if m.Role == schema.ControlPlane && !c.IsBaseConfig[m] {
			c.ControlPlanes = append(c.ControlPlanes, m)
		}
	}
}

// inferRolesFromSiblings treats a machine as a control plane node if its name places it in a numbered series of
// machines with a VIP. For example, node2 qualifies if node1 and node3 have a VIP. node3 qualifies if node1 and node2
// have a VIP and the workers are named differently.
func (c *Cluster) inferRolesFromSiblings() {
	var withVIP, withoutVIP []*Machine
	for _, m := range c.Machines {
		if len(m.VIPs) > 0 {
			withVIP = append(withVIP, m)
		} else if !m.IsSharedPatch() {
			withoutVIP = append(withoutVIP, m)
		}
	}
	for _, m := range withoutVIP {
		before, after := 0, 0
		for _, o := range LimitCandidates(withVIP) {
			switch {
			case !m.isNumberedSibling(o):
			case o.Name < m.Name:
				before++
			default:
				after++
			}
		}
		endsSeries := before > 1 && len(withoutVIP) > 1 && !slices.ContainsFunc(withoutVIP, m.isNumberedSibling)
		if endsSeries || (before > 0 && after > 0) {
			m.Role = cmp.Or(m.Role, schema.ControlPlane)
		}
	}
}

// recordSameNodeCandidates finds the configurations that may apply to the same node. A file without a hostname may apply to any
// node, so a bounded number of these files are compared with all machines. Other files are compared only if they share
// a name, an address or a directory.
func (c *Cluster) recordSameNodeCandidates() {
	var shared, unnamed []*Machine
	byDirectory := make(machineIndex)              // unlike c.Index, prefers files with links
	for _, hasLinks := range []bool{true, false} { // files with links matter most
		for _, m := range c.Machines {
			if (len(m.Links) > 0) != hasLinks {
				continue
			}
			byDirectory.add(m, m.directoryKey())
			if !m.IsPerNode {
				shared = append(shared, m)
			} else if m.Traits.hostname == "" {
				unnamed = append(unnamed, m)
			}
		}
	}
	general := slices.Concat(LimitCandidates(shared), LimitCandidates(unnamed))
	c.Peers = make(map[*Machine][]*Machine)
	for _, m := range c.Machines {
		candidates := c.Machines
		if !slices.Contains(general, m) {
			candidates = slices.Concat(general, c.Index.Lookup(m.Traits.nodeKeys...), byDirectory[m.directoryKey()])
		}
		peers := []*Machine{m}
		for _, o := range candidates {
			if m.MayBeSameNode(o) {
				peers = append(peers, o)
			}
		}
		c.Peers[m] = sortMachines(peers)
	}
}

// recordEquivalentLinks records, for each link, the other entries that may describe the same interface on the
// same node, and sets MayGetExternalAddress. A generated configuration is complete, so other files do not count for it.
func (inv *Inventory) recordEquivalentLinks(c *Cluster) {
	for _, m := range c.Machines {
		for _, o := range c.Peers[m] {
			if m != o && m.GeneratesConfig {
				continue
			}
			m.MayGetExternalAddress = m.MayGetExternalAddress || o.HasExternalAddress
			inv.log.ReserveMemory(m.At, finding.PointerSize*len(m.Links)*len(o.Links))
			for _, l := range m.Links {
				for _, other := range o.Links {
					if l != other && l.MayBeSameInterface(other) {
						l.addEquivalent(other, m == o)
					}
				}
			}
		}
	}
}

// addEquivalent records an entry that may describe the same interface. A link in a shared patch has such an entry on
// every node. A long list therefore accepts only entries with new subnets, and then one entry that stands for the rest.
func (l *Link) addEquivalent(other *Link, isSameFile bool) {
	const longest = 2 * MaxCandidates
	switch count := len(l.Equivalents); {
	case count < MaxCandidates || (isSameFile && !slices.Contains(LimitCandidates(l.Equivalents), other)):
		l.Equivalents = append(l.Equivalents, other)
	case count > longest || slices.ContainsFunc(l.Equivalents, other.hasSameSubnets):
	case count == longest:
		l.Equivalents = append(l.Equivalents, &Link{Name: l.Name, At: l.At, HasUnknownAddress: true})
	default:
		l.Equivalents = append(l.Equivalents, other)
	}
}

func (l *Link) hasSameSubnets(other *Link) bool {
	if l.DHCP != other.DHCP || l.HasUnknownAddress != other.HasUnknownAddress {
		return false
	}
	return slices.EqualFunc(l.Addresses, other.Addresses, func(a, b Address) bool { return a.Masked() == b.Masked() })
}

// markBaseConfigs sets IsBaseConfig.
func (c *Cluster) markBaseConfigs() {
	hasLinks, hasNodes := make(map[string]bool), make(map[string]bool) // by role
	for _, m := range c.Machines {
		hasLinks[m.Role] = hasLinks[m.Role] || len(m.Links) > 0
		hasNodes[m.Role] = hasNodes[m.Role] || m.IsPerNode
	}
	c.IsBaseConfig = make(map[*Machine]bool)
	for _, m := range c.Machines {
		if m.GeneratorFile != "" || m.hasNumberedFileName() {
			continue
		}
		sharesName := len(c.Index[IndexKey{Kind: "name", Value: m.Name}]) > 1
		isEmpty := (!m.IsPerNode || sharesName) && len(m.Links) == 0
		c.IsBaseConfig[m] = (isEmpty && hasLinks[m.Role]) || (!m.IsPerNode && hasNodes[m.Role])
	}
}

// hasNumberedFileName reports whether the machine's file name contains a digit, such as cp-1.yaml.
func (m *Machine) hasNumberedFileName() bool { return m.Traits.stem != m.Traits.stemSeries }

// FindMachineByAddress returns the machine that has host as a node address, or nil.
func (c *Cluster) FindMachineByAddress(host string) *Machine {
	addr, _ := netip.ParseAddr(host)
	if machines := c.Index[identifierKey(addr)]; len(machines) > 0 {
		return machines[0]
	}
	return nil
}

// LookupNodeName returns the name of the node with the given address, or "". If only a talosconfig lists the
// node, its address serves as its name.
func (c *Cluster) LookupNodeName(host string) string {
	if m := c.FindMachineByAddress(host); m != nil {
		return m.Name
	}
	if c.talosconfigHosts[host] {
		return host
	}
	return ""
}
