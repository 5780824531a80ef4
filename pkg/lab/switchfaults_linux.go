package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/constants"

	"github.com/vipctl/vipctl/pkg/lab/l2"
)

// hostPair is one direction of the traffic between two hosts.
type hostPair struct{ from, to string }

// setPartition drops the frames between a node and other hosts. Undoing the fault restores the traffic that
// no other partition blocks.
//
// If all candidates for a VIP were partitioned from each other for longer than the lease TTL, the VIP can
// stay down for another TTL after the partition heals. The reason is that a new etcd leader resets the TTL of
// the old candidates' leases (lessor.Promote in etcd v3.6.12).
func (f *faultInjector) setPartition(_ context.Context, a ActiveFault, on bool) error {
	hosts := append(slices.Sorted(maps.Keys(f.machines)), workstationName)
	ways, err := partitionedPairs(a, hosts)
	if err != nil {
		return err
	}
	drop := make(map[hostPair]bool)
	for _, b := range f.activeFaultsAfterChange(a, on) {
		if b.Fault == faultPartition {
			ways, _ := partitionedPairs(b, hosts) // the arguments were validated at injection
			for _, w := range ways {
				drop[w] = true
			}
		}
	}
	for _, sw := range f.segments {
		for _, w := range ways {
			if drop[w] {
				sw.Partition(w.from, w.to)
			} else {
				sw.HealPartition(w.from, w.to)
			}
		}
	}
	return nil
}

// partitionedPairs returns the host pairs whose traffic a partition blocks. A partition from all hosts also
// applies to a foreign host that is added later.
func partitionedPairs(a ActiveFault, hosts []string) (ways []hostPair, err error) {
	others := slices.DeleteFunc(slices.Clone(hosts), func(h string) bool { return h == a.Node })
	chosen := append(slices.Clone(others), foreignName)
	if list := a.Args[FlagFrom]; list != "" {
		chosen = strings.Split(list, ",")
	}
	for _, h := range chosen {
		if h != foreignName && !slices.Contains(others, h) {
			return nil, withHint(usageErrorf("%q is not another host in this lab", h), "hosts are %s", strings.Join(others, ", "))
		}
		for _, way := range a.directions() {
			if way == l2.In {
				ways = append(ways, hostPair{h, a.Node})
			} else {
				ways = append(ways, hostPair{a.Node, h})
			}
		}
	}
	return ways, nil
}

// directions returns the traffic directions that the fault affects, relative to the node.
func (a ActiveFault) directions() []l2.Way {
	switch a.Args[flagDirection] {
	case "in":
		return []l2.Way{l2.In}
	case "out":
		return []l2.Way{l2.Out}
	default:
		return []l2.Way{l2.In, l2.Out}
	}
}

// setLinkDown unplugs or reconnects all of the node's network cables.
func (f *faultInjector) setLinkDown(_ context.Context, a ActiveFault, on bool) error {
	var errs []error
	for _, segment := range f.machines[a.Node].layout.segmentIndexes() {
		sw := f.segments[segment]
		if on {
			errs = append(errs, sw.Unplug(a.Node))
			sw.ResetResponseTracking(a.Node)
		} else {
			errs = append(errs, sw.Plug(a.Node))
		}
	}
	return errors.Join(errs...)
}

// setImpairment updates the delay and loss on the node's switch ports to match the node's active faults.
func (f *faultInjector) setImpairment(_ context.Context, a ActiveFault, on bool) error {
	after := f.activeFaultsAfterChange(a, on)
	for _, way := range []l2.Way{l2.In, l2.Out} {
		i, err := combinedImpairment(after, a.Node, way)
		if err != nil {
			return err
		}
		i.Seed = uint64(f.spec.Seed)
		for _, sw := range f.segments {
			sw.Impair(a.Node, way, i)
		}
	}
	return nil
}

