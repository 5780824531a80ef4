package watch

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/outage"
)

// outageDetector opens a suspected outage when a probe fails, and confirms or dismisses it. The failed probes of a
// dismissed outage count as losses.
type outageDetector struct {
	*trackerState

	// notRevoked returns why fast failover has not moved a VIP. It is nil if fast failover is disabled.
	notRevoked func(netip.Addr) string

	planner   *probePlanner
	explainer *explainer
}

// suspectedOutage tracks a possible outage from the first failed probe or ownership change until it is confirmed or
// dismissed.
type suspectedOutage struct {
	id    string // the ID of the resulting events
	since time.Duration
	// noticed is when this monitor detected the outage. If a previous monitor detected the outage first,
	// noticed is later than the since field.
	noticed time.Duration
	owner   string // the VIP owner at the start of the outage
	// before holds the last known state of each node at the start of the outage.
	before   map[string]*cluster.Node
	changes  []monitor.OwnershipChange
	findings []finding
	// reachedByPeers is true if other nodes reached the owner while this machine did not.
	reachedByPeers bool
	polled         bool // a poll has been requested since the outage was confirmed
	down           bool // the VIP is recorded as down
	// isConfirmed is true if the probes prove that the VIP is down. downSince can precede the start of this monitor.
	isConfirmed bool
	downSince   time.Duration
	// isResponding is true if the latest probes succeeded, but the VIP is not yet confirmed as recovered.
	isResponding bool
	// notRevoked is why fast failover has not moved the VIP.
	notRevoked string
	// compactAt is the number of samples at which most failed samples are dropped.
	compactAt int
	// counted is true while the outage is included in suspectCount.
	counted bool

	interval time.Duration // interval of the additional probes, or 0 for none
}

const (
	// downAfter is how long a VIP must be down before that is recorded.
	downAfter = 5 * time.Second
	// unownedAfter is how long an unprobed VIP must have no owner to count as down. A lease may have to expire first.
	unownedAfter = 90 * time.Second
	// maxSuspects limits the number of suspected outages within suspectWindow that get node probes. A higher
	// number indicates a problem with this machine or its network, which more probes would only make worse.
	maxSuspects   = 40
	suspectWindow = time.Minute
	// fastProbeDuration exceeds the duration of a failover that must wait for two leases to expire.
	fastProbeDuration = 3 * time.Minute
	// minGap is the shortest stall of the monitor, or loss of connectivity to all nodes, that is recorded.
	minGap = 2 * time.Second
)

// handleSample processes a probe result. A failure opens a suspected outage.
func (od *outageDetector) handleSample(p probeResult) {
	if !p.vip.IsValid() {
		od.planner.path.addProbeResult(p)
		return
	}
	v := od.vips[p.vip]
	if v == nil || v.untestable != "" { // a probe that was in flight can finish after probing has stopped
		return
	}
	if isOverdue(p.sample) {
		od.recordStall(v, p.sample)
	}
	v.samples = append(v.samples, p.sample)
	if by := p.sample.By; by != "" && by != v.lastCert && !od.isNodeCert(by) { // a node that has just booted, or a foreign host
		v.lastCert = by
		od.pollNow()
	}
	hasFailed := !p.sample.Suspect && p.sample.Result != outage.OK
	switch {
	case v.suspect != nil:
		if len(v.samples) > v.suspect.compactAt {
			v.samples = od.evidence(v).Compact()
			v.suspect.compactAt = 2*len(v.samples) + minCompactSamples
		}
	case hasFailed:
		od.openSuspectedOutage(v, p.sample.Sent)
	default:
		isRecent := func(s outage.Sample) bool { return p.sample.Sent-s.Sent < idleRetention }
		v.samples = slices.Delete(v.samples, 0, max(0, slices.IndexFunc(v.samples, isRecent)))
		if v.losses != nil {
			v.losses.total++
		}
	}
}

// isOverdue reports whether a sample stands for a probe that this machine could not send.
func isOverdue(p outage.Sample) bool { return p.Suspect && p.Result == "" }

// recordStall records the time in which the monitor could not send probes, so that it does not count as available. An
// outage that is in progress already covers that time.
func (od *outageDetector) recordStall(v *watchedVIP, overdue outage.Sample) {
	stalled := overdue.Done - overdue.Sent
	isInOutage := v.suspect != nil && (v.suspect.isConfirmed || v.suspect.down)
	if stalled < minGap || overdue.Sent < v.stalledUntil || isInOutage {
		return
	}
	v.stalledUntil = overdue.Done
	od.record(monitor.Event{
		ID: ulid.Make().String(), Type: monitor.Gap, VIP: v.addr.String(), StartedAt: new(od.toWallTime(overdue.Sent)),
		Seconds: new(stalled.Seconds()), Reason: "the monitor was paused, or this machine was overloaded",
	})
}

