// Package recovery cleans up after a drill, roll or power cycle that did not finish. It restores power, starts a
// stopped kubelet, waits for the cluster to recover, and keeps a new drill from starting while an earlier power cut can still take effect.
package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/drill/clusterlock"
	"github.com/vipctl/vipctl/internal/drill/drillenv"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/drill/undo"
	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/runs"
)

// Logf receives one progress message per call.
type Logf func(format string, args ...any)

// NotRecoveredError indicates that a fault may still be in effect.
type NotRecoveredError struct{ Err error }

func (e *NotRecoveredError) Error() string { return e.Err.Error() }
func (e *NotRecoveredError) Unwrap() error { return e.Err }

// Recoverer undoes the fault of an unfinished run.
type Recoverer struct {
	Logf Logf
	// OnWait is called when a long wait begins, and the function that it returns is called when the wait ends.
	OnWait func(message string) (done func())
	// Timeout limits the wait for recovery.
	Timeout time.Duration
	// NewEnv opens the clients for the cluster of an undo record, or for the current context if the record is empty.
	NewEnv func(runstate.Undo) (*drillenv.Env, error)
	// OnUndo receives the changes that a roll has left, if only their undo can end the wait.
	OnUndo func(*cluster.Snapshot, []undo.Undo)

	// keepUnfinished is true if the undo record is unreadable, so that the current context may be another cluster.
	keepUnfinished bool
}

// Recover undoes the fault of a run and waits until the cluster has recovered. It refuses if the drill is still running.
// If the undo record is unreadable, Recover undoes the fault in the journal, and still returns an error.
func (r Recoverer) Recover(ctx context.Context, run *runs.Run) error {
	var u runstate.Undo
	undoErr := run.Undo(&u)
	if undoErr == nil {
		return r.undo(ctx, run, u)
	}
	if errors.Is(undoErr, fs.ErrNotExist) {
		undoErr = nil
	}
	fault, open, journalErr := run.LastFault()
	if !open {
		if err := cmp.Or(undoErr, journalErr); err != nil {
			return err
		}
		r.Logf("Nothing to recover for run %s.", run.ID)
		return nil
	}
	if undoErr != nil {
		r.Logf("warning: %v. Using the journal and the current context instead.", undoErr)
	}
	u, err := r.undoFromJournal(ctx, run, fault)
	if err != nil {
		return errors.Join(undoErr, err)
	}
	r.keepUnfinished = undoErr != nil
	return cmp.Or(r.undo(ctx, run, u), undoErr)
}

// undo undoes the fault that an undo record describes.
func (r Recoverer) undo(ctx context.Context, run *runs.Run, u runstate.Undo) error {
	if u.Mode == runstate.PowerCycleMode {
		return r.recoverPowerCycle(ctx, run, u)
	}
	env, err := r.NewEnv(u)
	if err != nil {
		return err
	}
	if u.Mode == runstate.KubeletRestartMode {
		if err := r.startKubelet(ctx, env, u); err != nil {
			return err
		}
		return u.MarkUndone(run)
	}
	env.VIP, env.Options.Accept = u.VIP, u.Accept
	env.MayChangeMembers = true // a node may have been replaced since
	lock, err := clusterlock.AcquireHostLock(u.Before, u.VIP)
	if err != nil {
		return err // the drill is still running
	}
	defer lock.Release()
	controller, err := u.OpenPowerController()
	if err != nil {
		return err
	}
	if mode, _ := chaos.ModeNamed(u.Mode); mode.CutsPower && controller == nil {
		r.requestPowerOn(ctx, env)
	}
	if u.Mode == "soft" {
		if err := r.startKubelet(ctx, env, u); err != nil {
			r.Logf("warning: %v", err) // the node may have been replaced, so the state of the cluster decides
		}
	}
	return r.recoverDrill(ctx, env, run, u, controller)
}

// kubeletTimeout limits the wait for a kubelet to stop and start. Talos kills a service that has not stopped after 10s.
const kubeletTimeout = 30 * time.Second

// startKubelet completes a kubelet restart whose request was canceled.
func (r Recoverer) startKubelet(ctx context.Context, env *drillenv.Env, u runstate.Undo) error {
	if u.Before == nil || u.Before.Node(u.Target) == nil {
		return fmt.Errorf("the run does not record the address of %s", u.Target)
	}
	waiting, cancel := context.WithTimeout(ctx, min(r.Timeout, kubeletTimeout))
	defer cancel()
	defer r.OnWait("Checking the kubelet on " + u.Target)()
	wasStopped, err := env.Observer.Talos.Node(*u.Before.Node(u.Target)).EnsureServiceRunning(waiting, "kubelet")
	switch {
	case err != nil:
		return cmp.Or[error](ctx.Err(), &NotRecoveredError{Err: err})
	case wasStopped:
		r.Logf("Started the kubelet on %s", u.Target)
	default:
		r.Logf("The kubelet on %s is not stopped", u.Target)
	}
	return nil
}

