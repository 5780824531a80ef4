package watch

import (
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/vipctl/vipctl/internal/failover"
	"github.com/vipctl/vipctl/internal/failover/agentlog"
	"github.com/vipctl/vipctl/internal/failover/watchdog"
	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/internal/observer/eventloop"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/vip"
)

// tracker is what is known of the VIPs of one cluster. It decides what to record, what to probe, and when to look again. It
// does no I/O and reads no clock: next is told what happened, and when.
type tracker struct {
	context string
	doubts  *atomic.Int32 // VIPs in doubt, of all clusters
	senses

	now  time.Duration // on the clock of the probes
	wall time.Time     // the same moment as a time of day

	vips  map[netip.Addr]*watchedVIP
	nodes map[string]*watchedNode
	// last is the last successful look, and answered has each node as it was in the last look that it answered.
	last     looked
	answered map[string]*cluster.Node
	lookAt   time.Time // when to look again
	// changedAt is when something last changed that is worth a look.
	changedAt time.Time
	// path is what is known of the network between here and the nodes, nil while no VIP is in doubt.
	path *path
	// strangers are the certificates of foreign hosts that have answered on a VIP.
	strangers map[string]bool
	// unseen is the ID of the gap that lasts until the first successful look, "" if there is none.
	unseen string
	// unexplained are outages whose cause can still show.
	unexplained []*explanation
	// left are the outages that were going on when the last monitor ended, until this one watches their VIPs.
	left    []monitor.Event
	records []monitor.Event // what has been recorded since next was called
}

// senses are what a tracker can ask when it needs to know more.
type senses struct {
	// unknowable returns why this machine cannot tell whether others reach an address, "" if it can.
	unknowable func(netip.Addr) string
	// notRevoked returns why fast failover has not moved a VIP, and reached when any node last answered it. Both are nil if
	// it is off.
	notRevoked func(netip.Addr) string
	reached    func() time.Duration
}

// What can happen, besides that time passes and that fast failover acts on a VIP (watchdog.Act).
type (
	// probed is the result of a probe.
	probed struct {
		vip    netip.Addr // the zero value if a node was asked at its own address
		server string     // the node whose kube-apiserver was asked there, "" for its Talos API
		sample outage.Sample
	}
	// looked is the result of a look.
	looked struct {
		Seen
		logs  map[string]vip.Log // of the nodes that unexplainedOwners named
		moves []agentlog.Move    // by agents, if an outage had no cause yet
		err   error
		began time.Time
		// isGlance says that it is the result of Cluster.Glance.
		isGlance bool
	}
	// ended says that the monitor ends.
	ended struct{}
)

const (
	// soon is the time until the next look while the cause of an outage can still show, or if the last look failed.
	soon = 10 * time.Second
	// causeWithin is how long an outage is held back while its cause is being looked for.
	causeWithin = 30 * time.Second
)

// newTracker returns a tracker that knows nothing yet and wants a look.
func newTracker(context string, doubts *atomic.Int32, senses senses) *tracker {
	return &tracker{
		context: context, doubts: doubts, senses: senses,
		vips: map[netip.Addr]*watchedVIP{}, nodes: map[string]*watchedNode{}, answered: map[string]*cluster.Node{}, strangers: map[string]bool{},
	}
}

// next takes in what has happened, nil if only time has passed, and returns the events to record.
func (t *tracker) next(now time.Duration, wall time.Time, what any) []monitor.Event {
	t.now, t.wall, t.records = now, wall, nil
	switch what := what.(type) {
	case probed:
		t.takeSample(what)
	case eventloop.AddressChange:
		t.takeAddresses(what)
	case looked:
		t.takeLook(what)
	case watchdog.Act:
		if v := t.vips[what.VIP]; v != nil && what.Found != failover.Leftover { // which no client notices
			v.revoked = append(v.revoked[max(0, len(v.revoked)-9):], what)
		}
	case ended:
		t.reportUnexplained(wall, "the monitor stopped before it determined the cause")
	default:
		for _, v := range t.vips {
			t.decide(v)
			t.endLosses(v)
		}
		t.watchPath()
	}
	return t.records
}

// takeLook takes in the result of a look.
func (t *tracker) takeLook(l looked) {
	t.noteSight(l)
	if l.err != nil {
		t.reportUnexplained(t.wall.Add(-causeWithin), "the cause is not known yet because the nodes could not be queried")
		t.lookWithin(soon)
		return
	}
	t.last = l
	for i, n := range l.Snapshot.Nodes {
		if n.BootTime.Known() {
			t.answered[n.Name] = &l.Snapshot.Nodes[i]
		}
	}
	t.followNodes()
	t.followVIPs()
	t.noteReached()
	t.noteFindings()
	t.explain(l.began)
	if t.canLearn() {
		t.lookWithin(soon)
	}
}

// noteSight records a gap if the cluster cannot be looked at when the watch begins: no VIP is known yet, so none is probed.
func (t *tracker) noteSight(l looked) {
	e := monitor.Event{ID: t.unseen, Type: monitor.Gap, StartedAt: new(t.timeOf(0)), Reason: "failed to query the cluster"}
	switch {
	case l.err != nil && t.last.Assessment == nil && t.unseen == "":
		t.unseen = ulid.Make().String()
		e.ID, e.Reason = t.unseen, e.Reason+": "+l.err.Error()
		t.record(e)
	case l.err == nil && t.unseen != "":
		e.Seconds = new(t.now.Seconds())
		t.record(e)
		t.unseen = ""
	}
}

func (t *tracker) record(e monitor.Event) {
	e.At, e.Context = t.wall.Round(time.Millisecond), t.context
	t.records = append(t.records, e)
}

// lookSoon asks for a new look, because something has changed.
func (t *tracker) lookSoon() {
	t.changedAt = t.wall
	t.lookWithin(0)
}

func (t *tracker) lookWithin(d time.Duration) {
	if at := t.wall.Add(d); at.Before(t.lookAt) {
		t.lookAt = at
	}
}

// timeOf converts a moment on the clock of the probes to a time of day. The machine's clock can have been set since.
func (t *tracker) timeOf(moment time.Duration) time.Time {
	return t.wall.Add(moment - t.now).Round(time.Millisecond)
}

// momentOf converts a time of day by this machine's clock to the clock of the probes.
func (t *tracker) momentOf(at time.Time) time.Duration { return t.now + at.Sub(t.wall) }