// openSuspectedOutage opens a suspected outage, which speeds up the probes of the VIP and starts probes of the nodes.
func (od *outageDetector) openSuspectedOutage(v *watchedVIP, since time.Duration) {
	od.suspectCount.Add(1)
	v.suspect = &suspectedOutage{
		id:        ulid.Make().String(),
		since:     since,
		noticed:   since,
		owner:     v.owner,
		before:    maps.Clone(od.lastReachable),
		compactAt: minCompactSamples,
		counted:   true,
	}
	od.planner.updateConnectivityTracking()
	od.adjustProbeRate(v)
}

func (od *outageDetector) closeSuspectedOutage(v *watchedVIP) {
	od.decrementSuspectedOutageCount(v.suspect)
	v.suspect = nil
}

func (od *outageDetector) decrementSuspectedOutageCount(d *suspectedOutage) {
	if d.counted {
		od.suspectCount.Add(-1)
		d.counted = false
	}
}

// adjustProbeRate sets the interval of the additional probes. They are fast while that improves the downtime measurement,
// and stop while no node is reachable.
func (od *outageDetector) adjustProbeRate(v *watchedVIP) {
	switch lasted := od.now - v.suspect.since; {
	case od.planner.path == nil || od.planner.isDisconnected():
		v.suspect.interval = 0
	case lasted > fastProbeDuration, lasted > inconclusiveAfter && !v.suspect.down:
		v.suspect.interval = monitor.SlowInterval
	default:
		v.suspect.interval = monitor.FastInterval
	}
}

// evaluateSuspectedOutage closes a suspected outage once the VIP has recovered, and records the result.
func (od *outageDetector) evaluateSuspectedOutage(v *watchedVIP) {
	if v.suspect == nil {
		return
	}
	if od.now-v.suspect.since > suspectWindow {
		od.decrementSuspectedOutageCount(v.suspect)
	}
	if !od.hasRecovered(v) && !od.isInconclusive(v) && len(v.samples) < maxSamples {
		if od.notRevoked != nil {
			v.suspect.notRevoked = cmp.Or(od.notRevoked(v.addr), v.suspect.notRevoked)
		}
		od.recordDownIfConfirmed(v)
		v.suspect.isResponding = v.suspect.down && v.isProbed && od.evidence(v).HasRecovered(v.suspect.since, 0, od.now)
		od.adjustProbeRate(v)
		return
	}
	d, e := v.suspect, od.evidence(v)
	od.closeSuspectedOutage(v)
	v.samples = e.LastSamples(samplesAfterOutage)
	outages := slices.DeleteFunc(e.Outages(), func(g monitor.Downtime) bool { return g.Open }) // open outages carry over to the next suspected outage
	var whole *clusterOutage
	for _, downtime := range outages {
		x := od.explainer.addOutage(v, d, downtime)
		// The VIP still responded before the suspected outage.
		x.disconnected = min(e.DisconnectedTimeBeforeOutage(downtime), downtime.Start-d.since+monitor.Interval)
		if whole == nil { // only one event accounts for the period
			whole = measureClusterOutage(e, d.since, downtime)
			x.clusterOutage = whole
		}
		od.record(x.Event)
		d.id, d.owner = ulid.Make().String(), x.NewOwner // for the next outage
	}
	if len(outages) > 0 {
		od.pollNow()
		return
	}
	od.addConnectivityGap(v, d, e)
	od.countLostProbes(v, d, e)
}

// isInconclusive reports whether a suspected outage has lasted a while with failed probes but no confirmed outage.
func (od *outageDetector) isInconclusive(v *watchedVIP) bool {
	if od.now-v.suspect.since < inconclusiveAfter || len(v.suspect.changes) > 0 || !v.isProbed {
		return false
	}
	e := od.evidence(v)
	return len(e.Disconnected) == 0 && len(e.Outages()) == 0
}

