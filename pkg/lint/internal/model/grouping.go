package model

import (
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
	"github.com/vipctl/vipctl/pkg/lint/internal/schema"
	"github.com/vipctl/vipctl/pkg/lint/internal/services"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// Inventory holds everything that the rules check.
type Inventory struct {
	Machines []*Machine
	// Services lists the addresses that Kubernetes manifests assign to Services.
	Services []services.Addresses
	// Contexts lists the talosconfig contexts, and KubeClusters the cluster entries of kubeconfigs.
	Contexts, KubeClusters []*tree.Node
	// Clusters and their index are set by GroupIntoClusters.
	Clusters     []*Cluster
	ClusterIndex clusterIndex

	log *finding.Log // accounts for the memory of the indexes
}

// GroupIntoClusters groups the machines into clusters. A repository may contain several clusters, outdated copies, examples
// and generated files. A generator file lists all machines of its cluster. Other machines are grouped by cluster ID,
// endpoint, VIP or directory. A second file for the same machine starts a new cluster.
//
// unreadableFiles lists the files that may define further machines.
func (inv *Inventory) GroupIntoClusters(log *finding.Log, unreadableFiles []string) {
	inv.log = log
	machines := withoutUnusedWorkers(inv.Machines)
	slices.SortStableFunc(machines, func(a, b *Machine) int { return a.groupingRank() - b.groupingRank() })
	inv.ClusterIndex = make(clusterIndex)
	for i, m := range machines {
		m.cacheTraits(i)
		for _, c := range inv.findOrCreateClusters(m) {
			inv.addToCluster(c, m)
		}
	}
	unread, listed := listEnclosingDirectories(unreadableFiles), make(map[string]bool)
	for _, context := range inv.Contexts {
		for _, at := range slices.Concat(context.Get("endpoints").Items(), context.Get("nodes").Items()) {
			listed[ExtractHost(at.Text())] = true
		}
	}
	requested := make(map[netip.Addr]bool)
	for _, a := range inv.Services {
		requested[a.Addr()] = true
	}
	for _, c := range inv.Clusters {
		c.HasUnreadableFile, c.talosconfigHosts, c.ServiceAddresses = c.mayIncludeFileIn(unread), listed, requested
		c.recordSameNodeCandidates()
		inv.recordEquivalentLinks(c)
		c.deriveSettingsFromMachines()
	}
	for _, c := range inv.Clusters {
		c.HasLargerVersion = slices.ContainsFunc(c.Machines, func(m *Machine) bool {
			return slices.ContainsFunc(inv.ClusterIndex.Lookup(m.Location, m.Traits.ClusterKeys...), func(o *Cluster) bool {
				if len(o.ControlPlanes) <= len(c.ControlPlanes) {
					return false
				}
				return o.classifyMembership(m) == sameCluster || slices.ContainsFunc(o.variants, m.isDraftOf)
			})
		})
	}
}

// groupingRank orders the machines by how well they identify a cluster, so that all clusters exist before a patch has to
// choose the closest. If two files describe one machine, the file without the VIP is assumed to be older.
func (m *Machine) groupingRank() int {
	switch {
	case len(m.VIPs) > 0 && !m.IsSharedPatch():
		return 0
	case !m.IsPatch || m.Endpoint.Exists():
		return 1
	case len(m.VIPs) > 0:
		return 2
	}
	return 3
}

// withoutUnusedWorkers omits each worker.yaml that has the same addresses and hostname as the controlplane.yaml in its
// directory. talosctl gen config writes both files with the same patches, even for a cluster of one machine.
func withoutUnusedWorkers(machines []*Machine) []*Machine {
	isGenerated := func(m *Machine, role string) bool {
		return m.Role == role && FileStem(m.At.File) == role && m.Complete && m.GeneratorFile == ""
	}
	controlPlanes := make(map[string]*Machine)
	for _, m := range machines {
		if isGenerated(m, schema.ControlPlane) {
			controlPlanes[m.Location] = m
		}
	}
	return slices.DeleteFunc(slices.Clone(machines), func(m *Machine) bool {
		twin := controlPlanes[m.Location]
		if twin == nil || !isGenerated(m, schema.Worker) || m.Hostname.Text() != twin.Hostname.Text() {
			return false
		}
		own := m.KnownAddresses()
		return len(own) > 0 && slices.EqualFunc(own, twin.KnownAddresses(), func(a, b Address) bool { return a.Prefix == b.Prefix })
	})
}

// addToCluster adds a machine to a cluster and to the indexes.
func (inv *Inventory) addToCluster(c *Cluster, m *Machine) {
	c.Machines = append(c.Machines, m)
	keys := slices.Concat([]IndexKey{{}}, m.Traits.ClusterKeys, m.Traits.nodeKeys)
	inv.log.ReserveMemory(m.At, len(keys)*finding.ValueSize)
	for _, key := range keys {
		if c.Index[key] == nil {
			inv.log.ReserveMemory(m.At, (1+strings.Count(c.Location(), "/"))*finding.ValueSize)
			inv.ClusterIndex.add(c, key)
		}
		c.Index.add(m, key)
	}
	if len(c.variants) < MaxCandidates && !slices.ContainsFunc(c.variants, m.hasSameClusterSettings) {
		c.variants = append(c.variants, m)
	}
}

// hasSameClusterSettings reports whether m and o agree on all settings that can place a machine in another cluster.
func (m *Machine) hasSameClusterSettings(o *Machine) bool {
	if m.GeneratorFile != o.GeneratorFile || m.clusterID != o.clusterID || m.ClusterName != o.ClusterName {
		return false
	}
	return m.hasPlaceholderID == o.hasPlaceholderID && len(m.VIPs) == len(o.VIPs) && slices.Equal(m.Traits.hosts, o.Traits.hosts)
}

// findOrCreateClusters returns the clusters that a machine belongs to. It prefers a cluster with the same ID,
// endpoint or VIP, then a cluster with a file in the same directory, and then the cluster in the closest directory. It
// creates a cluster if none fits. Only a shared patch can belong to several clusters.
func (inv *Inventory) findOrCreateClusters(m *Machine) []*Cluster {
	best := inv.findClosestClusters(m, m.Traits.ClusterKeys, sameCluster)
	if best == nil {
		adjacent := inv.findClosestClusters(m, []IndexKey{m.directoryKey()}, unknownRelation)
		best = Unique(append(adjacent, inv.findClosestClusters(m, []IndexKey{{}}, unknownRelation)...))
	}
	if best == nil {
		best = []*Cluster{{Index: make(machineIndex)}}
		inv.Clusters = append(inv.Clusters, best[0])
	}
	if m.IsSharedPatch() {
		return best
	}
	return best[:1]
}

// findClosestClusters returns the closest clusters that have one of the keys, have the wanted relation to m, and do not
// conflict with m. All of them share the same number of directories with m.
func (inv *Inventory) findClosestClusters(m *Machine, keys []IndexKey, want relation) (best []*Cluster) {
	highest := 0
	for _, key := range keys {
		remaining := MaxCandidates
		for c := range inv.ClusterIndex.clustersByDistance(key, m.Location) {
			shared := schema.CountCommonSegments(c.Location(), m.Location, "/")
			if shared < highest || remaining == 0 {
				break
			}
			fits := c.classifyMembership(m) == want && !c.conflictsWith(m)
			if !fits || !m.IsSharedPatch() { // a shared patch belongs to any number of clusters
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

func (c *Cluster) conflictsWith(m *Machine) bool {
	return slices.ContainsFunc(c.variants, m.conflictsWith) || slices.ContainsFunc(c.Index.Lookup(m.Traits.nodeKeys...), m.conflictsWith)
}

// conflictsWith reports whether two machines cannot be in the same cluster. This is the case if they come from different
// generator files, or if they are two versions of the same machine.
func (m *Machine) conflictsWith(o *Machine) bool {
	if !m.IsSharedPatch() && m.GeneratorFile != o.GeneratorFile {
		return true
	}
	if m.Location != o.Location && m.sharesIdentifier(o) {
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

func (c *Cluster) classifyMembership(m *Machine) (is relation) {
	if slices.ContainsFunc(c.Index.Lookup(m.Traits.ClusterKeys...), func(o *Machine) bool { return m.classifyClusterRelation(o) == sameCluster }) {
		return sameCluster
	}
	for _, o := range c.variants {
		is = max(is, m.classifyClusterRelation(o))
	}
	return is
}

// classifyClusterRelation determines whether two machines belong to the same cluster, based on their cluster
// IDs, cluster names, endpoints and VIPs.
func (m *Machine) classifyClusterRelation(o *Machine) relation {
	host, other := m.Traits.host, o.Traits.host
	switch {
	case m.clusterID != "" && m.clusterID == o.clusterID:
		return sameCluster
	case m.clusterID != "" && o.clusterID != "", m.ClusterName != "" && o.ClusterName != "" && m.ClusterName != o.ClusterName:
		return differentCluster
	case m.isDraftOf(o), o.isDraftOf(m):
		return differentCluster
	case m.sharesEndpointOrVIP(o), m.ClusterName != "" && m.ClusterName == o.ClusterName && m.Location == o.Location:
		return sameCluster
	case host != "" && other != "":
		return differentCluster
	case m.Location == o.Location && m.isNumberedSibling(o):
		return sameCluster
	case len(m.VIPs) > 0 && len(o.VIPs) > 0:
		return differentCluster
	}
	return unknownRelation
}

// isDraftOf reports whether m is a template or an early attempt rather than a member of o's cluster. Such a file is in
// another directory, has another endpoint, and still has a placeholder where o has the cluster ID.
func (m *Machine) isDraftOf(o *Machine) bool {
	if !m.hasPlaceholderID || o.clusterID == "" || m.IsPatch {
		return false
	}
	return m.Location != o.Location && m.Traits.host != o.Traits.host
}

// sharesEndpointOrVIP reports whether the endpoint host or a VIP of m is also the endpoint host or a VIP of
// o.
func (m *Machine) sharesEndpointOrVIP(o *Machine) bool {
	return slices.ContainsFunc(m.Traits.hosts, func(host string) bool { return slices.Contains(o.Traits.hosts, host) })
}

// listEnclosingDirectories returns the EnclosingPaths of all files.
func listEnclosingDirectories(files []string) map[string]bool {
	directories := make(map[string]bool)
	for _, file := range files {
		for directory := range EnclosingPaths(path.Dir(file)) {
			directories[directory] = true
		}
	}
	return directories
}

// mayIncludeFileIn reports whether a file in one of the directories may define another machine of the cluster. The file
// must be under the parent of the cluster's directory. A cluster from a generator file has no other machines.
func (c *Cluster) mayIncludeFileIn(directories map[string]bool) bool {
	folder := c.Location()
	if above := path.Dir(folder); above != "." {
		folder = above
	}
	return c.Machines[0].GeneratorFile == "" && directories[strings.TrimPrefix(folder+"/", "./")]
}

// isOtherVersionOfSameConfig reports whether m and o are two versions of the same machine's configuration,
// such as a file and its outdated copy.
func (m *Machine) isOtherVersionOfSameConfig(o *Machine) bool {
	extends := func(name, other string) bool { // such as cp-1-old.yaml and cp-1.yaml
		return strings.HasPrefix(name, other) && strings.HasPrefix(name[len(other):], "-")
	}
	similarNames := (!m.Hostname.Exists() || !o.Hostname.Exists()) && (extends(m.Name, o.Name) || extends(o.Name, m.Name))
	if (m.Name != o.Name && !similarNames) || m.IsPatch != o.IsPatch {
		return false
	}
	mine, others := m.Traits.addresses, o.Traits.addresses
	if len(mine) == 0 || len(others) == 0 {
		// For example, controlplane.yaml and cp-1.yaml.
		return !similarNames && !m.IsPatch && (m.Location != o.Location || m.hasNumberedFileName() != o.hasNumberedFileName())
	}
	return (m.GeneratorFile == "" || m.GeneratorFile != o.GeneratorFile) && HaveCommonAddress(mine, others)
}
