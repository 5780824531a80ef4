package roll

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/outage"
)

var errInjected = errors.New("injected failure")

func TestRollStopsWhenItsEnvironmentFails(t *testing.T) {
	failSave := func(nth int) func(*Env) {
		return func(env *Env) {
			env.Save = func(runstate.Progress) error {
				if nth--; nth == 0 {
					return errInjected
				}
				return nil
			}
		}
	}
	failJournal := func(kind chaos.Kind) func(*Env) {
		return func(env *Env) {
			env.World.Journal = func(e chaos.Event) error {
				if e.Kind == kind {
					return errInjected
				}
				return nil
			}
		}
	}
	failStart := func(err error) func(*Env) {
		return func(env *Env) {
			env.StartCommand = func(context.Context, cluster.Node) (<-chan error, error) { return nil, err }
		}
	}
	failArmRecovery := func(env *Env) {
		env.World.ArmRecovery = func(context.Context, chaos.Drill, chaos.State, cluster.Node) (func(), error) { return nil, errInjected }
	}
	failQuery := func(env *Env) {
		env.Collect = func(context.Context) (chaos.State, error) { return chaos.State{}, errInjected }
	}
	for name, tt := range map[string]struct {
		inject    func(*Env)
		want      chaos.Result
		wantActed string
	}{
		"query":                     {inject: failQuery, want: chaos.ResultRefused},
		"save before the roll":      {inject: failSave(1), want: chaos.ResultInterrupted},
		"save before the action":    {inject: failSave(2), want: chaos.ResultRefused},
		"save after the node":       {inject: failSave(4), want: chaos.ResultInterrupted, wantActed: "cp-2"},
		"journal before the check":  {inject: failJournal(chaos.KindPhase), want: chaos.ResultRefused},
		"journal before the action": {inject: failJournal(chaos.KindInjecting), want: chaos.ResultRefused},
		"stand-by":                  {inject: failArmRecovery, want: chaos.ResultRefused},
		"action is rejected":        {inject: failStart(&chaos.RejectedError{Err: errInjected}), want: chaos.ResultRefused},
		"action may have begun":     {inject: failStart(errInjected), want: chaos.ResultStopped},
	} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			c.command = causes(noChange)
			r := c.newRoll(patch)
			tt.inject(&r.Env)
			result, err := c.run(t.Context(), r)
			if result != tt.want || !errors.Is(err, errInjected) || strings.Join(c.acted, " ") != tt.wantActed {
				t.Errorf("result = %s, %v, acted on %q; want %s, the injected failure and %q", result, err, c.acted, tt.want, tt.wantActed)
			}
		})
	}
}

func TestInterruptBeforeTheActionSparesTheNode(t *testing.T) {
	simulate(t, "query succeeds despite the interrupt", func(t *testing.T, c *simulation) {
		ctx, interrupt := context.WithCancel(t.Context())
		time.AfterFunc(pollInterval/2, interrupt)
		r := c.newRoll("")
		r.Env.Collect = func(context.Context) (chaos.State, error) { return c.stateWith().State, nil }
		r.Env.World.ArmRecovery = func(context.Context, chaos.Drill, chaos.State, cluster.Node) (func(), error) {
			t.Error("the roll prepared the action")
			return func() {}, nil
		}
		if _, err := c.run(ctx, r); !errors.Is(err, context.Canceled) || len(c.acted)+len(c.outcomes) > 0 {
			t.Errorf("error = %v, acted on %q, %d outcomes; want only an interrupt", err, c.acted, len(c.outcomes))
		}
	})
}

func TestStandByIsReleasedOnlyAfterRecovery(t *testing.T) {
	for name, tt := range map[string]struct {
		effect func(int) snap.Change
		want   bool
	}{
		"node recovers":      {effect: noChange, want: true},
		"node stays off":     {effect: snap.PoweredOff},
		"node is not listed": {effect: unlisted},
	} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			r, isReleased := c.newRoll(patch), false
			c.command, r.NodeTimeout = causes(tt.effect), 10*time.Second
			r.Env.World.ArmRecovery = func(context.Context, chaos.Drill, chaos.State, cluster.Node) (func(), error) {
				return func() { isReleased = true }, nil
			}
			c.run(t.Context(), r)
			if isReleased != tt.want {
				t.Errorf("released = %t; want %t", isReleased, tt.want)
			}
		})
	}
}

