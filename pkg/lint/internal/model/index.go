package model

import (
	"cmp"
	"iter"
	"net/netip"
	"slices"
	"strings"
)

// MaxCandidates is the number of machines or clusters that one lookup returns for each key. Comparing all pairs would
// take quadratic time. The cap matters only if more machines or clusters than this share one value.
const MaxCandidates = 32

// IndexKey is a value by which machines and clusters are looked up. Equal keys only select candidates, which the caller
// still compares. The zero key selects all clusters.
type IndexKey struct {
	Kind  string
	Value any
}

func hostKey(host string) IndexKey { return IndexKey{Kind: "host", Value: host} }

// identifierKey returns the key for a hostname or a node address.
func identifierKey(value any) IndexKey { return IndexKey{Kind: "identifier", Value: value} }

func (m *Machine) directoryKey() IndexKey { return IndexKey{Kind: "directory", Value: m.Location} }

// traits caches the values by which a machine is compared with other machines.
type traits struct {
	order                  int // the position in which the machine was assigned to a cluster
	host                   string
	hosts                  []string // the endpoint host and the VIPs
	addresses              []Address
	hostname               string
	stem                   string
	nameSeries, stemSeries string // the name and the file stem without digits
	// ClusterKeys are shared with machines that may be in the same cluster, and nodeKeys with configurations that may
	// describe the same node.
	ClusterKeys, nodeKeys []IndexKey
}

func (m *Machine) cacheTraits(order int) {
	m.Identifiers = m.hostnameAndAddresses()
	t := traits{
		order:      order,
		host:       m.EndpointHost(),
		addresses:  m.KnownAddresses(),
		hostname:   m.Hostname.KnownText(),
		stem:       FileStem(m.At.File),
		nameSeries: StripDigits(m.Name),
		stemSeries: StripDigits(FileStem(m.At.File)),
	}
	if m.clusterID != "" {
		t.ClusterKeys = append(t.ClusterKeys, IndexKey{Kind: "ID", Value: m.clusterID})
	}
	if t.host != "" {
		t.hosts = []string{t.host}
	}
	for _, v := range m.VIPs {
		if v.Addr.IsValid() {
			t.hosts = append(t.hosts, v.Addr.String())
		}
	}
	for _, host := range t.hosts {
		t.ClusterKeys = append(t.ClusterKeys, hostKey(host))
	}
	t.ClusterKeys = append(t.ClusterKeys, m.directoryKey()) // for the same cluster name, or a numbered series of nodes
	t.nodeKeys = append([]IndexKey{{Kind: "name", Value: m.Name}}, m.Identifiers...)
	for _, a := range t.addresses {
		t.nodeKeys = append(t.nodeKeys, identifierKey(a.Addr()))
	}
	t.ClusterKeys, t.nodeKeys = Unique(t.ClusterKeys), Unique(t.nodeKeys)
	m.Traits = t
}

// Unique removes repeated items in place, and keeps the order.
func Unique[T comparable](list []T) []T {
	seen := make(map[T]bool)
	return slices.DeleteFunc(list, func(item T) bool {
		isRepeated := seen[item]
		seen[item] = true
		return isRepeated
	})
}

// LimitCandidates returns the first MaxCandidates items.
func LimitCandidates[T any](list []T) []T { return slices.Clip(list[:min(len(list), MaxCandidates)]) }

// machineIndex finds the machines of a cluster by key.
type machineIndex map[IndexKey][]*Machine

func (index machineIndex) add(m *Machine, key IndexKey) {
	if len(index[key]) < MaxCandidates {
		index[key] = append(index[key], m)
	}
}

// Lookup returns the machines that have any of the keys. A machine may be listed more than once.
func (index machineIndex) Lookup(keys ...IndexKey) (list []*Machine) {
	for _, key := range keys {
		list = append(list, index[key]...)
	}
	return list
}

// sortMachines sorts machines into the order of cluster.machines, and removes duplicates.
func sortMachines(list []*Machine) []*Machine {
	slices.SortFunc(list, func(a, b *Machine) int { return cmp.Compare(a.Traits.order, b.Traits.order) })
	return slices.Compact(list)
}

// clusterIndex finds clusters by key, starting with the clusters in the closest directory.
type clusterIndex map[scopedKey][]*Cluster

// scopedKey selects the clusters with a key in or below a directory.
type scopedKey struct {
	IndexKey
	directory string
}

// EnclosingPaths yields a path and then each shorter run of its leading segments. The last value is "".
func EnclosingPaths(location string) iter.Seq[string] {
	return func(yield func(string) bool) {
		rest := location + "/"
		for yield(rest) && rest != "" {
			rest = rest[:strings.LastIndex(rest[:len(rest)-1], "/")+1]
		}
	}
}

func (index clusterIndex) add(c *Cluster, key IndexKey) {
	for directory := range EnclosingPaths(c.Location()) {
		scoped := scopedKey{IndexKey: key, directory: directory}
		index[scoped] = append(index[scoped], c)
	}
}

// clustersByDistance yields each cluster with the key once, in order of distance from location.
func (index clusterIndex) clustersByDistance(key IndexKey, location string) iter.Seq[*Cluster] {
	return func(yield func(*Cluster) bool) {
		wasYielded := make(map[*Cluster]bool)
		for directory := range EnclosingPaths(location) {
			for _, c := range index[scopedKey{IndexKey: key, directory: directory}] {
				if !wasYielded[c] && !yield(c) {
					return
				}
				wasYielded[c] = true
			}
		}
	}
}

// Lookup returns the closest clusters for each key, in the order in which the clusters were found.
func (index clusterIndex) Lookup(location string, keys ...IndexKey) (list []*Cluster) {
	for _, key := range keys {
		count := 0
		for c := range index.clustersByDistance(key, location) {
			list = append(list, c)
			if count++; count == MaxCandidates {
				break
			}
		}
	}
	return sortClusters(list)
}

// sortClusters sorts clusters into the order in which they were found, and removes duplicates.
func sortClusters(list []*Cluster) []*Cluster {
	slices.SortFunc(list, func(a, b *Cluster) int { return cmp.Compare(a.Machines[0].Traits.order, b.Machines[0].Traits.order) })
	return slices.Compact(list)
}

// FindEarlierClusters returns the clusters that precede c and may use the VIP.
func (inv *Inventory) FindEarlierClusters(c *Cluster, vip netip.Addr) []*Cluster {
	isNotEarlier := func(o *Cluster) bool { return o.Machines[0].Traits.order >= c.Machines[0].Traits.order }
	return slices.DeleteFunc(inv.ClusterIndex.Lookup(c.Location(), hostKey(vip.String())), isNotEarlier)
}

// FindClusterByHost returns the first cluster in which the host of an endpoint is a VIP or a node address, or nil.
// For a node address, it also returns the machine.
func (inv *Inventory) FindClusterByHost(endpoint string) (c *Cluster, isVIP bool, node *Machine) {
	host := ExtractHost(endpoint)
	addr, _ := netip.ParseAddr(host)
	for _, c := range inv.ClusterIndex.Lookup("", hostKey(addr.String()), identifierKey(addr)) {
		isVIP, node := len(c.MachinesByVIP[addr]) > 0, c.FindMachineByAddress(host)
		if isVIP || node != nil {
			return c, isVIP, node
		}
	}
	return nil, false, nil
}
