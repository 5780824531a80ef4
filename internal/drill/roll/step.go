package roll

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/vipctl/vipctl/internal/drill/clusterlock"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/pkg/chaos"
)

// step does the I/O for one node. It sends events to the turn, and carries out their effects. The turn makes all decisions.
type step struct {
	*Roll
	journal
	turn    turn
	caveats []string

	probes     chaos.Observation
	release    func()       // releases the recovery record; nil until the action was prepared
	exited     <-chan error // receives the command's result; nil unless the command is running
	moved      chan moved   // has room for one result for each VIP
	terminate  func()
	staged     []byte // the configuration for the next boot, before the command
	canSuspend bool   // the result of the last call to Env.SuspendCommand
}

// terminationTimeout is how long a step waits for a terminated command, which may run as another user.
const terminationTimeout = 5 * time.Second

func (r *Roll) newStep(node string, round int) *step {
	s := &step{Roll: r, journal: r.newJournal(node, round), terminate: func() {}, moved: make(chan moved, len(r.Env.VIPs))}
	s.turn = newTurn(r.task(), node, r.Attempt(), time.Now())
	s.turn.observed, s.turn.latest = nil, r.latest
	return s
}

// run processes the node, and stores the result in s.out. Canceling ctx is an interrupt.
func (s *step) run(ctx context.Context) {
	if s.DryRun { // Plan has checked the nodes
		s.describeCluster()
		s.end(chaos.Aborted, chaos.ResultPass, nil)
		return
	}
	detached, cancel := context.WithCancel(context.WithoutCancel(ctx)) // Ctrl-C does not affect a node in progress
	s.probes = s.Env.World.Observe(detached, s.latest.State, s.out.Target)
	defer s.measure()
	defer cancel()

	if err := s.record(chaos.KindPhase, ""); err != nil {
		s.send(detached, started{obstacle: &condition{err: err}})
	}
	for s.turn.phase != ended {
		s.send(detached, s.awaitEvent(ctx))
		s.sendEndedCalls(detached)
		s.query(ctx, detached)
	}
	s.finish(detached)
}

// awaitEvent returns the next event, after pollInterval at the latest. The first wait gives the probes a sample before the
// action.
func (s *step) awaitEvent(ctx context.Context) event {
	calls := s.Env.Calls
	if s.turn.phase == checking {
		calls = nil
	}
	select {
	case <-s.interrupt(ctx):
		return interrupted{}
	case <-s.Env.Abandon:
		return abandoned{}
	case err := <-s.exited:
		s.exited = nil
		return exited{err: err}
	case e := <-s.moved:
		return e
	case call := <-calls:
		return called{call: call}
	case <-time.After(min(pollInterval, time.Until(s.turn.deadline))):
		return ticked{}
	}
}

// interrupt returns the channel of the first Ctrl-C, or nil if the turn has already received that event.
func (s *step) interrupt(ctx context.Context) <-chan struct{} {
	if s.turn.isInterrupted {
		return nil
	}
	return ctx.Done()
}

// recordInterrupt tells the user what must finish before the roll can stop.
func (s *step) recordInterrupt() {
	if s.turn.isIdle() {
		return
	}
	when := "after this node"
	if s.turn.phase == checking {
		when = "once the VIP responds"
	}
	_ = s.record(chaos.KindInterrupted, "Interrupted. Stopping "+when+" (press Ctrl-C again to exit now)")
}

// query queries the cluster, and sends the result unless the turn ends first.
func (s *step) query(ctx, detached context.Context) {
	if s.turn.phase == ended {
		return
	}
	var delayed <-chan time.Time
	if s.turn.phase != checking {
		s.probes.Compact(s.out, s.Limits, s.elapsed())
		delayed = time.After(s.turn.before.queryTime + queryMargin)
	}
	queryCtx, cancel := context.WithCancel(detached)
	defer cancel()
	result, upcoming := make(chan queried, 1), s.turn.upcomingCalls()
	go func() {
		now, err := s.collect(queryCtx, upcoming)
		result <- queried{state: now, err: err}
	}()
	for s.turn.phase != ended {
		select {
		case e := <-result:
			s.latest = cmp.Or(e.state, s.latest)
			if s.turn.phase == checking && !s.turn.isInterrupted && ctx.Err() != nil {
				s.send(detached, interrupted{})
			}
			s.send(detached, e)
			return
		case <-delayed:
			s.send(detached, queryDelayed{})
		case <-s.interrupt(ctx):
			s.send(detached, interrupted{})
		case <-s.Env.Abandon:
			s.send(detached, abandoned{})
		case <-time.After(time.Until(s.turn.deadline)):
			s.send(detached, ticked{})
		}
	}
}

