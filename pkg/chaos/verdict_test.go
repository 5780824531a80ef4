package chaos

import (
	"context"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vipctl/vipctl/pkg/outage"
)

func TestObjectiveCoversTheAPI(t *testing.T) {
	for unreadyFor, want := range map[time.Duration]Result{22 * time.Second: ResultObjectiveMissed, 4 * time.Second: ResultPass} {
		synctest.Test(t, func(t *testing.T) {
			d := (&fakeEnv{takeover: 100 * time.Millisecond, unreadyFor: unreadyFor}).drill()
			d.Objective = 5 * time.Second
			if out := d.Run(t.Context()); out.Result != want {
				t.Errorf("API down for %s: result = %s; want %s", unreadyFor, out.Result, want)
			}
		})
	}
}

// probeWithFailure returns a minute of samples that have the result from 10s to 17s.
func probeWithFailure(name, node string, result outage.Result) Probe {
	const from, until = 10 * time.Second, 17 * time.Second
	p := Probe{Name: name, Node: node}
	for sent := time.Duration(0); sent < time.Minute; sent += Pace(name, node, "cp-1", 20*time.Millisecond) {
		s := outage.Sample{Sent: sent, Done: sent + time.Millisecond, Result: outage.OK}
		switch timeout := ProbeTimeout(name, testTimeout); {
		case sent < from || sent >= until:
		case result != outage.Timeout:
			s.Result = result
		case sent+timeout < until:
			s.Result, s.Done = result, sent+timeout
		default:
			s.Done = until
		}
		p.Samples = append(p.Samples, s)
	}
	return p
}

func TestAPIOutageOnAllNodes(t *testing.T) {
	for name, tt := range map[string]struct {
		port, request outage.Result
		want          Result
	}{
		"the servers hang":          {port: outage.OK, request: outage.Timeout, want: ResultObjectiveMissed},
		"the servers have exited":   {port: outage.Refused, request: outage.Refused, want: ResultObjectiveMissed},
		"this host is disconnected": {port: outage.Timeout, request: outage.Timeout, want: ResultInconclusive},
	} {
		out := Outcome{FaultAt: 9 * time.Second, Objective: 5 * time.Second, Probes: []Probe{
			probeWithFailure("tcp", "", tt.port),
			probeWithFailure(HTTPS, "", tt.request),
			probeWithFailure("tcp cp-2", "cp-2", tt.port),
		}}
		Measure(out.Probes, "cp-1", outage.Config{Fault: out.FaultAt, Settle: time.Second, Interval: 20 * time.Millisecond, Timeout: testTimeout})
		if got := out.Judged(); got != tt.want {
			t.Errorf("%s: result = %s; want %s", name, got, tt.want)
		}
	}
}

// With 1% loss in each direction, 2% of the probes time out.
func TestDrillWithPacketLoss(t *testing.T) {
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			w := &fakeEnv{takeover: 10 * time.Second}
			d := w.drill()
			d.Baseline, d.Settle = 5*time.Second, 15*time.Second
			d.World.Observe = func(ctx context.Context, before State, target string) Observation {
				o := w.observe(ctx, before, target)
				o.Probers[0].Thin, o.Probers[1].Thin = func(time.Duration, outage.Config) {}, func(time.Duration, outage.Config) {}
				o.Probers[0].Samples = func(since time.Duration) []outage.Sample {
					samples := w.samples(since)
					for i, s := range samples {
						if rand.New(rand.NewPCG(seed, uint64(s.Sent))).IntN(50) == 0 {
							samples[i].Result, samples[i].Done = outage.Timeout, s.Sent+testTimeout
						}
					}
					return samples
				}
				return o
			}
			out := d.Run(t.Context())
			if out.Result != ResultPass || out.EndAt-w.downTo > d.Settle+2*time.Second {
				t.Fatalf("seed %d: %s after %s, %v; want a pass without a delay", seed, out.Result, out.EndAt, out.Err)
			}
			if m := out.Probes[0].Measurement; len(m.Later) > 0 || m.Suspect > 0 || (m.Outage.Value-w.takeover).Abs() > 3*testInterval {
				t.Errorf("seed %d: measured %+v; want one outage of %s", seed, m, w.takeover)
			}
		})
	}
}
