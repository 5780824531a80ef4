package watch

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/vipctl/vipctl/internal/failover"
	"github.com/vipctl/vipctl/internal/failover/agentlog"
	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/vip"
)

// explanation is an outage that is over and whose cause is being looked for.
type explanation struct {
	monitor.Event
	gone monitor.Gone
	// before is the old owner as it last answered before the outage, nil if unknown.
	before *cluster.Node
	// known is what was seen of it during the outage.
	known monitor.Owner
	// unseen is how long no node could be reached just before it. The VIP can have been gone then, too.
	unseen time.Duration
	// ifBooted says that it was only an outage if the old owner turns out to have booted since.
	ifBooted bool
	// made, began and ended are by the monotonic clock, as is everything that they are compared with.
	made, began, ended time.Time
	told               bool
	// settled is since when only the reason can still change, but not the cause; zero if both can.
	settled time.Time
}

// newExplanation makes the event of an outage, still without a cause.
func (t *tracker) newExplanation(v *watchedVIP, d *doubt, gone monitor.Gone) *explanation {
	owner := d.owner
	x := &explanation{gone: gone, before: d.before[owner], known: t.ownerDuring(d, gone), made: t.wall}
	x.began, x.ended = t.wall.Add(gone.Start-t.now), t.wall.Add(gone.End-t.now)
	x.Event = monitor.Event{
		ID: d.id, Type: monitor.Outage, VIP: v.addr.String(), StartedAt: new(t.timeOf(gone.Start)),
		Seconds: new(gone.Value.Seconds()), LowerSeconds: new(gone.Lower.Seconds()), OldOwner: owner, NewOwner: cmp.Or(gone.To, owner, v.owner),
	}
	switch {
	case gone.Upper != outage.Unbounded:
		x.UpperSeconds = new(gone.Upper.Seconds())
	case gone.Lower > 0: // it began before this monitor did, and can have ended before, too
		x.Seconds = x.LowerSeconds
	}
	for _, r := range v.revoked {
		at := t.momentOf(r.At)
		if at < gone.Start-revokedWithin || at > gone.End+revokedWithin {
			continue
		}
		x.RevokedAfterSeconds = new(max(0, at-gone.Start).Seconds())
		x.known.Unfit, x.known.Dead = r.Found == failover.Unfit, r.Found == failover.Silent
		if owner == "" { // it was silent when this monitor began
			x.OldOwner, x.known.Name = r.Host, r.Host
		}
		if r.Found == failover.StaleNeighbours {
			x.known.StaleNeighbours = r.Reason
		}
	}
	if x.RevokedAfterSeconds == nil && d.down {
		x.NotRevoked = d.notRevoked
	}
	return x
}

// explain records what caused the outages that were over when the last look began, as far as that look shows it, and again
// when more is known.
func (t *tracker) explain(began time.Time) {
	t.unexplained = slices.DeleteFunc(t.unexplained, func(x *explanation) bool {
		if x.made.After(began) {
			return false
		}
		t.noteAgent(x)
		owner := t.ownerNow(x)
		if x.ifBooted && !owner.Booted {
			return owner.Answers || t.wall.Sub(x.ended) > monitor.Silent.LearnsFor()
		}
		x.ifBooted = false
		t.reportCause(x, owner)
		if x.settled.IsZero() && t.wall.Sub(x.ended) > x.Cause.LearnsFor() {
			x.settled = t.wall
		}
		return !x.settled.IsZero() && (x.Cause.IsCertain() || t.wall.Sub(x.settled) > loggedWithin)
	})
}

// canLearn reports whether another look can say more about the cause of an outage. An owner that is silent reports when it is back.
func (t *tracker) canLearn() bool {
	return slices.ContainsFunc(t.unexplained, func(x *explanation) bool {
		owner := t.nodes[x.OldOwner]
		return owner == nil || owner.last.Gap == nil
	})
}

// noteAgent notes whether an agent moved the VIP, by its log. If that took so little time that no probe failed, the log also
// shows when the VIP was gone, and for how long.
func (t *tracker) noteAgent(x *explanation) {
	addr, _ := netip.ParseAddr(x.VIP)
	m, ok := agentlog.Find(t.last.moves, addr, x.OldOwner, x.EndedAt())
	if !ok || !x.Moved() {
		return
	}
	x.MovedByAgentAfterSeconds, x.known.ByAgent = new(m.Gone.Seconds()), m.Reason
	if isUnmeasured := x.UpperSeconds == nil && *x.LowerSeconds == 0; isUnmeasured {
		x.StartedAt, x.Seconds = new(m.At.Add(-m.Gone)), new(m.Gone.Seconds())
		x.LowerSeconds, x.UpperSeconds = new(max(0, m.Gone-agentInterval).Seconds()), new((m.Gone + agentInterval).Seconds())
		if n := t.nodes[x.OldOwner]; n != nil { // it was seen to begin later, when that node was silent
			x.known.Watched = n.watchedAt(*x.StartedAt)
		}
	}
}

