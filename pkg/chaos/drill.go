// Package chaos runs failover drills. A drill injects one of the faults in Modes, measures the downtime of
// the VIP, and waits for the cluster to recover.
//
// The package performs no I/O itself. A drill reaches the cluster only through the functions in World, which
// tests replace.
package chaos

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/vipctl/vipctl/internal/util/detach"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/outage"
)

// Drill describes one fault on one node, together with the limits and dependencies needed to inject the fault
// safely. Target, Confirmed, Leader, Objective, DryRun and Abandon are optional.
type Drill struct {
	Mode  Mode
	Round int // numbers the drills of this mode, starting at 1
	World World
	Limits
	// Target is the name of the node to disrupt. If Target is empty, the drill disrupts the VIP owner, or the
	// etcd leader if Mode.OnLeader is set.
	Target string
	// Confirmed is the target that the user confirmed, or "" if no confirmation is required. The drill is
	// refused if it would disrupt a different node.
	Confirmed string
	// Leader selects whether the VIP owner must be the etcd leader when the fault is injected. It is
	// LeaderOwner, LeaderOther, or "" to accept either.
	Leader string
	// Objective is the longest acceptable outage of the VIP or the Kubernetes API. If it is zero, only Limits.Outage applies.
	Objective time.Duration
	// DryRun stops the drill just before the fault would be injected.
	DryRun bool
	// Abandon, when closed, makes Run return without waiting for recovery. The CLI closes the channel on the
	// second Ctrl-C.
	Abandon <-chan struct{}
}

// The values of Drill.Leader.
const (
	LeaderOwner = "owner"
	LeaderOther = "other"
)

// Limits holds the intervals and timeouts of a drill. All durations must be positive.
type Limits struct {
	Interval time.Duration // time between two probes
	Timeout  time.Duration // timeout of a single probe
	Baseline time.Duration // how long the VIP must be reachable before the fault
	Settle   time.Duration // how long the VIP must be reachable after the last outage
	Outage   time.Duration // how long to wait for the VIP to fail over
	Recovery time.Duration // how long to wait for the cluster to recover, including the time to undo the fault
}

const (
	// injectTimeout is the timeout of Fault.Inject. It allows for a slow BMC.
	injectTimeout        = 60 * time.Second
	samplePollInterval   = 100 * time.Millisecond // how often the probe samples are evaluated
	recoveryPollInterval = 500 * time.Millisecond // how often the cluster is polled during recovery
	powerCheckInterval   = 5 * time.Second        // how often the target's power state is checked during recovery
	bootTimeout          = 5 * time.Minute        // the longest time that server firmware usually takes to boot
	// minUptime is how long the VIP must be reachable after an outage before the fault is undone. The rest of
	// the settle time elapses while the node recovers.
	minUptime = 2 * time.Second
)

var (
	errDryRun    = errors.New("dry run")
	errAbandoned = errors.New("vipctl exited before the cluster recovered")
)

// run is a Drill in progress.
type run struct {
	drill    Drill
	world    World
	limits   Limits
	out      Outcome
	before   State // the cluster state before the fault
	target   cluster.Node
	fault    Fault
	power    *TrackedSwitch // the target's power controller; nil if the mode does not need one
	isManual bool           // the operator cuts and restores the power
	request  cutRequest     // only in a manual drill
	prompted []string       // the nodes that the operator was prompted to power on

	observation Observation
	vipProber   Prober // the prober in observation that measures the downtime
	release     func() // stops the power restorer; nil if none is running

	stop           <-chan struct{} // closed when the user interrupts; nil once the interrupt is journaled
	journalFailed  bool            // a journal write failed after the fault, and out.Err reports the failure
	down           bool            // the journal last reported the VIP as down
	probeFailed    bool            // a probe of the VIP has failed since the fault
	powerCheckedAt time.Duration
	poweredOnAt    time.Duration // 0 if the drill did not power on the target, or no longer waits for it to boot
}

