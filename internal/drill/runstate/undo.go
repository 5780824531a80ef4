package runstate

import (
	"errors"
	"io/fs"
	"iter"
	"net/netip"
	"reflect"
	"time"

	"github.com/vipctl/vipctl/internal/drill/powerctl"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/config"
	"github.com/vipctl/vipctl/pkg/runs"
)

// The values of Undo.Mode that are not drills. Such a run has no report, and exists only until nothing is left to undo.
const (
	PowerCycleMode     = "power cycle"     // vipctl power cycle
	KubeletRestartMode = "kubelet restart" // vipctl failover, and monitor --fast-failover
)

// Undo holds everything that is needed to undo a fault. It stays in the run directory until the fault is undone. The
// power restorer reads it, and so does "vipctl recover", possibly on another host.
type Undo struct {
	Start time.Time `json:"start"` // the start time of the run
	// Holder is the holder of the drill's Kubernetes Lease.
	Holder string     `json:"holder"`
	Mode   string     `json:"mode"`
	VIP    netip.Addr `json:"vip"`
	// Cluster is the cluster ID, or "" if it is unknown.
	Cluster string `json:"cluster,omitempty"`
	// Target is the name of the disrupted node. Its address is in Before.
	Target string `json:"target"`
	// Accept lists the overridden blockers.
	Accept []string `json:"accept,omitempty"`
	// Talosconfig and Config are the paths of the files that the drill read.
	Talosconfig string `json:"talosconfig"`
	Config      string `json:"config,omitempty"`
	// Power is the target's power controller, or nil if none is needed to undo the fault.
	Power *config.Power `json:"power,omitempty"`
	// CutRequested is set just before the power-off request is sent. It is zero if the fault does not cut power.
	CutRequested time.Time `json:"cutAsked,omitzero"`
	// Recovered is true if the drill saw the cluster recover. Only a delayed power cut can still occur.
	Recovered bool `json:"whole,omitempty"`
	// LeaveOff is true if a user has since powered off the node with "vipctl power off".
	LeaveOff bool `json:"leaveOff,omitempty"`
	// Before is the cluster before the fault, with its context, nodes, boot times and etcd members.
	Before *cluster.Snapshot `json:"before"`
}

// IsTemporary reports whether the run exists only to hold its undo record.
func (u Undo) IsTemporary() bool { return u.Mode == PowerCycleMode || u.Mode == KubeletRestartMode }

// MarkUndone records that the fault is undone. A temporary run is deleted. The run of a drill remains
// unfinished unless the cluster was seen to recover, so that "vipctl recover" still checks the cluster.
func (u Undo) MarkUndone(run *runs.Run) error {
	switch {
	case u.IsTemporary():
		return run.Remove()
	case u.Recovered:
		return run.DropUndo()
	case IsUndone(run): // "vipctl recover" has already finished
		return nil
	default:
		u.CutRequested = time.Time{} // the next drill need not wait for a delayed power cut
		return run.KeepUndo(u)
	}
}

// IsUndone reports whether the run has no undo record.
func IsUndone(run *runs.Run) bool { return errors.Is(run.Undo(&Undo{}), fs.ErrNotExist) }

// OpenPowerController opens the target's power controller. It returns nil if none is needed to undo the fault.
func (u Undo) OpenPowerController() (*chaos.TrackedSwitch, error) {
	if u.Power == nil {
		return nil, nil
	}
	sw, err := powerctl.Open(u.Target, u.Power)
	return chaos.NewTrackedSwitch(powerctl.AsChaosSwitch(sw), u.CutRequested), err
}

// PendingPowerCutDeadline returns the time until which a delayed power cut can take effect, or the zero time
// if none is pending.
func (u Undo) PendingPowerCutDeadline() time.Time {
	return chaos.NewTrackedSwitch(nil, u.CutRequested).MayCutUntil()
}

// UnfinishedRuns yields the runs whose fault may not be undone. An unreadable undo record is yielded as the zero value.
func UnfinishedRuns() iter.Seq2[*runs.Run, Undo] {
	return func(yield func(*runs.Run, Undo) bool) {
		for _, id := range runs.Unfinished() {
			var u Undo
			run, err := runs.Find(id)
			if err == nil && run.Undo(&u) != nil {
				u = Undo{}
			}
			if err == nil && !yield(run, u) {
				return
			}
		}
	}
}

// SetLeaveOff records in a node's unfinished runs whether a user wants the node to stay off, so that no power restorer
// mistakes the user's request for a delayed power cut.
func SetLeaveOff(node string, controller *config.Power, off bool) {
	for run, u := range UnfinishedRuns() {
		isThisNode := u.Target == node && reflect.DeepEqual(u.Power, controller) // node names repeat across clusters
		if isThisNode && u.LeaveOff != off {
			u.LeaveOff = off
			_ = run.KeepUndo(u)
		}
	}
}