// requestPowerOn names the nodes that a manual drill may have left off. The user may have unplugged the wrong node.
func (r Recoverer) requestPowerOn(ctx context.Context, env *drillenv.Env) {
	now, err := env.Observer.Collect(ctx)
	if err != nil {
		return // recoverDrill reports the error
	}
	for _, n := range now.Snapshot.Each() {
		if !n.Reachable.Known() {
			r.Logf("%s is unreachable. If it is still off, restore its power now.", n.Name)
		}
	}
}

// undoFromJournal reconstructs the undo record of a fault that only the journal has. The current state of the cluster
// substitutes for the state before the fault.
func (r Recoverer) undoFromJournal(ctx context.Context, run *runs.Run, fault runs.Fault) (runstate.Undo, error) {
	env, err := r.NewEnv(runstate.Undo{})
	if err != nil {
		return runstate.Undo{}, err
	}
	if err := env.SelectVIPs(ctx, false); err != nil {
		return runstate.Undo{}, err
	}
	assessment, err := env.Observer.Collect(ctx)
	if err != nil {
		return runstate.Undo{}, err
	}
	return runstate.Undo{
		Start: run.Began(), Mode: fault.Mode, VIP: env.VIP, Target: fault.Target,
		Power: env.Observer.Settings.Nodes[fault.Target].Power, Before: assessment.Snapshot,
	}, nil
}

// recoverPowerCycle powers the node back on after an unfinished "vipctl power cycle".
func (r Recoverer) recoverPowerCycle(ctx context.Context, run *runs.Run, u runstate.Undo) error {
	controller, err := u.OpenPowerController()
	if err != nil {
		return err
	}
	waiting, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	defer r.OnWait("Waiting for " + u.Target)()
	if _, err := controller.Powered(waiting); err != nil {
		r.Logf("Waiting for the power controller: %v", err)
	} else if until := controller.MayCutUntil(); !until.IsZero() {
		reportPendingCut(r.Logf, u.Target, until)
	}
	err = controller.Settle(waiting, func() { r.Logf("Powering on %s", u.Target) })
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil:
		return &NotRecoveredError{Err: fmt.Errorf("%s may still be powered off: %w", u.Target, err)}
	}
	r.Logf("%s is powered on", u.Target)
	return u.MarkUndone(run)
}

// recoverDrill powers the node on if it is off, and waits until the cluster has recovered. controller is nil if the fault
// did not involve a power controller.
func (r Recoverer) recoverDrill(ctx context.Context, env *drillenv.Env, run *runs.Run, u runstate.Undo, controller *chaos.TrackedSwitch) error {
	note := func(phase chaos.Phase, detail string) {
		r.Logf("%s", detail)
		_ = run.Journal(chaos.Event{
			RunSeconds: time.Since(u.Start).Seconds(), Mode: u.Mode, Target: u.Target, Phase: phase, Kind: chaos.KindPhase, Detail: detail,
		})
	}
	waiting, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	defer r.OnWait("Waiting for the cluster to recover")()
	var reported []error
	var latest error // the deadline cancels the last query
	begun := time.Now()
	for {
		var powerErr error
		if controller != nil {
			on, err := controller.Powered(waiting)
			powerErr = err
			if err == nil && !on {
				note(chaos.Recovering, "Powering on "+u.Target)
				powerErr = chaos.SwitchOn(waiting, "", controller)
			}
		}
		now, pending := env.CheckRecovered(waiting, chaos.State{Snapshot: u.Before}, u.Target, false)
		if pending == nil && controller != nil {
			if chaos.HasBooted(u.Before, now.Snapshot, u.Target) {
				controller.MarkCutComplete()
			}
			if until := controller.MayCutUntil(); !until.IsZero() {
				pending = fmt.Errorf("%s has a pending power-off request that may take effect until %s", u.Target, until.Format(time.TimeOnly))
			}
		}
		if pending == nil {
			return r.markRecovered(env, run, u, note)
		}
		pending = errors.Join(powerErr, pending)
		undos := findRequiredUndos(waiting, env, run, now.Snapshot, time.Since(begun))
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case waiting.Err() != nil:
			err := fmt.Errorf("the cluster did not recover within %s: %w", text.ExactDuration(r.Timeout), cmp.Or(latest, pending))
			return &NotRecoveredError{Err: err}
		case len(undos) > 0:
			r.OnUndo(now.Snapshot, undos)
			return &NotRecoveredError{Err: fmt.Errorf("%w: %w", ErrNothingToUndo, pending)}
		case !slices.ContainsFunc(reported, func(err error) bool { return text.EqualExceptDurations(pending.Error(), err.Error()) }):
			reported = append(reported, pending)
			r.Logf("Waiting for recovery: %v", pending)
		}
		latest = pending
		_ = pause.For(waiting, observer.PollInterval)
	}
}

// markRecovered records that the cluster has recovered.
func (r Recoverer) markRecovered(env *drillenv.Env, run *runs.Run, u runstate.Undo, note func(chaos.Phase, string)) error {
	if r.keepUnfinished {
		note(chaos.Recovering, "The cluster of the current context is healthy")
		return nil
	}
	env.Observer.Kube.DropLease(runstate.NodeAddresses(u.Before), u.Holder)
	note(chaos.Recovered, "Cluster recovered")
	return run.DropUndo()
}
