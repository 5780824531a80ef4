package drillcmd

import (
	"context"

	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/drill/clusterlock"
	"github.com/vipctl/vipctl/internal/drill/drillenv"
	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/talos"
)

// newEnv loads the configuration and creates the clients, without contacting the cluster.
func newEnv(f *factory.Factory) (*drillenv.Env, error) {
	o, err := f.NewObserver(observer.CollectOptions{Facts: talos.Agents, QueueIfAdmin: true, EtcdProbes: true})
	if err != nil {
		return nil, err
	}
	return drillenv.New(o, f.Flags.Nodes), nil
}

// connectEnv creates an Env and queries the cluster to select the VIPs.
func connectEnv(ctx context.Context, f *factory.Factory, allVIPs bool) (*drillenv.Env, error) {
	env, err := newEnv(f)
	if err != nil {
		return nil, err
	}
	if err := env.SelectVIPs(ctx, allVIPs); err != nil {
		return nil, err
	}
	return env, nil
}

// collectNodeSnapshot returns a snapshot with only the facts that the Talos nodes report.
func collectNodeSnapshot(ctx context.Context, f *factory.Factory) (*cluster.Snapshot, error) {
	assessment, err := f.Collect(ctx, observer.CollectOptions{Facts: talos.Everything, NodesOnly: true})
	if err != nil {
		return nil, err
	}
	return assessment.Snapshot, nil
}

// Running returns an error that names the drill or roll that is running on the cluster. It returns nil if none is known
// to be running, and also inside a roll's command, because the roll is waiting for that command.
func Running(ctx context.Context, o *observer.Observer, snapshot *cluster.Snapshot) error {
	return clusterlock.CheckNoDrillRunning(ctx, o.Kube, snapshot)
}
