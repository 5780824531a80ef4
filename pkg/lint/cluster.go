package lint

import (
	"cmp"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// cluster is a set of machines that could run together. An older copy of a cluster's files forms a separate
// cluster.
type cluster struct {
	machines, controlPlanes []*machine
	vips                    []netip.Addr            // VIPs of all machines, at most maxCandidates
	uniqueAddressSubnets    map[netip.Prefix]bool   // subnets in which node addresses should be unique
	subnets                 map[string][]*tree.Node // pod and service subnets, from the first machine that sets them
	// hasUnreadableFile is true if a nearby file, such as a template, could not be read and may define
	// another machine.
	hasUnreadableFile bool
	// talosconfigHosts are the hosts that talosconfigs list as endpoints or nodes.
	talosconfigHosts map[string]bool
	// serviceAddresses are the addresses that Kubernetes Services in any of the files request.
	serviceAddresses map[netip.Addr]bool
	// hasLargerVersion is true if the files contain another version of this cluster with more control plane
	// nodes.
	hasLargerVersion bool

	index machineIndex
	// variants holds one machine for each combination of the settings that identify a cluster.
	variants []*machine
	// peers lists, for each machine, the machine itself and the configurations that may apply to the same node.
	peers map[*machine][]*machine
	memo  map[any]any // see memoize
}

// groupIntoClusters groups the machines into clusters. A repository may contain several clusters, outdated copies, examples
// and generated files. A generator file lists all machines of its cluster. Other machines are grouped by cluster ID,
// endpoint, VIP or directory. A second file for the same machine starts a new cluster.
func (g *fileGroup) groupIntoClusters() {
	// Assign machines with a VIP first. If two files describe one machine, the file without the VIP is assumed to be older.
	var first, later []*machine
	for _, m := range withoutUnusedWorkers(g.machines) {
		if m.isSharedPatch() || len(m.vips) == 0 {
			later = append(later, m)
		} else {
			first = append(first, m)
		}
	}
	g.clusterIndex = make(clusterIndex)
	for i, m := range append(first, later...) {
		m.cacheTraits(i)
		for _, c := range g.findOrCreateClusters(m) {
			g.addToCluster(c, m)
		}
	}
	unread, listed := g.listUnreadableDirectories(), make(map[string]bool)
	for _, host := range g.listTalosconfigHosts() {
		listed[host] = true
	}
	for _, c := range g.clusters {
		c.hasUnreadableFile, c.talosconfigHosts = c.mayIncludeFileIn(unread), listed
		c.recordSameNodeCandidates()
		g.recordEquivalentLinks(c)
		c.deriveSettingsFromMachines()
	}
	for _, c := range g.clusters {
		c.hasLargerVersion = slices.ContainsFunc(c.machines, func(m *machine) bool {
			return slices.ContainsFunc(g.clusterIndex.lookup(m.location, m.traits.clusterKeys...), func(o *cluster) bool {
				if len(o.controlPlanes) <= len(c.controlPlanes) {
					return false
				}
				return o.classifyMembership(m) == sameCluster || slices.ContainsFunc(o.variants, m.isDraftOf)
			})
		})
	}
}

// withoutUnusedWorkers omits each worker.yaml that has the same addresses and hostname as the controlplane.yaml in its
// directory. talosctl gen config writes both files with the same patches, even for a cluster of one machine.
func withoutUnusedWorkers(machines []*machine) []*machine {
	isGenerated := func(m *machine, role string) bool {
		return m.role == role && fileStem(m.at.File) == role && m.complete && m.generatorFile == ""
	}
	controlPlanes := make(map[string]*machine)
	for _, m := range machines {
		if isGenerated(m, controlplane) {
			controlPlanes[m.location] = m
		}
	}
	return slices.DeleteFunc(slices.Clone(machines), func(m *machine) bool {
		twin := controlPlanes[m.location]
		if twin == nil || !isGenerated(m, worker) || m.hostname.Text() != twin.hostname.Text() {
			return false
		}
		own := m.knownAddresses()
		return len(own) > 0 && slices.EqualFunc(own, twin.knownAddresses(), func(a, b address) bool { return a.Prefix == b.Prefix })
	})
}

// addToCluster adds a machine to a cluster and to the indexes.
func (g *fileGroup) addToCluster(c *cluster, m *machine) {
	c.machines = append(c.machines, m)
	keys := slices.Concat([]indexKey{{}}, m.traits.clusterKeys, m.traits.nodeKeys)
	g.reserveMemory(m.at, len(keys)*valueSize)
	for _, key := range keys {
		if c.index[key] == nil {
			g.reserveMemory(m.at, (1+strings.Count(c.location(), "/"))*valueSize)
			g.clusterIndex.add(c, key)
		}
		c.index.add(m, key)
	}
	if len(c.variants) < maxCandidates && !slices.ContainsFunc(c.variants, m.hasSameClusterSettings) {
		c.variants = append(c.variants, m)
	}
}

// hasSameClusterSettings reports whether m and o agree on all settings that can place a machine in another cluster.
func (m *machine) hasSameClusterSettings(o *machine) bool {
	if m.generatorFile != o.generatorFile || m.clusterID != o.clusterID || m.clusterName != o.clusterName {
		return false
	}
	if m.traits.host != o.traits.host || m.traits.hasPlaceholderID != o.traits.hasPlaceholderID {
		return false
	}
	return slices.EqualFunc(m.vips, o.vips, func(a, b *virtualIP) bool { return a.text == b.text })
}

// findOrCreateClusters returns the clusters that a machine belongs to. It prefers a cluster with the same ID,
// endpoint or VIP, and then the cluster in the closest directory. It creates a cluster if none fits. Only a
// shared patch can belong to several clusters.
func (g *fileGroup) findOrCreateClusters(m *machine) []*cluster {
	best := g.findClosestClusters(m, m.traits.clusterKeys, sameCluster)
	if best == nil {
		best = g.findClosestClusters(m, []indexKey{{}}, unknownRelation)
	}
	if best == nil {
		best = []*cluster{{index: make(machineIndex), memo: make(map[any]any)}}
		g.clusters = append(g.clusters, best[0])
	}
	if m.isSharedPatch() {
		return best
	}
	return best[:1]
}

// findClosestClusters returns the closest clusters that have one of the keys, have the wanted relation to m, and do not
// conflict with m. All of them share the same number of directories with m.
func (g *fileGroup) findClosestClusters(m *machine, keys []indexKey, want relation) (best []*cluster) {
	highest := 0
	for _, key := range keys {
		remaining := maxCandidates
		for c := range g.clusterIndex.clustersByDistance(key, m.location) {
			shared := countCommonSegments(c.location(), m.location, "/")
			if shared < highest || remaining == 0 {
				break
			}
			fits := c.classifyMembership(m) == want && !c.conflictsWith(m)
			if !fits || !m.isSharedPatch() { // a shared patch belongs to any number of clusters
				remaining--
			}
			if !fits {
				continue
			}
			if shared > highest {
				best, highest = nil, shared
			}
			best = append(best, c)
		}
	}
	return sortClusters(best)
}

func (c *cluster) conflictsWith(m *machine) bool {
	return slices.ContainsFunc(c.variants, m.conflictsWith) || c.index.contains(m.traits.nodeKeys, m.conflictsWith)
}

// sharesIdentifier reports whether a machine of the cluster has the hostname or an address of m.
func (c *cluster) sharesIdentifier(m *machine) bool {
	return c.index.contains(m.traits.nodeKeys, m.sharesIdentifier)
}

// isSharedPatch reports whether m is a patch that is not specific to one node.
func (m *machine) isSharedPatch() bool { return m.isPatch && !m.isPerNode }

// conflictsWith reports whether two machines cannot be in the same cluster. This is the case if they come from different
// generator files, or if they are two versions of the same machine.
func (m *machine) conflictsWith(o *machine) bool {
	if !m.isSharedPatch() && m.generatorFile != o.generatorFile {
		return true
	}
	if m.location != o.location && m.sharesIdentifier(o) {
		return true
	}
	return m.isOtherVersionOfSameConfig(o)
}

// relation indicates whether two machines belong to the same cluster.
type relation int

const (
	unknownRelation relation = iota
	differentCluster
	sameCluster
)

func (c *cluster) classifyMembership(m *machine) (is relation) {
	if c.index.contains(m.traits.clusterKeys, func(o *machine) bool { return m.classifyClusterRelation(o) == sameCluster }) {
		return sameCluster
	}
	for _, o := range c.variants {
		is = max(is, m.classifyClusterRelation(o))
	}
	return is
}

// classifyClusterRelation determines whether two machines belong to the same cluster, based on their cluster
// IDs, cluster names, endpoints and VIPs.
func (m *machine) classifyClusterRelation(o *machine) relation {
	host, other := m.traits.host, o.traits.host
	switch {
	case m.clusterID != "" && m.clusterID == o.clusterID:
		return sameCluster
	case m.clusterID != "" && o.clusterID != "", m.clusterName != "" && o.clusterName != "" && m.clusterName != o.clusterName:
		return differentCluster
	case m.isDraftOf(o), o.isDraftOf(m):
		return differentCluster
	case m.sharesEndpointOrVIP(o), m.clusterName != "" && m.clusterName == o.clusterName && m.location == o.location:
		return sameCluster
	case host != "" && other != "":
		return differentCluster
	case m.location == o.location && m.isNumberedSibling(o):
		return sameCluster
	case len(m.vips) > 0 && len(o.vips) > 0:
		return differentCluster
	}
	return unknownRelation
}

// isDraftOf reports whether m is a template or an early attempt rather than a member of o's cluster. Such a file is in
// another directory, has another endpoint, and still has a placeholder where o has the cluster ID.
func (m *machine) isDraftOf(o *machine) bool {
	if !m.traits.hasPlaceholderID || o.clusterID == "" || m.isPatch {
		return false
	}
	return m.location != o.location && m.traits.host != o.traits.host
}

// sharesEndpointOrVIP reports whether the endpoint host or a VIP of m is also the endpoint host or a VIP of
// o.
func (m *machine) sharesEndpointOrVIP(o *machine) bool {
	host, other := m.traits.host, o.traits.host
	hasVIP := func(m *machine, host string) bool {
		return slices.ContainsFunc(m.vips, func(v *virtualIP) bool { return v.text == host })
	}
	if host != "" && (host == other || hasVIP(o, host)) {
		return true
	}
	if other != "" && hasVIP(m, other) {
		return true
	}
	return slices.ContainsFunc(m.vips, func(v *virtualIP) bool { return o.findVIP(v.addr) != nil })
}

func (c *cluster) location() string { return c.machines[0].location }

// name returns the cluster name, or "" if no file sets it.
func (c *cluster) name() (name string) {
	for _, m := range c.variants {
		name = cmp.Or(name, m.clusterName)
	}
	return name
}

// countCommonSegments returns the number of leading segments that two paths share.
func countCommonSegments(a, b, separator string) (n int) {
	for {
		one, restA, moreA := strings.Cut(a, separator)
		other, restB, moreB := strings.Cut(b, separator)
		if one != other {
			return n
		}
		n++
		if !moreA || !moreB {
			return n
		}
		a, b = restA, restB
	}
}

// listUnreadableDirectories returns the enclosingPaths of all unreadable files.
func (g *fileGroup) listUnreadableDirectories() map[string]bool {
	directories := make(map[string]bool)
	for _, file := range g.listUnreadableFiles() {
		for directory := range enclosingPaths(path.Dir(path.Clean(file))) {
			directories[directory] = true
		}
	}
	return directories
}

// listUnreadableFiles returns the files that may define a machine but cannot be read, such as templates.
func (g *fileGroup) listUnreadableFiles() (files []string) {
	for _, s := range g.sources {
		isUnread := !s.consumed && (s.hasReportableError() || s.explainSkip() != "")
		if isUnread || s.isMasked { // a template can stand for any number of machines
			files = append(files, s.Name)
		}
	}
	for _, f := range g.findings {
		if f.ID == Syntax {
			files = append(files, f.File)
		}
	}
	return files
}

// mayIncludeFileIn reports whether a file in one of the directories may define another machine of the cluster. The file
// must be under the parent of the cluster's directory. A cluster from a generator file has no other machines.
func (c *cluster) mayIncludeFileIn(directories map[string]bool) bool {
	folder := c.location()
	if above := path.Dir(folder); above != "." {
		folder = above
	}
	if folder == "." {
		return c.machines[0].generatorFile == "" && len(directories) > 0
	}
	return c.machines[0].generatorFile == "" && directories[folder+"/"]
}

// hostnameAndAddresses returns the hostname and the primary addresses of the machine. It returns nil for a
// patch without addresses.
func (m *machine) hostnameAndAddresses() (list []any) {
	if m.isPatch && len(m.knownAddresses()) == 0 {
		return nil
	}
	if name := m.hostname.KnownText(); name != "" {
		list = append(list, name)
	} else if m.generatorFile != "" && m.isPerNode {
		list = append(list, m.name)
	}
	for _, a := range m.primaryAddresses() {
		list = append(list, a.Addr())
	}
	return list
}

func (m *machine) sharesIdentifier(o *machine) bool {
	return slices.ContainsFunc(m.identifiers, func(mark any) bool { return slices.Contains(o.identifiers, mark) })
}

// isOtherVersionOfSameConfig reports whether m and o are two versions of the same machine's configuration,
// such as a file and its outdated copy.
func (m *machine) isOtherVersionOfSameConfig(o *machine) bool {
	extends := func(name, other string) bool { // such as cp-1-old.yaml and cp-1.yaml
		return strings.HasPrefix(name, other) && strings.HasPrefix(name[len(other):], "-")
	}
	similarNames := (!m.hostname.Exists() || !o.hostname.Exists()) && (extends(m.name, o.name) || extends(o.name, m.name))
	if (m.name != o.name && !similarNames) || m.isPatch != o.isPatch {
		return false
	}
	mine, others := m.traits.addresses, o.traits.addresses
	if len(mine) == 0 || len(others) == 0 {
		return !similarNames && !m.isPatch && (m.location != o.location || m.hasNumberedFileName() != o.hasNumberedFileName()) // for example, controlplane.yaml and cp-1.yaml
	}
	return (m.generatorFile == "" || m.generatorFile != o.generatorFile) && haveCommonAddress(mine, others)
}

// mayBeSameNode reports whether m and o may apply to the same node. A node has only one base configuration,
// so at least one of them must be a patch.
func (m *machine) mayBeSameNode(o *machine) bool {
	if !m.isPatch && !o.isPatch {
		return false
	}
	host, other := m.traits.hostname, o.traits.hostname
	hostnamesDiffer := host != "" && other != "" && host != other
	if m.isNumberedSibling(o) || hostnamesDiffer {
		return false
	}
	mine, others := m.traits.addresses, o.traits.addresses
	return haveCommonAddress(mine, others) || !slices.ContainsFunc(mine, func(a address) bool {
		return slices.ContainsFunc(others, func(b address) bool { return a.Contains(b.Addr()) || b.Contains(a.Addr()) })
	})
}

// haveCommonAddress reports whether any address is in both lists.
func haveCommonAddress(some, others []address) bool {
	return slices.ContainsFunc(some, func(a address) bool {
		return slices.ContainsFunc(others, func(b address) bool { return a.Addr() == b.Addr() })
	})
}

// isNumberedSibling reports whether the hostnames or file names of two machines differ only in their digits,
// such as cp-1 and cp-2.
func (m *machine) isNumberedSibling(o *machine) bool {
	if !m.isPerNode || !o.isPerNode {
		return false
	}
	a, b := &m.traits, &o.traits
	return (m.name != o.name && a.nameSeries == b.nameSeries) || (a.stem != b.stem && a.stemSeries == b.stemSeries)
}

var digitStripper = strings.NewReplacer("0", "", "1", "", "2", "", "3", "", "4", "", "5", "", "6", "", "7", "", "8", "", "9", "")

// deriveSettingsFromMachines derives the cluster's VIPs, subnets and control plane nodes from its machines.
func (c *cluster) deriveSettingsFromMachines() {
	c.subnets = make(map[string][]*tree.Node)
	c.markSubnetsWithUniqueAddresses()
	for _, m := range c.machines {
		for _, v := range m.vips {
			if v.addr.IsValid() && len(c.vips) < maxCandidates && !slices.Contains(c.vips, v.addr) {
				c.vips = append(c.vips, v.addr)
			}
		}
		m.complete = m.complete && !m.hasUnreadParts && (m.generatesConfig || !c.hasUnreadableFile)
		for subnetKind, subnets := range m.subnets {
			if len(c.subnets[subnetKind]) == 0 {
				c.subnets[subnetKind] = subnets
			}
		}
		if m.role == "" && c.isNamedLikeVIPNodes(m) {
			m.role = controlplane
		}
		if m.role == controlplane && !c.isBaseConfig(m) {
			c.controlPlanes = append(c.controlPlanes, m)
		}
	}
}

// isNamedLikeVIPNodes reports whether a machine's name places it in a numbered series of machines with a VIP.
// For example, node2 qualifies if node1 and node3 have a VIP. node3 qualifies if node1 and node2 have a VIP
// and the workers are named differently.
func (c *cluster) isNamedLikeVIPNodes(m *machine) bool {
	withVIP, withoutVIP := c.countByVIP()
	if !m.isPerNode || withVIP == 0 {
		return false
	}
	siblings := slices.DeleteFunc(c.findSimilarlyNamedMachines(m), func(o *machine) bool { return !m.isNumberedSibling(o) })
	before, after, hasSiblingWithoutVIP := 0, 0, false
	for _, o := range siblings {
		switch {
		case len(o.vips) == 0: // a sibling without a VIP shows that the series includes workers
			hasSiblingWithoutVIP = true
		case o.name < m.name:
			before++
		default:
			after++
		}
	}
	if len(m.vips) == 0 {
		withoutVIP--
	}
	return (before > 0 && after > 0) || (before > 1 && withoutVIP > 0 && !hasSiblingWithoutVIP)
}

// countByVIP returns the number of machines with and without a VIP. Shared patches are not counted.
func (c *cluster) countByVIP() (with, without int) {
	counts := memoize(c, "count by VIP", func() map[bool]int {
		counts := make(map[bool]int)
		for _, m := range c.machines {
			if !m.isSharedPatch() {
				counts[len(m.vips) > 0]++
			}
		}
		return counts
	})
	return counts[true], counts[false]
}

// findSimilarlyNamedMachines returns machines whose name or file name equals that of m, except for digits.
func (c *cluster) findSimilarlyNamedMachines(m *machine) []*machine {
	keys := func(m *machine, hasVIP bool) []indexKey {
		return []indexKey{{kind: "name " + m.traits.nameSeries, value: hasVIP}, {kind: "file " + m.traits.stemSeries, value: hasVIP}}
	}
	series := memoize(c, "series", func() machineIndex {
		series := make(machineIndex)
		for _, o := range c.machines {
			series.add(o, keys(o, len(o.vips) > 0)...)
		}
		return series
	})
	return sortMachines(series.lookup(append(keys(m, true), keys(m, false)...)...))
}

// recordSameNodeCandidates finds the configurations that may apply to the same node. A file without a hostname may apply to any
// node, so a bounded number of these files are compared with all machines. Other files are compared only if they share
// a name, an address or a directory.
func (c *cluster) recordSameNodeCandidates() {
	var shared, unnamed []*machine
	byDirectory := make(machineIndex)
	for _, hasLinks := range []bool{true, false} { // files with links matter most
		for _, m := range c.machines {
			if (len(m.links) > 0) != hasLinks {
				continue
			}
			byDirectory.add(m, indexKey{value: m.location})
			if !m.isPerNode {
				shared = append(shared, m)
			} else if m.traits.hostname == "" {
				unnamed = append(unnamed, m)
			}
		}
	}
	general := slices.Concat(limitCandidates(shared), limitCandidates(unnamed))
	c.peers = make(map[*machine][]*machine)
	for _, m := range c.machines {
		candidates := c.machines
		if !slices.Contains(general, m) {
			candidates = slices.Concat(general, c.index.lookup(m.traits.nodeKeys...), byDirectory[indexKey{value: m.location}])
		}
		peers := []*machine{m}
		for _, o := range candidates {
			if m.mayBeSameNode(o) {
				peers = append(peers, o)
			}
		}
		c.peers[m] = sortMachines(peers)
	}
}

// recordEquivalentLinks records, for each link, the other entries that may describe the same interface on the
// same node. A generated configuration is complete, so entries in other files are not associated with it.
func (g *fileGroup) recordEquivalentLinks(c *cluster) {
	for _, m := range c.machines {
		for _, o := range c.peers[m] {
			if m != o && m.generatesConfig {
				continue
			}
			g.reserveMemory(m.at, pointerSize*len(m.links)*len(o.links))
			for _, l := range m.links {
				for _, other := range o.links {
					if l != other && l.mayBeSameInterface(other) {
						l.addEquivalent(other, m == o)
					}
				}
			}
		}
	}
}

// addEquivalent records an entry that may describe the same interface. A link in a shared patch has such an entry on
// every node. A long list therefore accepts only entries with new subnets, and then one entry that stands for the rest.
func (l *link) addEquivalent(other *link, isSameFile bool) {
	const longest = 2 * maxCandidates
	switch count := len(l.equivalents); {
	case count < maxCandidates || (isSameFile && !slices.Contains(limitCandidates(l.equivalents), other)):
		l.equivalents = append(l.equivalents, other)
	case count > longest || slices.ContainsFunc(l.equivalents, other.hasSameSubnets):
	case count == longest:
		l.equivalents = append(l.equivalents, &link{name: l.name, at: l.at, hasUnknownAddress: true})
	default:
		l.equivalents = append(l.equivalents, other)
	}
}

func (l *link) hasSameSubnets(other *link) bool {
	if l.dhcp != other.dhcp || l.hasUnknownAddress != other.hasUnknownAddress {
		return false
	}
	return slices.EqualFunc(l.addresses, other.addresses, func(a, b address) bool { return a.Masked() == b.Masked() })
}

// isBaseConfig reports whether m is a generic configuration from talosctl gen config from which the per-node
// files were derived. A base configuration does not count as a node.
func (c *cluster) isBaseConfig(m *machine) bool {
	if m.generatorFile != "" || m.hasNumberedFileName() {
		return false
	}
	sharesName := len(c.index[indexKey{kind: "name", value: m.name}]) > 1
	empty := (!m.isPerNode || sharesName) && len(m.links) == 0
	if empty && c.hasMachine("links on "+m.role, func(o *machine) bool { return o.role == m.role && len(o.links) > 0 }) {
		return true
	}
	return !m.isPerNode && c.hasMachine("per-node "+m.role, func(o *machine) bool { return o.role == m.role && o.isPerNode })
}

// hasNumberedFileName reports whether the machine's file name contains a digit, such as cp-1.yaml.
func (m *machine) hasNumberedFileName() bool {
	return strings.ContainsAny(fileStem(m.at.File), "0123456789")
}

// findMachineByAddress returns the machine that has host as a node address, or nil.
func (c *cluster) findMachineByAddress(host string) *machine {
	addr, _ := netip.ParseAddr(host)
	if machines := c.index[addressKey(addr)]; len(machines) > 0 {
		return machines[0]
	}
	return nil
}

// lookupNodeName returns the name of the node with the given address, or "". If only a talosconfig lists the
// node, its address serves as its name.
func (c *cluster) lookupNodeName(host string) string {
	if m := c.findMachineByAddress(host); m != nil {
		return m.name
	}
	if c.talosconfigHosts[host] {
		return host
	}
	return ""
}