func TestRollRecordsEachStep(t *testing.T) {
	simulate(t, "upgrade of the owner", func(t *testing.T, c *simulation) {
		c.command = causes(func(i int) snap.Change { return together(newBoot(i), release("v1.14.1")(i), snap.MoveVIP(2)) })
		r := c.newRoll(upgrade + ":v1.14.1")
		r.All = false
		r.SetLeft("cp-1")
		r.Record("cp-1").Versions = &runstate.Versions{}
		const watchRefreshed chaos.Kind = "watch refreshed"
		var events []chaos.Kind
		r.Env.World.Journal = func(e chaos.Event) error {
			events = append(events, e.Kind)
			return nil
		}
		r.Env.World.Observe = func(context.Context, chaos.State, string) chaos.Observation {
			return chaos.Observation{
				Moments:      func() []chaos.Moment { return nil },
				RefreshWatch: func(context.Context) { events = append(events, watchRefreshed) },
			}
		}
		if result, err := c.run(t.Context(), r); result != chaos.ResultPass {
			t.Fatalf("result = %s, %v; want a pass", result, err)
		}

		if want := []chaos.Kind{chaos.KindPhase, watchRefreshed, chaos.KindInjecting, chaos.KindAccepted, chaos.KindPhase}; !slices.Equal(events, want) {
			t.Errorf("events = %q; want %q", events, want)
		}
		out := c.outcomes[0]
		if out.Mode.Name != "command" || out.Owner != "cp-1" || out.NewOwner != "cp-2" {
			t.Errorf("outcome = %+v; want a command that moved the VIP from cp-1 to cp-2", out)
		}
		if out.FaultAt != pollInterval || out.AckAt != out.FaultAt || out.EndAt != out.AckAt+c.commandTime+stablePeriod {
			t.Errorf("fault at %s, acknowledged at %s, end at %s; want one poll, the command and the stable period", out.FaultAt, out.AckAt, out.EndAt)
		}
		saved := c.continuedRoll(t)
		if got, want := *saved.Find("cp-1").Versions, (runstate.Versions{Before: "v1.13.9", After: "v1.14.1"}); got != want {
			t.Errorf("versions = %+v; want %+v", got, want)
		}
		if saved.Attempt() != nil || saved.LongestTurn != out.EndAt.Seconds() {
			t.Errorf("progress = %+v; want no unfinished node, and the duration of the step", saved.Progress)
		}
	})
}

func TestDowntimeRequiresAResponseBeforeTheAction(t *testing.T) {
	const faultAt = time.Second
	good := outage.Sample{Result: outage.OK}
	for name, tt := range map[string]struct {
		tcp, readyz outage.Sample
		want        bool
	}{
		"response before":            {tcp: good, readyz: good, want: true},
		"timeout before":             {tcp: outage.Sample{Result: outage.Timeout}, readyz: good},
		"response afterward":         {tcp: outage.Sample{Result: outage.OK, Sent: faultAt, Done: faultAt}, readyz: good},
		"action adds the VIP":        {tcp: outage.Sample{Result: outage.OK, Sent: faultAt - 1, Done: faultAt + 1}, readyz: good},
		"only connections succeeded": {tcp: good, readyz: outage.Sample{Result: outage.BadCertificate}},
	} {
		s := new(Roll).newStep("cp-1", 1)
		s.out.FaultAt = faultAt
		for _, sample := range []outage.Sample{tt.tcp, tt.readyz} {
			s.out.Probes = append(s.out.Probes, chaos.Probe{Samples: []outage.Sample{sample}, Measurement: outage.Measurement{Samples: 1}})
		}
		s.measure()
		if got := s.out.Probes[0].Measurement.Samples > 0; got != tt.want {
			t.Errorf("%s: measured = %t; want %t", name, got, tt.want)
		}
	}
}

func TestStoppedRollReportsARecoveryTimeOnlyAfterAReboot(t *testing.T) {
	for name, change := range map[string]snap.Change{"node never left": nil, "node rebooted": newBoot(2)} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			s := c.turnAfter(reboot, nil, change)
			s.end(&condition{err: errInjected})
			if timeline := s.withoutFalseRecovery([]chaos.Moment{{What: chaos.TargetAnswers}}); (len(timeline) > 0) != (change != nil) {
				t.Errorf("timeline = %+v; want a recovery only after a reboot", timeline)
			}
		})
	}
}

