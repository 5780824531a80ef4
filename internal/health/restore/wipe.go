package restore

import (
	"slices"

	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// wipe returns the warnings and commands that wipe saved nodes, both for a restore and for a rejoin. If a node must be
// prepared first, it returns the preparation and the next backup instead.
func (r Request) wipe(kept *etcdCluster, nodes []*cluster.Node) (steps []remedy.Step, isWipe bool) {
	commands, isWipe := r.WipeSteps(nodes...)
	if !isWipe {
		return append(commands, r.repeat()...), false
	}
	outside := r.nodesMatching(func(n *cluster.Node) bool { return slices.Contains(nodes, n) && r.isOutside(kept, n) })
	if len(outside) == 0 {
		return commands, true
	}
	steps = []remedy.Step{instruction("%s", kept.describe())}
	if live := r.nodesMatching(func(n *cluster.Node) bool { return slices.Contains(outside, n) && hasQuorum(n) }); len(live) > 0 {
		steps = append(steps, instruction("etcd on %s still accepts writes. The wipe loses every write after this backup.", names(live)))
	}
	steps = append(steps, instruction("Continue only if %s should join that cluster. Power off a retired node instead.", names(outside)))
	return append(steps, commands...), true
}
