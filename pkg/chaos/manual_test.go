package chaos

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/outage"
)

// operator follows the requests of a manual drill, possibly with a mistake. Each step takes operatorDelay.
type operator struct {
	unplugs       []string
	pullsCable    bool // the nodes do not reboot
	neverReturns  bool
	becomesUnsafe bool

	// shutdownTime is how long a node refuses connections before it is off. No query reaches the node in that time.
	shutdownTime time.Duration
	// stallTime is how long this host sends no node probes on time, from the instant at which the nodes stop serving.
	stallTime time.Duration
	// releaseDelay is how long after the target is off its release of the VIP is reported, or 0 for no report.
	releaseDelay time.Duration
	// failsQueries makes every query fail once the operator has acted.
	failsQueries bool
	// hangsQueries makes every query after the request hang.
	hangsQueries bool

	w             *fakeEnv
	offFrom, onAt time.Duration
}

const operatorDelay = 5 * time.Second

func (o *operator) isOff(node string, at time.Duration) bool {
	hasReturned := o.onAt > 0 && at >= o.onAt
	return slices.Contains(o.unplugs, node) && o.offFrom > 0 && at >= o.offFrom && !hasReturned
}

// hasActed reports whether the operator has had the time to follow the request.
func (o *operator) hasActed(at time.Duration) bool {
	return o.offFrom > 0 && at >= o.offFrom-o.shutdownTime
}

// isStopped reports whether a node is shutting down or off.
func (o *operator) isStopped(node string, at time.Duration) bool {
	return o.hasActed(at) && o.isOff(node, max(at, o.offFrom))
}

func (o *operator) read(e Event) error {
	if e.Kind == KindInjecting {
		o.offFrom = o.w.now() + operatorDelay + o.shutdownTime
		if slices.Contains(o.unplugs, "cp-1") {
			o.w.downFrom, o.w.downTo = o.offFrom, o.offFrom+o.w.takeover
		}
	}
	if strings.HasPrefix(e.Detail, "Restore power") && !o.neverReturns {
		o.onAt = o.w.now() + operatorDelay
	}
	return o.w.write(e)
}

func (o *operator) prober(node string) Prober {
	samples := func(since time.Duration) (all []outage.Sample) {
		for sent := time.Duration(0); sent+testTimeout <= o.w.now(); sent += Pace("", node, "cp-1", testInterval) {
			s := outage.Sample{Sent: sent, Done: sent + time.Millisecond, Result: outage.OK}
			switch {
			case o.hasActed(sent) && !o.hasActed(sent-o.stallTime):
				s.Suspect = true
			case o.isOff(node, sent):
				s.Result, s.Done = outage.Timeout, sent+testTimeout
			case o.isStopped(node, sent):
				s.Result = outage.Refused
			}
			all = append(all, s)
		}
		return slices.DeleteFunc(all, func(s outage.Sample) bool { return s.Sent < since })
	}
	return Prober{Name: "tcp " + node, Node: node, Samples: samples, Thin: func(time.Duration, outage.Config) {}}
}

func (o *operator) moments() (all []Moment) {
	if at := o.offFrom + o.releaseDelay; o.offFrom > 0 && o.releaseDelay > 0 && o.w.now() >= at {
		all = append(all, Moment{AddressGone, "cp-1", at})
	}
	if o.w.downTo > 0 && o.w.now() >= o.w.downTo {
		all = append(all, Moment{AddressAdded, "cp-2", o.w.downTo})
	}
	return all
}

func (o *operator) drill() *Drill {
	o.w = &fakeEnv{takeover: 10 * time.Second}
	state := func(bootID string) State {
		now := stateWithOwner("cp-1")
		now.Snapshot.Nodes[0].BootID, now.Snapshot.Nodes[0].BootTime = cluster.Got(bootID), cluster.Got(time.Now())
		for i, n := range now.Snapshot.Nodes {
			if !o.isStopped(n.Name, o.w.now()) {
				now.Snapshot.Nodes[i].Stage = cluster.Got(cluster.Stage{Stage: cluster.StageRunning})
			}
		}
		return now
	}
	d := o.w.drill()
	d.Mode, _ = ModeNamed("hard")
	d.World.IsManual, d.World.Journal = func(cluster.Node) bool { return true }, o.read
	d.World.Collect = func(ctx context.Context) (State, error) {
		if o.hangsQueries && o.offFrom > 0 {
			<-ctx.Done()
		}
		if o.failsQueries && o.hasActed(o.w.now()) {
			return State{}, errCollect
		}
		return state("first"), nil
	}
	d.World.Guard = func(State, string) error {
		if (o.becomesUnsafe || len(o.unplugs) > 0) && o.hasActed(o.w.now()) {
			return errGuard
		}
		return nil
	}
	d.World.CheckRecovered = func(context.Context, State, string, bool) (State, error) {
		if slices.ContainsFunc(o.unplugs, func(node string) bool { return o.isStopped(node, o.w.now()) }) {
			return State{}, errNodeDown
		}
		if o.pullsCable {
			return state("first"), nil
		}
		return state("second"), nil
	}
	d.World.Observe = func(ctx context.Context, before State, target string) Observation {
		observation := o.w.observe(ctx, before, target)
		observation.Probers = append(observation.Probers, o.prober("cp-1"), o.prober("cp-2"), o.prober("cp-3"))
		observation.Moments = o.moments
		return observation
	}
	return d
}

