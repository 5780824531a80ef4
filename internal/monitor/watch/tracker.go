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

// tracker tracks the VIPs of one cluster. It passes each input to the components that decide what to record,
// what to probe and when to poll. It performs no I/O and reads no clock, because the caller of handle
// supplies the time.
type tracker struct {
	*trackerState

	planner   *probePlanner
	explainer *explainer
	detector  *outageDetector
	owners    *ownerTracker
	registry  *vipRegistry

	// startupGapID is the ID of the gap event that lasts until the first successful poll, or "".
	startupGapID string
}

// The tracker's inputs, in addition to eventloop.Tick, eventloop.AddressChange and watchdog.Act.
type (
	// probeResult is the result of a probe.
	probeResult struct {
		vip    netip.Addr // zero if a node's own address was probed
		server string     // the node whose kube-apiserver was probed, or "" for its Talos API
		sample outage.Sample
	}
	// pollResult is the result of a poll.
	pollResult struct {
		Observation
		logs  map[string]vip.Log // the logs of the nodes that ownersOfUnexplainedOutages returned
		moves []agentlog.Move    // read if an outage had no cause yet
		err   error
		began time.Time
		// isDiscovery marks the result of Cluster.Discover.
		isDiscovery bool
	}
	// shutdown signals that the monitor is stopping.
	shutdown struct{}
)

const (
	// repollInterval applies after a failed poll, and while the cause of an outage may still become known.
	repollInterval = 10 * time.Second
	// causeTimeout is how long an outage is withheld while its cause is being determined.
	causeTimeout = 30 * time.Second
)

// newTracker returns an empty tracker whose first poll is due. Each component depends only on those created before it.
func newTracker(context string, suspectCount *atomic.Int32, untestable func(netip.Addr) string) *tracker {
	s := &trackerState{context: context, suspectCount: suspectCount, untestable: untestable}
	s.clusterView = clusterView{
		vips:          map[netip.Addr]*watchedVIP{},
		nodes:         map[string]*watchedNode{},
		lastReachable: map[string]*cluster.Node{},
		foreignCerts:  map[string]bool{},
	}
	t := &tracker{trackerState: s}
	t.planner = &probePlanner{trackerState: s}
	t.explainer = &explainer{trackerState: s, planner: t.planner}
	t.detector = &outageDetector{trackerState: s, planner: t.planner, explainer: t.explainer}
	t.owners = &ownerTracker{trackerState: s, detector: t.detector}
	t.registry = &vipRegistry{trackerState: s, planner: t.planner, detector: t.detector}
	return t
}

// handle processes one input and returns the events to record.
func (t *tracker) handle(now time.Duration, wall time.Time, input any) []monitor.Event {
	t.now, t.wall, t.records = now, wall, nil
	switch input := input.(type) {
	case probeResult:
		t.detector.handleSample(input)
	case eventloop.AddressChange:
		t.owners.handleAddressChange(input)
	case pollResult:
		t.handlePoll(input)
	case watchdog.Action:
		if v := t.vips[input.VIP]; v != nil && input.Fault != failover.LeftoverLease { // revoking a leftover lease does not affect clients
			v.revoked = append(v.revoked[max(0, len(v.revoked)-9):], input)
		}
	case shutdown:
		t.explainer.recordOutagesWithUnknownCause(wall, "the monitor stopped before it determined the cause")
	default:
		for _, v := range t.vips {
			t.detector.evaluateSuspectedOutage(v)
			t.detector.endPacketLossPeriodIfDue(v)
			t.trackSplitBrain(v)
		}
		t.planner.updateConnectivityTracking()
	}
	return t.records
}

// handlePoll processes the result of a poll.
func (t *tracker) handlePoll(l pollResult) {
	t.recordStartupGap(l)
	if l.err != nil {
		t.explainer.recordOutagesWithUnknownCause(t.wall.Add(-causeTimeout), "the cause is not known yet because the nodes could not be queried")
		t.pollWithin(repollInterval)
		return
	}
	t.lastPoll = l
	for i, n := range l.Snapshot.Nodes {
		if n.BootTime.Known() {
			t.lastReachable[n.Name] = &l.Snapshot.Nodes[i]
		}
	}
	t.syncNodes()
	t.registry.syncVIPs()
	t.explainer.markOwnersReachedByPeers()
	t.explainer.storeAddressConflictsAndStaleARP()
	t.explainer.recordOutageCauses(l.began)
	if t.explainer.shouldRepoll() {
		t.pollWithin(repollInterval)
	}
}

// recordStartupGap records a gap if the first polls fail. No VIP is known until one succeeds, so nothing is probed.
func (t *tracker) recordStartupGap(l pollResult) {
	e := monitor.Event{ID: t.startupGapID, Type: monitor.Gap, StartedAt: new(t.toWallTime(0)), Reason: "failed to query the cluster"}
	switch {
	case l.err != nil && t.lastPoll.Assessment == nil && t.startupGapID == "":
		t.startupGapID = ulid.Make().String()
		e.ID, e.Reason = t.startupGapID, e.Reason+": "+l.err.Error()
		t.record(e)
	case l.err == nil && t.startupGapID != "":
		e.Seconds = new(t.now.Seconds())
		t.record(e)
		t.startupGapID = ""
	}
}
