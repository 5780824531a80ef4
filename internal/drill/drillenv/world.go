package drillenv

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/vipctl/vipctl/internal/drill/clusterlock"
	"github.com/vipctl/vipctl/internal/drill/powerctl"
	"github.com/vipctl/vipctl/internal/drill/restorer"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/runs"
)

// Recorder receives the events and probe samples of a drill.
type Recorder struct {
	Run       *runs.Run
	ClusterID string
	// OnSample receives every probe sample. It is called from many goroutines.
	OnSample func(probe string, s outage.Sample)
	// OnEvent receives every event after the event was written to the journal.
	OnEvent func(chaos.Event)
}

// World returns the chaos.World for one drill.
func (e *Env) World(r Recorder) chaos.World {
	var hasCollected atomic.Bool
	return chaos.World{
		VIP:            e.VIP,
		Start:          e.Clock.Start,
		Guard:          e.checkTarget,
		CheckRecovered: e.CheckRecovered,
		MoveLeader:     e.moveLeader,
		Power:          e.openPowerController,
		IsManual:       e.IsManual,
		Collect: func(ctx context.Context) (chaos.State, error) {
			collect := e.CollectState
			if !hasCollected.Swap(true) { // a later wait would interrupt the measurement
				collect = e.collectSettledState
			}
			now, err := collect(ctx)
			return now, cmp.Or(e.Lock.Renew(ctx), err) // a lost lock takes precedence: another drill may have caused err
		},
		Talos: func(n cluster.Node) chaos.TalosAPI { return talosNode{api: e.Observer.Talos.Node(n)} },
		ArmRecovery: func(ctx context.Context, drill chaos.Drill, before chaos.State, target cluster.Node) (func(), error) {
			return e.armFaultRecovery(ctx, r.Run, drill.Mode, before.Snapshot, target.Name)
		},
		Observe: func(ctx context.Context, before chaos.State, target string) chaos.Observation {
			if !e.VIP.IsValid() {
				return chaos.Observation{Moments: func() []chaos.Moment { return nil }}
			}
			e.before = before.Snapshot
			w := &watcher{
				observer: e.Observer, limits: e.Options.Limits, clock: e.Clock, vip: e.VIP, otherVIPs: e.OtherVIPs,
				nodes: before.Snapshot.Nodes, target: target, onSample: r.OnSample, isAuthenticated: e.Observer.IsAuthenticated(before.Snapshot),
			}
			return w.start(ctx)
		},
		Journal: func(event chaos.Event) error {
			event.Cluster = r.ClusterID
			err := r.Run.Journal(event)
			r.OnEvent(event)
			return err
		},
	}
}

// moveLeader transfers etcd leadership to the named node.
func (e *Env) moveLeader(ctx context.Context, now chaos.State, to string) error {
	leader := now.Snapshot.Node(now.Leader)
	if leader == nil {
		return usererr.Refusef("cannot determine the etcd leader")
	}
	if err := e.Observer.Etcd().MoveLeader(ctx, leader.Addr, now.Snapshot.Node(to).Etcd.Value.MemberID); err != nil {
		return usererr.WithHint(usererr.Refusef("cannot transfer etcd leadership to %s: %w", to, err),
			"--leader requires the os:admin role and access to port 2379 on the nodes")
	}
	return nil
}

// armFaultRecovery arranges for the fault to be undone if this process dies or hangs. As the last step before
// the fault, it verifies that the cluster is still locked. Call release once the cluster has recovered.
func (e *Env) armFaultRecovery(ctx context.Context, run *runs.Run, mode chaos.Mode, before *cluster.Snapshot, target string) (release func(), err error) {
	u := runstate.Undo{
		Start:       e.Clock.Start,
		Holder:      clusterlock.HolderIdentity(),
		Mode:        mode.Name,
		VIP:         e.VIP,
		Cluster:     runstate.ClusterID(before),
		Target:      target,
		Talosconfig: e.Observer.Talosconfig.Path,
		Config:      e.Observer.Settings.Path,
		Accept:      e.Options.Accept,
		Before:      before,
	}
	if mode.NeedsPower {
		u.Power = e.Observer.Settings.Nodes[target].Power
	}
	if mode.CutsPower {
		u.CutRequested = time.Now()
	}
	finish, err := restorer.ArmRecovery(ctx, u, run, e.powerControllers[target], powerctl.PasswordEnvVars(e.Observer.Settings))
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { finish(false) }) // no effect after release
	return func() { finish(true) }, e.Lock.Renew(ctx)
}
