package chaos

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/outage"
)

// editProbers makes a drill observe the probers that edit returns.
func editProbers(d *Drill, edit func([]Prober) []Prober) {
	observe := d.World.Observe
	d.World.Observe = func(ctx context.Context, before State, target string) Observation {
		o := observe(ctx, before, target)
		o.Probers = edit(o.Probers)
		for i := range o.Probers {
			o.Probers[i].Thin = func(time.Duration, outage.Config) {}
		}
		return o
	}
}

// newProber returns a prober whose samples have the result from one time to another, both relative to the fault.
func (w *fakeEnv) newProber(name, node string, interval time.Duration, result outage.Result, from, to time.Duration) Prober {
	return Prober{Name: name, Node: node, Samples: func(since time.Duration) (samples []outage.Sample) {
		for at := time.Duration(0); at < w.now(); at += Pace(name, node, "cp-1", interval) {
			s := outage.Sample{Sent: at, Done: at + time.Millisecond, Result: outage.OK}
			if w.injectedAt > 0 && at >= w.injectedAt+from && at < w.injectedAt+to {
				s.Result = result
			}
			if at >= since {
				samples = append(samples, s)
			}
		}
		return samples
	}}
}

func TestSleepDuringOutageIsInconclusive(t *testing.T) {
	for _, objective := range []time.Duration{0, 8 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			w := &fakeEnv{takeover: 22 * time.Second}
			d := w.drill()
			d.Objective, d.Outage = objective, 150*time.Second
			editProbers(d, func(probers []Prober) []Prober {
				for i, p := range probers {
					probers[i].Samples = func(since time.Duration) []outage.Sample {
						return slices.DeleteFunc(p.Samples(since), func(s outage.Sample) bool { return s.Sent > 3*time.Second && s.Sent < 33*time.Second })
					}
				}
				return probers
			})
			out := d.Run(t.Context())
			if out.Result != ResultInconclusive || !strings.Contains(out.Doubt(), "not observed for 30s") {
				t.Errorf("objective %s: %s, %q; want inconclusive because of the sleep", objective, out.Result, out.Doubt())
			}
		})
	}
}

func TestAPIOutageBeyondDrillTimeoutFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := (&fakeEnv{takeover: 100 * time.Millisecond, unreadyFor: 25 * time.Second}).drill()
		d.Outage = 10 * time.Second
		if out := d.Run(t.Context()); out.Result != ResultObjectiveMissed {
			t.Errorf("result = %s; want %s", out.Result, ResultObjectiveMissed)
		}
	})
}

// Only the requests of the first 6s time out if the API hangs for 9s.
func TestLongIntervalDoesNotHideAnAPIOutage(t *testing.T) {
	for hang, want := range map[time.Duration]Result{6 * time.Second: ResultObjectiveMissed, 0: ResultPass} {
		synctest.Test(t, func(t *testing.T) {
			w := &fakeEnv{}
			d := w.drill()
			d.Interval, d.Baseline, d.Objective = time.Second, 5*time.Second, 3*time.Second
			editProbers(d, func([]Prober) []Prober {
				return []Prober{w.newProber("tcp", "", d.Interval, "", 0, 0), w.newProber(HTTPS, "", d.Interval, outage.Timeout, 0, hang)}
			})
			if out := d.Run(t.Context()); out.Result != want {
				t.Errorf("requests time out for %s: result = %s; want %s", hang, out.Result, want)
			}
		})
	}
}

func TestDisruptionOfAnotherNodeIsInconclusive(t *testing.T) {
	for _, tt := range []struct {
		name       string
		result     outage.Result // of cp-3 for 8s
		isRebooted bool
		want       Result
	}{
		{name: "off", result: outage.Timeout, want: ResultInconclusive},
		{name: "rebooted between two probes", result: outage.OK, isRebooted: true, want: ResultInconclusive},
		{name: "reachable", result: outage.Refused, want: ResultPass},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := &fakeEnv{takeover: 10 * time.Second}
			d := w.drill()
			withBoot := func(now State, booted time.Time) State {
				if now.Snapshot != nil {
					now.Snapshot.Node("cp-3").BootTime = cluster.Got(booted)
				}
				return now
			}
			booted := time.Now().Add(-time.Hour)
			d.World.Collect = func(context.Context) (State, error) { return withBoot(stateWithOwner("cp-1"), booted), nil }
			d.World.CheckRecovered = func(ctx context.Context, before State, target string, reboots bool) (State, error) {
				now, err := w.checkRecovered(ctx, before, target, reboots)
				if tt.isRebooted {
					return withBoot(now, time.Now()), err
				}
				return withBoot(now, booted), err
			}
			editProbers(d, func(probers []Prober) []Prober {
				return append(probers,
					w.newProber("tcp cp-2", "cp-2", testInterval, "", 0, 0),
					w.newProber("tcp cp-3", "cp-3", testInterval, tt.result, 2*time.Second, 10*time.Second))
			})
			out := d.Run(t.Context())
			if namesNode := strings.HasPrefix(out.Doubt(), "cp-3 "); out.Result != tt.want || namesNode != (tt.want == ResultInconclusive) {
				t.Errorf("%s: %s, %q; want %s", tt.name, out.Result, out.Doubt(), tt.want)
			}
		})
	}
}

func TestOtherVIPMustRecover(t *testing.T) {
	for _, tt := range []struct {
		from, to time.Duration // the outage, relative to the fault
		want     Result
	}{
		{to: 5 * time.Second, want: ResultPass},
		{to: 30 * time.Second, want: ResultObjectiveMissed},
		{to: time.Hour, want: ResultNotRecovered},
		{from: -time.Hour, to: time.Hour, want: ResultPass}, // this host has no route to the VIP
	} {
		synctest.Test(t, func(t *testing.T) {
			w := &fakeEnv{takeover: time.Second}
			d := w.drill()
			editProbers(d, func(probers []Prober) []Prober {
				return append(probers, w.newProber("tcp 192.0.2.51", "", testInterval, outage.Timeout, tt.from, tt.to))
			})
			if out := d.Run(t.Context()); out.Result != tt.want {
				t.Errorf("down from %s to %s: result = %s; want %s", tt.from, tt.to, out.Result, tt.want)
			}
		})
	}
}

// The move of a VIP excuses one or two failed requests, but does not explain a rejected certificate.
func TestBrieflyRejectedCertificateIsDowntime(t *testing.T) {
	const interval, rejection = 20 * time.Millisecond, 200 * time.Millisecond
	for _, result := range []outage.Result{outage.BadCertificate, outage.UntimelyCertificate} {
		synctest.Test(t, func(t *testing.T) {
			w := &fakeEnv{}
			d := w.drill()
			d.Interval = interval
			editProbers(d, func([]Prober) []Prober {
				return []Prober{w.newProber("tcp", "", interval, outage.OK, 0, 0), w.newProber(HTTPS, "", interval, result, 0, rejection)}
			})
			if downtime := d.Run(t.Context()).Record().Downtime(); downtime.Lower == 0 || downtime.Upper < rejection {
				t.Errorf("%s: downtime = %+v; want a proven outage whose bounds include %s", result, downtime, rejection)
			}
		})
	}
}
