package profile

import (
	"context"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/outage"
)

const probeInterval = 100 * time.Millisecond

// drillSimulation is a cluster whose owner cp-1 hands the VIP to cp-2 and reboots. Its probes always succeed, so the
// result depends only on the snapshots.
type drillSimulation struct {
	chaos.TalosAPI
	profile    Profile
	afterBoot  snap.Change
	rebootedAt time.Time
}

func (c *drillSimulation) Reboot(context.Context, string) error {
	c.rebootedAt = time.Now()
	return nil
}

func (c *drillSimulation) state() chaos.State {
	a := checks.Assess(c.profile.Cluster(func(s *cluster.Snapshot) {
		s.TakenAt = time.Now()
		if c.rebootedAt.IsZero() {
			return
		}
		snap.MoveVIP(2)(s)
		boot := c.rebootedAt.Add(10 * time.Second)
		if s.TakenAt.Before(boot) {
			snap.PoweredOff(1)(s)
			return
		}
		s.Nodes[0].BootTime = cluster.Got(boot)
		s.Nodes[0].Kernel = cluster.Got(cluster.Kernel{BootedAt: boot, Uptime: time.Since(boot).Seconds()})
		c.afterBoot(s)
	}))
	return chaos.State{Snapshot: a.Snapshot, Owner: a.VIPs[0].Owner, Leader: a.Etcd().Leader, Timing: a.Timing()}
}

func (c *drillSimulation) observe(context.Context, chaos.State, string) chaos.Observation {
	samples := func(since time.Duration) (list []outage.Sample) {
		for sent := time.Duration(0); sent < time.Since(snap.TestTime); sent += probeInterval {
			if sent >= since {
				list = append(list, outage.Sample{Sent: sent, Done: sent + time.Millisecond, Result: outage.OK})
			}
		}
		return list
	}
	keepAll := func(time.Duration, outage.Config) {}
	return chaos.Observation{
		Probers: []chaos.Prober{{Name: "tcp", Samples: samples, Thin: keepAll}, {Name: chaos.HTTPS, Samples: samples, Thin: keepAll}},
		Moments: func() []chaos.Moment {
			if c.rebootedAt.IsZero() {
				return nil
			}
			at := c.rebootedAt.Sub(snap.TestTime)
			return []chaos.Moment{{What: chaos.AddressGone, Node: "cp-1", At: at}, {What: chaos.AddressAdded, Node: "cp-2", At: at}}
		},
		Unwatched: func() map[string]string { return nil },
		Wait:      func() {},
	}
}

func (c *drillSimulation) world() chaos.World {
	target := checks.DrillTarget{VIP: snap.TestVIP, Target: "cp-1"}
	return chaos.World{
		VIP: snap.TestVIP, Start: snap.TestTime, Observe: c.observe,
		Collect: func(context.Context) (chaos.State, error) { return c.state(), nil },
		Guard: func(now chaos.State, node string) error {
			if blockers := checks.Assess(now.Snapshot).Blockers(request(checks.Drill, node)); len(blockers) > 0 {
				return &checks.BlockedError{Blockers: blockers}
			}
			return nil
		},
		CheckRecovered: func(_ context.Context, before chaos.State, _ string, reboots bool) (chaos.State, error) {
			now := c.state()
			return now, checks.Assess(now.Snapshot).Recovered(before.Snapshot, target, reboots)
		},
		Talos:       func(cluster.Node) chaos.TalosAPI { return c },
		ArmRecovery: func(context.Context, chaos.Drill, chaos.State, cluster.Node) (func(), error) { return func() {}, nil },
		Journal:     func(chaos.Event) error { return nil },
	}
}

func TestExtensionThatBeginsToExitPreventsRecovery(t *testing.T) {
	after := checks.Assess(Perfect.Cluster(failingExtension))
	if after.Recovered(Perfect.Cluster(), checks.DrillTarget{VIP: snap.TestVIP, Target: "cp-1"}, false) == nil {
		t.Error("the cluster counts as recovered")
	}
}
