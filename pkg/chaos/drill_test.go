package chaos

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/vipctl/vipctl/internal/testutil/golden"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/vip"
)

// withSecondState makes the first query report cp-1 as the owner. Later queries return owner and err.
func withSecondState(owner string, err error) func(*Drill) {
	return func(d *Drill) {
		queried := false
		d.World.Collect = func(context.Context) (State, error) {
			if queried {
				return stateWithOwner(owner), err
			}
			queried = true
			return stateWithOwner("cp-1"), nil
		}
	}
}

// Each test case covers one way in which a drill can end. The case's name is also the name of its journal
// transcript in testdata.
func TestDrill(t *testing.T) {
	tests := []struct {
		name  string
		env   fakeEnv
		drill func(*Drill)
		// cancel and abandon are the times of the first and second Ctrl-C, or 0
		// for never. Both fall between two polls of the drill, so that the
		// order of events is deterministic.
		cancel, abandon time.Duration

		wantPhase  Phase
		wantResult Result
		wantErr    error    // nil if no error is expected
		wantCalls  []string // inject and recover, in order
	}{
		{
			name:       "successful failover",
			env:        fakeEnv{takeover: 7 * time.Second, boot: 2 * time.Second},
			wantPhase:  Recovered,
			wantResult: ResultPass,
			wantCalls:  []string{"inject", "recover"},
		},
		{
			name:       "no outage",
			env:        fakeEnv{boot: time.Second},
			wantPhase:  Recovered,
			wantResult: ResultPass,
			wantCalls:  []string{"inject", "recover"},
		},
		{
			name:       "the objective is missed",
			env:        fakeEnv{takeover: 7 * time.Second},
			drill:      func(d *Drill) { d.Objective = 6 * time.Second },
			wantPhase:  Recovered,
			wantResult: ResultObjectiveMissed,
			wantCalls:  []string{"inject", "recover"},
		},
		{
			name:       "the objective is met",
			env:        fakeEnv{takeover: 7 * time.Second},
			drill:      func(d *Drill) { d.Objective = 8 * time.Second },
			wantPhase:  Recovered,
			wantResult: ResultPass,
			wantCalls:  []string{"inject", "recover"},
		},
		{
			name:       "the reboot is delayed",
			env:        fakeEnv{rebootDelay: 30 * time.Second},
			wantPhase:  Recovered,
			wantResult: ResultPass,
			wantCalls:  []string{"inject", "recover"},
		},
		{
			name:       "injection is slow",
			env:        fakeEnv{injectDuration: 10 * time.Second, takeover: 5 * time.Second},
			wantPhase:  Recovered,
			wantResult: ResultPass,
			wantCalls:  []string{"inject", "recover"},
		},
		{
			name:       "the preflight check refuses",
			env:        fakeEnv{guardErr: errGuard},
			wantPhase:  Refused,
			wantResult: ResultRefused,
			wantErr:    errGuard,
		},
		{
			name:       "the preflight check detects a split brain",
			env:        fakeEnv{collectErr: fmt.Errorf("cp-1 and cp-2: %w", ErrSplitBrain)},
			wantPhase:  Refused,
			wantResult: ResultSplitBrain,
			wantErr:    ErrSplitBrain,
		},
		{
			name:       "the fault is unavailable",
			env:        fakeEnv{newFaultErr: errUnavailable},
			wantPhase:  Refused,
			wantResult: ResultRefused,
			wantErr:    errUnavailable,
		},
		{
			name:       "a baseline probe fails",
			env:        fakeEnv{failedSampleAt: 600 * time.Millisecond},
			wantPhase:  Refused,
			wantResult: ResultRefused,
			wantErr:    errAny,
		},
		{
			name:       "the preflight check refuses after the baseline",
			drill:      withSecondState("cp-1", errGuard),
			wantPhase:  Refused,
			wantResult: ResultRefused,
			wantErr:    errGuard,
		},
		{
			name:       "the VIP moves during the baseline",
			drill:      withSecondState("cp-2", nil),
			wantPhase:  Refused,
			wantResult: ResultRefused,
			wantErr:    errAny,
		},
		{
			name:       "the prober is overloaded",
			env:        fakeEnv{suspect: true},
			wantPhase:  Refused,
			wantResult: ResultRefused,
			wantErr:    errAny,
		},
		{
			name:       "the prober stops",
			env:        fakeEnv{proberStopsAt: 300 * time.Millisecond},
			wantPhase:  Refused,
			wantResult: ResultRefused,
			wantErr:    errAny,
		},
		{
			name:       "the prober stops after the fault",
			env:        fakeEnv{proberStopsAt: 3 * time.Second},
			wantPhase:  NotRecovered,
			wantResult: ResultNotRecovered,
			wantErr:    errAny,
			wantCalls:  []string{"inject", "recover"},
		},
		{
			name:       "the disk is full before the fault",
			env:        fakeEnv{journalFailsFrom: 4},
			wantPhase:  Refused,
			wantResult: ResultRefused,
			wantErr:    errDisk,
		},
		{
			name:       "dry run",
			drill:      func(d *Drill) { d.DryRun = true },
			wantPhase:  Aborted,
			wantResult: ResultPass,
		},
		{
			name:       "canceled before the fault",
			cancel:     550 * time.Millisecond,
			wantPhase:  Aborted,
			wantResult: ResultInterrupted,
			wantErr:    errAny,
		},
		{
			name:       "the power restorer cannot start",
			env:        fakeEnv{restorerErr: errUnavailable},
			wantPhase:  Refused,
			wantResult: ResultRefused,
			wantErr:    errUnavailable,
		},
		{
			name:       "the request is rejected",
			env:        fakeEnv{injectErr: &RejectedError{errInject}},
			wantPhase:  Refused,
			wantResult: ResultRefused,
			wantErr:    errInject,
			wantCalls:  []string{"inject"},
		},
		{
			name:       "injection fails",
			env:        fakeEnv{injectErr: errInject},
			wantPhase:  Recovered,
			wantResult: ResultInconclusive,
			wantErr:    errInject,
			wantCalls:  []string{"inject", "recover"},
		},
		{
			name: "injection fails but takes effect",
			env: fakeEnv{
				injectErr:           errInject,
				appliesDespiteError: true,
				takeover:            5 * time.Second,
				boot:                time.Second,
			},
			wantPhase:  Recovered,
			wantResult: ResultInconclusive,
			wantErr:    errInject,
			wantCalls:  []string{"inject", "recover"},
		},
		{
			name:       "injection hangs",
			env:        fakeEnv{injectHangs: true},
			wantPhase:  Recovered,
			wantResult: ResultInconclusive,
			wantErr:    context.DeadlineExceeded,
			wantCalls:  []string{"inject", "recover"},
		},
		{
			name:       "the disk is full after the fault",
			env:        fakeEnv{journalFailsFrom: 5, takeover: time.Second},
			wantPhase:  Recovered,
			wantResult: ResultInconclusive,
			wantErr:    errDisk,
			wantCalls:  []string{"inject", "recover"},
		},
		{
			name:       "canceled after the fault",
			env:        fakeEnv{takeover: 7 * time.Second, boot: 2 * time.Second},
			cancel:     3050 * time.Millisecond,
			wantPhase:  Recovered,
			wantResult: ResultInterrupted,
			wantCalls:  []string{"inject", "recover"},
		},
		{
			name:       "canceled and then abandoned",
			env:        fakeEnv{takeover: 7 * time.Second},
			cancel:     3050 * time.Millisecond,
			abandon:    4050 * time.Millisecond,
			wantPhase:  NotRecovered,
			wantResult: ResultNotRecovered,
			wantErr:    errAbandoned,
			wantCalls:  []string{"inject", "recover"},
		},
		{
			name:       "abandoned during injection",
			env:        fakeEnv{injectDuration: 5 * time.Second},
			cancel:     3050 * time.Millisecond,
			abandon:    4050 * time.Millisecond,
			wantPhase:  NotRecovered,
			wantResult: ResultNotRecovered,
			wantErr:    errAbandoned,
			wantCalls:  []string{"inject"},
		},
		{
			name:       "abandoned while the cluster recovers",
			env:        fakeEnv{takeover: time.Second, boot: time.Minute},
			abandon:    20050 * time.Millisecond,
			wantPhase:  NotRecovered,
			wantResult: ResultNotRecovered,
			wantErr:    errAbandoned,
			wantCalls:  []string{"inject", "recover"},
		},
		{
			name:       "the drill times out",
			env:        fakeEnv{takeover: 25 * time.Second},
			wantPhase:  Recovered,
			wantResult: ResultObjectiveMissed,
			wantCalls:  []string{"inject", "recover"},
		},
		{
			name:       "the settle time exceeds the drill timeout",
			drill:      func(d *Drill) { d.Settle = 30 * time.Second },
			wantPhase:  Recovered,
			wantResult: ResultPass,
			wantCalls:  []string{"inject", "recover"},
		},
		{
			name:       "the VIP never recovers",
			env:        fakeEnv{takeover: time.Hour},
			wantPhase:  NotRecovered,
			wantResult: ResultNotRecovered,
			wantErr:    errAny,
			wantCalls:  []string{"inject", "recover"},
		},
		{
			name:       "the recovery fails",
			env:        fakeEnv{takeover: time.Second, recoverErr: errRecover},
			wantPhase:  NotRecovered,
			wantResult: ResultNotRecovered,
			wantErr:    errRecover,
			wantCalls:  []string{"inject", "recover"},
		},
		{
			name:       "the cluster never recovers",
			env:        fakeEnv{takeover: time.Second, verifyErr: errNodeDown},
			wantPhase:  NotRecovered,
			wantResult: ResultNotRecovered,
			wantErr:    errNodeDown,
			wantCalls:  []string{"inject", "recover"},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := &tt.env
				d := w.drill()
				if tt.drill != nil {
					tt.drill(d)
				}
				out := runWithInterrupts(d, tt.cancel, tt.abandon)
				if out.Phase != tt.wantPhase || out.Result != tt.wantResult {
					t.Errorf("phase, result = %s, %s; want %s, %s", out.Phase, out.Result, tt.wantPhase, tt.wantResult)
				}
				if errors.Is(tt.wantErr, errAny) {
					if out.Err == nil {
						t.Error("Err = nil; want an error")
					}
				} else if !errors.Is(out.Err, tt.wantErr) {
					t.Errorf("Err = %v; want %v", out.Err, tt.wantErr)
				}
				if diff := cmp.Diff(tt.wantCalls, w.faultCalls()); diff != "" {
					t.Errorf("fault calls (-want +got):\n%s", diff)
				}
				if err := w.checkInvariants(d, out, tt.abandon > 0); err != nil {
					t.Error(err)
				}
				_, name, _ := strings.Cut(t.Name(), "/")
				golden.Compare(t, filepath.Join("testdata", name+".ndjson"), w.transcript(t))
			})
		})
	}
}

