package watch

import (
	"cmp"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/vipctl/vipctl/internal/failover/watchdog"
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/internal/util/neterror"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/kube"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/vip"
)

// vipRegistry starts and stops tracking VIPs as polls find them.
type vipRegistry struct {
	*trackerState

	// unfinished are the outages that were in progress when the previous monitor stopped. Each is resumed when its VIP is found.
	unfinished []monitor.Event

	planner  *probePlanner
	detector *outageDetector
}

// watchedVIP is the observed state of a VIP.
type watchedVIP struct {
	addr netip.Addr
	at   netip.AddrPort // the probe target, if isProbed is true
	// isProbed is false if the VIP is untestable or the cluster is behind a proxy. Behind a proxy, the
	// address may belong to another network.
	isProbed bool
	// untestable is why this machine cannot test whether other hosts reach the VIP, or "" if it can. gap is
	// the event that records the untestable period.
	untestable string
	gap        monitor.Event
	// noPath is why this machine has no path to the VIP, or "". hasResponded is true once a poll has reached the VIP.
	noPath       string
	hasResponded bool
	// owner is the node that reports owning the VIP, or "". holders maps the address of each node that
	// reports the VIP to the time of its first report.
	owner   string
	holders map[netip.Addr]time.Duration
	// lostSuccessor is the acquisition by a node that became unreachable while the owner still appeared to have the
	// VIP, or nil. The acquisition was a move if the owner turns out to have failed first.
	lostSuccessor *monitor.OwnershipChange
	// samples holds the recent probe results, including all results since a suspected outage began.
	samples []outage.Sample
	// stalledUntil is the end of the last recorded stall of the monitor.
	stalledUntil time.Duration
	// suspect is nil while the VIP is healthy.
	suspect *suspectedOutage
	// losses counts the recent connection failures outside of outages. It is nil if there are none.
	losses *losses
	lost   int // the total since monitoring began
	// revoked holds the last ten lease revocations and kubelet restarts that fast failover performed.
	revoked []watchdog.Action
	// lastCert is the certificate of the host that responded last.
	lastCert string
	// found is the last poll's finding about the VIP. foreign is the last finding of a foreign host that
	// claims the VIP.
	found, foreign finding
	// polledVerdict is the ownership according to the last poll.
	polledVerdict vip.Ownership
	splitBrain    splitBrain
}

const (
	// idleRetention is how long samples are kept while a VIP is healthy. It covers two readiness requests
	// even at an interval of 10s, because the last successful request bounds the start of an API hang.
	// samplesAfterOutage is how many samples are kept after an outage.
	idleRetention      = 30 * time.Second
	samplesAfterOutage = 30
	// minCompactSamples is the number of samples above which a suspected outage is compacted. At maxSamples
	// the suspected outage is closed, because a VIP that fails every other probe could stay suspected
	// forever.
	minCompactSamples = 1000
	maxSamples        = 10_000
)

// isOwnedBy reports whether a node's last report includes the VIP.
func (v *watchedVIP) isOwnedBy(n *watchedNode) bool {
	_, holds := v.holders[n.addr]
	return holds
}

// syncVIPs replaces the tracked VIPs with those of the last poll.
func (vr *vipRegistry) syncVIPs() {
	configured := map[netip.Addr]bool{}
	for _, seen := range vr.lastPoll.VIPs {
		v := vr.vips[seen.Addr]
		if v == nil && seen.Owner == "" && isAwaitingBootstrap(vr.lastPoll.Snapshot.Nodes) { // there is no VIP yet
			vr.pollWithin(repollInterval)
			continue
		}
		configured[seen.Addr] = true
		isForwarded, isNew := vr.lastPoll.Snapshot.Forwarded, v == nil
		if isNew {
			v = vr.newVIP(seen)
			vr.vips[v.addr] = v
		}
		v.polledVerdict = seen.Verdict
		v.updatePath(seen, analysis.APIAt(vr.lastPoll.Snapshot, v.addr))
		if !isForwarded {
			vr.setUntestable(v, cmp.Or(vr.untestable(v.addr), v.noPath))
		}
		v.at = netip.AddrPortFrom(seen.Addr, cluster.APIServerPort(vr.lastPoll.Snapshot.Nodes, seen.Addr))
		v.isProbed = !isForwarded && v.untestable == ""
		if isNew {
			vr.record(monitor.Event{Type: monitor.Watching, VIP: v.addr.String(), NewOwner: seen.Owner, Unprobed: isForwarded})
			vr.resumeUnfinishedOutage(v)
		}
	}
	if slices.ContainsFunc(vr.lastPoll.Snapshot.Nodes, isUnreachable) { // an unreachable node may have the missing VIPs configured
		return
	}
	for addr, v := range vr.vips {
		if !configured[addr] {
			vr.removeVIP(v)
		}
	}
	for _, unfinished := range vr.unfinished {
		vr.record(unfinished)
	}
	vr.unfinished = nil
}

