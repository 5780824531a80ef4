// Package chaos runs drills: it takes the VIP from its owner in one of the Modes, measures how long the
// VIP is gone, and waits for the cluster to recover.
//
// It does no I/O of its own: World is its access to the outside, which tests replace together with the
// clock.
package chaos

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// Drill is one fault on one node, and everything needed to do that safely. Target, Confirmed, Leader,
// Objective, DryRun and Abandon are optional.
type Drill struct {
	Mode  Mode
	Round int // counts the drills of this mode, from 1
	World World
	Limits
	// Target is the name of the node to disturb; "" is the VIP owner, or etcd's leader for a mode that
	// concerns that.
	Target string
	// Confirmed is the node that the user has confirmed; "" if no confirmation is needed. If the drill
	// would hit another node, it is refused.
	Confirmed string
	// Leader says whether the owner must lead etcd when the fault comes: LeaderOwner, LeaderOther, or ""
	// for either.
	Leader string
	// Objective is the longest acceptable outage; 0 means any.
	Objective time.Duration
	// DryRun stops right before the fault.
	DryRun bool
	// Abandon makes Run return at once when it is closed: the second Ctrl-C.
	Abandon <-chan struct{}
}

// The values of Drill.Leader.
const (
	LeaderOwner = "owner"
	LeaderOther = "other"
)

// Limits are the times of a drill, all greater than zero.
type Limits struct {
	Interval time.Duration // time between two probes
	Timeout  time.Duration // a probe without an answer after this time has failed
	Baseline time.Duration // how long the VIP must answer before the fault
	Settle   time.Duration // how long it must answer after the last outage
	Outage   time.Duration // how long the VIP may take to come back by itself
	Recovery time.Duration // how long the cluster may take to recover after the undo
}

const (
	// injectLimit is the maximum time for Inject. It covers a slow BMC.
	injectLimit = 60 * time.Second
	samplePause = 100 * time.Millisecond // time between two looks at the samples
	wholePause  = 500 * time.Millisecond // time between two looks at the cluster
	keepOnPause = 5 * time.Second        // time between two looks at the node's power
	bootLimit   = 5 * time.Minute        // the longest time that a server's firmware usually takes
	// backFor is how long the VIP must answer after an outage before the fault is undone. The rest of the
	// settle time passes while the node recovers.
	backFor = 2 * time.Second
)

var (
	errDryRun    = errors.New("dry run")
	errAbandoned = errors.New("vipctl exited before the cluster recovered")
)

// run is a Drill in progress.
type run struct {
	Drill
	out    Outcome
	before State // the cluster before the fault
	target cluster.Node
	fault  Fault
	power  *Outlet // the target's, nil if the mode needs none

	seen      Observation
	vipProber Prober // the prober in seen that measures the outage
	release   func() // ends the guardian; nil if there is none

	stop           <-chan struct{} // closed when the user asks to stop; nil once the journal has it
	journalFailed  bool            // after the fault; the outcome says so
	down           bool            // the VIP is down, as the journal says
	probeFailed    bool            // a probe of the VIP has failed since the fault
	powerCheckedAt time.Duration
	switchedOnAt   time.Duration // 0 if the target was left alone, or has booted since
}

// Run does the drill and returns how it went. Its phases:
//
//	Planned ---> Guarded ---> Baseline ---> Injected ---> Observing ---> Recovering ---> Verifying ---> Recovered
//	   |            |            |             |              |              |               |
//	   +------------+------------+             +--------------+--------------+---------------+
//	   |                         |                                   |
//	Refused                   Aborted                             NotRecovered
//	(nothing was touched)                                         (abandoned, or not recovered in time)
//
// If the node rejects the fault, the drill is Refused as well. If ctx ends before the fault, the drill is
// Aborted. If ctx ends later, the fault is undone at once, and Run returns when the cluster has recovered.
// Only Abandon cuts that short.
func (d Drill) Run(ctx context.Context) Outcome {
	r := &run{Drill: d, stop: ctx.Done(), out: Outcome{
		Mode: d.Mode, Round: d.Round, Objective: d.Objective, Resolution: d.Interval + d.Timeout,
	}}
	observing, stopObserving := context.WithCancel(context.WithoutCancel(ctx))
	defer stopObserving()

	// Planned, Guarded, Baseline: nothing is touched yet.
	err := r.plan(ctx)
	if err == nil {
		err = r.makeFault(ctx)
	}
	if err == nil {
		err = r.baseline(ctx, observing)
	}
	if err != nil || ctx.Err() != nil {
		r.endUntouched(ctx, err)
	} else {
		// Injected, Observing, Recovering, Verifying: only Abandon leaves without undoing the fault.
		undoing, leave := r.untilAbandoned(ctx)
		defer leave()
		defer r.undoAfterPanic(undoing)
		if r.inject(ctx, undoing) {
			r.observe(undoing)
		}
		if r.out.Phase != Refused { // otherwise the fault was rejected
			r.recoverAndVerify(undoing)
		}
	}

	r.out.EndAt = r.now()
	r.out.Interrupted = ctx.Err() != nil
	stopObserving()
	r.measure()
	r.out.Result = judge(r.out)
	return r.out
}

// untilAbandoned returns a context that survives the end of ctx, but ends when the drill is abandoned.
func (r *run) untilAbandoned(ctx context.Context) (context.Context, context.CancelFunc) {
	undoing, leave := context.WithCancel(context.WithoutCancel(ctx))
	go func() {
		select {
		case <-r.Abandon:
			leave()
		case <-undoing.Done():
		}
	}()
	return undoing, leave
}

func (r *run) now() time.Duration { return time.Since(r.World.Start) }

// enter starts a phase.
func (r *run) enter(phase Phase, detail string) error {
	r.out.Phase = phase
	return r.note(KindPhase, detail)
}

// note writes an event to the journal. If that fails before the fault, the drill is refused; afterwards
// the drill goes on, because the fault must be undone.
func (r *run) note(kind Kind, detail string) error {
	err := r.World.Journal(Event{
		RunSeconds: r.now().Seconds(), Mode: r.Mode.Name, Round: r.Round, Target: r.out.Target,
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

// fail records an error after the fault, in the journal and in the outcome.
func (r *run) fail(err error) {
	r.addError(err)
	_ = r.note(KindFailed, err.Error())
}

// addError adds err to the outcome.
func (r *run) addError(err error) {
	r.out.SplitBrain = r.out.SplitBrain || errors.Is(err, ErrSplitBrain)
	r.out.Err = errors.Join(r.out.Err, err)
}

// pause waits until d has passed, ctx ends, or the user asks to stop.
func (r *run) pause(ctx context.Context, d time.Duration) {
	select {
	case <-r.stop:
	case <-ctx.Done():
	case <-time.After(d):
	}
	r.noteInterrupt()
}

// noteInterrupt records once that the user has asked to stop.
func (r *run) noteInterrupt() {
	select {
	case <-r.stop:
		r.stop, r.out.Interrupted = nil, true
		_ = r.note(KindInterrupted, "Interrupted. Waiting for the cluster to recover (press Ctrl-C again to exit now)")
	default:
	}
}
