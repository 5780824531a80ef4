package observer

import (
	"cmp"
	"context"
	"fmt"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// BlockingBudgets returns the PodDisruptionBudgets that would block the drain of each node, by node name. After an error, the
// result is incomplete.
func (o *Observer) BlockingBudgets(ctx context.Context, snapshot *cluster.Snapshot, nodes []string) (map[string][]string, error) {
	budgets := map[string][]string{}
	var firstErr error
	for _, name := range nodes {
		if n := snapshot.Node(name); n != nil { // nil if the node is only an etcd member
			names, err := o.Kube.Blocking(ctx, ReachableAPIServers(snapshot), n.InKubernetes())
			budgets[name], firstErr = names, cmp.Or(firstErr, err)
		}
	}
	if firstErr != nil {
		return budgets, fmt.Errorf("cannot check whether PodDisruptionBudgets would block a drain: %w", firstErr)
	}
	return budgets, nil
}
