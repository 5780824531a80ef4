package recovery

import (
	"context"
	"errors"
	"time"

	"github.com/vipctl/vipctl/internal/drill/drillenv"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/drill/undo"
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/runs"
)

// ErrNothingToUndo means that a node still has the change of a failed roll, which neither a Recoverer nor time can repair.
var ErrNothingToUndo = errors.New("recover cannot undo a configuration change")

// statusDelay is how long the status of a service or pod can lag behind. Talos checks etcd every 20s.
const statusDelay = 30 * time.Second

// findRequiredUndos returns the changes that a roll has left, if no node is restarting. A roll that has ended has already waited
// for the cluster, and a killed roll has not. now may be nil.
func findRequiredUndos(ctx context.Context, env *drillenv.Env, run *runs.Run, now *cluster.Snapshot, waited time.Duration) []undo.Undo {
	var roll runstate.Progress
	if now == nil || run.Roll(&roll) != nil || (run.ReadReport(&struct{}{}) != nil && waited < statusDelay) {
		return nil
	}
	nodes := rules.Diagnose(now).Nodes
	if nodes.Any(func(n *cluster.Node) bool { return !analysis.TalosAPIResponds(n) || nodes.IsRestarting(n) }) {
		return nil
	}
	return undo.Find(ctx, env.Observer.Talos, now, &roll, undo.IsStoppedAt)
}
