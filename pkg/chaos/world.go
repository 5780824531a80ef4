package chaos

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// World is the environment of a drill: the functions through which the drill queries the cluster, injects
// faults and writes its journal. All fields but IsManual and the deprecated ones are required.
type World struct {
	VIP netip.Addr
	// Start is the start time of the run. All timestamps of a drill are relative to Start.
	Start time.Time
	// Collect queries the cluster state. It returns an error unless the VIP has exactly one owner.
	Collect func(context.Context) (State, error)
	// Guard returns an error if it is not safe to disrupt the named node.
	Guard func(now State, target string) error
	// CheckRecovered collects the cluster state, and returns an error until the cluster is as
	// healthy as in before. If reboots is true, the target must also have rebooted.
	CheckRecovered func(ctx context.Context, before State, target string, reboots bool) (State, error)
	// MoveLeader transfers etcd leadership to the named node.
	MoveLeader func(ctx context.Context, now State, to string) error
	// Talos returns the Talos API of a node, and Power returns the node's power controller. Power returns an
	// error if the node has no controller that could undo a power cut.
	Talos func(cluster.Node) TalosAPI
	Power func(context.Context, cluster.Node) (PowerSwitch, error)
	// IsManual reports whether a person cuts and restores the node's power when the journal requests it.
	IsManual func(cluster.Node) bool
	// ArmRecovery ensures that the fault is undone if this process exits or hangs. The drill calls release once
	// the cluster has recovered, or if no fault was injected.
	ArmRecovery func(ctx context.Context, d Drill, before State, target cluster.Node) (release func(), err error)
	// Observe probes the VIP and watches its ownership until ctx is done.
	Observe func(ctx context.Context, before State, target string) Observation
	// Journal writes an event and syncs it to disk before returning.
	Journal func(Event) error

	// Deprecated: use Collect.
	Look func(context.Context) (State, error)
	// Deprecated: use CheckRecovered.
	Whole func(ctx context.Context, before State, target string, reboots bool) (State, error)
	// Deprecated: use ArmRecovery.
	StandBy func(ctx context.Context, d Drill, before State, target cluster.Node) (release func(), err error)
}

// ErrSplitBrain is wrapped by the error of World.Collect if two nodes own the VIP for longer than a handover
// takes.
var ErrSplitBrain = errors.New("two nodes own the VIP")

// State is the state of the cluster at one point in time.
type State struct {
	Snapshot *cluster.Snapshot
	Owner    string     // the node that owns the VIP
	Leader   string     // the etcd leader; "" if unknown
	Timing   vip.Timing // the basis for predicting an outage
}

// Leads returns whether the VIP owner is also the etcd leader.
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