var errAny = errors.New("any error")

// runWithInterrupts runs d and simulates a first Ctrl-C at cancelAt and a second at abandonAt.
func runWithInterrupts(d *Drill, cancelAt, abandonAt time.Duration) Outcome {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	if cancelAt > 0 {
		defer time.AfterFunc(cancelAt, cancel).Stop()
	}
	if abandonAt > 0 {
		abandon := make(chan struct{})
		d.Abandon = abandon
		defer time.AfterFunc(abandonAt, func() { close(abandon) }).Stop()
	}
	return d.Run(ctx)
}

// faultCalls returns the inject and recover calls in order.
func (w *fakeEnv) faultCalls() []string {
	var seen []string
	for _, call := range w.calls {
		if call == "inject" || call == "recover" {
			seen = append(seen, call)
		}
	}
	return seen
}

// A cluster has not recovered while its API accepts connections but fails every request. Otherwise a roll
// would proceed to the next node.
func TestDrillWaitsForTheAPI(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &fakeEnv{takeover: time.Second, unreadyFor: 15 * time.Second}
		out := runWithInterrupts(w.drill(), 0, 0)
		journal := w.transcript(t)
		if out.Phase != Recovered || w.recoveredAt < w.injectedAt+w.unreadyFor {
			t.Errorf("phase %v after %s; want the fault to last until the API is ready\n%s", out.Phase, w.recoveredAt-w.injectedAt, journal)
		}
	})
}

