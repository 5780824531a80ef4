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

const (
	// manualCheckInterval is how often the preflight checks run while the operator has yet to cut the power.
	manualCheckInterval = 500 * time.Millisecond
	// nodeStateTimeout is how long a node may be neither running nor off after a withdrawal. It allows for the last phases of
	// a shutdown, in which the Talos API has stopped but the kernel still responds to probes.
	nodeStateTimeout = time.Minute
)

// cutRequest is the state of the request to cut the power.
type cutRequest struct {
	at          time.Duration
	isWithdrawn bool
	// shuttingDown lists the nodes that a query has found shutting down since the request.
	shuttingDown []string
}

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

// awaitManualCut waits until a node goes down, and reports whether the failover of the target can be measured.
//
// The operator may have acted before the drill can detect the result. A blocker therefore only withdraws the request, and
// the state of the nodes decides whether the drill ends without a fault.
func (r *run) awaitManualCut(ctx, undoCtx context.Context) bool {
	r.request.at = r.elapsed()
	if blocker := r.awaitDownNodeOrBlocker(ctx); blocker != nil {
		r.withdrawRequest()
		r.awaitNodeStates(undoCtx)
		if len(r.downNodes()) == 0 {
			r.endBeforeFault(ctx, blocker)
			return false
		}
	}
	time.Sleep(r.detectionTime() - outage.Apart) // nodes that share a power strip are not detected at the same instant
	return r.recordManualFault()
}

// detectionTime is how long the probes need to show that a node is off, if this host sends them on time.
func (r *run) detectionTime() time.Duration {
	return outage.Apart + r.limits.Timeout + minOutageProbes*r.targetProbeInterval()
}

func (r *run) targetProbeInterval() time.Duration {
	return Pace("", r.target.Name, r.target.Name, r.limits.Interval)
}

