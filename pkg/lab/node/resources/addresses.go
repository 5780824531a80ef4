//go:build linux

package resources

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/resources/cluster"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"

	"github.com/vipctl/vipctl/pkg/lab/background"
	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/talosapi"
)

// addressEventInterval is how often Talos sends an address event even if the addresses have not changed.
const addressEventInterval = 10 * time.Minute

// Addresses publishes the node's addresses as Talos resources and events.
type Addresses struct {
	State  *Store
	Events *talosapi.EventLog
	// Grown is called when the node gains a new address. It receives every address that the node has had
	// since boot.
	Grown func([]netip.Addr)

	mu           sync.Mutex // guards the following fields
	current      []netip.Prefix
	accumulative []netip.Prefix // every address since boot
}

// publishCurrent publishes the node's current addresses, given the addresses of all interfaces that are up.
func (a *Addresses) publishCurrent(all []netip.Prefix) {
	current := slices.DeleteFunc(slices.Clone(all), func(p netip.Prefix) bool { return p.Addr().IsLoopback() || p.Addr().IsLinkLocalUnicast() })
	sortAddresses(current)
	a.mu.Lock()
	defer a.mu.Unlock()
	if slices.Equal(current, a.current) {
		return
	}
	a.current = current
	before := len(a.accumulative)
	for _, p := range current {
		if !slices.Contains(a.accumulative, p) {
			a.accumulative = append(a.accumulative, p)
		}
	}
	sortAddresses(a.accumulative)
	if len(a.accumulative) > before {
		a.Grown(addrsOf(a.accumulative))
	}
	main := a.State.Config.Addr
	if moved := a.State.Config.ReplacementAddr(); slices.Contains(a.current, moved) {
		main = moved
	}
	a.publishNodeAddress(network.NodeAddressDefaultID, []netip.Prefix{main})
	for id, list := range map[string][]netip.Prefix{
		network.NodeAddressCurrentID: a.current, network.NodeAddressRoutedID: a.current, network.NodeAddressAccumulativeID: a.accumulative,
	} {
		// The lab has no pod network, so there are no Kubernetes addresses.
		a.publishNodeAddress(id, list)
		a.publishNodeAddress(network.FilteredNodeAddressID(id, "no-k8s"), list)
		a.publishNodeAddress(network.FilteredNodeAddressID(id, "only-k8s"), nil)
	}
	a.State.publishMember(node.Peer{Name: a.State.Config.Name, Addr: a.State.Config.Addr.Addr()}, a.State.Config.TalosVersion, addrsOf(a.current))
	a.publishAddressEvent()
}

func (a *Addresses) publishNodeAddress(id string, list []netip.Prefix) {
	list = slices.Clone(list)
	SetSpec(a.State, "network.NodeAddressController", network.NewNodeAddress(network.NamespaceName, id), network.NodeAddressSpec{Addresses: list})
}

// sortAddresses sorts numerically, which is the Talos default. A VIP that is lower than the node's own
// address therefore sorts first.
func sortAddresses(list []netip.Prefix) {
	slices.SortFunc(list, func(x, y netip.Prefix) int {
		return cmp.Or(x.Addr().Compare(y.Addr()), cmp.Compare(x.Bits(), y.Bits()))
	})
}

func addrsOf(prefixes []netip.Prefix) []netip.Addr {
	list := make([]netip.Addr, 0, len(prefixes))
	for _, p := range prefixes {
		list = append(list, p.Addr())
	}
	return list
}

// publishAddressEvent sends an event with the current addresses. The caller holds mu.
func (a *Addresses) publishAddressEvent() {
	e := &machineapi.AddressEvent{Hostname: a.State.Config.Name}
	for _, p := range a.current {
		e.Addresses = append(e.Addresses, p.Addr().String())
	}
	a.Events.Publish(e, "")
}

// publishAddressEventsPeriodically sends the event periodically until ctx is done.
func (a *Addresses) publishAddressEventsPeriodically(ctx context.Context) {
	for background.Sleep(ctx, addressEventInterval) {
		a.mu.Lock()
		a.publishAddressEvent()
		a.mu.Unlock()
	}
}

// Has reports whether the node currently has the address.
func (a *Addresses) Has(ip netip.Addr) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return ip.IsLoopback() || ip == a.State.Config.Addr.Addr() || slices.Contains(addrsOf(a.current), ip)
}

// publishMember publishes a cluster member as the discovery service would report it. The addresses of a VIP
// owner include the VIP.
func (s *Store) publishMember(p node.Peer, talosVersion string, addrs []netip.Addr) {
	if s.Maintenance {
		return // the node does not belong to a cluster yet
	}
	id, os, worker := node.NodeID(s.Config.Cluster, p.Name), "Talos ("+talosVersion+")", slices.Contains(s.Config.Workers, p)
	var controlPlane *cluster.ControlPlane
	if !worker {
		controlPlane = &cluster.ControlPlane{APIServerPort: int(s.Config.APIPort())}
	}
	affiliate := cluster.AffiliateSpec{
		NodeID: id, Addresses: addrs, Hostname: p.Name, Nodename: p.Name, MachineType: node.MachineType(worker), OperatingSystem: os, ControlPlane: controlPlane,
	}
	if p.Name == s.Config.Name {
		SetSpec(s, "cluster.LocalAffiliateController", cluster.NewAffiliate(cluster.NamespaceName, id), affiliate)
	} else {
		SetSpec(s, "cluster.DiscoveryServiceController", cluster.NewAffiliate(cluster.RawNamespaceName, "service/"+id), affiliate)
		SetSpec(s, "cluster.AffiliateMergeController", cluster.NewAffiliate(cluster.NamespaceName, id), affiliate)
	}
	SetSpec(s, "cluster.MemberController", cluster.NewMember(cluster.NamespaceName, p.Name), cluster.MemberSpec{
		NodeID: id, Addresses: addrs, Hostname: p.Name, MachineType: node.MachineType(worker), OperatingSystem: os, ControlPlane: controlPlane,
	})
}