func TestManualDrill(t *testing.T) {
	target := []string{"cp-1"}
	for name, tt := range map[string]struct {
		operator      operator
		interruptAt   time.Duration
		want          Result
		wantErr       string
		wantWithdrawn bool
	}{
		"power cut":         {operator: operator{unplugs: target}, want: ResultPass, wantErr: "<nil>"},
		"graceful shutdown": {operator: operator{unplugs: target, shutdownTime: time.Second}, want: ResultInconclusive, wantErr: "gracefully"},
		"network cable":     {operator: operator{unplugs: target, pullsCable: true}, want: ResultInconclusive, wantErr: "not its power"},
		"power strip":       {operator: operator{unplugs: []string{"cp-1", "cp-2"}}, want: ResultInconclusive, wantErr: "together with", wantWithdrawn: true},
		"wrong node":        {operator: operator{unplugs: []string{"cp-2"}}, want: ResultInconclusive, wantErr: "cp-2 went down", wantWithdrawn: true},
		"nothing happens":   {want: ResultRefused, wantErr: "no node lost power", wantWithdrawn: true},
		"unsafe":            {operator: operator{becomesUnsafe: true}, want: ResultRefused, wantErr: errGuard.Error(), wantWithdrawn: true},
		"wrong node stays off": {
			operator: operator{unplugs: []string{"cp-2"}, neverReturns: true},
			want:     ResultNotRecovered, wantErr: "cp-2 is still off", wantWithdrawn: true,
		},
		"shutdown that no query sees": {
			operator: operator{unplugs: target, shutdownTime: 10 * time.Second},
			want:     ResultInconclusive, wantErr: "gracefully", wantWithdrawn: true,
		},
		"shutdown while queries fail": {
			operator: operator{unplugs: target, shutdownTime: 10 * time.Second, failsQueries: true},
			want:     ResultInconclusive, wantErr: "gracefully", wantWithdrawn: true,
		},
		"shutdown of the wrong node": {
			operator: operator{unplugs: []string{"cp-2"}, shutdownTime: 10 * time.Second},
			want:     ResultInconclusive, wantErr: "cp-2 went down", wantWithdrawn: true,
		},
		"shutdown with a late report of the release": {
			operator: operator{unplugs: target, releaseDelay: 6 * time.Second},
			want:     ResultInconclusive, wantErr: "gracefully",
		},
		"shutdown while no probe is sent": {
			operator: operator{unplugs: target, shutdownTime: 1500 * time.Millisecond, stallTime: 1500 * time.Millisecond, hangsQueries: true},
			want:     ResultInconclusive, wantErr: "graceful",
		},
		"power cut while no probe is sent": {
			operator: operator{unplugs: target, stallTime: 10 * time.Second},
			want:     ResultInconclusive, wantErr: "overloaded", wantWithdrawn: true,
		},
		"power cut just before the withdrawal": {
			operator: operator{unplugs: target}, interruptAt: 4 * time.Second,
			want: ResultInterrupted, wantErr: "already withdrawn", wantWithdrawn: true,
		},
		"Ctrl-C during a shutdown": {
			operator: operator{unplugs: target, shutdownTime: 10 * time.Second}, interruptAt: 6400 * time.Millisecond,
			want: ResultInterrupted, wantWithdrawn: true,
		},
		"Ctrl-C before the cut":     {interruptAt: 3 * time.Second, want: ResultInterrupted, wantErr: "before the node", wantWithdrawn: true},
		"Ctrl-C just after the cut": {operator: operator{unplugs: target}, interruptAt: 6400 * time.Millisecond, want: ResultInterrupted},
	} {
		test := func(t *testing.T) {
			o := &tt.operator
			ctx, cancel := context.WithTimeout(t.Context(), cmp.Or(tt.interruptAt, time.Hour))
			defer cancel()
			out := o.drill().Run(ctx)
			journal := o.w.transcript(t)
			if out.Result != tt.want || !strings.Contains(fmt.Sprint(out.Err), tt.wantErr) {
				t.Errorf("%s: result = %s, %v; want %s, %q", name, out.Result, out.Err, tt.want, tt.wantErr)
			}
			if strings.Contains(journal, "withdrawn") != tt.wantWithdrawn || strings.Count(journal, "Restore power") != len(o.unplugs) {
				t.Errorf("%s: want a withdrawal: %t, and a request to power on each of %q:\n%s", name, tt.wantWithdrawn, o.unplugs, journal)
			}
			if err := checkTransitions(o.w.events); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			if tt.want != ResultPass {
				return
			}
			if w := out.Probes[0].Outage; w.Lower > o.w.takeover || w.Upper < o.w.takeover || o.onAt-operatorDelay < o.w.downTo {
				t.Errorf("measured %+v, power restored at %s; want %s, and power only after the failover", w, o.onAt, o.w.takeover)
			}
			if early := o.offFrom - out.FaultAt; early < 0 || early > time.Second {
				t.Errorf("fault at %s; want just before the cut at %s", out.FaultAt, o.offFrom)
			}
		}
		t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
	}
}

func TestManualDrillPromptsForNodesInAnUnknownState(t *testing.T) {
	for _, isAbandoned := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			o := &operator{failsQueries: true}
			d, abandon := o.drill(), make(chan struct{})
			if isAbandoned {
				time.AfterFunc(15*time.Second, func() { close(abandon) })
			}
			d.Abandon = abandon
			out := d.Run(t.Context())
			if journal := o.w.transcript(t); out.Result != ResultRefused || !strings.Contains(journal, "state of cp-1, cp-2 and cp-3") {
				t.Errorf("result = %s; want a refusal that names the nodes to check:\n%s", out.Result, journal)
			}
			if isAbandoned && out.EndAt > 16*time.Second {
				t.Errorf("the drill ended at %s; want it to end when it was abandoned", out.EndAt)
			}
		})
	}
}
