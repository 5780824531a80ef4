package restore

import (
	"slices"

	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// wipe returns the warnings and commands that wipe saved nodes, both for a restore and for a rejoin. If a node must be
// prepared first, it returns the preparation and the next backup instead.
func (r Request) wipe(kept *etcdCluster, nodes []*cluster.Node) (steps []remedy.Step, isWipe bool) {
	selected := r.selectCopy(kept)
	var wipes []diagnosis.Wipe
	for _, n := range nodes {
		files := []string{selected.File}
		if own := r.copyOf(n); own.IsValid() && !own.isEmpty() {
			files = text.AppendUnique(files, own.File)
		}
		wipes = append(wipes, diagnosis.Wipe{Node: n, Guards: r.requireCopies(files)})
	}
	commands, isWipe := r.WipeSteps(wipes...)
	if !isWipe {
		return append(commands, r.repeat()...), false
	}
	steps = append(r.warnAboutOutsideNodes(kept, nodes),
		instruction("Before each wipe, the saved data must be intact on the machine that runs talosctl. "+
			"If the backup ran in a container or on another host, first make its files available at the same paths."))
	return append(steps, commands...), true
}

// requireCopies returns commands that fail if a file is missing or damaged. vipctl may be an alias for a container, so the shell
// also checks that talosctl will find the first file. The shells of Windows have no such command in common.
func (r Request) requireCopies(files []string) []remedy.Step {
	guards := []remedy.Step{remedy.Command("vipctl etcd verify").WithArgs(files)}
	if r.IsWindows {
		return guards
	}
	return append(guards, remedy.Command("test -s %s", files[0]))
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
