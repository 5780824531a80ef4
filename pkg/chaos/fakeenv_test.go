package chaos

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/vip"
)

var (
	errGuard       = errors.New("etcd has 2 of 3 voters healthy")
	errCollect     = errors.New("no node answers")
	errRestorer    = errors.New("no process can be started")
	errUnavailable = errors.New("the node runs an old Talos")
	errDisk        = errors.New("no space left on device")
	errInject      = errors.New("permission denied")
	errRecover     = errors.New("the BMC is busy")
	errNodeDown    = errors.New("cp-1 is not running")
)

// fakeEnv fakes the cluster, the prober and the journal on a fake clock. One type implements all three, so that
// all calls are recorded in one ordered list. The zero value is a scenario without failures.
type fakeEnv struct {
	start time.Time

	collectErr, guardErr, newFaultErr, verifyErr, restorerErr error
	injectErr, recoverErr                                     error
	appliesDespiteError                                       bool          // Inject takes effect even if it returns an error
	injectDuration                                            time.Duration // from request to effect and acknowledgment
	takeover                                                  time.Duration // how long the VIP is down after the fault
	boot                                                      time.Duration // how long the node takes to boot after Recover
	rebootDelay                                               time.Duration // how long until the reboot is visible
	failedSampleAt                                            time.Duration // the send time of a sample that fails independently of the fault
	unreadyFor                                                time.Duration // how long after the fault the kube-apiserver is not ready
	suspect                                                   bool          // every sample is sent late
	proberStopsAt                                             time.Duration // when the prober stops
	journalFailsFrom                                          int           // the first journal write that fails, counting from 1; later writes also fail
	injectHangs                                               bool          // Inject blocks until its context is done

	restorerRunning            bool // the power restorer is running
	faultActive                bool // the fault is injected and not yet undone
	downFrom, downTo, bootedAt time.Duration
	rebootedAt                 time.Duration
	calls                      []string // inject, recover, and each journal line's kind
	injectedAt                 time.Duration
	recoveredAt                time.Duration
	events                     []Event
	appends                    int
	thinUntil                  time.Duration
	thinConfig                 outage.Config
}

const (
	testInterval = 100 * time.Millisecond
	testTimeout  = 200 * time.Millisecond
)

func (w *fakeEnv) now() time.Duration { return time.Since(w.start) }

// drill returns a drill against w with limits that keep tests short.
func (w *fakeEnv) drill() *Drill {
	w.start = time.Now()
	return &Drill{
		Mode: Mode{
			Name: "hard", Does: "cut power to the owner", Doing: "Cutting power to the owner", Reboots: true, NeedsPower: true,
			New:     func(Target) (Fault, error) { return Fault{w.inject, w.recover}, w.newFaultErr },
			Predict: vip.Timing.Crash,
		},
		Round: 1,
		World: World{
			VIP:            netip.MustParseAddr("192.0.2.50"),
			Start:          w.start,
			Collect:        func(context.Context) (State, error) { return stateWithOwner("cp-1"), w.collectErr },
			Guard:          func(State, string) error { return w.guardErr },
			CheckRecovered: w.checkRecovered,
			Talos:          func(cluster.Node) TalosAPI { return nil },
			Power:          func(context.Context, cluster.Node) (PowerSwitch, error) { return nil, nil },
			ArmRecovery:    w.standBy,
			Observe:        w.observe,
			Journal:        w.write,
		},
		Interval: testInterval, Timeout: testTimeout,
		Baseline: time.Second, Settle: 3 * time.Second, Outage: 20 * time.Second, Recovery: time.Minute,
	}
}

// stateWithOwner returns a cluster state in which owner owns the VIP and cp-3 is the etcd leader.
func stateWithOwner(owner string) State {
	return State{Snapshot: &cluster.Snapshot{Nodes: []cluster.Node{{Name: "cp-1"}, {Name: "cp-2"}, {Name: "cp-3"}}}, Owner: owner, Leader: "cp-3"}
}

// standBy fakes starting the power restorer.
func (w *fakeEnv) standBy(context.Context, Drill, State, cluster.Node) (func(), error) {
	if w.restorerErr != nil {
		return nil, w.restorerErr
	}
	w.calls, w.restorerRunning = append(w.calls, "stand by"), true
	return func() { w.calls, w.restorerRunning = append(w.calls, "release"), false }, nil
}

