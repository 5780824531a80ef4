package roll

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/netip"
	"time"

	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// phase is the state of a turn.
type phase int

const (
	// checking waits until the cluster has settled and the safety policy allows the action. The node is untouched, apart
	// from a handover of its VIPs.
	checking phase = iota
	// acting waits for the command to exit. The reboot request of a roll without a command counts as its command.
	acting
	// paused is like acting, but the command is suspended, because another node may be down.
	paused
	// converging waits until the node meets every condition of evaluate: the node runs what was requested, serves, and would
	// survive its next boot, and the cluster has no new failure and no unintended harm (see baseline.go).
	converging
	// verifying waits until the node has met those conditions for stablePeriod.
	verifying
	// ended is final. The turn has its result.
	ended
)

// turn is the progress of a roll on one node, the target. Only next changes a turn.
type turn struct {
	task
	target   string
	earlier  *runstate.Attempt // the attempt that a continued roll repeats, or nil
	deadline time.Time         // when the node timeout expires

	phase phase
	since time.Time // when the phase began
	now   time.Time // the time of the latest event

	latest *state        // the result of the latest successful query
	before *state        // the cluster just before the handover or the action, whichever came first
	node   *cluster.Node // the target in before
	known  checks.Scope  // the problems in before

	waitingFor  *condition                 // the first condition that the latest query did not meet, or nil
	waited      map[timerKey]time.Duration // the total wait for each condition since the last milestone
	hazard      error                      // the failure of another node that awaits confirmation by a second query
	isolatedFor map[string]time.Duration   // how long each of the other nodes has had isolated timeouts
	incidents

	held         []heldCall       // the talosctl calls that await a verdict
	unfinished   unfinishedCalls  // includes the held calls
	changes      []checks.Restart // the calls that may have restarted a node
	reconfigured []string         // the other nodes whose configuration the command has changed

	handover handover

	exitedAt            time.Time // when the command exited
	isCommandIncomplete bool      // the command has failed, or one of its calls was refused
	hasRecovered        bool      // the latest query began after the exit, and shows every component of the target running
	isInterrupted       bool      // the user has pressed Ctrl-C; see awaitReboot

	// failure is the first reason why the target cannot pass. A turn with a failure still waits for the cluster to settle.
	failure error
	result  chaos.Result // set when the turn ends
}

// event is an input of next.
type event any

type (
	// queried is the result of a query of the cluster. The query began after all earlier events.
	queried struct {
		state *state // nil if the query failed, except for a split brain
		err   error
	}
	// queryDelayed means that a query is taking longer than usual, as when another node has just failed.
	queryDelayed struct{}
	// started responds to effects.start. If there is an obstacle, the action has not begun.
	started struct{ obstacle *condition }
	// moved responds to an entry of effects.moves.
	moved struct {
		vip netip.Addr
		err error
	}
	// called is a talosctl call of the command, which waits for a verdict.
	called struct{ call *PendingCall }
	// withdrawn means that the caller has exited before its call finished.
	withdrawn struct{ call *PendingCall }
	// finished means that a call has finished, as unfinishedCalls defines it.
	finished struct{ call *PendingCall }
	// exited is the result of the command.
	exited struct{ err error }
	// interrupted is the first Ctrl-C, and abandoned is the second.
	interrupted struct{}
	abandoned   struct{}
	// ticked only advances the time.
	ticked struct{}
)

// effects are what the caller of next must do. The caller also suspends the command while the phase is paused, and
// terminates the command when the turn has ended.
type effects struct {
	start     bool          // start the action, and send started as the next event
	terminate bool          // terminate the command
	moves     []Resignation // start these requests, and send moved when each has finished
	verdicts  []verdict
	messages  []string // progress messages
}

var errAbandoned = errors.New("vipctl exited before the cluster recovered")

// newTurn returns a turn in the phase checking.
func newTurn(task task, target string, earlier *runstate.Attempt, now time.Time) turn {
	deadline := now.Add(task.timeout)
	return turn{
		task: task, target: target, earlier: earlier, deadline: deadline, since: now, now: now,
		handover: handover{target: target, deadline: deadline},
	}
}

