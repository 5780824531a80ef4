package chaos

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/vip"
)

// World is a drill's access to the outside. Every field is required.
type World struct {
	VIP netip.Addr
	// Start is the start of the run, from which all times of a drill count.
	Start time.Time
	// Look looks at the cluster. If the VIP has no owner or two, the error says so.
	Look func(context.Context) (State, error)
	// Guard returns an error if the named node may not be disturbed now.
	Guard func(now State, target string) error
	// Whole looks at the cluster, and returns an error that says what is missing compared with before. If
	// the fault reboots the target, the target must have booted since.
	Whole func(ctx context.Context, before State, target string, reboots bool) (State, error)
	// MoveLeader makes the named node etcd's leader.
	MoveLeader func(ctx context.Context, now State, to string) error
	// Talos returns the Talos API of one node, and Power its switch. An error means that there is no
	// switch, or none that could undo a power cut.
	Talos func(cluster.Node) TalosAPI
	Power func(context.Context, cluster.Node) (PowerSwitch, error)
	// StandBy ensures that the fault is undone if this process dies or hangs. release reports that the
	// cluster has recovered, or that there was no fault.
	StandBy func(ctx context.Context, d Drill, before State, target cluster.Node) (release func(), err error)
	// Observe probes the VIP, and watches which node has it, until ctx ends.
	Observe func(ctx context.Context, before State, target string) Observation
	// Journal writes the event to the disk before it returns.
	Journal func(Event) error
}

// ErrSplitBrain is wrapped by the error of a Look that saw two nodes hold the VIP for longer than a
// handover.
var ErrSplitBrain = errors.New("two nodes own the VIP")

// State is the cluster at one moment.
type State struct {
	Snapshot *cluster.Snapshot
	Owner    string     // the node that has the VIP
	Leader   string     // the node that leads etcd, "" if unknown
	Timing   vip.Timing // the basis for predicting an outage
}

// Leads says whether the owner leads etcd.
func (s State) Leads() vip.Leadership {
	switch s.Leader {
	case "":
		return vip.LeadershipUnknown
	case s.Owner:
		return vip.OwnerLeads
	default:
		return vip.OwnerFollows
	}
}

// Observation is what a drill observes of the VIP.
type Observation struct {
	// Probers probe the VIP and, for comparison, each node. The first one measures the drill's outage with
	// new TCP connections to the VIP. The second asks a kube-apiserver on the VIP whether it is ready. One
	// called "tcp ADDRESS" probes another VIP.
	Probers []Prober
	// Moments returns the other observed events in their order, including which node gains or loses the
	// address.
	Moments func() []Moment
	// Unwatched returns the names of the events that could not be observed, and why. It may be called once
	// Wait has returned.
	Unwatched func() map[string]string
	// Wait waits for the last answer after the context has ended.
	Wait func()
}

// Prober probes one address at regular intervals.
type Prober struct {
	Name   string
	Target string // address and port
	Node   string // the node whose own address it is, "" for the VIP
	// Samples returns the completed samples that were sent since then, in the order of Sent.
	Samples func(since time.Duration) []outage.Sample
	// Thin drops samples sent before then that do not affect the result of outage.Measure.
	Thin func(until time.Duration, cfg outage.Config)
}
