package restore

import (
	"slices"

	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// wipe returns the warnings and commands that wipe saved nodes, both for a restore and for a rejoin. If a node must be
// prepared first, it returns the preparation and the next backup instead.
func (r Request) wipe(kept *etcdCluster, nodes []*cluster.Node) (steps []remedy.Step, isWipe bool) {
	selected := r.selectCopy(kept)
	var wipes []diagnosis.Wipe
	for _, n := range nodes {
		guards := []remedy.Step{r.requireCopy(selected)}
		if own := r.copyOf(n); own.Revision > 0 && own.File != selected.File {
			guards = append(guards, r.requireCopy(own))
		}
		wipes = append(wipes, diagnosis.Wipe{Node: n, Guards: guards})
	}
	commands, isWipe := r.WipeSteps(wipes...)
	if !isWipe {
		return append(commands, r.repeat()...), false
	}
	steps = append(r.warnAboutOutsideNodes(kept, nodes),
		instruction("A wipe does nothing unless the saved data is on the machine that runs talosctl. "+
			"If the backup ran in a container or on another host, first make its files available at the same paths."))
	return append(steps, commands...), true
}

// requireCopy returns a command that fails if the copy is missing. Only the shell is certain to have the same file system as
// talosctl, because vipctl may be an alias for a container. The shells of Windows have no such command in common.
func (r Request) requireCopy(saved Copy) remedy.Step {
	if r.IsWindows {
		return remedy.Command("vipctl etcd verify %s", saved.File)
	}
	return remedy.Command("test -s %s", saved.File)
}

func (r Request) warnAboutOutsideNodes(kept *etcdCluster, nodes []*cluster.Node) []remedy.Step {
	outside := r.nodesMatching(func(n *cluster.Node) bool { return slices.Contains(nodes, n) && r.isOutside(kept, n) })
	if len(outside) == 0 {
		return nil
	}
	steps := []remedy.Step{instruction("%s", kept.describe())}
	if live := r.nodesMatching(func(n *cluster.Node) bool { return slices.Contains(outside, n) && hasQuorum(n) }); len(live) > 0 {
		steps = append(steps, instruction("etcd on %s still accepts writes. The wipe loses every write after this backup.", names(live)))
	}
	return append(steps, instruction("Continue only if %s should join that cluster. Power off a retired node instead.", names(outside)))
}
