package agent

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/failover"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/probe"
)

const (
	// connectTimeout is shorter than one second, after which the kernel would retransmit the SYN.
	connectTimeout = 900 * time.Millisecond
	// rejoinTimeout is how long a reconnected node may take to detect that it has lost a VIP.
	rejoinTimeout = 15 * time.Second
	// minPendingProbes is how many probes a host must miss before it can count as down. Time alone is no evidence, because
	// the agent itself may have been paused before it could process a response.
	minPendingProbes = 4
)

// host holds the TCP probe state of a node or a VIP. All times are probe start times.
type host struct {
	addr netip.AddrPort
	// lastProbe is the latest probe, lastSuccess is the latest successful probe, and pendingSince is the
	// first probe after that success.
	lastProbe, lastSuccess, pendingSince time.Duration
	pendingProbes                        int           // the number of probes since pendingSince
	reconnectedAt                        time.Duration // when the host last responded again after being down
	// lastAccepted is the latest probe that the host accepted. refusedSince and lastRefused are the first and
	// the last probe of the latest series of refusals. Each is 0 if there has been no such probe.
	lastAccepted, refusedSince, lastRefused time.Duration
}

func newHost(addr netip.Addr, port uint16, now time.Duration) host {
	return host{addr: netip.AddrPortFrom(addr, port), lastProbe: now, lastSuccess: now}
}

// isUnresponsive reports whether a probe since the last success has failed or is still pending.
func (h *host) isUnresponsive() bool { return h.pendingSince > h.lastSuccess }

// isInLongOutage reports whether the host has been unresponsive for more than longOutage.
func (h *host) isInLongOutage(now time.Duration) bool {
	return h.isUnresponsive() && now-h.pendingSince > longOutage
}

// isProbeDue reports whether the next probe is due.
func (h *host) isProbeDue(now, interval time.Duration) bool {
	if h.isInLongOutage(now) {
		interval = max(interval, slowInterval)
	}
	return now-h.lastProbe >= interval
}

// probeHosts sends the TCP probes that are due. It always probes the VIPs. Because etcd logs every
// connection, it probes a node only while a VIP or a node is unresponsive, or while the local etcd member
// is unavailable.
func (a *Agent) probeHosts(ctx context.Context, now time.Duration) {
	a.unresponsiveSince = 0
	for _, v := range a.vips {
		if v.isUnresponsive() {
			a.unresponsiveSince = max(a.unresponsiveSince, v.pendingSince)
		}
	}
	interval := standbyInterval
	if a.isLeader() || a.hasRecentOutageOrMove(now) { // probe on every iteration of Run
		interval = 0
	}
	for _, v := range a.vips {
		a.reportMove(v)
		if v.isProbeDue(now, interval) {
			a.startProbe(ctx, &v.host)
		}
	}
	if a.unresponsiveSince > 0 && now-a.unresponsiveSince > longOutage {
		interval = max(interval, slowInterval)
	}
	isPeerSuspect := a.probePeerEndpoints(ctx, now)
	if isPeerSuspect {
		interval = 0
	}
	probesAllNodes := a.unresponsiveSince > 0 || !a.hasEtcd || isPeerSuspect
	isIsolated := len(a.nodes) > 1
	for id, n := range a.nodes {
		if id == a.leadership.Member {
			n.lastSuccess = now
			continue
		}
		isIsolated = isIsolated && n.isUnresponsive() // before the next probe, which starts out pending
		if (probesAllNodes || n.isUnresponsive()) && n.isProbeDue(now, interval) {
			a.startProbe(ctx, &n.host)
		}
	}
	a.recordPartition(isIsolated)
	a.resetAfterPartition(now, isIsolated)
}

// isWaitingForFormerOwner reports whether a node that lost a VIP while it was down has just reconnected and has not
// yet rejoined the election. Until the node detects the loss, it may announce the address.
func (a *Agent) isWaitingForFormerOwner(now time.Duration) bool {
	own := a.nodes[a.leadership.Member]
	return slices.ContainsFunc(a.listVIPs(), func(v *vip) bool {
		last, isMine := a.nodeByName(v.previous.Hostname), own != nil && v.isOwnedBy(own.observed.Name)
		return (a.isLeader() || isMine) && last != nil && v.rejoinedAt == 0 && last.reconnectedAt > v.wonAt && now-last.reconnectedAt < rejoinTimeout
	})
}

