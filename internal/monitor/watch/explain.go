package watch

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/vipctl/vipctl/internal/failover"
	"github.com/vipctl/vipctl/internal/failover/agentlog"
	"github.com/vipctl/vipctl/internal/failover/watchdog"
	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/vip"
)

// explainer determines the causes of outages from polls and logs.
type explainer struct {
	*trackerState

	// unexplained are the outages whose cause may still become known.
	unexplained []*explanation

	planner *probePlanner
}

// explanation is a finished outage whose cause is being determined.
type explanation struct {
	monitor.Event
	addr     netip.Addr // the VIP
	downtime monitor.Downtime
	// before is the last known state of the previous owner before the outage, or nil.
	before *cluster.Node
	// observed holds the observations of the previous owner during the outage.
	observed monitor.Owner
	// disconnected is how long no node was reachable just before the outage. The VIP may have been down then, too.
	disconnected time.Duration
	// onlyIfRebooted is true if the period counts as an outage only if the previous owner turns out to have
	// rebooted.
	onlyIfRebooted bool
	// gap is recorded instead of such an outage, unless the next poll shows the reboot.
	gap *monitor.Event
	// clusterOutage replaces the downtime if the next poll shows that all nodes were down. It may be nil.
	clusterOutage *clusterOutage
	// created, began and ended include monotonic clock readings, so that clock adjustments do not affect
	// comparisons.
	created, began, ended time.Time
	reported              bool
	// wasOwnerQueried is true once a poll has reached the previous owner after the outage.
	wasOwnerQueried bool
	// observedReason describes the cause without the help of logs.
	observedReason string
	// settled is when the cause became final, or zero. The reason can still change.
	settled time.Time
}

// addOutage creates the event for an outage, and queues the event until its cause is known.
func (ex *explainer) addOutage(v *watchedVIP, d *suspectedOutage, downtime monitor.Downtime) *explanation {
	owner := d.owner
	x := &explanation{addr: v.addr, downtime: downtime, before: d.before[owner], observed: ex.ownerStateDuringOutage(d, downtime), created: ex.wall}
	x.began, x.ended = ex.wall.Add(downtime.Start-ex.now), ex.wall.Add(downtime.End-ex.now)
	x.Event = monitor.Event{
		ID: d.id, Type: monitor.Outage, VIP: v.addr.String(), OldOwner: owner, NewOwner: cmp.Or(downtime.To, owner, v.owner),
	}
	ex.setDowntime(x, downtime.Window)
	for _, r := range v.revoked {
		at := ex.toProbeTime(r.At)
		if at < downtime.Start-revocationMargin || at > downtime.End+revocationMargin {
			continue
		}
		x.RevokedAfterSeconds = new(max(0, at-downtime.Start).Seconds())
		x.applyRevocation(r, at)
	}
	if x.RevokedAfterSeconds == nil && d.down {
		x.NotRevoked = d.notRevoked
	}
	ex.unexplained = append(ex.unexplained, x)
	return x
}

// applyRevocation records what fast failover found on the node whose lease it revoked. That node is not the previous owner
// if the VIP moved more than once.
func (x *explanation) applyRevocation(r watchdog.Action, at time.Duration) {
	if x.OldOwner == "" { // the owner was unreachable when this monitor started
		x.OldOwner, x.observed.Name = r.Host, r.Host
	}
	isOldOwner := r.Host == x.OldOwner || (x.before != nil && r.Host == x.before.Hostname.Value)
	switch {
	case r.Fault == failover.StaleNeighbors:
		x.observed.StaleNeighbors = r.Reason
	case isOldOwner:
		x.observed.RevokedAsNotServing, x.observed.ConfirmedDown = r.Fault == failover.NotServing, r.Fault == failover.Unreachable
	case r.Fault == failover.NotServing && at >= x.downtime.Start && r.Host != x.NewOwner: // not in an adjacent outage
		x.observed.FailedSuccessors = text.AppendUnique(x.observed.FailedSuccessors, r.Host)
	}
}

func (ex *explainer) setDowntime(x *explanation, w outage.Window) {
	x.StartedAt, x.Seconds, x.LowerSeconds = new(ex.toWallTime(w.Start)), new(w.Value.Seconds()), new(w.Lower.Seconds())
	switch {
	case w.Upper != outage.Unbounded:
		x.UpperSeconds = new(w.Upper.Seconds())
	case w.Lower > 0: // the outage began before this monitor started and may also have ended before then
		x.Seconds, x.UpperSeconds = x.LowerSeconds, nil
	}
}

