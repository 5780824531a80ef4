package watch

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/outage"
)

// doubt is a time in which the VIP may be gone: a probe has failed, or a node has reported that it took or released the
// address.
type doubt struct {
	id    string // of the events on it
	since time.Duration
	// noticed is when this monitor noticed it, which is later than since if an earlier monitor did first.
	noticed time.Duration
	owner   string // the node that had the VIP when it began
	// before are the nodes as they last answered a look before it began.
	before map[string]*cluster.Node
	turns  []monitor.Turn
	found  []finding
	// elsewhere says that other nodes reached the owner while this machine did not.
	elsewhere bool
	looked    bool // a look was requested because the VIP is gone
	down      bool // the VIP is recorded as down
	// isGone says that nothing answers, and goneAt since when. That can be before this monitor began.
	isGone bool
	goneAt time.Duration
	// answers says that the last probes were answered, but not for long enough yet.
	answers bool
	// notRevoked is why fast failover has left the VIP where it was.
	notRevoked string
	// thinAt is the number of samples at which most of the failures are dropped.
	thinAt int
	// counted says that it is included in the doubts of this process.
	counted bool

	every time.Duration // between two additional probes, 0 if there are none
}

const (
	// downAfter is how long a VIP must be gone before that is recorded. One that is not probed counts as
	// gone once no node has reported having it for heldAfter: a lease may have to expire first.
	downAfter = 5 * time.Second
	heldAfter = 90 * time.Second
	// crowd is how many VIPs can fall in doubt within crowdTime because of their clusters. With more, this machine or its
	// network is to blame, and further probes would only make that worse.
	crowd     = 40
	crowdTime = time.Minute
	// fastFor is longer than a failover takes that must wait for two leases to expire.
	fastFor = 3 * time.Minute
	// shortestGap is the shortest time without reaching any node that is worth an event.
	shortestGap = 2 * time.Second
)

// takeSample takes in the result of a probe. A failure puts the VIP in doubt.
func (t *tracker) takeSample(p probed) {
	if !p.vip.IsValid() {
		t.path.add(p)
		return
	}
	v := t.vips[p.vip]
	if v == nil {
		return
	}
	v.samples = append(v.samples, p.sample)
	if by := p.sample.By; by != "" && by != v.answeredBy && !t.isNodes(by) { // a node that has just booted, or a foreign host
		v.answeredBy = by
		t.lookSoon()
	}
	hasFailed := !p.sample.Suspect && p.sample.Result != outage.OK
	switch {
	case v.doubt != nil:
		if len(v.samples) > v.doubt.thinAt {
			v.samples = t.evidence(v).Thin()
			v.doubt.thinAt = 2*len(v.samples) + thinFrom
		}
	case hasFailed:
		t.beginDoubt(v, p.sample.Sent)
	default:
		isRecent := func(s outage.Sample) bool { return p.sample.Sent-s.Sent < calmFor }
		v.samples = slices.Delete(v.samples, 0, max(0, slices.IndexFunc(v.samples, isRecent)))
		if v.losses != nil {
			v.losses.of++
		}
	}
}

// beginDoubt starts to probe the VIP fast, and the nodes' own addresses as well.
func (t *tracker) beginDoubt(v *watchedVIP, since time.Duration) {
	t.doubts.Add(1)
	v.doubt = &doubt{id: ulid.Make().String(), since: since, noticed: since, owner: v.owner, before: maps.Clone(t.answered), thinAt: thinFrom, counted: true}
	t.watchPath()
	t.pace(v)
}

func (t *tracker) endDoubt(v *watchedVIP) {
	t.uncount(v.doubt)
	v.doubt = nil
}

func (t *tracker) uncount(d *doubt) {
	if d.counted {
		t.doubts.Add(-1)
		d.counted = false
	}
}

// pace sets how often a VIP in doubt gets additional probes: fast while they measure the length of an outage better, and
// never while no node can be reached.
func (t *tracker) pace(v *watchedVIP) {
	switch lasted := t.now - v.doubt.since; {
	case t.path == nil || t.path.Lost(t.now):
		v.doubt.every = 0
	case lasted > fastFor, lasted > onlyLosses && !v.doubt.down:
		v.doubt.every = monitor.SlowInterval
	default:
		v.doubt.every = monitor.FastInterval
	}
}

// decide ends the doubt once the VIP is back to stay, and records what it was.
func (t *tracker) decide(v *watchedVIP) {
	if v.doubt == nil {
		return
	}
	if t.now-v.doubt.since > crowdTime {
		t.uncount(v.doubt)
	}
	if !t.isBack(v) && !t.provesNothing(v) && len(v.samples) < mostSamples {
		if t.notRevoked != nil {
			v.doubt.notRevoked = cmp.Or(t.notRevoked(v.addr), v.doubt.notRevoked)
		}
		t.reportDown(v)
		v.doubt.answers = v.doubt.down && v.isProbed && t.evidence(v).Back(v.doubt.since, 0, t.now)
		t.pace(v)
		return
	}
	d, e := v.doubt, t.evidence(v)
	t.endDoubt(v)
	v.samples = e.Last(calmSamples)
	outages := slices.DeleteFunc(e.Outages(), func(g monitor.Gone) bool { return g.Open }) // the next doubt has those
	for _, gone := range outages {
		x := t.newExplanation(v, d, gone)
		x.unseen = min(e.BlindBefore(gone), gone.Start-d.since+monitor.Interval) // it answered before
		t.unexplained = append(t.unexplained, x)
		t.record(x.Event)
		d.id, d.owner = ulid.Make().String(), x.NewOwner // of the next
	}
	if len(outages) > 0 {
		t.lookSoon()
		return
	}
	t.recordBlindness(v, d, e)
	t.addLosses(v, d, e)
}

