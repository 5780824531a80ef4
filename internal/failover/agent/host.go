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
	connectLimit = 900 * time.Millisecond
	// rejoinTimeout is how long a reconnected node may take to detect that it has lost a VIP.
	returnsWithin = 15 * time.Second
)

// host holds the TCP probe state of a node or a VIP. All times are probe start times.
type host struct {
	at netip.AddrPort
	// lastProbe is the latest probe, lastSuccess is the latest successful probe, and pendingSince is the
	// first probe after that success.
	tried, answered, since time.Duration
	backAt                 time.Duration // when the host last responded again after being down
}

func newHost(addr netip.Addr, port uint16, now time.Duration) host {
	return host{at: netip.AddrPortFrom(addr, port), tried: now, answered: now}
}

// isUnresponsive reports whether a probe since the last success has failed or is still pending.
func (h *host) isSilent() bool { return h.since > h.answered }

// isInLongOutage reports whether the host has been unresponsive for more than longOutage.
func (h *host) isLost(now time.Duration) bool { return h.isSilent() && now-h.since > longOutage }

// isDue reports whether the next probe is due.
func (h *host) isDue(now, every time.Duration) bool {
	if h.isLost(now) {
		every = max(every, patientEvery)
	}
	return now-h.tried >= every
}

// probeHosts sends the TCP probes that are due. It always probes the VIPs. Because etcd logs every
// connection, it probes a node only while a VIP or that node is unresponsive, or while the local etcd member
// is unavailable.
func (a *Agent) connect(ctx context.Context, now time.Duration) {
	a.silentSince = 0
	for _, v := range a.vips {
		if v.isSilent() {
			a.silentSince = max(a.silentSince, v.since)
		}
	}
	every := othersEvery
	if a.leads() || a.isUrgent(now) { // probe on every iteration of Run
		every = 0
	}
	for _, v := range a.vips {
		a.reportMove(v)
		if v.isDue(now, every) {
			a.try(ctx, &v.host)
		}
	}
	if a.silentSince > 0 && now-a.silentSince > longOutage {
		every = max(every, patientEvery)
	}
	isAlone := len(a.nodes) > 1
	for id, n := range a.nodes {
		switch {
		case id == a.leadership.Member:
			n.answered = now
			continue
		case (a.silentSince > 0 || !a.hasEtcd || n.isSilent()) && n.isDue(now, every):
			a.try(ctx, &n.host)
		}
		isAlone = isAlone && n.isSilent()
	}
	a.reconnect(now, isAlone)
}

// awaitsFormerOwner reports whether a node that lost a VIP while it was down has just reconnected and has not
// yet rejoined the election. Until the node detects the loss, it may announce the address.
func (a *Agent) awaitsOwner(now time.Duration) bool {
	own := a.nodes[a.leadership.Member]
	return slices.ContainsFunc(a.all(), func(v *vip) bool {
		last, isMine := a.named(v.last.Hostname), own != nil && v.isOn(own.seen.Name)
		return (a.leads() || isMine) && last != nil && v.joinedAt == 0 && last.backAt > v.wonAt && now-last.backAt < returnsWithin
	})
}

// startProbe sends a TCP probe to a host in the background.
func (a *Agent) try(ctx context.Context, h *host) {
	began, at := a.clock.Now(), h.at
	if h.tried = began; !h.isSilent() {
		h.since = began
	}
	go func() {
		ctx, cancel := context.WithTimeout(ctx, connectLimit)
		defer cancel()
		switch result, _ := (probe.TCP{Addr: at}).Probe(ctx); result {
		case outage.OK, outage.Refused, outage.Reset, "": // "" is a local error, which proves nothing about the host
			a.mu.Lock()
			defer a.mu.Unlock()
			if h.isSilent() && began-h.since >= goneAfter {
				h.backAt = began
			}
			h.answered = max(h.answered, began)
		}
	}()
}

// probeHistory summarizes the probes to a host. A failure counts only up to the last response from another
// node, so that a slow or partitioned agent does not consider the other hosts down.
func (a *Agent) pulse(h *host) failover.Pulse {
	var witnessed time.Duration
	for id, n := range a.nodes {
		v := a.vips[h.at.Addr()]
		if &n.host != h && id != a.leadership.Member && (v == nil || !v.isOn(n.seen.Name)) {
			witnessed = max(witnessed, n.answered)
		}
	}
	p := failover.Pulse{Answered: h.answered}
	if h.isSilent() && h.since < witnessed {
		p.Since, p.Failed = h.since, witnessed
	}
	return p
}

func (a *Agent) all() []*vip { return slices.Collect(maps.Values(a.vips)) }

// localStatus returns the status of the node on which the agent runs.
func sayOwn(vip netip.Addr, now time.Duration) failover.Report {
	r := failover.Report{At: now, HasVIP: hasAddress(vip)}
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