func (w *fakeEnv) observe(ctx context.Context, _ State, _ string) Observation {
	return Observation{
		Probers: []Prober{{Name: "tcp", Samples: w.samples, Thin: w.thin}, {Name: HTTPS, Samples: w.httpsSamples, Thin: w.thin}},
		Moments: func() []Moment {
			if w.downTo == 0 || w.now() < w.downTo {
				return nil
			}
			return []Moment{{AddressGone, "cp-1", w.downFrom}, {AddressAdded, "cp-2", w.downTo}}
		},
		Unwatched: func() map[string]string { return nil },
		Wait:      func() { <-ctx.Done(); time.Sleep(testTimeout) },
	}
}

// callsMu guards fakeEnv.calls, because an interrupt is journaled while the fault is being injected. It is not a field,
// because tests copy their fakeEnv.
var callsMu sync.Mutex

func (w *fakeEnv) inject(ctx context.Context) error {
	callsMu.Lock()
	w.calls = append(w.calls, "inject")
	callsMu.Unlock()
	w.injectedAt = w.now()
	if w.injectHangs {
		<-ctx.Done()
		return context.Cause(ctx)
	}
	time.Sleep(w.injectDuration)
	if w.injectErr == nil || (w.appliesDespiteError && !w.rejected()) {
		w.faultActive = true
		w.downFrom, w.downTo = w.now(), w.now()+w.takeover
		w.rebootedAt = w.now() + w.rebootDelay
	}
	return w.injectErr
}

func (w *fakeEnv) recover(context.Context) error {
	w.calls = append(w.calls, "recover")
	w.recoveredAt = w.now()
	if w.recoverErr != nil {
		return w.recoverErr
	}
	w.faultActive = false
	w.bootedAt = w.now() + w.boot
	return nil
}

func (w *fakeEnv) checkRecovered(_ context.Context, _ State, _ string, rebooted bool) (State, error) {
	if w.faultActive || w.now() < w.bootedAt || (rebooted && (w.downTo == 0 || w.now() < w.rebootedAt)) {
		return State{}, errNodeDown
	}
	return stateWithOwner("cp-2"), w.verifyErr
}

func (w *fakeEnv) write(e Event) error {
	callsMu.Lock()
	defer callsMu.Unlock()
	w.appends++
	if w.journalFailsFrom > 0 && w.appends >= w.journalFailsFrom {
		return errDisk
	}
	w.calls = append(w.calls, string(e.Kind))
	w.events = append(w.events, e)
	return nil
}

func (w *fakeEnv) thin(until time.Duration, cfg outage.Config) {
	w.thinUntil, w.thinConfig = until, cfg
}

// samples returns the completed samples of a simulated open-loop prober.
func (w *fakeEnv) samples(since time.Duration) []outage.Sample {
	var all []outage.Sample
	until := w.now()
	if w.proberStopsAt > 0 {
		until = min(until, w.proberStopsAt)
	}
	for sent := time.Duration(0); sent <= until; sent += testInterval {
		s := outage.Sample{Sent: sent, Done: sent + time.Millisecond, Result: outage.OK, Suspect: w.suspect}
		if w.faultActive || w.downTo > 0 {
			if sent >= w.downFrom && sent < w.downTo {
				s.Done, s.Result = sent+testTimeout, outage.Timeout
			}
		}
		if w.failedSampleAt > 0 && sent == w.failedSampleAt {
			s.Result = outage.Refused
		}
		if s.Done <= w.now() {
			all = append(all, s)
		}
	}
	if w.thinUntil > 0 {
		all = outage.Thin(all, w.thinUntil, w.thinConfig)
	}
	return slices.DeleteFunc(all, func(s outage.Sample) bool { return s.Sent < since })
}

// httpsSamples returns the samples of a kube-apiserver that accepts connections but is not ready for a while
// after the fault.
func (w *fakeEnv) httpsSamples(since time.Duration) []outage.Sample {
	all := w.samples(since)
	for i, s := range all {
		if w.injectedAt > 0 && s.Sent >= w.injectedAt && s.Sent < w.injectedAt+w.unreadyFor {
			all[i].Result = outage.BadStatus
		}
	}
	return all
}