// reportCause records the cause of an outage if that is news.
func (t *tracker) reportCause(x *explanation, owner monitor.Owner) {
	cause, reason := monitor.Why(x.gone, x.Moved(), owner)
	if f, found := t.foreignHost(x); found && cause == monitor.NotAnnounced {
		cause, reason = f.cause, f.reason
	}
	if x.told && (owner.Name == "" || !x.settled.IsZero()) {
		cause = x.Cause
	}
	past := ""
	if !cause.IsCertain() && owner.StaleNeighbours == "" {
		past = t.last.WhyAt(*x.StartedAt)
	}
	if x.told && cause == x.Cause && (past == "" || past == x.Reason) {
		return
	}
	reason = cmp.Or(past, reason)
	if x.told {
		x.Type = monitor.Learned
	}
	t.countUnseen(x, owner.Booted || !owner.Answers)
	x.told, x.Cause, x.Reason = true, cause, reason
	t.record(x.Event)
}

// reportUnexplained records outages that were over by then without their cause, because it cannot be looked for now.
func (t *tracker) reportUnexplained(before time.Time, reason string) {
	for _, x := range t.unexplained {
		if !x.told && !x.ifBooted && x.made.Before(before) {
			x.told, x.Cause, x.Reason = true, monitor.Unknown, reason
			t.countUnseen(x, false)
			if f, found := t.foreignHost(x); found && !x.Moved() && !x.known.LetGo {
				x.Cause, x.Reason = f.cause, f.reason
			}
			t.record(x.Event)
		}
	}
}

// countUnseen adds the time before an outage in which no node could be reached: to the outage if the owner was gone as well,
// and as a gap if not.
func (t *tracker) countUnseen(x *explanation, wasGone bool) {
	if x.unseen < shortestGap {
		return
	}
	since, seconds := x.StartedAt.Add(-x.unseen), x.unseen.Seconds()
	if wasGone {
		x.StartedAt, x.Seconds = &since, new(*x.Seconds+seconds)
	} else {
		t.record(monitor.Event{ID: ulid.Make().String(), Type: monitor.Gap, VIP: x.VIP, StartedAt: &since, Seconds: &seconds, Reason: "all nodes were unreachable from this machine"})
	}
	x.unseen = 0
}

// foreignHost returns the finding of a foreign host that answered for the VIP around that time. Packets still go there for
// a while after it is gone.
func (t *tracker) foreignHost(x *explanation) (f finding, found bool) {
	if v := t.vipOf(x); v != nil {
		f = v.foreign
	}
	return f, f.cause != "" && (x.gone.Start-f.at).Abs() < neighbourTime
}

// vipOf is the VIP of an outage, nil if no node has it configured any more.
func (t *tracker) vipOf(x *explanation) *watchedVIP {
	addr, _ := netip.ParseAddr(x.VIP)
	return t.vips[addr]
}

// unexplainedOwners returns the nodes whose logs can show the cause.
func (t *tracker) unexplainedOwners() (names []string) {
	for _, x := range t.unexplained {
		names = append(names, x.OldOwner)
	}
	return names
}

// asksAgents says whether an agent's log can show how an outage ended.
func (t *tracker) asksAgents() bool {
	return slices.ContainsFunc(t.unexplained, func(x *explanation) bool { return !x.told && x.Moved() })
}

// ownerDuring returns what was seen of the VIP's owner during the outage.
func (t *tracker) ownerDuring(d *doubt, gone monitor.Gone) monitor.Owner {
	o := monitor.Owner{
		Name: d.owner, LetGo: gone.From != "" && gone.From == d.owner && !d.resumed(), Answers: true,
		Elsewhere: d.elsewhere, Reached: gone.Lower > 0, NotServing: t.path != nil && gone.Failed(t.path.served[d.owner]),
	}
	if n := t.nodes[d.owner]; n != nil {
		o.Watched = !d.resumed() && n.watchedAt(t.wall.Add(gone.Start-t.now))
	}
	for _, f := range d.found {
		if f.at >= gone.Start && (f.at <= gone.End || f.cause == monitor.ForeignHost) { // a foreign host can answer now and then
			o.Found, o.FoundReason = f.cause, f.reason
		}
	}
	return o
}

