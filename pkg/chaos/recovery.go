package chaos

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// recoverAndVerify undoes the fault, and waits for the cluster to recover, for up to the recovery time. It
// ends early when undoing ends, because then the drill is abandoned.
func (r *run) recoverAndVerify(undoing context.Context) {
	limited, cancel := context.WithTimeout(undoing, r.Recovery)
	defer cancel()
	if r.fault.Recover != nil && undoing.Err() == nil {
		_ = r.enter(Recovering, "Restoring power to "+r.target.Name)
		if err := r.fault.Recover(limited); err != nil {
			r.fail(fmt.Errorf("cannot revert the fault: %w", err))
		} else {
			_ = r.note(KindRecovered, r.target.Name+" is powered on")
			r.switchedOnAt = r.now()
		}
	}
	if undoing.Err() == nil {
		_ = r.enter(Verifying, "Waiting for the cluster to recover")
	}
	var missing error
	for limited.Err() == nil {
		r.keepOn(limited)
		mustHaveBooted := r.Mode.Reboots && r.out.AckAt > 0 // not necessarily after a failed Inject
		now, err := r.World.Whole(limited, r.before, r.target.Name, mustHaveBooted)
		r.noteBoot(now)
		if err == nil && !r.hasAnsweredFor(r.Settle, r.out.FaultAt) {
			err = fmt.Errorf("the VIP has not been stable for %s", text.Setting(r.Settle))
		}
		if err == nil && !r.isServed() {
			err = errors.New("kube-apiserver on the VIP is not ready")
		}
		if err == nil {
			r.out.NewOwner = now.Owner
			r.releaseGuardian()
			_ = r.enter(Recovered, "Cluster recovered"+r.lateCut())
			return
		}
		if isNews := missing == nil || err.Error() != missing.Error(); isNews && limited.Err() == nil {
			missing = err
			r.out.SplitBrain = r.out.SplitBrain || errors.Is(err, ErrSplitBrain)
			_ = r.note(KindWaiting, "Waiting for recovery: "+err.Error())
		}
		r.thinSamples()
		r.pause(limited, wholePause)
	}
	why := fmt.Errorf("the cluster did not recover within %s", text.Setting(r.Recovery))
	if undoing.Err() != nil {
		why = errAbandoned
	}
	if missing != nil {
		why = fmt.Errorf("%w: %w", why, missing)
	}
	r.fail(why)
	_ = r.enter(NotRecovered, "")
}

// undoAfterPanic undoes the fault if inject or observe has panicked.
func (r *run) undoAfterPanic(undoing context.Context) {
	if r.out.Phase == Injected || r.out.Phase == Observing {
		r.recoverAndVerify(undoing)
	}
}

// releaseGuardian ends the guardian, if there is one.
func (r *run) releaseGuardian() {
	if r.release != nil {
		r.release()
		r.release = nil
	}
}

// keepOn switches the target on if it is off: a request to switch it off may have taken effect late, and
// one to switch it on not at all.
func (r *run) keepOn(ctx context.Context) {
	if r.power == nil || r.now()-r.powerCheckedAt < keepOnPause {
		return
	}
	r.powerCheckedAt = r.now()
	if on, err := r.power.Powered(ctx); err == nil && !on {
		_ = r.power.Switch(ctx, true) // the next call checks it
	}
}

// noteBoot records once that the target has booted since it was switched on, and so has power. Otherwise,
// a power switch that reports "on" may only have restored the mains.
func (r *run) noteBoot(now State) {
	if r.switchedOnAt == 0 || now.Snapshot == nil {
		return
	}
	switch node := now.Snapshot.Node(r.target.Name); {
	case HasBooted(r.before.Snapshot, now.Snapshot, r.target.Name):
		r.switchedOnAt = 0
		r.power.CutCame()
		_ = r.note(KindBooted, r.target.Name+" has booted")
	case r.now()-r.switchedOnAt > bootLimit && (node == nil || !node.Reachable.Known()):
		r.switchedOnAt = 0
		_ = r.note(KindWaiting, fmt.Sprintf("%s has not booted after %s, although the power controller reports that power is on. Hint: %s", r.target.Name, text.Setting(bootLimit), MainsOnly))
	}
}

// lateCut says that the target may still lose its power, "" if it cannot.
func (r *run) lateCut() string {
	if r.power == nil || r.power.MayCutUntil().IsZero() {
		return ""
	}
	return fmt.Sprintf(". %s has a pending power-off request that may take effect until %s. If power is cut, vipctl will power the node back on.",
		r.target.Name, r.power.MayCutUntil().Format(time.TimeOnly))
}

// HasBooted says that the named node has booted between the two snapshots.
func HasBooted(before, now *cluster.Snapshot, node string) bool {
	was, is := before.Node(node), now.Node(node)
	return was != nil && is != nil && is.BootedSince(was)
}