// newVIP returns the state of a VIP that the last poll has found. Of several owners it follows the one that has had the address
// longest, as a monitor would that had been running.
func (vr *vipRegistry) newVIP(seen checks.VIP) *watchedVIP {
	v := &watchedVIP{addr: seen.Addr, owner: seen.Owner, holders: map[netip.Addr]time.Duration{}, splitBrain: splitBrain{confirmedAt: vr.now}}
	var holders []cluster.Node
	for _, n := range vr.lastPoll.Snapshot.Nodes {
		if _, holds := n.Holds(v.addr); holds {
			v.holders[n.Addr], holders = vr.now, append(holders, n)
		}
	}
	if len(holders) > 1 {
		v.owner = slices.MinFunc(holders, func(a, b cluster.Node) int { return acquiredAt(&a, v.addr).Compare(acquiredAt(&b, v.addr)) }).Name
	}
	return v
}

// updatePath records that a VIP is on a network that this machine does not reach. A VIP that has ever responded has an
// outage instead.
func (v *watchedVIP) updatePath(seen checks.VIP, api analysis.API) {
	if seen.Reachable != nil && *seen.Reachable {
		v.hasResponded, v.noPath = true, ""
	}
	if !v.hasResponded && api.Cause == analysis.APIOtherNetwork {
		v.noPath = api.Reason
	}
}

// isAwaitingBootstrap reports whether etcd still waits to be bootstrapped on every node, so that there is no VIP yet.
func isAwaitingBootstrap(nodes []cluster.Node) bool {
	return len(nodes) > 0 && !slices.ContainsFunc(nodes, func(n cluster.Node) bool {
		waits := slices.ContainsFunc(n.Services.Value, func(s cluster.Service) bool { return s.ID == "etcd" && s.State == cluster.ServicePreparing })
		if membership, isKnown := n.EtcdMembership.Get(); isKnown {
			waits = membership.LacksData()
		}
		return !waits || len(n.Members.Value) > 0
	})
}

// whyUntestable returns why this machine cannot test whether other hosts reach an address, or "" if it can.
// It sends no packets.
func whyUntestable(addr netip.Addr) string {
	conn, err := net.Dial("udp", netip.AddrPortFrom(addr, kube.TalosPort).String())
	if neterror.Is(err, syscall.ENETUNREACH) {
		return "this machine has no route to the VIP"
	}
	if err != nil {
		return ""
	}
	defer func() { _ = conn.Close() }()
	if local, ok := conn.LocalAddr().(*net.UDPAddr); ok && local.AddrPort().Addr().Unmap() == addr {
		return "this machine owns the VIP, so probes do not test the network"
	}
	return ""
}

// setUntestable records the start or the end of a period in which this machine cannot test a VIP.
func (vr *vipRegistry) setUntestable(v *watchedVIP, why string) {
	if why == v.untestable {
		return
	}
	if v.untestable != "" {
		v.gap.Seconds = new(vr.wall.Sub(*v.gap.StartedAt).Seconds())
		vr.record(v.gap)
	}
	v.untestable = why
	if why == "" {
		return
	}
	id, since := ulid.Make().String(), vr.now
	if v.suspect != nil {
		id, since = v.suspect.id, v.suspect.since
		vr.detector.closeSuspectedOutage(v)
	}
	v.samples = nil // the failures belong to the gap, and must not confirm a later outage
	v.gap = monitor.Event{ID: id, Type: monitor.Gap, VIP: v.addr.String(), StartedAt: new(vr.toWallTime(since)), Reason: why}
	vr.record(v.gap)
}

// removeVIP stops tracking a VIP that is no longer configured on any node.
func (vr *vipRegistry) removeVIP(v *watchedVIP) {
	if d := v.suspect; d != nil {
		vr.detector.closeSuspectedOutage(v)
		if d.down {
			lasted := (vr.now - d.since).Seconds()
			vr.record(monitor.Event{
				ID: d.id, Type: monitor.Outage, VIP: v.addr.String(), StartedAt: new(vr.toWallTime(d.since)), Seconds: &lasted, LowerSeconds: &lasted,
				OldOwner: d.owner, Cause: monitor.Released, Reason: "the VIP is no longer configured on any node",
			})
		}
	}
	vr.endSplitBrain(v)
	delete(vr.vips, v.addr)
}