// startProbe sends a TCP probe to a host in the background.
func (a *Agent) startProbe(ctx context.Context, h *host) {
	began, at := a.clock.Now(), h.addr
	if h.lastProbe = began; !h.isUnresponsive() {
		h.pendingSince, h.pendingProbes = began, 0
	}
	h.pendingProbes++
	go func() {
		ctx, cancel := context.WithTimeout(ctx, connectTimeout)
		defer cancel()
		result, _ := probe.TCP{Addr: at}.Probe(ctx)
		a.mu.Lock()
		defer a.mu.Unlock()
		h.recordProbe(began, result)
	}()
}

// recordProbe records the result of a TCP probe.
func (h *host) recordProbe(began time.Duration, result outage.Result) {
	switch result {
	case outage.OK:
		h.lastAccepted = max(h.lastAccepted, began)
	case outage.Refused:
		if h.lastRefused <= h.lastAccepted {
			h.refusedSince = began
		}
		h.lastRefused = max(h.lastRefused, began)
	case outage.Reset, "": // "" is a local error, which proves nothing about the host
	default:
		return
	}
	if h.isUnresponsive() && began-h.pendingSince >= failureThreshold {
		h.reconnectedAt = began
	}
	h.lastSuccess = max(h.lastSuccess, began)
}

// refusedAt returns when the host last refused a connection, or 0 if the host has accepted a connection since.
func (h *host) refusedAt() time.Duration {
	if h.lastRefused <= h.lastAccepted {
		return 0
	}
	return h.lastRefused
}

// hasStoppedAccepting reports whether the host used to accept connections and now refuses them. A host that has
// never accepted a connection may be listening on another port.
func (h *host) hasStoppedAccepting() bool { return h.lastAccepted > 0 && h.refusedAt() > 0 }

// listening summarizes the probes that the host accepted or refused.
func (h *host) listening() failover.ProbeHistory {
	p := failover.ProbeHistory{LastSuccess: h.lastAccepted, LastFailure: h.lastRefused}
	if h.refusedAt() > 0 {
		p.FailingSince = h.refusedSince
	}
	return p
}

// probeHistory summarizes the probes to a host. A failure counts only up to the last response from another
// node, so that a slow or partitioned agent does not consider the other hosts down.
func (a *Agent) probeHistory(h *host) failover.ProbeHistory {
	var lastPeerResponse time.Duration
	for id, n := range a.nodes {
		v := a.vips[h.addr.Addr()]
		if &n.host != h && id != a.leadership.Member && (v == nil || !v.isOwnedBy(n.observed.Name)) {
			lastPeerResponse = max(lastPeerResponse, n.lastSuccess)
		}
	}
	p := failover.ProbeHistory{LastSuccess: h.lastSuccess}
	if h.isUnresponsive() && h.pendingSince < lastPeerResponse {
		p.FailingSince, p.LastFailure = h.pendingSince, h.pendingSince
		if h.pendingProbes >= minPendingProbes {
			p.LastFailure = lastPeerResponse
		}
	}
	return p
}

func (a *Agent) listVIPs() []*vip { return slices.Collect(maps.Values(a.vips)) }

// localStatus returns the status of the node on which the agent runs.
func localStatus(vip netip.Addr, now time.Duration) failover.NodeStatus {
	r := failover.NodeStatus{At: now, HasVIP: hasAddress(vip)}
	if text, err := os.ReadFile("/proc/uptime"); err == nil {
		first, _, _ := strings.Cut(string(text), " ")
		seconds, _ := strconv.ParseFloat(first, 64)
		r.Uptime = time.Duration(seconds * float64(time.Second))
		r.Booted = time.Now().Add(-r.Uptime)
	}
	return r
}

// hasAddress reports whether addr is assigned to this node. It returns true if the addresses cannot be
// listed.
func hasAddress(addr netip.Addr) bool {
	all, err := net.InterfaceAddrs()
	return err != nil || slices.ContainsFunc(all, func(a net.Addr) bool {
		p, _ := netip.ParsePrefix(a.String()) // a parse error yields the zero prefix, which matches no address
		return p.Addr() == addr
	})
}
