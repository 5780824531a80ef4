package chaos

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/vip"
)

// path is the response that probes get from a time on. Until then, they succeed immediately.
type path struct {
	from    time.Duration
	result  outage.Result
	latency time.Duration
}

func (w *fakeEnv) newPathProber(name, node string, p path) Prober {
	return Prober{Name: name, Node: node, Samples: func(since time.Duration) (samples []outage.Sample) {
		for at := time.Duration(0); at < w.now(); at += Pace(name, node, "cp-1", testInterval) {
			s := outage.Sample{Sent: at, Done: at + time.Millisecond, Result: outage.OK}
			if p.result != "" && at >= p.from {
				s.Result, s.Done = p.result, s.Done+p.latency
			}
			if at >= since && s.Done <= w.now() {
				samples = append(samples, s)
			}
		}
		return samples
	}}
}

func TestBaselineRefusesOnlyALostResult(t *testing.T) {
	dropped := path{result: outage.Timeout, latency: testTimeout}
	for name, tt := range map[string]struct {
		tcp, readyz, node   path
		baseline, objective time.Duration
		wantHint            string // "" if the drill must pass
	}{
		"an unknown server at the VIP": {readyz: path{result: outage.WrongHost}, wantHint: "TLS proxy"},
		"requests time out":            {readyz: path{result: outage.Timeout, latency: RequestTimeout}, wantHint: "TLS proxy"},
		"requests begin to fail":       {readyz: path{from: time.Second, result: outage.BadStatus}, baseline: 4 * time.Second, wantHint: "vipctl doctor"},
		"a node becomes unreachable":   {node: path{from: time.Second, result: outage.Timeout}, baseline: 4 * time.Second, wantHint: "vipctl doctor"},
		"a limit below the interval":   {objective: testInterval / 2, wantHint: "decrease --interval"},
		"220ms of latency": {
			tcp: dropped, node: dropped, readyz: path{result: outage.OK, latency: 660 * time.Millisecond}, wantHint: "--probe-timeout 700ms",
		},
		"requests outlast the baseline": {readyz: path{result: outage.OK, latency: 1400 * time.Millisecond}},
		"a node behind a firewall":      {node: dropped, baseline: 4 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := &fakeEnv{}
			d := w.drill()
			d.Baseline, d.Objective = d.Baseline+tt.baseline, tt.objective
			d.Mode.Predict = func(timing vip.Timing, _ vip.Leadership) vip.Prediction { return timing.Handover() }
			editProbers(d, func([]Prober) []Prober {
				return []Prober{w.newPathProber("tcp", "", tt.tcp), w.newPathProber(HTTPS, "", tt.readyz), w.newPathProber("tcp cp-2", "cp-2", tt.node)}
			})
			observe := d.World.Observe
			d.World.Observe = func(ctx context.Context, before State, target string) Observation {
				o := observe(ctx, before, target)
				o.Wait = func() { time.Sleep(RequestTimeout) } // for the requests in flight
				return o
			}
			out := d.Run(t.Context())
			if tt.wantHint == "" && out.Result != ResultPass {
				t.Errorf("%s: %s, %v, %q; want a pass", name, out.Result, out.Err, out.Doubt())
			}
			if tt.wantHint != "" && (w.count("inject") > 0 || !strings.Contains(out.Hint(), tt.wantHint)) {
				t.Errorf("%s: %s, %q; want a refusal with %q", name, out.Result, out.Hint(), tt.wantHint)
			}
		})
	}
}