// ownerNow returns what the last look and the node's reports show of the node that had the VIP.
func (t *tracker) ownerNow(x *explanation) monitor.Owner {
	o, now := x.known, t.last.Snapshot.Node(x.OldOwner)
	if v := t.vipOf(x); v != nil && !x.told && o.Found == "" && v.found.cause == monitor.ForeignHost { // it is still there
		o.Found, o.FoundReason = v.found.cause, v.found.reason
	}
	bootedSince := now != nil && now.BootTime.Value.After(*x.StartedAt)
	if now == nil || x.before == nil && !bootedSince && !silentNode(*now) {
		return monitor.Owner{Found: o.Found, FoundReason: o.FoundReason}
	}
	o.Answers, o.Stage = now.Reachable.Known(), now.Stage.Value.Stage
	o.Booted = bootedSince
	if x.before != nil {
		o.Booted, o.Restarted = now.BootedSince(x.before), restarted(x, now)
	}
	if !x.Moved() && now.BootTime.Value.After(x.ended) { // it had the VIP again by then, so it booted for another reason
		o.Booted = false
	}
	if n := t.nodes[x.OldOwner]; n != nil {
		o.Silenced = n.silentBetween(x.began, x.ended.Add(monitor.Part))
	}
	o.SessionLost, o.Replaced = t.lossInLog(x)
	return o
}

// lossInLog returns why the old owner released the VIP, according to its log: it lost its session with etcd, or another node
// had won the election.
func (t *tracker) lossInLog(x *explanation) (session, election bool) {
	for _, turn := range t.last.logs[x.OldOwner].Turns {
		if turn.VIP.String() == x.VIP && turn.At.After(t.timeOf(x.gone.Start).Add(-clockError)) {
			session, election = session || turn.SessionLost, election || turn.Replaced
		}
	}
	return session, election
}

// restarted returns which service whose end makes a node release the VIP was restarted on the old owner because of which it
// can have done so, "" if none was.
func restarted(x *explanation, now *cluster.Node) string {
	for _, is := range now.Services.Value {
		wasOlder := func(was cluster.Service) bool { return was.ID == is.ID && was.Since.Before(is.Since) }
		isRecent := is.State == "Running" && is.Since.Sub(x.ended).Abs() < clockError
		if (is.ID == "etcd" || is.ID == "kubelet") && isRecent && slices.ContainsFunc(x.before.Services.Value, wasOlder) {
			return is.ID
		}
	}
	return ""
}

// finding is why the VIP does not answer, according to a look.
type finding struct {
	at     time.Duration
	cause  monitor.Cause
	reason string
}

// noteFindings takes in what the last look found about the VIPs: which foreign host answers for them, or gets their
// packets.
func (t *tracker) noteFindings() {
	causes := map[vip.Trouble]monitor.Cause{vip.ForeignHost: monitor.ForeignHost, vip.StaleARP: monitor.StaleARP}
	for _, n := range t.last.Snapshot.Nodes { // a node that has just booted has a new one
		delete(t.strangers, n.APIServer.Value.Certificate.Fingerprint)
	}
	for _, v := range t.vips {
		v.found = finding{}
	}
	for _, seen := range t.last.VIPs {
		v := t.vips[seen.Addr]
		for _, f := range seen.Findings {
			if v == nil || causes[f.Kind] == "" {
				continue
			}
			if shown := t.last.Snapshot.VIP(seen.Addr).APIServer.Value.Certificate.Fingerprint; f.Kind == vip.ForeignHost && shown != "" && !t.isNodes(shown) {
				t.strangers[shown] = true
			}
			found := finding{t.now, causes[f.Kind], f.Message}
			v.found = found
			if found.cause == monitor.ForeignHost {
				v.foreign = found
			}
			if v.doubt != nil {
				v.doubt.found = append(v.doubt.found, found)
			}
			break // the worst comes first
		}
	}
}

// isNodes reports whether the certificate is that of a node's kube-apiserver.
func (t *tracker) isNodes(fingerprint string) bool {
	return slices.ContainsFunc(t.last.Snapshot.Nodes, func(n cluster.Node) bool { return n.APIServer.Value.Certificate.Fingerprint == fingerprint })
}

// neighbourTime is how long Linux can take to ask again for the hardware address of a host that no longer answers.
const neighbourTime = time.Minute

// revokedWithin is how long before or after an outage a lease can have been revoked because of it. An outage without a lost
// connection has no length.
const revokedWithin = time.Second

// agentInterval is the longest time between two connections of an agent to the VIP, and so how exact its log is.
const agentInterval = 250 * time.Millisecond

// loggedWithin is how long after an outage etcd can still log that it missed another member.
const loggedWithin = 40 * time.Second

// clockError is how far a node's clock can be off ours. It is generous, so that no line of a log is missed.
const clockError = time.Minute
