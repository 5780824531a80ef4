package chaos

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/downtime"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/outage"
)

// Moment is an event in the timeline of a failover. At is relative to the start of the run.
type Moment struct {
	What string // one of the event names below
	Node string // the affected node, or "" if the event is not specific to a node
	At   time.Duration
}

// Names of timeline events. Each event is observed independently, either by a watch on the cluster (see
// Observation.Moments) or from the probe samples.
const (
	FaultAccepted  = "fault accepted"
	AddressGone    = "address gone"
	LeadsEtcd      = "leads etcd"
	ElectionWon    = "VIP election won"
	AddressAdded   = "address added"
	Announced      = "gratuitous ARP"     // as received by another node
	NeighbourMoved = "ARP entry changed"  // in this host's ARP table
	TCPConnects    = "TCP connects"       // this event and the next two are probes of the VIP
	TLSAnswers     = "TLS handshake done" // with a node of the cluster
	ReadyzGood     = "/readyz good"
	WatchEnded     = "watch ended" // the idle Kubernetes watch; see WatchStall
	WatchOpen      = "watch open again"
	TargetAnswers  = "answers again" // the target is reachable at its node address
	ClusterWhole   = "cluster whole"
)

// latestOwner returns the node that most recently acquired the VIP and has not released it, or "" if there is no
// such node. Talos never moves the VIP back automatically.
func (o Observation) latestOwner() string {
	var owners []string
	for _, m := range o.Moments() {
		if m.What == AddressAdded || m.What == AddressGone {
			owners = text.Without(owners, m.Node)
		}
		if m.What == AddressAdded {
			owners = append(owners, m.Node)
		}
	}
	if len(owners) == 0 {
		return ""
	}
	return owners[len(owners)-1]
}

// Moved returns the time at which a node was first seen acquiring the VIP, or 0 if the VIP did not move.
func Moved(moments []Moment) time.Duration { return firstEventTime(moments, AddressAdded, "") }

// firstEventTime returns the time of the first event with the given name, or 0 if there is no such event. An
// empty node matches all nodes.
func firstEventTime(moments []Moment, what, node string) time.Duration {
	i := slices.IndexFunc(moments, func(m Moment) bool { return m.What == what && (node == "" || m.Node == node) })
	if i < 0 {
		return 0
	}
	return moments[i].At
}

// buildTimeline adds the events derived from the probes and the outcome to list, and sorts the result by
// time.
func (o Outcome) buildTimeline(list []Moment, cfg outage.Config) []Moment {
	add := func(what, node string, at time.Duration, seen bool) {
		if seen {
			list = append(list, Moment{what, node, at})
		}
	}
	add(FaultAccepted, "", o.AckAt, o.AckAt > 0)
	add(ClusterWhole, "", o.EndAt, o.Phase == Recovered)
	tcp, readyz := vipProbes(o.Probes)
	handshake := measureFailover(handshakeSamples(readyz.Samples), cfg)
	add(TCPConnects, "", tcp.Outage.End, tcp.State == outage.Closed)
	add(TLSAnswers, "", handshake.Outage.End, handshake.State == outage.Closed)
	add(ReadyzGood, "", readyz.Outage.End, readyz.State == outage.Closed)
	for _, p := range o.Probes {
		if p.Node == o.Target {
			outages := append([]outage.Window{p.Outage}, p.Later...)
			longest := slices.MaxFunc(outages, func(a, b outage.Window) int { return cmp.Compare(a.Value, b.Value) })
			// A single successful probe suffices, because the drill may end right after it.
			add(TargetAnswers, p.Node, longest.End, longest.Lost > 0 && !longest.Open)
		}
	}
	slices.SortStableFunc(list, func(a, b Moment) int { return cmp.Compare(a.At, b.At) })
	return list
}

// handshakeSamples returns a copy of samples in which every timely TLS handshake with a known node counts as
// a success, regardless of the HTTP response.
func handshakeSamples(samples []outage.Sample) []outage.Sample {
	handshakes := slices.Clone(samples)
	for i, s := range handshakes {
		if s.By != "" && s.Result != outage.Late && s.Result != outage.Timeout {
			handshakes[i].Result = outage.OK
		}
	}
	return handshakes
}

// lateDiscoveryThreshold is the delay between a node acquiring the VIP and this host reaching it that is
// worth reporting. A gratuitous ARP normally arrives within milliseconds.
const lateDiscoveryThreshold = 500 * time.Millisecond

// Cause explains why the downtime differs from the duration of the election, or returns "". It reports only
// facts that an agent logged or the drill observed. A short outage alone does not prove that a lease was
// revoked.
func (o Outcome) Cause() string {
	if o.Agent != nil && o.Length() != Longer {
		return fmt.Sprintf("The agent on %s moved the VIP without waiting for the etcd lease of %s to expire. The agent logged %s of downtime (%s).",
			o.Agent.Node, o.Owner, downtime.Estimate(o.Agent.Gone), o.Agent.Reason)
	}
	return o.describeARPDelay()
}

// describeARPDelay describes a delay between the new owner acquiring the VIP and this host reaching the
// VIP, or returns "". The new owner sends a single gratuitous ARP, and a host that misses the packet keeps
// sending to the old owner.
func (o Outcome) describeARPDelay() string {
	added, connects := firstEventTime(o.Moments, AddressAdded, o.NewOwner), firstEventTime(o.Moments, TCPConnects, "")
	if o.NewOwner == "" || added == 0 || connects < added {
		return ""
	}
	found := cmp.Or(firstEventTime(o.Moments, NeighbourMoved, o.NewOwner), o.firstRefusalBetween(added, connects), connects)
	if found-added < lateDiscoveryThreshold {
		return ""
	}
	delay := fmt.Sprintf("%s acquired the VIP after %s, but this host reached the VIP only %s later.",
		o.NewOwner, text.TimeoutDuration(added-o.FaultAt), text.TimeoutDuration(found-added))
	if _, isUnwatched := o.Unwatched[Announced]; isUnwatched {
		return delay
	}
	if firstEventTime(o.Moments, Announced, o.NewOwner) > 0 {
		return delay + " Another node received the gratuitous ARP. Likely cause: this host missed the ARP packet."
	}
	return delay + " No gratuitous ARP was observed. Likely cause: the ARP packet was lost."
}

// firstRefusalBetween returns when the VIP first refused a connection within a period, or 0. A refusal proves that this host has
// reached the owner, whose kube-apiserver is down.
func (o Outcome) firstRefusalBetween(from, to time.Duration) time.Duration {
	tcp, _ := vipProbes(o.Probes)
	for _, s := range tcp.Samples {
		if s.Result == outage.Refused && s.Sent >= from && s.Done <= to {
			return s.Done
		}
	}
	return 0
}