func (ex *explainer) recordPendingGap(x *explanation) {
	if x.gap != nil {
		ex.record(*x.gap)
		x.gap = nil
	}
}

// recordOutageCauses records the causes of the outages that ended before the last poll began. It records an outage again
// when a later poll reveals more about the cause.
func (ex *explainer) recordOutageCauses(began time.Time) {
	ex.unexplained = slices.DeleteFunc(ex.unexplained, func(x *explanation) bool {
		if x.created.After(began) {
			return false
		}
		if ex.wereAllNodesDown(x) {
			ex.setDowntime(x, x.clusterOutage.Window)
			x.disconnected, x.observed.AllNodesDown = 0, len(ex.nodes) > 1
		}
		x.clusterOutage = nil // later boots are unrelated
		ex.applyAgentLog(x)
		if n := ex.lastPoll.Snapshot.Node(x.OldOwner); n != nil && !isUnreachable(*n) {
			x.wasOwnerQueried = true
		}
		owner := ex.previousOwnerState(x)
		if x.onlyIfRebooted && !owner.Booted {
			ex.recordPendingGap(x)
			return x.wasOwnerQueried || ex.wall.Sub(x.ended) > monitor.Silent.LearnsFor()
		}
		x.onlyIfRebooted = false
		ex.reportCause(x, owner)
		if x.settled.IsZero() && ex.wall.Sub(x.ended) > x.learnsFor(owner) {
			x.settled = ex.wall
		}
		return !x.settled.IsZero() && (x.Cause.IsCertain() || ex.wall.Sub(x.settled) > etcdLogDelay)
	})
}

// learnsFor returns how long after the outage its cause may still be revised. Only a poll that reaches the owner shows
// whether the owner rebooted while it was unreachable.
func (x *explanation) learnsFor(owner monitor.Owner) time.Duration {
	if owner.WasUnreachable && !x.wasOwnerQueried && !x.Cause.IsCertain() {
		return monitor.Silent.LearnsFor()
	}
	return x.Cause.LearnsFor()
}

// shouldRepoll reports whether polling again could reveal the cause of an outage. An unreachable owner need not be polled:
// its watch fires when it reconnects.
func (ex *explainer) shouldRepoll() bool {
	return slices.ContainsFunc(ex.unexplained, func(x *explanation) bool { return !ex.isNodeUnreachable(x.OldOwner) })
}

// applyAgentLog records whether an agent moved the VIP. If the move was so fast that no probe failed, the agent's log also
// supplies the downtime.
func (ex *explainer) applyAgentLog(x *explanation) {
	m, ok := agentlog.FindClosestMove(ex.lastPoll.moves, x.addr, x.OldOwner, x.EndedAt())
	if !ok || !x.Moved() {
		return
	}
	x.MovedByAgentAfterSeconds, x.observed.AgentReason = new(m.Gone.Seconds()), m.Reason
	if isUnmeasured := x.UpperSeconds == nil && *x.LowerSeconds == 0; isUnmeasured {
		x.StartedAt, x.Seconds = new(m.At.Add(-m.Gone)), new(m.Gone.Seconds())
		x.LowerSeconds, x.UpperSeconds = new(max(0, m.Gone-agentInterval).Seconds()), new((m.Gone + agentInterval).Seconds())
		if n := ex.nodes[x.OldOwner]; n != nil { // the probes detected the move later, when the node was already unreachable
			x.observed.Watched = n.wasWatchedAt(*x.StartedAt)
		}
	}
}

// reportCause records the cause of an outage, unless it is unchanged.
func (ex *explainer) reportCause(x *explanation, owner monitor.Owner) {
	cause, reason := monitor.DetermineCause(x.downtime, x.Moved(), owner)
	if f, found := ex.findAddressConflict(x); found && cause == monitor.NotAnnounced {
		cause, reason = f.cause, f.reason
	}
	if x.reported && (owner.Name == "" || !x.settled.IsZero()) {
		cause = x.Cause
	}
	if !x.reported || cause != x.Cause {
		x.observedReason = reason
	}
	logged := ""
	if !cause.IsCertain() && owner.StaleNeighbors == "" {
		logged = ex.lastPoll.EventAffecting(x.OldOwner, *x.StartedAt)
	}
	reason = combineReasons(cause, cmp.Or(x.observedReason, reason), logged)
	if x.reported && cause == x.Cause && (logged == "" || reason == x.Reason) {
		return
	}
	if x.reported {
		x.Type = monitor.CauseUpdate
	}
	ex.recordDisconnection(x, owner.Booted || !owner.Reachable)
	x.reported, x.Cause, x.Reason = true, cause, reason
	ex.record(x.Event)
}

