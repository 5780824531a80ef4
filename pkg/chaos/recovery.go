package chaos

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/outage"
)

// recoverAndVerify undoes the fault and waits up to Limits.Recovery for the cluster to recover. It returns
// early if undoCtx is canceled, which means that the drill was abandoned.
func (r *run) recoverAndVerify(undoCtx context.Context) {
	recoveryCtx, cancel := context.WithTimeout(undoCtx, r.limits.Recovery)
	defer cancel()
	if r.isManual {
		_ = r.enterPhase(Recovering, "")
		if err := r.awaitManualPowerOn(recoveryCtx); err != nil {
			r.addError(err)
			_ = r.enterPhase(NotRecovered, "")
			return
		}
	}
	r.revertFault(undoCtx, recoveryCtx)
	r.awaitRecovery(undoCtx, recoveryCtx)
}

func (r *run) revertFault(undoCtx, recoveryCtx context.Context) {
	if r.fault.Recover != nil && undoCtx.Err() == nil {
		_ = r.enterPhase(Recovering, "Restoring power to "+r.target.Name)
		if err := r.fault.Recover(recoveryCtx); err != nil {
			r.recordFailure(fmt.Errorf("cannot revert the fault: %w", err))
		} else {
			_ = r.record(KindRecovered, r.target.Name+" is powered on")
			r.poweredOnAt = r.elapsed()
		}
	}
}

func (r *run) awaitRecovery(undoCtx, recoveryCtx context.Context) {
	if undoCtx.Err() == nil {
		_ = r.enterPhase(Verifying, "Waiting for the cluster to recover")
	}
	var lastErr error
	stageStarts, lastProgress := map[string]time.Duration{}, ""
	for recoveryCtx.Err() == nil {
		r.ensurePoweredOn(recoveryCtx)
		mustHaveBooted := r.drill.Mode.Reboots && r.out.AckAt > 0 // a failed Inject may not have caused a reboot
		now, err := r.world.CheckRecovered(recoveryCtx, r.before, r.target.Name, mustHaveBooted)
		r.recordBootProgress(now)
		if err == nil {
			err = r.requireStableVIPs()
		}
		if err == nil {
			r.awaitObservedEnd(recoveryCtx)
			r.out.NewOwner, r.out.Rebooted = now.Owner, r.otherRebootedNodes(now)
			r.stopRestorer()
			_ = r.enterPhase(Recovered, "Cluster recovered"+r.pendingCutWarning())
			return
		}
		if recoveryCtx.Err() == nil {
			lastErr = err
			r.out.SplitBrain = r.out.SplitBrain || errors.Is(err, ErrSplitBrain)
			progress := describeProgress(err, r.elapsed(), stageStarts)
			if !text.EqualExceptDurations(progress, lastProgress) {
				_ = r.record(KindWaiting, progress)
			}
			lastProgress = progress
		}
		r.observation.Compact(r.out, r.limits, r.elapsed())
		r.pause(recoveryCtx, recoveryPollInterval)
	}
	why := fmt.Errorf("the cluster did not recover within %s", text.ExactDuration(r.limits.Recovery))
	if undoCtx.Err() != nil {
		why = errAbandoned
	}
	if lastErr != nil {
		why = fmt.Errorf("%w: %w", why, lastErr)
	}
	r.recordFailure(why)
	_ = r.enterPhase(NotRecovered, "")
}

// requireStableVIPs returns an error until every VIP that was up before the fault has been up for the settle time.
func (r *run) requireStableVIPs() error {
	settle := r.limits.Settle
	if !r.isStableFor(r.vipProber, settle, r.out.FaultAt) {
		return fmt.Errorf("the VIP has not been stable for %s", text.ExactDuration(settle))
	}
	if !r.isAPIServerReady() {
		return errors.New("kube-apiserver on the VIP is not ready")
	}
	for _, p := range r.observation.Probers {
		if isOfOtherVIP(p.Name, p.Node) && wasUpBefore(p.Samples(0), r.out.FaultAt) && !r.isStableFor(p, settle, r.out.FaultAt) {
			return fmt.Errorf("the other VIP at %s has not been stable for %s", p.Target, text.ExactDuration(settle))
		}
	}
	return nil
}

// observedEndTimeout is how long a drill waits for this host to probe without a stall.
const observedEndTimeout = 10 * time.Second