// combinedImpairment combines the node's delay and loss faults for one direction.
func combinedImpairment(active []ActiveFault, node string, way l2.Way) (i l2.Impairment, err error) {
	for _, a := range active {
		if a.Node != node || !slices.Contains(a.directions(), way) {
			continue
		}
		switch a.Fault {
		case faultDelay:
			var jitterErr error
			i.Delay, err = time.ParseDuration(cmp.Or(a.Args[flagDelay], defaultDelay))
			i.Jitter, jitterErr = time.ParseDuration(cmp.Or(a.Args[flagJitter], "0s"))
			err = errors.Join(err, jitterErr)
		case faultLoss:
			i.Loss, err = strconv.ParseFloat(cmp.Or(a.Args[flagPercent], defaultPercent), 64)
			i.Loss /= 100
		}
		if err != nil {
			return i, err
		}
	}
	return i, nil
}

// setGARPLoss drops a node's gratuitous ARP packets. If no node is specified, it drops the packets of all
// nodes, independently of any per-node fault.
func (f *faultInjector) setGARPLoss(_ context.Context, a ActiveFault, on bool) error {
	return f.setVIPFilter(a, on, (*l2.Switch).DropGratuitousARP)
}

// setPortSecurity drops the frames that the node sends with a VIP as the source address.
func (f *faultInjector) setPortSecurity(_ context.Context, a ActiveFault, on bool) error {
	return f.setVIPFilter(a, on, (*l2.Switch).BlockSourceAddrs)
}

// setAPIServerFirewall drops the TCP segments that other nodes send to the kube-apiserver port at the node's
// own addresses, as a firewall on a separate etcd network would.
func (f *faultInjector) setAPIServerFirewall(_ context.Context, a ActiveFault, on bool) error {
	var senders []string
	if on {
		senders = slices.Collect(maps.Keys(f.machines))
	}
	for _, link := range f.machines[a.Node].layout.Links {
		for _, prefix := range link.Addrs {
			for _, sw := range f.segments {
				sw.BlockTCP(netip.AddrPortFrom(prefix.Addr(), f.spec.APIServerPort), senders...)
			}
		}
	}
	return nil
}

// setEtcdFirewall drops new connections to etcd's ports on every node that an active fault selects. Like a
// cloud firewall, it spares established connections, and the nodes know nothing about it.
func (f *faultInjector) setEtcdFirewall(_ context.Context, a ActiveFault, on bool) error {
	active := f.activeFaultsAfterChange(a, on)
	var blocked []netip.AddrPort
	for name, m := range f.machines {
		selectsNode := func(b ActiveFault) bool { return b.Fault == faultEtcdPorts && (b.Node == "" || b.Node == name) }
		if !slices.ContainsFunc(active, selectsNode) {
			continue
		}
		for _, link := range m.layout.Links {
			for _, prefix := range link.Addrs {
				blocked = append(blocked, netip.AddrPortFrom(prefix.Addr(), constants.EtcdClientPort),
					netip.AddrPortFrom(prefix.Addr(), constants.EtcdPeerPort))
			}
		}
	}
	for _, sw := range f.segments {
		sw.BlockNewTCP(blocked...)
	}
	return nil
}

// setVIPFilter applies a switch port filter to the VIP in the fault's arguments, or to all VIPs by default.
// It undoes the fault by calling set without any VIPs.
func (f *faultInjector) setVIPFilter(a ActiveFault, on bool, set func(*l2.Switch, string, ...netip.Addr)) error {
	var vips []netip.Addr
	if on {
		vips = f.spec.VIPs
		if name := a.Args[flagVIP]; name != "" {
			vip, err := f.resolveVIP(name)
			if err != nil {
				return err
			}
			vips = []netip.Addr{vip}
		}
	}
	for _, sw := range f.segments {
		set(sw, a.Node, vips...)
	}
	return nil
}

// resolveVIP parses name as one of the lab's VIPs. An empty name selects the first VIP.
func (f *faultInjector) resolveVIP(name string) (netip.Addr, error) {
	if name == "" {
		return f.spec.VIPs[0], nil
	}
	vip, err := netip.ParseAddr(name)
	if err != nil || !slices.Contains(f.spec.VIPs, vip) {
		return vip, withHint(usageErrorf("%s is not a VIP of this lab", name), "VIPs are %s", fmt.Sprint(f.spec.VIPs))
	}
	return vip, nil
}
