package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/outage"
)

// In a manual drill, the operator is the power controller. The drill requests each step in its journal, and observes the
// result with the probes of the node addresses.

// manualCheckInterval is how often the preflight checks run while the operator has yet to cut the power.
const manualCheckInterval = 500 * time.Millisecond

// poweredOffError names the nodes that the operator has not powered on again.
type poweredOffError struct{ nodes []string }

func (e *poweredOffError) Error() string {
	return text.List(e.nodes) + text.SingularOrPlural(e.nodes, " is", " are") + " still off"
}

func (e *poweredOffError) Hint() string {
	return "restore power to " + text.List(e.nodes) + ", and then run: " + e.HintCommand()
}

func (e *poweredOffError) HintCommand() string { return "vipctl recover" }

// useOperator turns a drill that cuts power into a manual drill.
func (r *run) useOperator() {
	r.isManual = true
	r.drill.Mode.NeedsPower, r.drill.Mode.CutsPower = false, false // there is no power controller to guard
	r.out.Mode = r.drill.Mode
	r.drill.Mode.Doing = fmt.Sprintf("Cut the power of the VIP owner (%s) within %s: unplug it or force-stop its VM. Do not shut it down",
		r.target.At(), text.ExactDuration(r.limits.Outage))
}

// clusterQuery is a result of World.Collect.
type clusterQuery struct {
	now State
	err error
}

// awaitManualCut waits until a node goes down, and reports whether that node is the target. It withdraws the request if the
// cut becomes unsafe, nothing happens, or ctx is canceled.
func (r *run) awaitManualCut(ctx context.Context) bool {
	querying, stop := context.WithCancel(ctx)
	defer stop()
	queries := r.queryRepeatedly(querying)
	requestedAt := r.elapsed()
	detectionTime := outage.Apart + r.limits.Timeout + minOutageProbes*Pace("", r.target.Name, r.target.Name, r.limits.Interval)
	var (
		blocker   error
		blockedAt time.Duration
	)
	for {
		isShuttingDown := false
		select {
		case query := <-queries:
			isShuttingDown = r.isTargetShuttingDown(query.now)
			blocker = r.recheckTarget(query)
		case <-time.After(samplePollInterval):
		}
		if len(r.poweredOffNodes()) > 0 || isShuttingDown {
			time.Sleep(detectionTime - outage.Apart) // nodes that share a power strip are not detected at the same instant
			return r.recordManualFault(requestedAt, isShuttingDown)
		}
		if blocker == nil && r.elapsed()-requestedAt > r.limits.Outage {
			blocker = &RefusedError{
				Reason: "no node lost power within " + text.ExactDuration(r.limits.Outage),
				Remedy: "for more time, increase --drill-timeout",
			}
		}
		if blocker = cmp.Or(blocker, ctx.Err()); blocker == nil {
			blockedAt = 0
			continue
		}
		// The cut itself can be the reason for the blocker, so the probes get the time to show that. A lost packet can be
		// the reason too, which the next query shows.
		blockedAt = cmp.Or(blockedAt, r.elapsed())
		if r.elapsed()-blockedAt > detectionTime {
			r.withdrawRequest()
			r.endBeforeFault(ctx, blocker)
			return false
		}
	}
}

// queryRepeatedly queries the cluster in the background, because a query of a node without power takes seconds.
func (r *run) queryRepeatedly(ctx context.Context) <-chan clusterQuery {
	queries := make(chan clusterQuery)
	go func() {
		for pause.For(ctx, manualCheckInterval) == nil {
			now, err := r.world.Collect(ctx)
			select {
			case queries <- clusterQuery{now: now, err: err}:
			case <-ctx.Done():
			}
		}
	}()
	return queries
}

// recheckTarget repeats the preflight checks. If they pass, it updates the prediction, which depends on the etcd leader.
func (r *run) recheckTarget(query clusterQuery) error {
	if query.err != nil {
		return query.err
	}
	if err := r.requireUnchanged(query.now); err != nil {
		return err
	}
	return r.checkTarget()
}

func (r *run) isTargetShuttingDown(now State) bool {
	if now.Snapshot == nil {
		return false
	}
	n := now.Snapshot.Node(r.target.Name)
	return n != nil && (n.Stage.Value.Stage == cluster.StageShuttingDown || n.Stage.Value.Stage == cluster.StageRebooting)
}

func (r *run) withdrawRequest() {
	_ = r.record(KindFailed, "Do NOT cut the power of "+r.target.Name+". The request is withdrawn. If you already cut the power, restore it")
}

