package chaos

import "github.com/vipctl/vipctl/pkg/vip"

// Phase is a stage of a drill. The zero value means that the drill has not started.
type Phase string

// The phases of a drill. The last four are final.
const (
	Planned    Phase = "planned"    // the preflight checks are running
	Guarded    Phase = "guarded"    // the preflight checks have passed
	Baseline   Phase = "baseline"   // the VIP is being probed, and must have no outage
	Injected   Phase = "injected"   // the fault may be in effect; entered before Inject is called
	Observing  Phase = "observing"  // waiting for the VIP to fail over
	Recovering Phase = "recovering" // undoing the fault
	Verifying  Phase = "verifying"  // waiting for the cluster and the VIP to recover

	Recovered    Phase = "whole"    // the fault is undone and the cluster has recovered
	Refused      Phase = "refused"  // no node was disrupted: a guard refused the drill
	Aborted      Phase = "aborted"  // no node was disrupted: the drill was interrupted or was a dry run
	NotRecovered Phase = "notWhole" // a fault was injected, and the cluster is not known to have recovered
)

// Former names.
const (
	Whole    = Recovered    // Deprecated: use Recovered.
	NotWhole = NotRecovered // Deprecated: use NotRecovered.
)

// Kind is the type of an Event.
type Kind string

// These are the possible values of [Kind].
const (
	KindPhase       Kind = "phase"       // the drill entered Phase
	KindArranged    Kind = "arranged"    // etcd leadership was transferred as Drill.Leader requires
	KindInjecting   Kind = "injecting"   // written before the fault is requested; the fault may be in effect from here on
	KindAccepted    Kind = "accepted"    // the fault was acknowledged
	KindFailed      Kind = "failed"      // a step failed
	KindDown        Kind = "down"        // the VIP became unreachable
	KindMoved       Kind = "moved"       // another node acquired the VIP
	KindBack        Kind = "back"        // the VIP became reachable again before the fault was undone
	KindTimedOut    Kind = "timedOut"    // the VIP was still down when Limits.Outage expired
	KindRecovered   Kind = "recovered"   // the fault was undone
	KindBooted      Kind = "booted"      // the node has booted, so it has power
	KindOrphaned    Kind = "orphaned"    // the PowerRestorer took over: the drill exited or hung, or a power cut was delayed
	KindWaiting     Kind = "waiting"     // the cluster has not recovered yet
	KindInterrupted Kind = "interrupted" // the user interrupted the drill after the fault
	KindForgotten   Kind = "forgotten"   // the user declared that the fault need not be undone
)

// Event is one line of a journal. Every event identifies its drill, so that each line can be read in
// isolation.
type Event struct {
	// RunSeconds is the time since the start of the run. In contrast, atSeconds in a report is relative to
	// the fault.
	RunSeconds float64 `json:"runSeconds"`
	Mode       string  `json:"mode"`
	Round      int     `json:"round"`
	Target     string  `json:"target"` // "" until the target has been selected
	Phase      Phase   `json:"phase"`  // the phase of the drill when the event occurred
	Kind       Kind    `json:"kind"`
	Detail     string  `json:"detail,omitempty"` // a human-readable message
	// Cluster is the ID of the cluster, "" if it is unknown.
	Cluster string `json:"cluster,omitempty"`

	// Predicted is the expected downtime. It is zero until the target has been selected.
	Predicted vip.Prediction `json:"-"`
}