// awaitObservedEnd waits until this host has observed the VIP for longer than outage.Apart. If a baseline or a drill ended
// just after a stall of this host, its downtime would have no upper bound.
func (r *run) awaitObservedEnd(ctx context.Context) {
	for deadline := r.elapsed() + observedEndTimeout; r.elapsed() < deadline && ctx.Err() == nil; r.pause(ctx, samplePollInterval) {
		recent := r.measureWithoutFault(r.observation.probesSince(r.elapsed()-observedEndTimeout), r.elapsed()-outage.Apart-r.out.Resolution)
		record := recent.Record()
		hasResumed := r.elapsed()-record.Period.To <= r.out.Resolution // a stall leaves no gap until the next sample
		if hasResumed && len(record.Unobserved) == 0 {
			return
		}
	}
}

func (r *run) otherRebootedNodes(now State) (names []string) {
	for _, n := range r.before.Snapshot.Nodes {
		if n.Name != r.target.Name && HasBooted(r.before.Snapshot, now.Snapshot, n.Name) {
			names = append(names, n.Name)
		}
	}
	return names
}

// RebootLimit is how long a planned reboot may take before its symptoms are diagnosed: 5 minutes.
const RebootLimit = bootTimeout

// StageError is an error of World.CheckRecovered that is expected while the cluster recovers from a planned fault.
type StageError struct {
	// Stage is the progress message, such as "etcd is starting on cp-1". It replaces Err until the stage has lasted
	// for Limit.
	Stage string
	Limit time.Duration
	Err   error
}

func (e *StageError) Error() string { return e.Err.Error() }
func (e *StageError) Unwrap() error { return e.Err }

// describeProgress returns the progress message for the reason why the cluster has not recovered yet. It records the
// start of each new stage in stageStarts.
func describeProgress(err error, now time.Duration, stageStarts map[string]time.Duration) string {
	if expected, ok := errors.AsType[*StageError](err); ok {
		if _, hasStarted := stageStarts[expected.Stage]; !hasStarted {
			stageStarts[expected.Stage] = now
		}
		if now-stageStarts[expected.Stage] < expected.Limit {
			return expected.Stage
		}
	}
	return "Waiting for recovery: " + err.Error()
}

// undoAfterPanic undoes the fault if inject or awaitFailover has panicked.
func (r *run) undoAfterPanic(undoCtx context.Context) {
	if r.out.Phase == Injected || r.out.Phase == Observing {
		r.recoverAndVerify(undoCtx)
	}
}

// stopRestorer stops the power restorer, if one is running.
func (r *run) stopRestorer() {
	if r.release != nil {
		r.release()
		r.release = nil
	}
}

// ensurePoweredOn powers on the target if it is off. A power-off request may have taken effect late, or a
// power-on request may have had no effect.
func (r *run) ensurePoweredOn(ctx context.Context) {
	if r.isManual { // the operator may have missed a withdrawal
		r.requestPowerOn()
	}
	if r.power == nil || r.elapsed()-r.powerCheckedAt < powerCheckInterval {
		return
	}
	r.powerCheckedAt = r.elapsed()
	if on, err := r.power.Powered(ctx); err == nil && !on {
		_ = r.power.Switch(ctx, true) // the next call verifies the result
	}
}

// recordBootProgress journals once that the target has booted since it was powered on. If the target is still
// unreachable after bootTimeout, recordBootProgress journals a hint instead.
func (r *run) recordBootProgress(now State) {
	if r.poweredOnAt == 0 || now.Snapshot == nil {
		return
	}
	switch node := now.Snapshot.Node(r.target.Name); {
	case HasBooted(r.before.Snapshot, now.Snapshot, r.target.Name):
		r.poweredOnAt = 0
		r.power.MarkCutComplete()
		_ = r.record(KindBooted, r.target.Name+" has booted")
	case r.elapsed()-r.poweredOnAt > bootTimeout && (node == nil || !node.Reachable.Known()):
		r.poweredOnAt = 0
		_ = r.record(KindWaiting, fmt.Sprintf("%s has not responded for %s, although the power controller reports that power is on. Hint: %s",
			r.target.Name, text.ExactDuration(bootTimeout), r.power.hint()))
	}
}

// pendingCutWarning returns a warning that the target may still lose power, or "" if no cut is pending.
func (r *run) pendingCutWarning() string {
	if r.power == nil || r.power.MayCutUntil().IsZero() {
		return ""
	}
	return fmt.Sprintf(". %s has a pending power-off request that may take effect until %s. If power is cut, vipctl will power the node back on.",
		r.target.Name, r.power.MayCutUntil().Format(time.TimeOnly))
}

// HasBooted reports whether the named node booted between the two snapshots.
func HasBooted(before, now *cluster.Snapshot, node string) bool {
	was, is := before.Node(node), now.Node(node)
	return was != nil && is != nil && is.BootedSince(was)
}