// recordManualFault records what the operator did, and reports whether the target went down.
func (r *run) recordManualFault(requestedAt time.Duration, isShuttingDown bool) bool {
	r.out.Phase, r.out.FaultAt = Injected, requestedAt
	others := text.Without(r.poweredOffNodes(), r.target.Name)
	last, isTargetOff := r.lastResponse(r.target.Name)
	if len(others) > 0 && !isTargetOff {
		r.withdrawRequest()
		r.recordFailure(fmt.Errorf("%s went down instead of %s", text.List(others), r.target.Name))
		return false
	}
	// A node without power can neither release the VIP nor refuse a connection.
	hasReleased := firstEventTime(r.observation.eventsSince(requestedAt), AddressGone, r.target.Name) > 0
	switch {
	case !isTargetOff && !isShuttingDown:
		r.withdrawRequest()
		r.recordFailure(errors.New("a node was unreachable for only a moment"))
		return false
	case len(others) > 0:
		r.withdrawRequest()
		r.recordFailure(fmt.Errorf("%s became unreachable together with %s. They lost power too, or this host lost its network",
			text.List(others), r.target.Name))
		return false
	case isShuttingDown || hasReleased || last.Result == outage.Refused:
		r.recordFailure(fmt.Errorf("%s shut down gracefully, so this is not a hard failover", r.target.Name))
	default:
		r.out.FaultAt = last.Sent
		_ = r.record(KindAccepted, r.target.Name+" is down. Leave it off until the failover is complete")
	}
	r.out.AckAt = r.out.FaultAt
	return true
}

// awaitManualPowerOn tells the operator to restore power, and waits until every node responds. A node that is still shutting
// down responds too, so the target must also have booted.
func (r *run) awaitManualPowerOn(ctx context.Context) error {
	for {
		off, hasEnded := r.requestPowerOn(), ctx.Err() != nil
		if hasEnded && len(off) > 0 {
			return &poweredOffError{nodes: off}
		}
		if len(off) == 0 && (hasEnded || r.out.AckAt == 0 || r.hasTargetReturned(ctx)) {
			return nil //nolint:nilerr // every node has power, even if ctx has ended
		}
		r.observation.Compact(r.out, r.limits, r.elapsed())
		r.pause(ctx, recoveryPollInterval)
	}
}

// requestPowerOn prompts once for each node that has lost power, and returns those nodes.
func (r *run) requestPowerOn() []string {
	off := r.poweredOffNodes()
	for _, node := range off {
		if !slices.Contains(r.prompted, node) {
			r.prompted = append(r.prompted, node)
			_ = r.record(KindWaiting, "Restore power to "+node+" now")
		}
	}
	return off
}

// hasTargetReturned reports whether the target is running again. It records a failure if the target never lost power.
func (r *run) hasTargetReturned(ctx context.Context) bool {
	now, _ := r.world.CheckRecovered(ctx, r.before, r.target.Name, false)
	if now.Snapshot == nil || r.isTargetShuttingDown(now) {
		return false
	}
	n := now.Snapshot.Node(r.target.Name)
	if n == nil || !n.BootTime.Known() {
		return false
	}
	if !n.BootedSince(&r.target) {
		r.drill.Mode.Reboots = false
		r.recordFailure(fmt.Errorf("%s lost its network connection, but not its power", n.Name))
	}
	return true
}

// poweredOffNodes returns the nodes that have stopped responding to probes.
func (r *run) poweredOffNodes() (off []string) {
	for _, n := range r.before.Snapshot.Each() {
		if _, isOff := r.lastResponse(n.Name); isOff {
			off = append(off, n.Name)
		}
	}
	return off
}

// lastResponse returns the last probe of a node that got a response, and whether the probes since then have been lost for
// longer than a network glitch. A node that has never responded does not count as off.
func (r *run) lastResponse(node string) (last outage.Sample, isOff bool) {
	i := slices.IndexFunc(r.observation.Probers, func(p Prober) bool { return p.Node == node })
	if i < 0 {
		return last, false
	}
	lost, pace := 0, Pace("", node, r.target.Name, r.limits.Interval)
	for _, s := range slices.Backward(r.observation.Probers[i].Samples(0)) {
		switch {
		case s.Suspect:
		case s.Result == outage.Timeout || s.Result == outage.Unreachable:
			lost++
		default:
			return s, lost >= max(minOutageProbes, int(outage.Apart/pace))
		}
	}
	return last, false
}