// next returns the turn after an event, and the effects of the event. It does no I/O, and does not modify its receiver.
//
// The transitions are:
//
//	checking              -> acting      the policy has allowed the action, and the action has started
//	acting                -> paused      a query is delayed, fails, times out or shows a hazard, and the target is not yet going down
//	paused                -> acting      a query shows that the other nodes work, the target goes down, or the turn fails
//	acting, paused        -> converging  the command has exited
//	converging            -> verifying   a query meets every condition
//	verifying             -> converging  a query fails, or does not meet a condition
//	verifying             -> ended       a query meets every condition, and the phase has lasted for stablePeriod
//	checking              -> ended       Ctrl-C, or a blocker that outlasts maxWait
//	any phase             -> ended       the deadline, a second Ctrl-C, or a condition for which waiting is futile
//
// The target passes only if the turn ends from verifying after stablePeriod, and has had neither a failure nor a split
// brain. A failure is a failed command, a refused talosctl call (see gate.go), a loss of quorum that the user has not
// accepted, or a hazard that a second query confirms. A hazard is a failure of another node. As the first failure, it
// terminates the command, unless the target is already going down. After checking, one Ctrl-C lets the target finish.
//
// A handover is a condition of the phases checking and converging. One Ctrl-C lets it finish, including its undo. So does a
// failure or an incident, which then ends the turn before the action.
//
// The invariants are:
//
//  1. The turn ends at the first event at or after its deadline, in any phase.
//  2. No call that takes down another control plane node is allowed.
//  3. The target never passes if etcd lost quorum during the turn, unless the user has accepted the blocker quorum.
//  4. The target never passes while a call is unfinished, unless the command has repeated that call.
//  5. No VIP is moved at or after the deadline, and the action never starts during a handover.
func (t turn) next(now time.Time, e event) (turn, effects) {
	var fx effects
	if t.phase == ended {
		return t, fx
	}
	t.advanceClock(now)
	if t.isMilestone(e) {
		t.waited = nil
	}
	t.handle(now, e, &fx)
	t.failIfCallsWereDropped()
	if t.phase != ended && !now.Before(t.deadline) {
		t.end(cmp.Or(t.waitingFor, t.describeTimeout()))
	}
	if t.phase == ended {
		fx.start, fx.moves = false, nil
		t.refuseHeldCalls(&fx)
	}
	return t, fx
}

// handle applies an event to a turn that has not ended.
func (t *turn) handle(now time.Time, e event, fx *effects) {
	switch e := e.(type) {
	case queried:
		t.latest = cmp.Or(e.state, t.latest)
		if t.phase == checking {
			t.check(e.err, fx)
		} else {
			t.observe(e.err, fx)
		}
	case queryDelayed:
		t.setPaused(t.failure == nil && t.mayStillDisrupt())
	case started:
		if t.waitFor(e.obstacle); e.obstacle == nil {
			t.enter(acting)
		}
	case moved:
		t.handover.recordMove(now, e)
	case called:
		t.hold(e.call, fx)
	case withdrawn:
		t.withdraw(e.call, fx)
	case finished:
		t.unfinished = t.unfinished.finish(e.call)
	case exited:
		t.exitedAt, t.failure = now, cmp.Or(t.failure, e.err)
		t.isCommandIncomplete = t.isCommandIncomplete || e.err != nil
		t.enter(converging)
	case interrupted:
		if t.isInterrupted = true; t.isIdle() {
			t.end(&condition{err: context.Canceled})
		}
	case abandoned:
		t.end(&condition{err: t.handover.abandon(), isOutage: true})
	}
}

// check handles a query in the phase checking.
func (t *turn) check(queryErr error, fx *effects) {
	if !t.isIdle() {
		t.since = t.now // the handover does not count toward maxWait
		t.recordIncidents(queryErr)
		t.watchOtherNodes(queryErr, fx)
		if queryErr == nil {
			t.handover.advance(t.progress(), fx)
		}
	}
	if t.isIdle() && t.isInterrupted {
		t.end(&condition{err: context.Canceled})
		return
	}
	if failure := cmp.Or(t.failure, t.incidents.failure(t.task, t.target)); t.isIdle() && failure != nil {
		t.end(&condition{err: failure})
		return
	}
	obstacle := cmp.Or(t.handover.requireFinished(), t.findObstacle(queryErr))
	if obstacle == nil && !t.handover.hasStarted {
		t.before, t.node = t.latest, t.latest.Snapshot.Node(t.target)
		t.known = t.knownProblems(t.node)
		t.handover.start(t.now, t.findEndangeredVIPs(), fx)
		obstacle = t.handover.requireFinished()
	}
	t.waitFor(obstacle)
	fx.start = obstacle == nil
}

// observe handles a query after the action has started.
func (t *turn) observe(queryErr error, fx *effects) {
	t.recordIncidents(queryErr)
	t.watchOtherNodes(queryErr, fx)
	t.decideCalls(queryErr, fx)

	t.hasRecovered = false
	if queryErr == nil && !t.isRunning() {
		n := t.latest.find(t.node)
		t.hasRecovered = n != nil && t.latest.downComponent(n) == ""
		t.handover.advance(t.progress(), fx)
		t.handover.start(t.now, t.findEndangeredVIPs(), fx)
	}
	unmet := cmp.Or(t.handover.requireFinished(), t.evaluate(queryErr))
	switch {
	case t.isRunning():
	case unmet != nil:
		t.enter(converging)
	case t.phase == converging:
		t.enter(verifying)
	case t.now.Sub(t.since) >= stablePeriod && !t.mayProblemBeTransient():
		t.end(nil)
	}
	t.waitFor(unmet)
}