// provesNothing reports whether connections were lost in a doubt that has lasted for a while, but no outage shows.
func (t *tracker) provesNothing(v *watchedVIP) bool {
	if t.now-v.doubt.since < onlyLosses || len(v.doubt.turns) > 0 || !v.isProbed {
		return false
	}
	e := t.evidence(v)
	return len(e.Blind) == 0 && len(e.Outages()) == 0
}

// isBack reports whether the VIP has answered for long enough.
func (t *tracker) isBack(v *watchedVIP) bool {
	now, after := t.now, v.doubt.since
	if n := len(v.doubt.turns); n > 0 {
		after = max(after, v.doubt.turns[n-1].At)
	}
	if t.path != nil { // only what was answered after nodes could be reached again counts
		if t.path.Lost(now) {
			return false
		}
		for _, b := range t.path.Blind(now) {
			if b.To-b.From >= shortestGap { // a busy machine sends no probe for a moment, again and again
				after = max(after, b.To)
			}
		}
	}
	steady := monitor.Settle + monitor.Timeout // what is still in flight can have failed
	if now-after < steady {
		return false
	}
	if !v.isProbed {
		return v.owner != ""
	}
	return t.evidence(v).Back(after, steady, now)
}

func (t *tracker) evidence(v *watchedVIP) monitor.Evidence {
	e := monitor.Evidence{Samples: v.samples, Turns: v.doubt.turns, Strangers: t.strangers}
	if t.path != nil {
		e.Blind = t.path.Blind(t.now)
	}
	return e
}

// reportDown records that a VIP does not answer, once that has lasted for a while.
func (t *tracker) reportDown(v *watchedVIP) {
	if v.doubt.down {
		return
	}
	now, since := t.now, v.doubt.since
	e := monitor.Event{ID: v.doubt.id, Type: monitor.Down, VIP: v.addr.String(), OldOwner: v.doubt.owner}
	gone, proved := t.isDown(v)
	owner := t.nodes[v.doubt.owner]
	hasNoOwner := !v.isProbed && v.owner == "" && now-since > heldAfter
	noNodeAnswers := t.path != nil && t.path.Lost(now) && now-v.doubt.noticed > downAfter && !v.answeredSince(now-downAfter)
	isGone := proved && now-max(gone.Start, v.doubt.noticed) >= downAfter
	if !hasNoOwner && !noNodeAnswers && !isGone {
		return
	}
	switch {
	case hasNoOwner:
		e.Reason = "no node reports owning the VIP"
	case noNodeAnswers:
		e.Reason = monitor.NoNodeAnswers
		if why := t.unknowable(v.addr); why != "" { // it is this machine that lost its network
			e.Type, e.Reason = monitor.Gap, why
		}
	case owner != nil && owner.last.Gap != nil:
		since, e.Cause, e.Reason = gone.Start, monitor.Silent, "the owner, "+owner.name+", is unreachable"
	default:
		since = gone.Start
		if o := t.ownerDuring(v.doubt, gone); o.Found != "" || o.NotServing { // all other causes show later
			e.Cause, e.Reason = monitor.Why(gone, false, o)
		}
	}
	v.doubt.down, e.StartedAt, e.NotRevoked = true, new(t.timeOf(since)), v.doubt.notRevoked
	t.record(e)
	t.lookSoon()
}

// answeredSince reports whether a probe of the VIP has been answered since then.
func (v *watchedVIP) answeredSince(then time.Duration) bool {
	return slices.ContainsFunc(v.samples, func(s outage.Sample) bool { return s.Result == outage.OK && s.Done > then })
}

// isDown returns the outage that is going on, and whether it is proven. If so, the next look is soon.
func (t *tracker) isDown(v *watchedVIP) (gone monitor.Gone, proved bool) {
	gone, proved = t.evidence(v).Down()
	v.doubt.isGone, v.doubt.goneAt = proved, gone.Start
	if proved && !v.doubt.looked { // the cause may show only now
		v.doubt.looked = true
		t.lookSoon()
	}
	return gone, proved
}

// recordBlindness records a time in which no node could be reached either. It is unknown whether the VIP was gone, unless
// its owner turns out to have booted since.
func (t *tracker) recordBlindness(v *watchedVIP, d *doubt, e monitor.Evidence) {
	var blind time.Duration
	for _, b := range e.Blind {
		blind += b.To - max(b.From, d.since)
	}
	if blind < shortestGap && !d.down {
		return
	}
	since, until := d.since, t.now-monitor.Settle-monitor.Timeout // until it answered again
	if n := len(e.Blind); n > 0 {
		since, until = max(since, e.Blind[0].From), e.Blind[n-1].To
	}
	lasted := until - since
	x := t.newExplanation(v, d, monitor.Gone{Window: outage.Window{Start: since, End: until, Value: lasted, Upper: lasted + monitor.Interval}})
	x.ifBooted = true
	t.unexplained = append(t.unexplained, x)
	t.record(monitor.Event{ID: d.id, Type: monitor.Gap, VIP: x.VIP, StartedAt: x.StartedAt, Seconds: x.Seconds, Reason: "all nodes were unreachable from this machine (the VIP is reachable again)"})
	t.lookSoon()
}
