package recovery

import (
	"cmp"
	"context"
	"time"

	"github.com/vipctl/vipctl/internal/drill/clusterlock"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/runs"
)

// AwaitPendingCuts waits until no earlier drill or power cycle can still cut power to a node of the cluster, because
// etcd would lose quorum with two nodes off. It then waits for the power restorers of other users.
func AwaitPendingCuts(ctx context.Context, logf Logf, snapshot *cluster.Snapshot) error {
	clusterID := runstate.ClusterID(snapshot)
	for run, u := range runstate.UnfinishedRuns() {
		runCluster := cmp.Or(u.Cluster, runstate.ClusterID(u.Before))
		isOtherCluster := runCluster != "" && clusterID != "" && runCluster != clusterID
		until := u.PendingPowerCutDeadline()
		if isOtherCluster || u.LeaveOff || until.IsZero() {
			continue
		}
		if err := awaitPendingCut(ctx, logf, run, u, until); err != nil {
			return err
		}
	}
	for _, n := range snapshot.Nodes {
		for attempt := 0; clusterlock.HasRestorer(clusterID, n.Name); attempt++ {
			if attempt == 1 { // a restorer that was about to finish has exited by now
				logf("Waiting for another process to restore power to %s", n.Name)
			}
			if err := pause.For(ctx, time.Second); err != nil {
				return err
			}
		}
	}
	return nil
}

// awaitPendingCut waits until the run's power-off request can no longer take effect. If power is cut, it powers the node
// on, in case the power restorer has exited, and refuses the new drill: the node is booting, and the VIP may have moved
// to a node that the user has not confirmed.
func awaitPendingCut(ctx context.Context, logf Logf, run *runs.Run, u runstate.Undo, until time.Time) error {
	controller, err := u.OpenPowerController()
	if err != nil {
		return err
	}
	reportPendingCut(logf, u.Target, until)
	waiting, cancel := context.WithCancel(ctx)
	go func() {
		for waiting.Err() == nil {
			if runstate.IsUndone(run) { // the run's power restorer has already undone the fault
				cancel()
			}
			_ = pause.For(waiting, time.Second)
		}
	}()
	err = controller.Settle(waiting, func() { logf("Powering on %s", u.Target) })
	cancel()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err == nil {
		_ = u.MarkUndone(run)
	}
	if time.Now().Before(until) {
		return usererr.WithCommandHint(usererr.Refusef("%s was just powered back on after a delayed power cut from an earlier run", u.Target),
			"retry when this command reports no problems", "vipctl doctor")
	}
	return nil
}

func reportPendingCut(logf Logf, node string, until time.Time) {
	logf("Waiting until %s in case an earlier power-off request for %s still takes effect", until.Format(time.TimeOnly), node)
}