func TestCaveatsOfAPatchedNode(t *testing.T) {
	kubeletRestarted := snap.EditNode(2, func(n *cluster.Node) { n.Services.Value[1].Since = snap.TestTime })
	for name, tt := range map[string]struct {
		existing, change snap.Change
		isLast           bool
		want             []string // part of each caveat
	}{
		"none":                         {},
		"new etcd argument":            {change: snap.SetEtcdArgument(2, "log-level"), want: []string{"after a reboot"}},
		"etcd restarted on Talos 1.15": {existing: talos115, change: snap.SetEtcdArgument(2, "log-level")},
		"problem of this node":         {existing: snap.EtcdStopped(2), want: []string{"etcd", "quorum"}},
		"problem of a later node":      {existing: snap.EtcdStopped(3)},
		"member ID has become unknown": {change: snap.EtcdStopped(2), want: []string{"etcd", "quorum"}},
		"consequence is not listed":    {existing: podCrashLooping(3, apiServerPod), isLast: true, want: []string{"cp-3"}},
	} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			s := c.stepAfter(patch, tt.existing, together(kubeletRestarted, tt.change))
			s.SetLeft("cp-2", "cp-3")
			if tt.isLast {
				s.SetLeft("cp-2")
			}
			s.turn.end(nil)
			s.finish(t.Context())
			if !slices.EqualFunc(s.caveats, tt.want, strings.Contains) {
				t.Errorf("caveats = %q; want %q", s.caveats, tt.want)
			}
		})
	}
}

func TestStablePeriodRestartsAfterAFailure(t *testing.T) {
	simulate(t, "etcd restarts", func(t *testing.T, c *simulation) {
		const recovered = 4 * time.Second
		s := *c.turnAfter(patch, nil, nil)
		c.during(2*time.Second, recovered, snap.EtcdStopped(2))
		for s.phase != ended {
			time.Sleep(pollInterval)
			s, _ = s.next(time.Now(), queried{state: c.stateWith()})
		}
		if took := time.Since(snap.TestTime); s.result != chaos.ResultPass || took != recovered+stablePeriod {
			t.Errorf("result = %s after %s; want a pass after %s", s.result, took, recovered+stablePeriod)
		}
	})
}

func TestFailedTurnStillWaitsForAReboot(t *testing.T) {
	simulate(t, "first failure is retained", func(t *testing.T, c *simulation) {
		s := *c.turnAfter(reboot, nil, nil)
		s.failure = errInjected
		for range 2 {
			s, _ = s.next(time.Now(), queried{state: c.stateWith(snap.PoweredOff(2), newBoot(3))})
		}
		if s.waitingFor == nil || s.waitingFor.limit != 0 || !errors.Is(s.failure, errInjected) {
			t.Errorf("unmet condition = %+v, failure = %v; want no shorter limit, and the first failure", s.waitingFor, s.failure)
		}
	})
}

func TestCheckWaitsForATransientBlocker(t *testing.T) {
	simulate(t, "etcd restarts on another node", func(t *testing.T, c *simulation) {
		c.during(pollInterval/2, 3*time.Second, snap.EtcdStopped(3))
		if result, err := c.run(t.Context(), c.newRoll("")); result != chaos.ResultPass || c.progress[0] != awaitingChecks {
			t.Errorf("result = %s, %v, progress = %q; want a pass after a wait", result, err, c.progress)
		}
	})
}

func TestCheckEndsIfAnotherNodeKeepsShuttingDown(t *testing.T) {
	simulate(t, "after the plan", func(t *testing.T, c *simulation) {
		c.during(pollInterval/2, forever, shuttingDown(3))
		result, err := c.run(t.Context(), c.newRoll(""))
		if took := time.Since(snap.TestTime); result != chaos.ResultRefused || took > nodeTimeout || len(c.acted) > 0 {
			t.Errorf("result = %s, %v after %s; want a refusal within the node timeout", result, err, took)
		}
	})
}