func TestDrillDoesNotRecoverWithoutTheAPI(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &fakeEnv{takeover: time.Second, unreadyFor: time.Hour}
		if out := runWithInterrupts(w.drill(), 0, 0); out.Phase != NotRecovered {
			t.Errorf("phase = %v; want %v", out.Phase, NotRecovered)
		}
	})
}

func TestDrillRepeatsItsChecksBeforeTheFault(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &fakeEnv{}
		d := w.drill()
		d.World.Guard = func(State, string) error {
			if w.now() >= d.Baseline {
				return errGuard
			}
			return nil
		}
		if out := runWithInterrupts(d, 0, 0); out.Phase != Refused {
			t.Errorf("phase = %v; want %v", out.Phase, Refused)
		}
	})
}

func TestDrillMeasuresFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &fakeEnv{takeover: 7 * time.Second, injectDuration: 300 * time.Millisecond}
		out := runWithInterrupts(w.drill(), 0, 0)
		m := out.Probes[0].Outage
		if m.Lower > w.takeover || m.Upper < w.takeover || m.Upper-m.Lower > time.Second {
			t.Errorf("outage is %s to %s; want narrow bounds around %s", m.Lower, m.Upper, w.takeover)
		}
		if out.Owner != "cp-1" || out.NewOwner != "cp-2" {
			t.Errorf("the VIP moved from %q to %q; want cp-1 to cp-2", out.Owner, out.NewOwner)
		}
		if want := (vip.Timing{}).Crash(vip.OwnerFollows); out.Predicted != want {
			t.Errorf("Predicted = %+v; want %+v, the prediction for a follower crash", out.Predicted, want)
		}
		if out.FaultAt != w.injectedAt {
			t.Errorf("FaultAt = %s; want %s, when Inject was called", out.FaultAt, w.injectedAt)
		}
		if want := w.injectedAt + w.injectDuration; out.AckAt != want {
			t.Errorf("AckAt = %s; want %s, when Inject returned", out.AckAt, want)
		}
		var timeline []Moment // without times
		for _, m := range out.Moments {
			timeline = append(timeline, Moment{What: m.What, Node: m.Node})
		}
		wantTimeline := []Moment{
			{What: AddressGone, Node: "cp-1"},
			{What: FaultAccepted},
			{What: AddressAdded, Node: "cp-2"},
			{What: TCPConnects},
			{What: TLSAnswers},
			{What: ReadyzGood},
			{What: ClusterWhole},
		}
		if diff := cmp.Diff(wantTimeline, timeline); diff != "" {
			t.Errorf("timeline (-want +got):\n%s", diff)
		}
		down := slices.IndexFunc(w.events, func(e Event) bool { return e.Kind == KindDown })
		if down < 0 || w.events[down].Predicted != out.Predicted {
			t.Errorf("events = %+v; want a KindDown event with the drill's prediction", w.events)
		}
	})
}

