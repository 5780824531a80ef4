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

// inject requests the fault, and says whether it was accepted. If it was rejected, nothing was touched,
// and the drill is Refused.
func (r *run) inject(ctx, undoing context.Context) (accepted bool) {
	injecting, cancel := context.WithTimeout(undoing, injectLimit)
	defer cancel()
	defer context.AfterFunc(ctx, cancel)() // Ctrl-C does not wait for the fault
	r.out.Phase = Injected                 // nothing slow may happen between this instant and the request
	r.out.FaultAt = r.now()
	err := r.fault.Inject(injecting)
	if rejected, ok := errors.AsType[*RejectedError](err); ok {
		r.releaseGuardian()
		r.addError(rejected)
		_ = r.enter(Refused, "The request was rejected and no node was disrupted: "+rejected.Error())
		return false
	}
	if err != nil {
		r.noteInterrupt()
		if !r.out.Interrupted {
			r.fail(fmt.Errorf("cannot inject the fault: %w", err))
		}
		return false
	}
	r.out.AckAt = r.now()
	_ = r.note(KindAccepted, "")
	return true
}

// observe waits for the VIP to come back by itself, and records what happens to it. It returns early if
// the drill times out, is abandoned, or the user asks to stop.
func (r *run) observe(undoing context.Context) {
	_ = r.enter(Observing, "")
	for noted := ""; ; {
		r.probeFailed = r.probeFailed || r.hasFailedLately()
		if r.isBack() {
			break
		}
		if owner := r.newOwner(); owner != noted {
			noted = owner
			_ = r.note(KindMoved, fmt.Sprintf("%s acquired %s", owner, r.World.VIP))
		}
		r.noteDownAndBack()
		if r.now()-r.out.FaultAt >= r.Outage {
			if !r.probeFailed { // the VIP was never gone; only the settle time exceeds this limit
				break
			}
			r.out.TimedOut = true
			_ = r.note(KindTimedOut, fmt.Sprintf("%s is still down after %s", r.World.VIP, text.Setting(r.Outage)))
			return
		}
		r.pause(undoing, samplePause)
		if undoing.Err() != nil || r.out.Interrupted {
			return
		}
	}
	r.noteDownAndBack()
}

// noteDownAndBack records when the VIP stops answering, and when it answers again.
func (r *run) noteDownAndBack() {
	samples := slices.DeleteFunc(r.recentSamples(), func(s outage.Sample) bool { return s.Suspect })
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
		_ = r.note(KindDown, fmt.Sprintf("%s is down", r.World.VIP))
		return
	}
	where := ""
	if owner := r.newOwner(); owner != "" {
		where = " on " + owner
	}
	_ = r.note(KindBack, fmt.Sprintf("%s is up%s", r.World.VIP, where))
}

// hasFailedLately says whether a recent probe of the VIP has failed since the fault.
func (r *run) hasFailedLately() bool {
	return slices.ContainsFunc(r.recentSamples(), func(s outage.Sample) bool {
		return !s.Suspect && s.Result != outage.OK && s.Done > r.out.FaultAt
	})
}

// isBack says whether the VIP answers again. If it has not been seen to fail, it must answer for the whole
// settle time, because the fault may still take effect.
func (r *run) isBack() bool {
	steady := r.Settle
	if r.probeFailed {
		steady = min(steady, backFor)
	}
	return r.hasAnsweredFor(steady, r.out.AckAt)
}

// hasAnsweredFor says whether the VIP has answered every probe for that long since that instant. A failure
// is known only after the timeout, so this takes a timeout and an interval longer.
func (r *run) hasAnsweredFor(steady, since time.Duration) bool {
	return outage.Lasting(r.recentSamples(), since, steady+r.Timeout+r.Interval, r.now())
}

// isServed says whether the kube-apiserver behind the VIP has been ready for a moment, if it was ready before the fault.
func (r *run) isServed() bool {
	i := slices.IndexFunc(r.seen.Probers, func(p Prober) bool { return p.Name == HTTPS })
	if i < 0 {
		return true
	}
	samples := r.seen.Probers[i].Samples(0)
	wasReady := slices.ContainsFunc(samples, func(s outage.Sample) bool { return s.Result == outage.OK && s.Done < r.out.FaultAt })
	return !wasReady || outage.Lasting(samples, r.out.FaultAt, backFor, r.now())
}

// recentSamples returns the samples of the VIP that can show whether it has settled.
func (r *run) recentSamples() []outage.Sample { return r.vipProber.Samples(r.recentFrom()) }

func (r *run) recentFrom() time.Duration { return r.now() - r.Settle - 3*(r.Timeout+r.Interval) }

// thinSamples limits the memory used while a node boots slowly. All samples of the failover itself are
// kept.
func (r *run) thinSamples() {
	moved := Moved(r.momentsSinceFault())
	for _, p := range r.seen.Probers {
		cfg := configOf(p.Name, p.Node, r.target.Name, r.config())
		cfg.Moved = moved
		if moved > 0 && p.Node == "" { // Thin keeps all samples up to the fault: this way also those of the failover
			cfg.Fault = failoverEnd(cfg)
		}
		p.Thin(r.recentFrom(), cfg)
	}
}
