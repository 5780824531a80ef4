package watch

import (
	"net/netip"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/kube"
	"github.com/vipctl/vipctl/pkg/outage"
)

// probePlanner decides what to probe. During a suspected outage it adds the nodes, to tell a VIP outage from a loss of
// connectivity on this machine.
type probePlanner struct {
	*trackerState

	// path is nil unless a probed VIP has a suspected outage.
	path *networkPath
	// lastReached returns when fast failover last reached any node. It is nil if fast failover is disabled.
	lastReached func() time.Duration
}

// networkPath holds the results of the node probes during a suspected outage: the connectivity to the nodes'
// own addresses, and the responses of each kube-apiserver by node name.
type networkPath struct {
	*monitor.Connectivity
	served map[string][]outage.Sample
}

func (p *networkPath) addProbeResult(s probeResult) {
	switch {
	case p == nil: // the probe was still in flight when the suspected outage was closed
	case s.server == "":
		p.Add(s.sample)
	default:
		p.served[s.server] = append(p.served[s.server], s.sample)
		if len(p.served[s.server]) > 2*minCompactSamples {
			p.served[s.server] = slices.Delete(p.served[s.server], 0, minCompactSamples)
		}
	}
}

// updateConnectivityTracking starts or stops tracking the connectivity to the nodes, depending on whether a
// probed VIP has a suspected outage.
func (pp *probePlanner) updateConnectivityTracking() {
	hasSuspect := false
	for _, v := range pp.vips {
		hasSuspect = hasSuspect || (v.suspect != nil && v.isProbed)
	}
	switch {
	case !hasSuspect:
		pp.path = nil
	case pp.path != nil:
	case pp.lastReached != nil:
		pp.path = &networkPath{monitor.NewConnectivityFromLastResponse(pp.lastReached()), map[string][]outage.Sample{}}
	default:
		pp.path = &networkPath{monitor.NewConnectivity(pp.now), map[string][]outage.Sample{}}
	}
	if pp.path != nil && (pp.hasTooManySuspects() || len(pp.nodeAddresses()) == 0) {
		pp.path.AssumeLost()
	}
}

// isDisconnected reports whether the node probes show that no node is reachable.
func (pp *probePlanner) isDisconnected() bool { return pp.path != nil && pp.path.IsLost(pp.now) }

// target is an address that is probed at a fixed interval.
type target struct {
	vip      netip.Addr // zero if the target is a node's own address
	server   string     // the node whose kube-apiserver is probed, or "" for a TCP probe
	at       netip.AddrPort
	interval time.Duration
}

// targets returns the targets to probe now.
func (pp *probePlanner) targets() map[target]bool {
	all := map[target]bool{}
	for addr, v := range pp.vips {
		if v.isProbed {
			all[target{vip: addr, at: v.at, interval: monitor.Interval}] = true
			if v.suspect != nil && v.suspect.interval > 0 {
				all[target{vip: addr, at: v.at, interval: v.suspect.interval}] = true
			}
		}
	}
	if pp.path == nil || pp.hasTooManySuspects() {
		return all
	}
	for _, n := range pp.lastPoll.Snapshot.Nodes {
		if isDirect(n) {
			at := netip.AddrPortFrom(n.Addr, cluster.APIServerPort(pp.lastPoll.Snapshot.Nodes, n.Addr))
			all[target{server: n.Name, at: at, interval: monitor.FastRequestInterval}] = true
		}
	}
	for _, addr := range pp.nodeAddresses() { // the Talos API does not depend on the VIP, and polls require it anyway
		all[target{at: netip.AddrPortFrom(addr, kube.TalosPort), interval: monitor.NodesInterval}] = true
	}
	return all
}

func (pp *probePlanner) hasTooManySuspects() bool { return pp.suspectCount.Load() > maxSuspects }

// nodeAddresses returns the addresses whose responses show that this machine is connected to the cluster.
func (pp *probePlanner) nodeAddresses() (addrs []netip.Addr) {
	for _, n := range pp.lastPoll.Snapshot.Nodes {
		if isDirect(n) {
			addrs = append(addrs, n.Addr)
		}
	}
	if len(addrs) > 0 {
		return addrs
	}
	for _, e := range pp.lastPoll.Snapshot.Endpoints {
		addrs = append(addrs, e.Addresses...)
	}
	return slices.DeleteFunc(addrs, func(addr netip.Addr) bool { return pp.vips[addr] != nil })
}

// isDirect reports whether this machine connects to the node's own address.
func isDirect(n cluster.Node) bool { return n.Addr.IsValid() && n.Via == "" }