// awaitDownNodeOrBlocker returns nil when a node goes down. It returns a blocker if the cut becomes unsafe, nothing happens,
// or ctx is canceled.
func (r *run) awaitDownNodeOrBlocker(ctx context.Context) (blocker error) {
	querying, stop := context.WithCancel(ctx)
	defer stop()
	queries := r.queryRepeatedly(querying)
	var blockedAt time.Duration
	for {
		select {
		case query := <-queries:
			r.trackShutdowns(query.now)
			blocker = r.recheckTarget(query)
		case <-time.After(samplePollInterval):
		}
		if len(r.downNodes()) > 0 {
			return nil
		}
		if blocker == nil && r.elapsed()-r.request.at > r.limits.Outage {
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
		if r.elapsed()-blockedAt > r.detectionTime() {
			return blocker
		}
	}
}

// awaitNodeStates waits until a node is down, or new queries have shown that every node is running. If neither happens, it
// tells the operator which nodes to check.
func (r *run) awaitNodeStates(ctx context.Context) {
	ctx, stop := context.WithTimeout(ctx, nodeStateTimeout)
	defer stop()
	var unknown []string
	for _, n := range r.before.Snapshot.Each() {
		if last, _ := r.lastResponse(n.Name); last.Result != "" { // any other node was already down before the request
			unknown = append(unknown, n.Name)
		}
	}
	_ = r.record(KindWaiting, "Checking that all nodes are still running")
	queries := r.queryRepeatedly(ctx)
	for len(unknown) > 0 && len(r.downNodes()) == 0 {
		select {
		case query := <-queries:
			r.trackShutdowns(query.now)
			unknown = slices.DeleteFunc(unknown, func(node string) bool { return machineStage(query.now, node) != "" })
		case <-time.After(samplePollInterval):
		case <-ctx.Done():
			_ = r.record(KindFailed, "Cannot determine the state of "+text.List(unknown)+". If a node is off or shuts down, power it on")
			return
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

// machineStage returns the Talos machine stage of a node, or "" if the stage is unknown.
func machineStage(now State, node string) string {
	if now.Snapshot == nil || now.Snapshot.Node(node) == nil {
		return ""
	}
	return now.Snapshot.Node(node).Stage.Value.Stage
}

func isShuttingDown(now State, node string) bool {
	stage := machineStage(now, node)
	return stage == cluster.StageShuttingDown || stage == cluster.StageRebooting
}

func (r *run) trackShutdowns(now State) {
	for _, n := range r.before.Snapshot.Each() {
		if isShuttingDown(now, n.Name) {
			r.request.shuttingDown = text.AppendUnique(r.request.shuttingDown, n.Name)
		}
	}
}

// downNodes returns the nodes that are off or have begun to shut down.
func (r *run) downNodes() []string {
	return text.AppendUnique(r.poweredOffNodes(), r.request.shuttingDown...)
}

func (r *run) withdrawRequest() {
	if r.request.isWithdrawn {
		return
	}
	r.request.isWithdrawn = true
	_ = r.record(KindFailed, "Do NOT cut the power of "+r.target.Name+". The request is withdrawn. If you already cut the power, restore it")
}

// recordManualFault records what the operator did, and reports whether the failover of the target can be measured.
func (r *run) recordManualFault() bool {
	r.out.Phase, r.out.FaultAt = Injected, r.request.at
	if err := r.requireOnlyTargetDown(); err != nil {
		r.withdrawRequest()
		r.recordFailure(err)
		return false
	}
	switch err := r.requireHardCut(); {
	case err != nil:
		r.recordFailure(err)
	case r.request.isWithdrawn: // the operator may restore power at any time
		r.recordFailure(fmt.Errorf("%s went down, but the request was already withdrawn", r.target.Name))
	default:
		last, _ := r.lastResponse(r.target.Name)
		r.out.FaultAt = last.Sent
		_ = r.record(KindAccepted, r.target.Name+" is down. Leave it off until the failover is complete")
	}
	r.out.AckAt = r.out.FaultAt
	return !r.request.isWithdrawn
}

func (r *run) requireOnlyTargetDown() error {
	down := r.downNodes()
	others := text.Without(down, r.target.Name)
	switch {
	case len(down) == 0:
		return errors.New("a node was unreachable for only a moment")
	case !slices.Contains(down, r.target.Name):
		return fmt.Errorf("%s went down instead of %s", text.List(others), r.target.Name)
	case len(others) > 0:
		return fmt.Errorf("%s became unreachable together with %s. They lost power too, or this host lost its network",
			text.List(others), r.target.Name)
	default:
		return nil
	}
}

// requireHardCut returns an error unless the probes show that the target stopped abruptly.
func (r *run) requireHardCut() error {
	if err := r.requireNoRelease(); err != nil {
		return err
	}
	last, _ := r.lastResponse(r.target.Name)
	if slices.Contains(r.request.shuttingDown, r.target.Name) || last.Result == outage.Refused { // a node without power refuses nothing
		return r.gracefulShutdownError()
	}
	isTimelyProbe := func(s outage.Sample) bool {
		return !s.Suspect && s.Sent > last.Sent && s.Sent-last.Sent <= r.targetProbeInterval()+outage.Apart
	}
	if !slices.ContainsFunc(r.nodeSamples(r.target.Name), isTimelyProbe) {
		return fmt.Errorf("cannot rule out a graceful shutdown, because this host was suspended or overloaded when %s went down", r.target.Name)
	}
	return nil
}

// requireNoRelease returns an error if the target has reported releasing the VIP, which a node without power cannot do.
func (r *run) requireNoRelease() error {
	if firstEventTime(r.observation.eventsSince(r.request.at), AddressGone, r.target.Name) > 0 {
		return r.gracefulShutdownError()
	}
	return nil
}

func (r *run) gracefulShutdownError() error {
	return fmt.Errorf("%s shut down gracefully, so this is not a hard failover", r.target.Name)
}

// awaitManualPowerOn tells the operator to restore power, and waits until every node responds. A node that is still shutting
// down responds too, so the target must also have booted.
func (r *run) awaitManualPowerOn(ctx context.Context) error {
	if err := r.requireNoRelease(); err != nil && r.out.Err == nil { // the report can arrive after the probes have failed
		r.recordFailure(err)
	}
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
	if now.Snapshot == nil || isShuttingDown(now, r.target.Name) {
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
	lost, pace := 0, Pace("", node, r.target.Name, r.limits.Interval)
	for _, s := range slices.Backward(r.nodeSamples(node)) {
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

// nodeSamples returns the probes of a node's own address.
func (r *run) nodeSamples(node string) []outage.Sample {
	for _, p := range r.observation.Probers {
		if p.Node == node {
			return p.Samples(0)
		}
	}
	return nil
}