func TestStepWaitsBrieflyForItsTerminatedCommand(t *testing.T) {
	for delay, want := range map[time.Duration]time.Duration{time.Second: time.Second, forever: terminationTimeout} {
		simulate(t, delay.String(), func(t *testing.T, c *simulation) {
			r := c.newRoll(reboot)
			r.NodeTimeout = time.Minute
			r.Env.StartCommand = func(ctx context.Context, _ cluster.Node) (<-chan error, error) {
				exited := make(chan error)
				context.AfterFunc(ctx, func() { time.AfterFunc(delay, func() { close(exited) }) })
				return exited, nil
			}
			if result, _ := c.run(t.Context(), r); result != chaos.ResultStopped || c.outcomes[0].EndAt != r.NodeTimeout+want {
				t.Errorf("result = %s after %s; want a stop %s after the timeout", result, c.outcomes[0].EndAt, want)
			}
		})
	}
}

func TestLongOutageIsExplainedOnce(t *testing.T) {
	for name, tt := range map[string]struct {
		unmet        condition
		wantMessages int
	}{
		"outage":                    {unmet: condition{kind: nodeDown, message: "cp-2 is rebooting", isOutage: true}, wantMessages: 2},
		"outage with its own limit": {unmet: condition{kind: nodeDown, message: "cp-2 is rebooting", isOutage: true, limit: forever}, wantMessages: 2},
		"no outage":                 {unmet: condition{kind: nodeDown, message: "cp-2 is rebooting"}, wantMessages: 1},
	} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			s := c.newRoll("").newStep("cp-2", 1)
			for s.elapsed() < 2*chaos.RebootLimit {
				tt.unmet.err = errors.New("down for " + s.elapsed().String())
				s.turn.advanceClock(time.Now())
				s.turn.waitingFor = &tt.unmet
				s.showWait(&s.turn)
				time.Sleep(statusDelay)
			}
			if len(c.progress) != tt.wantMessages {
				t.Errorf("progress = %q; want %d messages", c.progress, tt.wantMessages)
			}
		})
	}
}

func TestDowntimeIsPredictedExceptForAPatchedOwner(t *testing.T) {
	for command, wantMode := range map[string]string{"": "graceful", patch: "command"} {
		simulate(t, wantMode, func(t *testing.T, c *simulation) {
			r := c.newRoll(command)
			r.DryRun = true
			if _, err := c.run(t.Context(), r); err != nil {
				t.Fatal(err)
			}
			for _, out := range c.outcomes {
				want := command != patch || out.Target != "cp-1"
				if isPredicted := !reflect.ValueOf(out.Predicted).IsZero(); isPredicted != want || out.Mode.Name != wantMode {
					t.Errorf("%s: mode %s, prediction %+v; want a prediction: %t", out.Target, out.Mode.Name, out.Predicted, want)
				}
			}
		})
	}
}

func TestPollCompactsTheSamples(t *testing.T) {
	simulate(t, "one prober", func(t *testing.T, c *simulation) {
		s, isCompacted := c.stepAfter(reboot, nil, nil), false
		s.probes = s.Env.World.Observe(t.Context(), s.latest.State, "cp-2")
		s.probes.Probers = []chaos.Prober{{Thin: func(time.Duration, outage.Config) { isCompacted = true }}}
		s.query(t.Context(), t.Context())
		if !isCompacted {
			t.Error("the samples were not compacted")
		}
	})
}

func TestTimelineReportsOnlyAnObservedRecovery(t *testing.T) {
	for name, commandTime := range map[string]time.Duration{"the command fails": time.Second, "the command times out": forever} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			c.command, c.commandTime = func(*simulation, int) error { return errInjected }, commandTime
			r := c.newRoll(patch)
			r.Env.World.Observe = func(context.Context, chaos.State, string) chaos.Observation {
				return chaos.Observation{Moments: func() []chaos.Moment { return nil }, Wait: func() {}, Unwatched: func() map[string]string { return nil }}
			}
			time.Sleep(time.Second) // an action at the time 0 has no timeline
			c.run(t.Context(), r)
			timeline := c.outcomes[0].Moments
			hasRecovery := slices.ContainsFunc(timeline, func(m chaos.Moment) bool { return m.What == chaos.ClusterWhole })
			if want := commandTime < nodeTimeout; hasRecovery != want {
				t.Errorf("timeline = %v; want a recovery: %t", timeline, want)
			}
		})
	}
}
