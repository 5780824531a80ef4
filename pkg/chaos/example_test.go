package chaos_test

import (
	"context"
	"fmt"
	"net/netip"
	"time"

	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/vip"
)

const interval, timeout = 10 * time.Millisecond, 20 * time.Millisecond

// simulation is an in-memory cluster in which cp-2 acquires the VIP 300ms after cp-1 is unplugged.
type simulation struct {
	start        time.Time
	downAt, upAt time.Duration // the start and end of the outage
	owner        string
}

func (s *simulation) unplug(context.Context) error {
	s.downAt = time.Since(s.start)
	s.upAt, s.owner = s.downAt+300*time.Millisecond, "cp-2"
	return nil
}

func (s *simulation) plug(context.Context) error { return nil }

func (s *simulation) collect(context.Context) (chaos.State, error) {
	nodes := []cluster.Node{{Name: "cp-1"}, {Name: "cp-2"}, {Name: "cp-3"}}
	return chaos.State{Snapshot: &cluster.Snapshot{Nodes: nodes}, Owner: s.owner, Leader: "cp-3"}, nil
}

// samples returns the simulated probe results so far. Package probe provides real probers.
func (s *simulation) samples(since time.Duration) (samples []outage.Sample) {
	for sent := time.Duration(0); sent+timeout < time.Since(s.start); sent += interval {
		sample := outage.Sample{Sent: sent, Done: sent + time.Millisecond, Result: outage.OK}
		if sent >= s.downAt && sent < s.upAt {
			sample.Done, sample.Result = sent+timeout, outage.Timeout
		}
		if sent >= since {
			samples = append(samples, sample)
		}
	}
	return samples
}

// This example runs a drill with a custom fault against a simulated cluster. The built-in faults are in
// Modes.
func ExampleDrill() {
	s := &simulation{start: time.Now(), owner: "cp-1"}
	drill := chaos.Drill{
		Mode: chaos.Mode{
			Name: "unplug", Does: "unplug the network cable of the owner",
			New:     func(chaos.Target) (chaos.Fault, error) { return chaos.Fault{Inject: s.unplug, Recover: s.plug}, nil },
			Predict: vip.Timing.Crash,
		},
		Interval: interval, Timeout: timeout,
		Baseline: 100 * time.Millisecond, Settle: 100 * time.Millisecond, Outage: time.Minute, Recovery: time.Minute,
		World: chaos.World{
			VIP: netip.MustParseAddr("192.0.2.50"), Start: s.start,
			Collect:        s.collect,
			Guard:          func(chaos.State, string) error { return nil }, // checks.Assessment has a guard for real clusters
			CheckRecovered: func(ctx context.Context, _ chaos.State, _ string, _ bool) (chaos.State, error) { return s.collect(ctx) },
			Talos:          func(cluster.Node) chaos.TalosAPI { return nil }, // this fault does not use the Talos API
			ArmRecovery: func(context.Context, chaos.Drill, chaos.State, cluster.Node) (func(), error) {
				return func() {}, nil // a real implementation must undo the fault even if this process exits
			},
			Observe: func(context.Context, chaos.State, string) chaos.Observation {
				return chaos.Observation{
					Probers:   []chaos.Prober{{Name: "tcp", Samples: s.samples, Thin: func(time.Duration, outage.Config) {}}},
					Moments:   func() []chaos.Moment { return nil },
					Unwatched: func() map[string]string { return nil },
					Wait:      func() {},
				}
			},
			Journal: func(e chaos.Event) error {
				if e.Kind == chaos.KindPhase {
					fmt.Println(e.Phase)
				}
				return nil
			},
		},
	}
	out := drill.Run(context.Background())
	downtime := out.Probes[0].Outage.Value.Round(100 * time.Millisecond)
	fmt.Printf("%s: %s owns the VIP, which was down for %v\n", out.Result, out.NewOwner, downtime)
	// Output:
	// planned
	// guarded
	// baseline
	// observing
	// recovering
	// verifying
	// whole
	// pass: cp-2 owns the VIP, which was down for 300ms
}