// Run executes the drill and returns its outcome. A drill passes through these phases:
//
//	Planned ---> Guarded ---> Baseline ---> Injected ---> Observing ---> Recovering ---> Verifying ---> Recovered
//	   |            |            |             |              |              |               |
//	   +------------+------------+             +--------------+--------------+---------------+
//	   |                         |                                   |
//	Refused                   Aborted                             NotRecovered
//	(no fault was injected)                                       (abandoned, or not recovered in time)
//
// The drill also ends as Refused if the node rejects the fault. If ctx is canceled before the fault, the
// drill ends as Aborted. If ctx is canceled later, the fault is undone immediately, and Run returns when
// the cluster has recovered. Only Abandon cuts that wait short.
func (d Drill) Run(ctx context.Context) Outcome {
	r := &run{drill: d, world: d.World.withFormerNames(), limits: d.Limits, stop: ctx.Done(), out: Outcome{
		Mode: d.Mode, Round: d.Round, Objective: d.Objective, Timeout: d.Outage, Resolution: d.Interval + d.Timeout,
	}}
	observing, stopObserving := context.WithCancel(context.WithoutCancel(ctx))
	defer stopObserving()

	// Planned, Guarded, Baseline: no fault has been injected yet.
	err := r.plan(ctx)
	if err == nil {
		err = r.prepareFault(ctx)
	}
	if err == nil {
		err = r.runBaseline(ctx, observing)
	}
	if err != nil || ctx.Err() != nil {
		r.endBeforeFault(ctx, err)
	} else {
		// From the Injected phase through Verifying, the fault is undone unless the drill is abandoned.
		undoCtx, leave := detach.Until(ctx, d.Abandon)
		defer leave()
		defer r.undoAfterPanic(undoCtx)
		if r.inject(ctx, undoCtx) {
			r.awaitFailover(undoCtx)
		}
		if r.out.Phase != Refused && r.out.Phase != Aborted { // otherwise the fault was rejected or withdrawn
			r.recoverAndVerify(undoCtx)
		}
	}

	r.out.EndAt = r.elapsed()
	r.out.Interrupted = ctx.Err() != nil
	stopObserving()
	r.observation.Measure(&r.out, r.limits)
	r.out.Result = r.out.Verdict()
	return r.out
}

func (r *run) elapsed() time.Duration { return outage.Elapsed(r.world.Start, time.Now()) }

// enterPhase sets the current phase and records the transition in the journal.
func (r *run) enterPhase(phase Phase, detail string) error {
	r.out.Phase = phase
	return r.record(KindPhase, detail)
}

// record writes an event to the journal. Before the fault, callers refuse the drill if the write fails. After
// the fault the drill continues, because the fault must be undone, and the first write error is added to the
// outcome.
func (r *run) record(kind Kind, detail string) error {
	err := r.world.Journal(Event{
		RunSeconds: r.elapsed().Seconds(), Mode: r.drill.Mode.Name, Round: r.drill.Round, Target: r.out.Target,
		Phase: r.out.Phase, Kind: kind, Detail: detail, Predicted: r.out.Predicted,
	})
	if err != nil {
		err = fmt.Errorf("cannot write the journal: %w", err)
		if r.out.FaultAt > 0 && !r.journalFailed {
			r.journalFailed = true
			r.addError(err)
		}
	}
	return err
}

// recordFailure adds an error that occurred after the fault to the outcome and the journal.
func (r *run) recordFailure(err error) {
	r.addError(err)
	_ = r.record(KindFailed, err.Error())
}

// addError adds err to the outcome.
func (r *run) addError(err error) {
	r.out.SplitBrain = r.out.SplitBrain || errors.Is(err, ErrSplitBrain)
	r.out.Err = errors.Join(r.out.Err, err)
}

// pause waits until d has elapsed, ctx is canceled, or the user interrupts the drill.
func (r *run) pause(ctx context.Context, d time.Duration) {
	select {
	case <-r.stop:
	case <-ctx.Done():
	case <-time.After(d):
	}
	r.recordInterrupt()
}

// recordInterrupt journals the user's interrupt, if there is one. The interrupt is recorded only once.
func (r *run) recordInterrupt() {
	select {
	case <-r.stop:
		r.stop, r.out.Interrupted = nil, true
		_ = r.record(KindInterrupted, "Interrupted. Waiting for the cluster to recover (press Ctrl-C again to exit now)")
	default:
	}
}