// send passes an event to the turn, and carries out the effects.
func (s *step) send(ctx context.Context, e event) {
	if _, isInterrupt := e.(interrupted); isInterrupt {
		s.recordInterrupt()
	}
	previous := s.turn
	var fx effects
	s.turn, fx = previous.next(time.Now(), e)

	if previous.phase == checking && !previous.handover.hasStarted && previous.latest != s.turn.latest {
		s.describeCluster()
	}
	if s.turn.before != nil {
		s.setBaseline(s.turn.before.Snapshot)
	}
	if fx.terminate {
		s.terminate()
		_ = s.record(chaos.KindFailed, "Terminated the command, because another node has failed: "+s.turn.failure.Error())
	}
	if s.turn.phase == ended {
		s.terminate() // before the command could resume
	}
	if isPaused := s.turn.phase == paused; isPaused != (previous.phase == paused) {
		s.canSuspend = s.Env.SuspendCommand(isPaused)
	}
	if previous.phase != checking {
		s.saveProgress(previous)
	}
	for _, v := range fx.verdicts {
		v.call.verdict <- v
	}
	if s.turn.isRunning() && !s.turn.mayStillDisrupt() {
		s.Env.ProtectCommand()
	}
	if _, isQuery := e.(queried); isQuery && s.turn.phase == paused {
		s.show(describePause(s.canSuspend))
	}
	s.show(fx.messages...)
	s.showWait(&s.turn)
	for _, move := range fx.moves {
		s.startMove(ctx, move)
	}
	if fx.start {
		s.send(ctx, started{obstacle: s.start(ctx)})
	}
}

// startMove sends a request of the handover in the background. The downtime is measured from the first disruption.
func (s *step) startMove(ctx context.Context, move Resignation) {
	s.out.FaultAt = cmp.Or(s.out.FaultAt, s.elapsed())
	snapshot := s.turn.latest.Snapshot
	go func() { s.moved <- moved{vip: move.VIP, err: s.Env.MoveVIP(ctx, snapshot, move)} }()
}

func describePause(canSuspend bool) string {
	if canSuspend {
		return "Paused the command until the other nodes are known to work"
	}
	return "Another node may be down, but vipctl cannot pause the command"
}

// saveProgress stores what --continue needs to know about the command, if the latest event has changed that. Run saves
// again, and reports any error.
func (s *step) saveProgress(previous turn) {
	if len(s.Command) == 0 {
		return
	}
	if len(s.turn.observed) == len(previous.observed) && s.turn.isCommandComplete() == previous.isCommandComplete() {
		return
	}
	record := s.Record(s.turn.target)
	record.Change.Calls, record.Change.HasSucceeded = s.turn.observed, s.turn.isCommandComplete()
	record.Attempt.Calls, record.Attempt.HasSucceeded = s.turn.observed, s.turn.isCommandComplete()
	_ = s.save()
}

// start records the action for recovery, renews the cluster lock, and starts the action. It returns nil unless the node is
// certain to be untouched.
func (s *step) start(ctx context.Context) (obstacle *condition) {
	var err error
	s.release, err = s.Env.World.ArmRecovery(ctx, chaos.Drill{Mode: s.out.Mode}, s.turn.before.State, *s.turn.node)
	if errors.Is(err, clusterlock.ErrNotRenewed) {
		s.release()
		s.release = nil
		return &condition{kind: leaseNotRenewed, message: "Waiting to renew the Kubernetes Lease", err: err}
	}
	if err == nil {
		err = s.act(ctx)
	}
	if err != nil {
		return &condition{err: err}
	}
	return nil
}

// act requests the reboot or starts the command. If it returns an error, the node was not disrupted.
func (s *step) act(ctx context.Context) (err error) {
	node := s.turn.node
	s.SetAttempt(s.turn.target, &runstate.Attempt{Node: node, Problems: s.turn.known, HasSucceeded: len(s.Command) == 0})
	message := "Rebooting " + node.Name
	if len(s.Command) > 0 {
		s.beginChange(ctx, node)
		message = "Running the command for " + node.Name
	}
	if err := s.save(); err != nil {
		return err
	}
	if s.probes.RefreshWatch != nil {
		s.probes.RefreshWatch(ctx)
	}
	if err := s.record(chaos.KindInjecting, message); err != nil {
		return err
	}

	s.out.FaultAt = cmp.Or(s.out.FaultAt, s.elapsed())
	if len(s.Command) > 0 {
		ctx, s.terminate = context.WithCancel(ctx)
		s.exited, err = s.Env.StartCommand(ctx, *node)
	} else {
		err = s.Env.World.Talos(*node).Reboot(ctx, "default")
	}
	if _, isRejected := errors.AsType[*chaos.RejectedError](err); isRejected {
		return err
	}
	if s.exited == nil { // after any other error, the node may reboot anyway
		result := make(chan error, 1)
		s.exited = result
		result <- err
	}
	s.out.Phase, s.out.AckAt = chaos.Verifying, s.elapsed()
	_ = s.record(chaos.KindAccepted, "")
	return nil
}

// finish waits for the terminated command, and records the result of the turn.
func (s *step) finish(ctx context.Context) {
	if s.exited != nil {
		select {
		case <-s.exited: //nolint:errcheck // the turn has ended, so the command's result cannot change it
		case <-time.After(terminationTimeout):
		}
	}
	s.recordResult()
	select {
	case <-s.Env.Abandon: // the user does not wait for another request
	default:
		s.endChange(ctx)
	}
	if s.release != nil && s.out.Phase != chaos.NotRecovered {
		s.release()
	}
}