// combineReasons adds a logged event to the reason of an outage. A log never replaces what was observed on the owner.
func combineReasons(cause monitor.Cause, observed, logged string) string {
	if logged == "" || cause == monitor.Unknown {
		return cmp.Or(logged, observed)
	}
	return observed + "; " + logged
}

// recordOutagesWithUnknownCause records the outages that ended before the given time with an unknown cause,
// because the cause cannot be determined now.
func (ex *explainer) recordOutagesWithUnknownCause(before time.Time, reason string) {
	for _, x := range ex.unexplained {
		switch {
		case x.reported || !x.created.Before(before):
		case x.onlyIfRebooted:
			ex.recordPendingGap(x)
		default:
			x.reported, x.Cause, x.Reason = true, monitor.Unknown, reason
			ex.recordDisconnection(x, false)
			if f, found := ex.findAddressConflict(x); found && !x.Moved() && !x.observed.ReleasedVIP {
				x.Cause, x.Reason = f.cause, f.reason
			}
			ex.record(x.Event)
		}
	}
}

// recordDisconnection accounts for the period before an outage in which no node was reachable. The period is added to the
// outage if the owner was down too, and recorded as a gap otherwise.
func (ex *explainer) recordDisconnection(x *explanation, ownerWasDown bool) {
	if x.disconnected < minGap {
		return
	}
	since, seconds := x.StartedAt.Add(-x.disconnected), x.disconnected.Seconds()
	if ownerWasDown {
		x.StartedAt, x.Seconds = &since, new(*x.Seconds+seconds)
	} else {
		ex.record(monitor.Event{
			ID:        ulid.Make().String(),
			Type:      monitor.Gap,
			VIP:       x.VIP,
			StartedAt: &since,
			Seconds:   &seconds,
			Reason:    "all nodes were unreachable from this machine",
		})
	}
	x.disconnected = 0
}

// findAddressConflict returns the finding of a foreign host that claimed the VIP around the time of the
// outage. Packets still go to that host for a while after it has left.
func (ex *explainer) findAddressConflict(x *explanation) (f finding, found bool) {
	if v := ex.vips[x.addr]; v != nil {
		f = v.foreign
	}
	return f, f.cause != "" && (x.downtime.Start-f.at).Abs() < neighborTimeout
}

// ownersOfUnexplainedOutages returns the nodes whose logs can show the cause.
func (ex *explainer) ownersOfUnexplainedOutages() (names []string) {
	for _, x := range ex.unexplained {
		names = append(names, x.OldOwner)
	}
	return names
}

// needsAgentLogs reports whether an agent's log could show how an outage ended.
func (ex *explainer) needsAgentLogs() bool {
	return slices.ContainsFunc(ex.unexplained, func(x *explanation) bool { return !x.reported && x.Moved() })
}

// explainOngoingOutage returns why a VIP is down now. Both results are empty if the cause can be determined only after the outage.
func (ex *explainer) explainOngoingOutage(v *watchedVIP, downtime monitor.Downtime) (monitor.Cause, string) {
	o := ex.ownerStateDuringOutage(v.suspect, downtime)
	switch {
	case slices.Contains(o.FailedSuccessors, v.owner):
		return monitor.NotServing, "kube-apiserver on " + v.owner + ", the new owner, is not serving requests"
	case ex.isNodeUnreachable(o.Name):
		return monitor.Silent, "the owner, " + o.Name + ", is unreachable"
	case o.Found != "" || o.NotServing:
		return monitor.DetermineCause(downtime, false, o)
	default:
		return "", ""
	}
}

