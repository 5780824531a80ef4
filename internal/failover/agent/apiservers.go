package agent

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/probe"
)

const (
	// requestTimeout limits kube-apiserver readiness probes and the related etcd reads.
	requestTimeout = 2 * time.Second
	// endpointTTL is how long etcd still lists a kube-apiserver that has failed.
	endpointTTL = 15 * time.Second
	// crashLoopWindow is how long readiness is probed more often after a kube-apiserver has refused a connection. A
	// restart can fall between two regular probes, and a crash-looping standby node would then appear stable.
	crashLoopWindow = time.Minute
)

// probeReadiness starts a readiness probe of every kube-apiserver, if one is due.
func (a *Agent) probeReadiness(ctx context.Context, now time.Duration) {
	isUnready := slices.ContainsFunc(a.listVIPs(), func(v *vip) bool {
		owner := a.nodeByName(v.owner())
		return owner != nil && owner.observed.Ready.FailingSince > 0
	})
	hasNewRefusal := slices.ContainsFunc(a.listVIPs(), func(v *vip) bool {
		return v.hasStoppedAccepting() && a.readinessProbedAt < max(v.refusedSince, v.wonAt)
	})
	mayCrashAgain := slices.ContainsFunc(slices.Collect(maps.Values(a.nodes)), func(n *node) bool {
		return n.observed.APIServerRefusedAt > 0 && now-n.observed.APIServerRefusedAt < crashLoopWindow
	})
	interval := readinessInterval
	if isUnready || mayCrashAgain {
		interval = pollInterval
	}
	isTooSoon := now-a.readinessProbedAt < interval
	if len(a.nodes) == 0 || (a.readinessProbedAt > 0 && isTooSoon && !hasNewRefusal) {
		return
	}
	a.readinessProbedAt = now
	go func() {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		known, _ := a.local.APIServers(ctx) // the result is empty without quorum
		a.mu.Lock()
		defer a.mu.Unlock()
		a.servers.Serving = known.Serving
		if known.Port > 0 {
			a.servers.Port = known.Port
		}
		for _, v := range a.vips {
			v.addr = netip.AddrPortFrom(v.addr.Addr(), a.apiServerPort())
		}
		for _, n := range a.nodes {
			go a.probeNode(context.WithoutCancel(ctx), n, a.readinessTargetOf(n), now)
		}
	}()
}

// apiServerPort returns the port on which the kube-apiservers listen.
func (a *Agent) apiServerPort() uint16 { return cmp.Or(a.servers.Port, cluster.DefaultAPIServerPort) }

// readinessTarget describes how to evaluate the kube-apiserver of a node.
type readinessTarget struct {
	peer netip.AddrPort // the kube-apiserver port at the node's etcd peer address
	vip  netip.AddrPort // the same port at a VIP that the node owns, or the zero value
	// isServing is the result of Agent.isServing. isListed is true if that result is not based on an empty
	// endpoint list.
	isServing, isListed bool
}

// readinessTargetOf returns the readiness target for a node. Of several VIPs, it selects the VIP that responded last.
func (a *Agent) readinessTargetOf(n *node) readinessTarget {
	target := readinessTarget{peer: netip.AddrPortFrom(n.addr.Addr(), a.apiServerPort()), isServing: a.isServing(n)}
	target.isListed = target.isServing && len(a.servers.Serving) > 0
	owned := slices.DeleteFunc(a.listVIPs(), func(v *vip) bool { return !v.isOwnedBy(n.observed.Name) })
	if len(owned) > 0 {
		target.vip = slices.MaxFunc(owned, func(x, y *vip) int { return cmp.Compare(x.lastSuccess, y.lastSuccess) }).addr
	}
	return target
}

// probeNode probes the readiness of a node's kube-apiserver. If the kube-apiserver is not ready, probeNode
// also checks whether the node's etcd member has a leader.
//
// A firewall may close the kube-apiserver port at the peer address. An owner is therefore also probed through
// its VIP. A standby node counts as ready if etcd still lists its kube-apiserver after the port has been closed
// for endpointTTL.
func (a *Agent) probeNode(ctx context.Context, n *node, target readinessTarget, now time.Duration) {
	ownsVIP := target.vip.IsValid()
	probeVIP := sync.OnceValue(func() outage.Result { return probeAPIServer(ctx, target.vip) })
	a.mu.Lock()
	isReady := !ownsVIP && target.isListed && n.apiPort.FailingFor() >= endpointTTL
	if isReady { // the result would be outdated by the time that the probe times out
		n.observed.Ready.Add(now, true)
	}
	if ownsVIP && n.needsVIPProbe { // avoids waiting for two timeouts in a row
		go probeVIP()
	}
	a.mu.Unlock()

	direct := probeAPIServer(ctx, target.peer)
	isDirectlyReady := direct == outage.OK && target.isServing
	isReady = isReady || isDirectlyReady
	if ownsVIP && !isReady {
		viaVIP := probeVIP()
		isFiltered := isTimeoutOrUnreachable(direct) && isTimeoutOrUnreachable(viaVIP) // only etcd can show whether other clients are served
		isReady = (viaVIP == outage.OK && target.isServing) || (isFiltered && target.isListed)
	}
	hasLeader := true
	if !isReady {
		etcdCtx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		_, err := n.etcd.Elections(etcdCtx)
		hasLeader = err == nil
	}

	a.mu.Lock()
	defer a.mu.Unlock()
	n.recordAPIPort(now, direct)
	n.needsVIPProbe = !isDirectlyReady
	if ownsVIP && !isDirectlyReady {
		n.vipProbedAt = max(n.vipProbedAt, now)
	}
	n.observed.Ready.Add(now, isReady)
	n.observed.Etcd.Add(now, hasLeader)
}

// recordAPIPort records whether the kube-apiserver port accepted a probe at the node's etcd peer address.
func (n *node) recordAPIPort(began time.Duration, result outage.Result) {
	n.apiPort.Add(began, result != outage.Refused && !isTimeoutOrUnreachable(result))
	if result == outage.Refused {
		n.observed.APIServerRefusedAt = max(n.observed.APIServerRefusedAt, began)
	}
}

// probeAPIServer requests /readyz from the kube-apiserver at addr.
func probeAPIServer(ctx context.Context, addr netip.AddrPort) outage.Result {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	result, _ := probe.API{Addr: addr}.Probe(ctx)
	return result
}

// isTimeoutOrUnreachable reports whether a connection attempt was neither accepted nor refused.
func isTimeoutOrUnreachable(result outage.Result) bool {
	return result == outage.Timeout || result == outage.Unreachable
}

// isServing reports whether etcd lists the node's kube-apiserver as a serving endpoint. The list is needed
// because, up to Talos 1.13, a kube-apiserver rejects anonymous readiness probes. isServing also returns true
// if the result is unknown: the list is empty, or it has an address that belongs to no node because etcd and
// Kubernetes use different networks.
func (a *Agent) isServing(n *node) bool {
	var known []netip.Addr
	for _, other := range a.nodes {
		known = append(known, other.member.Addrs...)
	}
	return len(a.servers.Serving) == 0 || slices.ContainsFunc(a.servers.Serving, func(addr netip.Addr) bool {
		return slices.Contains(n.member.Addrs, addr) || !slices.Contains(known, addr)
	})
}