// Probe failures that an undisrupted node shares are not attributed to the VIP, but they may hide the
// failover.
func TestDrillIgnoresFailuresDuringHostPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &fakeEnv{takeover: 5 * time.Second}
		d := w.drill()
		d.World.Observe = func(ctx context.Context, before State, target string) Observation {
			observation := w.observe(ctx, before, target)
			observation.Probers = append(observation.Probers, Prober{Name: "tcp cp-3", Node: "cp-3", Samples: w.samples, Thin: w.thin})
			return observation
		}
		out := runWithInterrupts(d, 0, 0)
		if m := out.Probes[0]; out.Result != ResultInconclusive || m.Outage.Lost != 0 || m.Suspect != 50 {
			t.Errorf("%s, %d lost, %d suspect; want an inconclusive result with 0 lost and 50 suspect samples", out.Result, m.Outage.Lost, m.Suspect)
		}
	})
}

// A probe that failed while the probe of another node timed out does not prove that the VIP is unreliable.
func TestOverloadedHostDoesNotFailBaseline(t *testing.T) {
	for _, tt := range []struct {
		name  string
		other outage.Result // of cp-3 when the VIP probe fails
		want  Result
	}{
		{name: "cp-3 times out at the same time", other: outage.Timeout, want: ResultPass},
		{name: "cp-3 responds on time", other: outage.OK, want: ResultRefused},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := &fakeEnv{takeover: 7 * time.Second, failedSampleAt: 600 * time.Millisecond}
				otherNodeSamples := func(since time.Duration) (samples []outage.Sample) {
					for at := since.Truncate(testInterval); at < w.now()-testTimeout; at += testInterval {
						s := outage.Sample{Sent: at, Done: at + 20*time.Millisecond, Result: outage.OK}
						if at == w.failedSampleAt {
							s.Result = tt.other
						}
						samples = append(samples, s)
					}
					return samples
				}
				d := w.drill()
				d.World.Observe = func(ctx context.Context, before State, target string) Observation {
					observation := w.observe(ctx, before, target)
					observation.Probers = append(observation.Probers, Prober{Name: "tcp cp-3", Node: "cp-3", Samples: otherNodeSamples, Thin: w.thin})
					return observation
				}
				if out := runWithInterrupts(d, 0, 0); out.Result != tt.want {
					t.Errorf("%s, %v; want %s", out.Result, out.Err, tt.want)
				}
			})
		})
	}
}

