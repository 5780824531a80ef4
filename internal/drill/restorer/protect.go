package restorer

import (
	"context"
	"time"

	"github.com/vipctl/vipctl/internal/drill/clusterlock"
	"github.com/vipctl/vipctl/internal/drill/powerctl"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/config"
	"github.com/vipctl/vipctl/pkg/runs"
)

// ArmRecovery saves the undo record and, if u has a power controller, starts a PowerRestorer in a child process. tracked is
// that controller as this process uses it. secrets names the environment variables to withhold from the child.
//
// Call finish when this process is done with the fault. If the cluster has recovered, the child only waits for a delayed
// power cut. Otherwise, the child takes over restoring power.
func ArmRecovery(ctx context.Context, u runstate.Undo, run *runs.Run, tracked *chaos.TrackedSwitch, secrets []string) (finish func(recovered bool), err error) {
	settled := u // the undo record to use once the cluster has recovered, or if the fault is never injected
	settled.Recovered = true
	var child *heartbeat
	if err = run.KeepUndo(u); err != nil {
		err = runstate.WrapSaveError(err)
	} else if u.Power != nil {
		child, err = startHeartbeat(ctx, u, run, tracked, secrets)
	}
	if err != nil {
		_ = settled.MarkUndone(run)
		return nil, err
	}
	return func(recovered bool) {
		switch {
		case !recovered:
			child.stop("")
		case u.Power == nil || tracked.MayCutUntil().IsZero():
			child.stop(chaos.MessageDone)
			_ = settled.MarkUndone(run) // if this fails, "vipctl recover" finds nothing to undo
		default:
			_ = run.KeepUndo(settled)
			child.stop(chaos.MessageCutPending)
		}
	}, nil
}

// ArmPowerCycleRecovery is ArmRecovery for "vipctl power cycle". It creates a run directory, which exists
// until nothing is left to undo. before is nil if the cluster is unreachable.
func ArmPowerCycleRecovery(
	ctx context.Context, settings *config.Config, node string, before *cluster.Snapshot, tracked *chaos.TrackedSwitch,
) (finish func(recovered bool), err error) {
	if !canOutliveParent { // this process must wait for a delayed power cut itself
		return func(recovered bool) {
			if recovered {
				_ = tracked.Settle(context.Background(), func() {})
			}
		}, nil
	}
	run, err := runs.Begin()
	if err != nil {
		return nil, runstate.WrapSaveError(err)
	}
	defer func() { _ = run.Close() }()
	u := runstate.Undo{
		Start:        time.Now(),
		Holder:       clusterlock.HolderIdentity(),
		Mode:         runstate.PowerCycleMode,
		Cluster:      runstate.ClusterID(before),
		Target:       node,
		Config:       settings.Path,
		Power:        settings.Nodes[node].Power,
		CutRequested: time.Now(),
		Before:       before,
	}
	return ArmRecovery(ctx, u, run, tracked, powerctl.PasswordEnvVars(settings))
}