// ownerStateDuringOutage returns the observations of the VIP owner during the outage.
func (ex *explainer) ownerStateDuringOutage(d *suspectedOutage, downtime monitor.Downtime) monitor.Owner {
	o := monitor.Owner{
		Name:             d.owner,
		ReleasedVIP:      downtime.From != "" && downtime.From == d.owner && !d.beganBeforeStartup(),
		Reachable:        true,
		ReachedByPeers:   d.reachedByPeers,
		NodesReachable:   downtime.Lower > 0,
		NotServing:       ex.planner.path != nil && downtime.APIServerFailed(ex.planner.path.served[d.owner]),
		FailedSuccessors: ex.findFailedSuccessors(d, downtime),
	}
	if n := ex.nodes[d.owner]; n != nil {
		began := ex.wall.Add(downtime.Start - ex.now) // up to one probe interval after the actual start
		o.Watched = !d.beganBeforeStartup() && (n.wasWatchedAt(began) || n.wasWatchedAt(began.Add(-monitor.Interval)))
	}
	for _, f := range d.findings {
		if f.at >= downtime.Start && (f.at <= downtime.End || f.cause == monitor.ForeignHost) { // a foreign host can respond intermittently
			o.Found, o.FoundReason = f.cause, f.reason
		}
	}
	return o
}

// findFailedSuccessors returns the nodes whose kube-apiserver failed on its own address while the node prolonged an outage
// as the new owner.
func (ex *explainer) findFailedSuccessors(d *suspectedOutage, downtime monitor.Downtime) (names []string) {
	if ex.planner.path == nil {
		return nil
	}
	tenure := downtime
	for _, c := range slices.Backward(d.changes) {
		if !c.Acquired || c.At > tenure.End {
			continue
		}
		tenure.Start = max(c.At, downtime.Start)
		wasProbed := tenure.End-tenure.Start >= monitor.FastRequestInterval
		if c.Node != d.owner && wasProbed && tenure.APIServerFailed(ex.planner.path.served[c.Node]) {
			names = text.AppendUnique(names, c.Node)
		}
		tenure.End = tenure.Start
	}
	slices.Reverse(names)
	return names
}

// finding is a cause of an outage that a poll found.
type finding struct {
	at     time.Duration
	cause  monitor.Cause
	reason string
}

// storeAddressConflictsAndStaleARP stores the last poll's findings of foreign hosts and stale ARP entries.
func (ex *explainer) storeAddressConflictsAndStaleARP() {
	causes := map[vip.Trouble]monitor.Cause{vip.ForeignHost: monitor.ForeignHost, vip.StaleARP: monitor.StaleARP}
	for _, n := range ex.lastPoll.Snapshot.Nodes { // a node that has just booted has a new certificate
		delete(ex.foreignCerts, n.APIServer.Value.Certificate.Fingerprint)
	}
	for _, v := range ex.vips {
		v.found = finding{}
	}
	for _, seen := range ex.lastPoll.VIPs {
		v := ex.vips[seen.Addr]
		for _, f := range seen.Findings {
			if v == nil || causes[f.Kind] == "" {
				continue
			}
			shown := ex.lastPoll.Snapshot.VIP(seen.Addr).APIServer.Value.Certificate.Fingerprint
			if f.Kind == vip.ForeignHost && shown != "" && !ex.isNodeCert(shown) {
				ex.foreignCerts[shown] = true
			}
			found := finding{ex.now, causes[f.Kind], f.Message}
			v.found = found
			if found.cause == monitor.ForeignHost {
				v.foreign = found
			}
			if v.suspect != nil {
				v.suspect.findings = append(v.suspect.findings, found)
			}
			break // findings are sorted by severity
		}
	}
}

// neighborTimeout is how long Linux can keep using the MAC address of a host that no longer responds.
const neighborTimeout = time.Minute

// revocationMargin is how long before or after an outage a revocation is still attributed to the outage. The
// margin is needed because an outage without a failed probe has no duration.
const revocationMargin = time.Second

// agentInterval is the longest interval between an agent's probes of the VIP, which limits the precision of
// its log.
const agentInterval = 250 * time.Millisecond

// etcdLogDelay is how long after an outage etcd may still log that another member was unreachable.
const etcdLogDelay = 40 * time.Second

// maxClockSkew is the tolerated difference between a node's clock and this machine's. It is generous so that
// no log line is missed.
const maxClockSkew = time.Minute

// markOwnersReachedByPeers marks the owners that the last poll reached only through other nodes.
func (ex *explainer) markOwnersReachedByPeers() {
	for _, v := range ex.vips {
		if v.suspect == nil || ex.lastPoll.Snapshot.Forwarded {
			continue
		}
		owner := ex.lastPoll.Snapshot.Node(v.suspect.owner)
		if owner != nil && owner.Reachable.Known() && owner.ViaReason != "" {
			v.suspect.reachedByPeers = true
		}
	}
}