// Memory use must not grow while a slow node boots.
func TestLongDrillCompactsSamples(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &fakeEnv{takeover: time.Second, boot: 50 * time.Second}
		out := runWithInterrupts(w.drill(), 0, 0)
		p := out.Probes[0]
		if out.Result != ResultPass || p.Measurement.Samples < 500 || len(p.Samples) > 200 {
			t.Errorf("%s, with %d of %d samples in memory; want a pass with at most 200 in memory", out.Result, len(p.Samples), p.Measurement.Samples)
		}
	})
}

// A probe that is lost while the owner is still shutting down is not part of the failover.
func TestFailoverIsOutageInWhichVIPMoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &fakeEnv{failedSampleAt: 3 * time.Second, injectDuration: 8 * time.Second, takeover: time.Second}
		out := runWithInterrupts(w.drill(), 0, 0)
		m := out.Probes[0].Measurement
		if m.Outage.Start < w.downFrom || m.Outage.Lost != 10 || len(m.Later) != 1 || m.Later[0].Start != w.failedSampleAt {
			t.Errorf("failover = %+v, other outages = %+v; want the outage that starts at %v", m.Outage, m.Later, w.downFrom)
		}
	})
}

// The drill does not wait for a reboot if the fault does not cause one.
func TestDrillWithoutAReboot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &fakeEnv{rebootDelay: time.Hour} // a reboot would not be visible for an hour
		d := w.drill()
		d.Mode.Reboots = false
		if out := runWithInterrupts(d, 0, 0); out.Result != ResultPass || out.EndAt > time.Minute {
			t.Errorf("result %s after %s: %v; want a pass without waiting for a reboot", out.Result, out.EndAt, out.Err)
		}
	})
}

// A split brain is reported even if it has resolved by the end of the drill.
func TestDrillReportsTransientSplitBrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &fakeEnv{takeover: time.Second, boot: 5 * time.Second}
		d := w.drill()
		d.World.CheckRecovered = func(ctx context.Context, before State, target string, rebooted bool) (State, error) {
			now, err := w.checkRecovered(ctx, before, target, rebooted)
			if err != nil {
				err = fmt.Errorf("cp-1 and cp-2: %w", ErrSplitBrain)
			}
			return now, err
		}
		out := runWithInterrupts(d, 0, 0)
		if out.Phase != Recovered || out.Result != ResultSplitBrain {
			t.Errorf("phase, result = %s, %s; want Recovered, ResultSplitBrain", out.Phase, out.Result)
		}
	})
}

func TestDrillUndoesFaultWhenInjectPanics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &fakeEnv{}
		d := w.drill()
		d.Mode.New = func(Target) (Fault, error) {
			return Fault{Inject: func(context.Context) error { panic("inject") }, Recover: w.recover}, nil
		}
		defer func() {
			if recover() == nil {
				t.Error("the panic was not propagated")
			}
			if !slices.Equal(w.faultCalls(), []string{"recover"}) {
				t.Errorf("fault calls = %q; want only recover", w.faultCalls())
			}
		}()
		runWithInterrupts(d, 0, 0)
	})
}