// watchOtherNodes pauses the command as soon as another node may be down, and fails the turn if a second query confirms
// the hazard. A query that lacks the facts neither confirms nor clears a hazard.
// Talos completes an installation whose client has disconnected (internal/app/lifecycle/container.go).
func (t *turn) watchOtherNodes(queryErr error, fx *effects) {
	var hazard error
	switch {
	case queryErr == nil:
		hazard = t.findHazard()
	case errors.Is(queryErr, chaos.ErrSplitBrain):
		hazard = queryErr
	}
	if hazard != nil && t.hazard != nil && t.failure == nil {
		t.failure, fx.terminate = hazard, t.mayStillDisrupt()
	}
	isUnknown := queryErr != nil && t.before.nodeCount() > 1 // the only node is unreachable during its own reboot
	isUnknown = isUnknown || len(t.unobservedOtherNodes()) > 0
	if hazard != nil || (!isUnknown && t.areOtherNodesWorking()) {
		t.hazard = hazard
	}
	t.setPaused((t.hazard != nil || isUnknown) && t.failure == nil && t.mayStillDisrupt())
}

// waitFor sets the condition that the turn waits for, and ends the turn if that wait is futile. unmet may be nil.
func (t *turn) waitFor(unmet *condition) {
	t.waitingFor = unmet
	isCheckOverdue := t.isIdle() && t.now.Sub(t.since) >= t.maxWait()
	if unmet != nil && (t.hasExpired(unmet) || isCheckOverdue) {
		t.end(unmet)
	}
}

// hasExpired reports whether waiting for a condition cannot help, or has exceeded the condition's own limit.
func (t *turn) hasExpired(unmet *condition) bool {
	return unmet.kind == permanent || (unmet.limit > 0 && t.waited[unmet.timer()] >= unmet.limit)
}

// end sets the result. unmet is the condition at which the turn has stopped waiting, or nil after a verification.
func (t *turn) end(unmet *condition) {
	if unmet != nil && t.failure == nil {
		t.failure = unmet.cause(t.latest)
	}
	incident := t.incidents.failure(t.task, t.target)
	if t.failure == nil || (incident != nil && errors.Is(t.failure, context.Canceled)) {
		t.failure = incident
	}
	isSplitBrain := t.splitBrain != nil || errors.Is(t.failure, chaos.ErrSplitBrain)
	switch {
	case isSplitBrain && (t.phase == checking || t.handover.isInProgress()):
		t.result = chaos.ResultSplitBrain
	case t.handover.isInProgress():
		t.result = chaos.ResultNotRecovered
	case t.phase == checking && errors.Is(t.failure, context.Canceled):
		t.result = chaos.ResultInterrupted
	case t.phase == checking:
		t.result = chaos.ResultRefused
	case unmet != nil && unmet.isOutage:
		t.result = chaos.ResultNotRecovered
	case isSplitBrain:
		t.result = chaos.ResultSplitBrain
	case t.failure != nil:
		t.result = chaos.ResultStopped
	default:
		t.result = chaos.ResultPass
	}
	t.enter(ended)
}

func (t *turn) enter(p phase) {
	if t.phase != p {
		t.phase, t.since = p, t.now
	}
}

func (t *turn) setPaused(isPaused bool) {
	if isPaused {
		t.enter(paused)
	} else if t.phase == paused {
		t.enter(acting)
	}
}

// isCommandComplete reports whether the command has succeeded, and none of its calls is refused or unfinished.
func (t *turn) isCommandComplete() bool {
	return !t.exitedAt.IsZero() && !t.isCommandIncomplete && len(t.unfinished) == 0
}

// isIdle reports whether neither the action has started nor a handover is in progress.
func (t *turn) isIdle() bool { return t.phase == checking && !t.handover.isInProgress() }

// isRunning reports whether the command has started and has not exited.
func (t *turn) isRunning() bool { return t.phase == acting || t.phase == paused }

// isMilestone reports whether the event is the exit of the command, or the first sign of the target's new boot. An earlier wait
// must not use up the limit of the same wait afterward.
func (t *turn) isMilestone(e event) bool {
	hasBooted := func(s *state) bool {
		n := s.find(t.node)
		return n != nil && n.BootedSince(t.node)
	}
	if query, isQuery := e.(queried); isQuery {
		return t.phase != checking && query.state != nil && hasBooted(query.state) && !hasBooted(t.latest)
	}
	_, isExit := e.(exited)
	return isExit
}

// advanceClock adds the time since the previous event to the current waits.
func (t *turn) advanceClock(now time.Time) {
	if unmet := t.waitingFor; unmet != nil {
		waited := map[timerKey]time.Duration{}
		maps.Copy(waited, t.waited)
		waited[unmet.timer()] += now.Sub(t.now)
		t.waited = waited
	}
	t.countIsolatedTimeouts(now.Sub(t.now))
	t.now = now
}