// hasRecovered reports whether the VIP has been responding for long enough.
func (od *outageDetector) hasRecovered(v *watchedVIP) bool {
	now, after := od.now, v.suspect.since
	if n := len(v.suspect.changes); n > 0 {
		after = max(after, v.suspect.changes[n-1].At)
	}
	if od.planner.isDisconnected() {
		return false
	}
	e := od.evidence(v)
	for _, b := range e.Disconnected { // only responses after connectivity returned count
		if b.To-b.From >= minGap { // ignore the frequent short pauses of a busy machine
			after = max(after, b.To)
		}
	}
	steady := monitor.Settle + monitor.Timeout // probes that are still in flight may yet fail
	if now-after < steady {
		return false
	}
	if !v.isProbed {
		return v.owner != ""
	}
	return e.HasRecovered(after, steady, now)
}

func (od *outageDetector) evidence(v *watchedVIP) monitor.Evidence {
	e := monitor.Evidence{Samples: v.samples, Changes: v.suspect.changes, ForeignCerts: od.foreignCerts}
	if od.planner.path != nil {
		e.Disconnected = od.planner.path.Disconnections(od.now)
	}
	return e
}

// recordDownIfConfirmed records that a VIP is down, once it has been down for long enough.
func (od *outageDetector) recordDownIfConfirmed(v *watchedVIP) {
	if v.suspect.down {
		return
	}
	now, since := od.now, v.suspect.since
	e := monitor.Event{ID: v.suspect.id, Type: monitor.Down, VIP: v.addr.String(), OldOwner: v.suspect.owner}
	downtime, confirmed := od.confirmOutage(v)
	hasNoOwner := !v.isProbed && v.owner == "" && now-since > unownedAfter
	allNodesUnreachable := od.planner.isDisconnected() && now-v.suspect.noticed > downAfter && !v.respondedSince(now-downAfter)
	isConfirmed := confirmed && now-max(downtime.Start, v.suspect.noticed) >= downAfter
	switch {
	case hasNoOwner:
		e.Reason = "no node reports owning the VIP"
	case allNodesUnreachable:
		e.Reason = monitor.AllNodesUnreachable
		if why := od.untestable(v.addr); why != "" { // this machine has lost its network
			e.Type, e.Reason = monitor.Gap, why
		}
	case !isConfirmed:
		return
	default:
		since = downtime.Start
		e.Cause, e.Reason = od.explainer.explainOngoingOutage(v, downtime)
	}
	v.suspect.down, e.StartedAt, e.NotRevoked = true, new(od.toWallTime(since)), v.suspect.notRevoked
	od.record(e)
	od.pollNow()
}

// respondedSince reports whether a probe of the VIP has succeeded after the given time.
func (v *watchedVIP) respondedSince(then time.Duration) bool {
	return slices.ContainsFunc(v.samples, func(s outage.Sample) bool { return s.Result == outage.OK && s.Done > then })
}

// confirmOutage returns the current outage and whether it is confirmed. The first confirmation triggers a poll.
func (od *outageDetector) confirmOutage(v *watchedVIP) (downtime monitor.Downtime, confirmed bool) {
	downtime, confirmed = od.evidence(v).OngoingOutage()
	v.suspect.isConfirmed, v.suspect.downSince = confirmed, downtime.Start
	if confirmed && !v.suspect.polled { // the cause may be visible only during the outage
		v.suspect.polled = true
		od.pollNow()
	}
	return downtime, confirmed
}

// addConnectivityGap queues a period in which no node was reachable either. It counts as an outage only if the owner
// turns out to have rebooted.
func (od *outageDetector) addConnectivityGap(v *watchedVIP, d *suspectedOutage, e monitor.Evidence) {
	var disconnected time.Duration
	for _, b := range e.Disconnected {
		disconnected += b.To - max(b.From, d.since)
	}
	if disconnected < minGap && !d.down {
		return
	}
	since, until := d.since, od.now-monitor.Settle-monitor.Timeout // until the VIP responded again
	if n := len(e.Disconnected); n > 0 {
		since, until = max(since, e.Disconnected[0].From), e.Disconnected[n-1].To
	}
	lasted := until - since
	x := od.explainer.addOutage(v, d, monitor.Downtime{Start: since, End: until, Value: lasted, Upper: lasted + monitor.Interval})
	x.onlyIfRebooted, x.clusterOutage = true, measureClusterOutage(e, d.since, x.downtime)
	x.gap = &monitor.Event{
		ID:        d.id,
		Type:      monitor.Gap,
		VIP:       x.VIP,
		StartedAt: x.StartedAt,
		Seconds:   x.Seconds,
		Reason:    "all nodes were unreachable from this machine (the VIP is reachable again)",
	}
	od.pollNow()
}
