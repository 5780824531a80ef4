package chaos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/outage"
)

// inject requests the fault and reports whether the request was accepted. If the request is rejected, no node
// was disrupted and the drill ends as Refused.
func (r *run) inject(ctx, undoCtx context.Context) (accepted bool) {
	if r.isManual {
		return r.awaitManualCut(ctx, undoCtx)
	}
	r.out.Phase = Injected // nothing slow may happen between this instant and the request
	r.out.FaultAt = r.elapsed()
	err := r.requestFault(ctx, undoCtx)
	if rejected, ok := errors.AsType[*RejectedError](err); ok {
		r.stopRestorer()
		r.addError(rejected)
		_ = r.enterPhase(Refused, "The request was rejected and no node was disrupted: "+rejected.Error())
		return false
	}
	if err != nil {
		r.recordInterrupt()
		if isCanceled := r.out.Interrupted && r.drill.Mode.CutsPower; !isCanceled {
			r.recordFailure(fmt.Errorf("cannot inject the fault: %w", err))
		}
		return false
	}
	r.out.AckAt = r.elapsed()
	_ = r.record(KindAccepted, "")
	return true
}

// requestFault calls Fault.Inject. An interrupt cancels only a power cut, which TrackedSwitch reverts even if it takes
// effect late. Talos would leave a canceled request half done.
func (r *run) requestFault(ctx, undoCtx context.Context) error {
	injecting, cancel := context.WithTimeout(undoCtx, injectTimeout)
	defer cancel()
	if r.drill.Mode.CutsPower {
		defer context.AfterFunc(ctx, cancel)()
	}
	journaled := make(chan struct{})
	stop := context.AfterFunc(ctx, func() { // explains the wait. This goroutine does not use r until then.
		defer close(journaled)
		r.recordInterrupt()
	})
	defer func() {
		if !stop() {
			<-journaled
		}
	}()
	return r.fault.Inject(injecting)
}

// awaitFailover waits for the VIP to serve the Kubernetes API again and journals each change of its state. It returns
// early if the drill times out, is abandoned or is interrupted.
func (r *run) awaitFailover(undoCtx context.Context) {
	_ = r.enterPhase(Observing, "")
	for noted := ""; ; {
		r.probeFailed = r.probeFailed || r.hasRecentFailure()
		isServing := r.isAPIServerReady()
		if isServing && r.isVIPRestored() {
			break
		}
		if owner := r.observation.latestOwner(); owner != noted {
			noted = owner
			_ = r.record(KindMoved, fmt.Sprintf("%s acquired %s", owner, r.world.VIP))
		}
		r.recordReachability()
		if r.elapsed()-r.out.FaultAt >= r.limits.Outage {
			if isServing && !r.probeFailed { // the VIP was never down; the settle time is merely longer than Limits.Outage
				break
			}
			r.out.TimedOut = true
			_ = r.record(KindTimedOut, fmt.Sprintf("Timed out waiting for the Kubernetes API at %s after %s", r.world.VIP, text.ExactDuration(r.limits.Outage)))
			return
		}
		r.pause(undoCtx, samplePollInterval)
		if undoCtx.Err() != nil || r.out.Interrupted {
			return
		}
	}
	r.recordReachability()
}

// recordReachability journals an event if the VIP has gone down or come back up since the previous call.
func (r *run) recordReachability() {
	samples := slices.DeleteFunc(r.recentSamples(r.vipProber), func(s outage.Sample) bool { return s.Suspect })
	if len(samples) == 0 {
		return
	}
	last := samples[len(samples)-1]
	down := last.Result != outage.OK
	if down == r.down || last.Sent < r.out.FaultAt {
		return
	}
	r.down = down
	if down {
		_ = r.record(KindDown, fmt.Sprintf("%s is down", r.world.VIP))
		return
	}
	where := ""
	if owner := r.observation.latestOwner(); owner != "" {
		where = " on " + owner
	}
	_ = r.record(KindBack, fmt.Sprintf("%s is up%s", r.world.VIP, where))
}

// hasRecentFailure reports whether a recent probe of the VIP failed after the fault.
func (r *run) hasRecentFailure() bool {
	return slices.ContainsFunc(r.recentSamples(r.vipProber), func(s outage.Sample) bool {
		return !s.Suspect && s.Result != outage.OK && s.Done > r.out.FaultAt
	})
}

// isVIPRestored reports whether the VIP has been reachable long enough to undo the fault. If no probe has
// failed yet, the full settle time is required, because the fault may still take effect.
func (r *run) isVIPRestored() bool {
	steady := r.limits.Settle
	if r.probeFailed {
		steady = min(steady, minUptime)
	}
	return r.isStableFor(r.vipProber, steady, r.out.AckAt)
}

// isStableFor reports whether all probes of a VIP have succeeded for at least steady. Probes earlier than
// since do not count. A failure is detected only after the probe timeout, so the required period is extended
// by one timeout and one interval.
func (r *run) isStableFor(p Prober, steady, since time.Duration) bool {
	return outage.Lasting(r.recentSamples(p), since, steady+r.limits.Timeout+r.limits.Interval, r.elapsed())
}

// isAPIServerReady reports whether the kube-apiserver behind the VIP has been ready for minUptime. It also
// returns true if there is no HTTPS prober or the server was never ready before the fault.
func (r *run) isAPIServerReady() bool {
	i := slices.IndexFunc(r.observation.Probers, func(p Prober) bool { return p.Name == HTTPS })
	if i < 0 {
		return true
	}
	samples, _ := excludePacketLoss(r.observation.Probers[i].Samples(0), 0)
	return !wasUpBefore(samples, r.out.FaultAt) || outage.Lasting(samples, r.out.FaultAt, minUptime, r.elapsed())
}

func wasUpBefore(samples []outage.Sample, fault time.Duration) bool {
	return slices.ContainsFunc(samples, func(s outage.Sample) bool { return isGood(s) && s.Done < fault })
}

// recentSamples returns the VIP samples that are recent enough to determine whether the VIP is stable.
func (r *run) recentSamples(p Prober) []outage.Sample {
	return r.vipSamples(p, r.elapsed()-r.limits.recentPeriod())
}

// vipSamples returns the samples of a VIP since the given time. As in Measure, the failures that are not an outage of the
// VIP are marked as suspect.
func (r *run) vipSamples(p Prober, since time.Duration) []outage.Sample {
	disconnected := findDisconnections(r.observation.probesSince(since), r.target.Name, outage.Config{Fault: since, Interval: r.limits.Interval})
	samples, _ := excludeDisconnections(p.Samples(since), disconnected)
	samples, _ = excludePacketLoss(samples, Moved(r.observation.Moments()))
	return samples
}