// rejected reports whether the request for the fault was rejected.
func (w *fakeEnv) rejected() bool {
	_, isRejected := errors.AsType[*RejectedError](w.injectErr)
	return isRejected && !w.injectHangs && w.count("inject") > 0
}

// count returns how often a call was made.
func (w *fakeEnv) count(call string) int {
	n := 0
	for _, c := range w.calls {
		if c == call {
			n++
		}
	}
	return n
}

// transcript returns the contents of the journal.
func (w *fakeEnv) transcript(t *testing.T) string {
	t.Helper()
	var text strings.Builder
	for _, e := range w.events {
		line, err := json.Marshal(e)
		if err != nil {
			t.Fatal(err)
		}
		text.Write(append(line, '\n'))
	}
	return text.String()
}

// checkInvariants checks the properties that must hold for every drill.
func (w *fakeEnv) checkInvariants(d *Drill, out Outcome, abandoned bool) error {
	injects, recovers := w.count("inject"), w.count("recover")
	switch {
	case !slices.Contains([]Phase{Recovered, NotRecovered, Refused, Aborted}, out.Phase):
		return fmt.Errorf("the drill ended in non-final phase %q", out.Phase)
	case (out.Phase == Recovered || out.Phase == NotRecovered) != (injects == 1 && !w.rejected()):
		return fmt.Errorf("phase %s with %d injects", out.Phase, injects)
	case injects > 1 || recovers > injects:
		return fmt.Errorf("%d injects, %d recovers", injects, recovers)
	case injects == 1 && !slices.Contains(w.calls[:slices.Index(w.calls, "inject")], "stand by"):
		return errors.New("the fault was injected before the power restorer started")
	case w.restorerRunning != (out.Phase == NotRecovered):
		return fmt.Errorf("the drill ended in phase %s; power restorer running: %t", out.Phase, w.restorerRunning)
	case w.rejected() && (recovers > 0 || out.Phase != Refused):
		return fmt.Errorf("the fault was rejected, but the drill made %d Recover calls and ended in phase %s", recovers, out.Phase)
	case injects == 1 && recovers == 0 && !abandoned && !w.rejected():
		return errors.New("the fault was not undone")
	case out.Phase == Recovered && (w.faultActive || w.now() < w.bootedAt || recovers != 1):
		return errors.New("the drill reported recovery, but the cluster has not recovered")
	case injects == 1 && !slices.Contains(w.calls[:slices.Index(w.calls, "inject")], string(KindInjecting)):
		return errors.New("the fault was injected before its journal entry")
	case out.Phase == NotRecovered && (out.Result != ResultNotRecovered || out.Err == nil):
		return fmt.Errorf("the cluster did not recover, but the result is %q, %w", out.Result, out.Err)
	case out.Phase == Refused && out.Err == nil:
		return errors.New("refused without a reason")
	case out.Result == ResultPass && (out.Err != nil || out.Interrupted || out.TimedOut || (!d.DryRun && out.Phase != Recovered)):
		return fmt.Errorf("unexpected pass: %+v", out)
	case recovers == 1 && out.AckAt > 0 && !out.Interrupted && w.recoveredAt < min(w.downTo, out.FaultAt+d.Outage):
		return fmt.Errorf("the fault was undone at %s, before the failover completed at %s", w.recoveredAt, w.downTo)
	}
	return checkTransitions(w.events)
}

// validTransitions lists the phases that may follow each phase. See the diagram at Drill.Run.
var validTransitions = map[Phase][]Phase{
	"":         {Planned, Refused},
	Planned:    {Guarded, Refused, Aborted},
	Guarded:    {Baseline, Refused, Aborted},
	Baseline:   {Injected, Refused, Aborted},
	Injected:   {Observing, Recovering, NotRecovered, Refused},
	Observing:  {Recovering, NotRecovered},
	Recovering: {Verifying, NotRecovered},
	Verifying:  {Recovered, NotRecovered},
}

// checkTransitions returns an error for the first phase transition that is not in validTransitions.
func checkTransitions(events []Event) error {
	at := Phase("")
	for _, e := range events {
		if e.Phase != at {
			if !slices.Contains(validTransitions[at], e.Phase) {
				return fmt.Errorf("invalid transition from %q to %q (%s)", at, e.Phase, e.Kind)
			}
			at = e.Phase
		}
	}
	return nil
}
