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
	isGraceful    bool // the nodes shut down instead
	pullsCable    bool // the nodes do not reboot
	neverReturns  bool
	becomesUnsafe bool

	w             *fakeEnv
	offFrom, onAt time.Duration
}

const operatorDelay = 5 * time.Second

func (o *operator) isOff(node string, at time.Duration) bool {
	hasReturned := o.onAt > 0 && at >= o.onAt
	return slices.Contains(o.unplugs, node) && o.offFrom > 0 && at >= o.offFrom && !hasReturned
}

func (o *operator) read(e Event) error {
	if e.Kind == KindInjecting {
		o.offFrom = o.w.now() + operatorDelay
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
			if o.isOff(node, sent) {
				s.Result, s.Done = outage.Timeout, sent+testTimeout
			} else if o.isGraceful && o.isOff(node, sent+time.Second) {
				s.Result = outage.Refused
			}
			all = append(all, s)
		}
		return slices.DeleteFunc(all, func(s outage.Sample) bool { return s.Sent < since })
	}
	return Prober{Name: "tcp " + node, Node: node, Samples: samples, Thin: func(time.Duration, outage.Config) {}}
}

func (o *operator) drill() *Drill {
	o.w = &fakeEnv{takeover: 10 * time.Second}
	state := func(bootID string) State {
		now := stateWithOwner("cp-1")
		now.Snapshot.Nodes[0].BootID, now.Snapshot.Nodes[0].BootTime = cluster.Got(bootID), cluster.Got(time.Now())
		return now
	}
	d := o.w.drill()
	d.Mode, _ = ModeNamed("hard")
	d.World.IsManual, d.World.Journal = func(cluster.Node) bool { return true }, o.read
	d.World.Collect = func(context.Context) (State, error) { return state("first"), nil }
	d.World.Guard = func(State, string) error {
		if (o.becomesUnsafe || len(o.unplugs) > 0) && o.offFrom > 0 && o.w.now() >= o.offFrom {
			return errGuard
		}
		return nil
	}
	d.World.CheckRecovered = func(context.Context, State, string, bool) (State, error) {
		if o.pullsCable {
			return state("first"), nil
		}
		return state("second"), nil
	}
	d.World.Observe = func(ctx context.Context, before State, target string) Observation {
		observation := o.w.observe(ctx, before, target)
		observation.Probers = append(observation.Probers, o.prober("cp-1"), o.prober("cp-2"), o.prober("cp-3"))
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
		"graceful shutdown": {operator: operator{unplugs: target, isGraceful: true}, want: ResultInconclusive, wantErr: "gracefully"},
		"network cable":     {operator: operator{unplugs: target, pullsCable: true}, want: ResultInconclusive, wantErr: "not its power"},
		"power strip":       {operator: operator{unplugs: []string{"cp-1", "cp-2"}}, want: ResultInconclusive, wantErr: "together with", wantWithdrawn: true},
		"wrong node":        {operator: operator{unplugs: []string{"cp-2"}}, want: ResultInconclusive, wantErr: "cp-2 went down", wantWithdrawn: true},
		"nothing happens":   {want: ResultRefused, wantErr: "no node lost power", wantWithdrawn: true},
		"unsafe":            {operator: operator{becomesUnsafe: true}, want: ResultRefused, wantErr: errGuard.Error(), wantWithdrawn: true},
		"wrong node stays off": {
			operator: operator{unplugs: []string{"cp-2"}, neverReturns: true},
			want:     ResultNotRecovered, wantErr: "cp-2 is still off", wantWithdrawn: true,
		},
		"Ctrl-C before the cut":     {interruptAt: 3 * time.Second, want: ResultInterrupted, wantErr: "before the node", wantWithdrawn: true},
		"Ctrl-C just after the cut": {operator: operator{unplugs: target}, interruptAt: 6400 * time.Millisecond, want: ResultInterrupted},
	} {
		synctest.Test(t, func(t *testing.T) {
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
		})
	}
}
