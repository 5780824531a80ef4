package roll

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/drill/clusterlock"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/outage"
)

// step is the state of a roll while it processes one node.
type step struct {
	*Roll
	out     chaos.Outcome
	caveats []string

	before *state        // the cluster just before the action
	node   *cluster.Node // the target in before
	known  checks.Scope  // the problems in before

	gate        gate
	probes      chaos.Observation
	exited      <-chan error // receives the command's result; nil unless the command is running
	exitedAt    time.Time
	terminate   func()
	hadHazard   bool // the previous query showed a failure of another node
	isSuspended bool // the command is paused, or would be if canSuspend were true
	canSuspend  bool // the result of the last call to Env.SuspendCommand
	lostQuorum  bool
	failure     error             // why the node cannot pass, even if the cluster recovers
	stages      map[string]period // by progress message
	explained   []string          // the stages whose cause the roll has shown
}

// period is when a stage was first and last observed.
type period struct{ first, last time.Time }

var errAbandoned = errors.New("vipctl exited before the cluster recovered")

func (r *Roll) newStep(node string, round int) *step {
	mode := chaos.Mode{Name: "graceful", Reboots: !r.NoReboot}
	if len(r.Command) > 0 {
		mode.Name = "command"
	}
	out := chaos.Outcome{Mode: mode, Round: round, Target: node, Phase: chaos.Planned, Resolution: r.Limits.Interval + r.Limits.Timeout}
	return &step{Roll: r, out: out, stages: map[string]period{}}
}

// run processes the node, and stores the result in s.out.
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
	go func() {
		select {
		case <-s.Env.Abandon:
			cancel()
		case <-detached.Done():
		}
	}()

	release, err := s.prepare(ctx, detached)
	if err = cmp.Or(ctx.Err(), err); err == nil {
		err = s.act(detached)
	}
	if err != nil {
		s.refuse(err)
	} else {
		s.finish(s.await(detached, ctx.Done()))
		s.caveats = append(s.caveats, s.closeGate()...)
	}
	if release != nil && s.out.Phase != chaos.NotRecovered {
		release()
	}
}

// prepare checks the node, records the action for recovery, and renews the cluster lock. It starts over if the lock is
// unreachable. release may be nil.
func (s *step) prepare(ctx, detached context.Context) (release func(), err error) {
	if err := s.record(chaos.KindPhase, ""); err != nil {
		return nil, err
	}
	for {
		if err := s.check(ctx); err != nil {
			return nil, err
		}
		release, err = s.Env.World.ArmRecovery(detached, chaos.Drill{Mode: s.out.Mode}, s.before.State, *s.node)
		if !errors.Is(err, clusterlock.ErrNotRenewed) || s.showStage("Waiting to renew the Kubernetes Lease") >= min(s.NodeTimeout, restartLimit) {
			return release, err
		}
		release()
	}
}

// check waits until the safety policy allows the action. A blocker that persists for statusDelay stops the roll.
func (s *step) check(ctx context.Context) error {
	for {
		_ = pause.For(ctx, pollInterval) // the first pause gives the probes a sample before the action
		if err := s.awaitRestarts(ctx); err != nil || ctx.Err() != nil {
			return cmp.Or(ctx.Err(), err)
		}
		s.describeCluster()
		remaining := s.Overrides.Scope.Remaining(s.blockers(s.out.Target), s.Accept)
		if len(remaining) == 0 {
			s.before, s.node = s.latest, s.latest.Snapshot.Node(s.out.Target)
			s.known = s.knownProblems(s.node)
			return nil
		}
		blocker := remaining[0]
		if s.hasExpired(&condition{stage: awaitingChecks, limit: min(s.NodeTimeout, statusDelay), problem: &blocker}) {
			return fmt.Errorf("blocker %s: %w", blocker.ID, s.latest.explain(blocker))
		}
	}
}

