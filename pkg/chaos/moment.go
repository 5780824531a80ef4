package chaos

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/outage"
)

// Moment is an event that was observed, on the clock of the run.
type Moment struct {
	What string // one of the names below
	Node string // the node concerned, "" if none
	At   time.Duration
}

// Events of a failover, each observed independently: by internal/drill/drillenv/watch.go or, if the probes show it, in moments.
const (
	FaultAccepted  = "fault accepted"
	AddressGone    = "address gone"
	LeadsEtcd      = "leads etcd"
	ElectionWon    = "VIP election won"
	AddressAdded   = "address added"
	Announced      = "gratuitous ARP"     // as received by another node
	NeighbourMoved = "ARP entry changed"  // this host's own
	TCPConnects    = "TCP connects"       // to the VIP, as are the next two
	TLSAnswers     = "TLS handshake done" // by a node of the cluster
	ReadyzGood     = "/readyz good"
	WatchEnded     = "watch ended" // one that was open before the fault
	WatchOpen      = "watch open again"
	TargetAnswers  = "answers again" // at its own address
	ClusterWhole   = "cluster whole"
)

// newOwner returns the node that last gained the VIP and still has it, "" if none. Talos never moves the
// VIP back by itself.
func (r *run) newOwner() string {
	var owners []string
	for _, m := range r.seen.Moments() {
		if m.What == AddressAdded || m.What == AddressGone {
			owners = slices.DeleteFunc(owners, func(n string) bool { return n == m.Node })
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

// Moved returns when a node was first seen to gain the VIP, 0 if none was.
func Moved(moments []Moment) time.Duration { return firstAt(moments, AddressAdded, "") }

// firstAt returns when the event was first observed on a node, or on any if node is ""; 0 if it was not.
func firstAt(moments []Moment, what, node string) time.Duration {
	i := slices.IndexFunc(moments, func(m Moment) bool { return m.What == what && (node == "" || m.Node == node) })
	if i < 0 {
		return 0
	}
	return moments[i].At
}

// moments adds the events that the probes show to the other events after the fault, sorted by time.
func (r *run) moments(list []Moment, cfg outage.Config) []Moment {
	add := func(what, node string, at time.Duration, seen bool) {
		if seen {
			list = append(list, Moment{what, node, at})
		}
	}
	add(FaultAccepted, "", r.out.AckAt, r.out.AckAt > 0)
	add(ClusterWhole, "", r.out.EndAt, r.out.Phase == Recovered)
	tcp, readyz := vipProbes(r.out.Probes)
	handshake := measureFailover(handshakes(readyz.Samples), cfg)
	add(TCPConnects, "", tcp.Outage.End, tcp.State == outage.Closed)
	add(TLSAnswers, "", handshake.Outage.End, handshake.State == outage.Closed)
	add(ReadyzGood, "", readyz.Outage.End, readyz.State == outage.Closed)
	for _, p := range r.out.Probes {
		if p.Node == r.target.Name {
			add(TargetAnswers, p.Node, p.Outage.End, p.Outage.Lost > 0 && !p.Outage.Open) // once is enough, as the drill can end then
		}
	}
	slices.SortStableFunc(list, func(a, b Moment) int { return cmp.Compare(a.At, b.At) })
	return list
}

// handshakes returns the samples of a prober with a certificate of a node counting as good.
func handshakes(samples []outage.Sample) []outage.Sample {
	judged := slices.Clone(samples)
	for i, s := range judged {
		if s.By != "" && s.Result != outage.Late && s.Result != outage.Timeout {
			judged[i].Result = outage.OK
		}
	}
	return judged
}

// foundLate is how long a new owner may have the VIP before this host sends there. An announcement
// takes milliseconds.
const foundLate = 500 * time.Millisecond

// Cause explains an outage that differs from the duration of the election, or returns "". It reports only what an
// agent logged or the drill observed. A short outage alone does not show that a lease was revoked.
func (o Outcome) Cause() string {
	if o.Agent != nil && o.Length() != Longer {
		return fmt.Sprintf("The agent on %s moved the VIP without waiting for the etcd lease of %s to expire. The agent logged %s of downtime (%s).",
			o.Agent.Node, o.Owner, text.Seconds(o.Agent.Gone), o.Agent.Reason)
	}
	return o.lateDiscovery()
}

// lateDiscovery describes a delay between the new owner acquiring the VIP and this host reaching it, or returns "".
// The new owner sends one gratuitous ARP, and a machine that misses it keeps sending to the old owner.
func (o Outcome) lateDiscovery() string {
	added, connects := firstAt(o.Moments, AddressAdded, o.NewOwner), firstAt(o.Moments, TCPConnects, "")
	if o.NewOwner == "" || added == 0 || connects < added {
		return ""
	}
	found := cmp.Or(firstAt(o.Moments, NeighbourMoved, o.NewOwner), connects)
	if found-added < foundLate {
		return ""
	}
	delay := fmt.Sprintf("%s acquired the VIP after %s, but this host reached the VIP only %s later.",
		o.NewOwner, text.Waited(added-o.FaultAt), text.Waited(found-added))
	if _, isUnwatched := o.Unwatched[Announced]; isUnwatched {
		return delay
	}
	if firstAt(o.Moments, Announced, o.NewOwner) > 0 {
		return delay + " Another node received the gratuitous ARP. Likely cause: this host missed the ARP packet."
	}
	return delay + " No gratuitous ARP was observed. Likely cause: the ARP packet was lost."
}