// act requests the reboot or starts the command. If it returns an error, the node was not disrupted.
func (s *step) act(ctx context.Context) (err error) {
	s.Attempt, s.Current = &runstate.Attempt{Node: s.node, Problems: s.known}, s.node
	message := "Rebooting " + s.node.Name
	if len(s.Command) > 0 {
		s.Current = nil // a reboot proves nothing until the command has succeeded
		message = "Running the command for " + s.node.Name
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

	ctx, s.terminate = context.WithCancel(ctx)
	s.out.FaultAt = s.elapsed()
	if len(s.Command) > 0 {
		s.exited, err = s.Env.StartCommand(ctx, *s.node)
	} else {
		err = s.Env.World.Talos(*s.node).Reboot(context.WithoutCancel(ctx), "default") // an interrupt would leave the outcome unknown
	}
	if _, isRejected := errors.AsType[*chaos.RejectedError](err); isRejected {
		return err
	}
	s.failure = err // the node may reboot anyway
	s.out.Phase, s.out.AckAt = chaos.Verifying, s.elapsed()
	_ = s.record(chaos.KindAccepted, "")
	return nil
}

// await queries the cluster until every condition has held for stablePeriod, and then returns nil. Otherwise it returns the
// condition that was not met in time.
func (s *step) await(ctx context.Context, interrupt <-chan struct{}) *condition {
	deadline := time.Now().Add(s.NodeTimeout)
	var stableSince time.Time
	isInterrupted := false
	for {
		select {
		case <-ctx.Done():
			return &condition{err: errAbandoned, isOutage: true}
		case <-interrupt:
			interrupt, isInterrupted = nil, true
			_ = s.record(chaos.KindInterrupted, "Interrupted. Stopping after this node (press Ctrl-C again to exit now)")
		case err := <-s.exited:
			s.recordExit(err)
		case call := <-s.Env.Calls:
			s.hold(call)
		case <-time.After(pollInterval):
		}
		unmet := s.poll(ctx)
		if unmet != nil && s.isRebootOverdue() {
			if isInterrupted && !unmet.isOutage {
				return unmet
			}
			s.showStage("The command has exited, but " + s.node.Name + " is not rebooting. " +
				"If no reboot is intended, press Ctrl-C and start a new roll with --no-reboot")
		}
		switch {
		case ctx.Err() != nil:
		case unmet == nil && stableSince.IsZero():
			stableSince = time.Now()
		case unmet == nil:
			if time.Since(stableSince) >= stablePeriod {
				return nil
			}
		case s.hasExpired(unmet) || time.Now().After(deadline):
			return unmet
		default:
			stableSince = time.Time{}
		}
	}
}

func (s *step) recordExit(err error) {
	s.exited, s.exitedAt = nil, time.Now()
	s.failure = cmp.Or(s.failure, err)
	if err == nil && !s.gate.hasRefused {
		s.Current = s.node
		_ = s.save() // Run saves again, and reports the error
	}
}

// poll queries the cluster, and returns the first condition that is not met.
func (s *step) poll(ctx context.Context) *condition {
	s.probes.Compact(s.out, s.Limits, s.elapsed())
	err := s.watchOtherNodes(ctx)
	s.decideCalls(err == nil)
	if err != nil {
		s.out.SplitBrain = s.out.SplitBrain || errors.Is(err, chaos.ErrSplitBrain)
		return &condition{stage: awaitingRecovery, err: err, isOutage: true}
	}
	unmet := s.evaluate()
	if unmet != nil && s.failure != nil && s.isUndisrupted(s.latest.find(s.node)) {
		unmet.limit = restartLimit // the roll has failed, and no reboot is in progress
	}
	return unmet
}

// hasExpired shows the stage of a condition, and reports whether the condition has exceeded its limit.
func (s *step) hasExpired(unmet *condition) bool {
	if unmet.stage == "" {
		return true
	}
	waited := s.showStage(unmet.stage)
	if waited >= unmet.quietPeriod() && !slices.Contains(s.explained, unmet.stage) {
		s.explained = append(s.explained, unmet.stage)
		s.showStage("Still waiting: " + unmet.cause(s.latest).Error())
	}
	return unmet.limit > 0 && waited >= unmet.limit
}

// showStage shows a progress message once, and returns how long the stage has lasted. A crash loop interrupts its stage at
// each restart, so only a long gap starts a new period.
func (s *step) showStage(stage string) time.Duration {
	seen, wasShown := s.stages[stage]
	if !wasShown {
		_ = s.record(chaos.KindWaiting, stage)
	}
	if time.Since(seen.last) > statusDelay {
		seen.first = time.Now()
	}
	s.stages[stage] = period{first: seen.first, last: time.Now()}
	return time.Since(seen.first)
}

// record writes an event to the journal. Once the node is disrupted, callers ignore the error and keep watching the node.
func (s *step) record(kind chaos.Kind, detail string) error {
	return s.Env.World.Journal(chaos.Event{
		RunSeconds: s.elapsed().Seconds(), Mode: s.out.Mode.Name, Round: s.out.Round, Target: s.out.Target,
		Phase: s.out.Phase, Kind: kind, Detail: detail,
	})
}

func (s *step) elapsed() time.Duration { return outage.Elapsed(s.Env.World.Start, time.Now()) }
