package restore

import (
	"fmt"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

const earlierSnapshotGuide = "https://github.com/vipctl/vipctl/blob/main/docs/recovery.md#restore-from-a-snapshot"

// Request is the input of Plan.
type Request struct {
	// Diagnosis is the state of the cluster after the copies were made.
	*diagnosis.Diagnosis
	// Copies has one entry for each control plane node.
	Copies []Copy
	// Earlier has the file and revision of the most advanced earlier copy in the directory, if any. Its cluster is unknown.
	Earlier Copy
	// Keep names a node of the cluster that the operator has chosen, or is "".
	Keep string
	// Backup is the command that repeats the backup, without --keep.
	Backup remedy.Step
	// IsWindows selects commands that need no POSIX shell.
	IsWindows bool
}

// Plan returns the next steps after a backup of every node.
func Plan(r Request) []remedy.Step {
	if steps := r.awaitEvidence(); steps != nil {
		return steps
	}
	clusters := groupByCluster(r.Snapshot, r.Copies)
	if len(clusters) == 0 {
		return r.withoutValidCopy()
	}
	for _, n := range r.nodesMatching(hasQuorum) {
		if !slices.ContainsFunc(clusters, func(c *etcdCluster) bool { return c.latest.hasKnownAll(n.Members.Value) }) {
			return r.retry("etcd on %s has quorum, but its data was not saved. Fix the error.", n.Name)
		}
	}
	i := slices.IndexFunc(clusters, func(c *etcdCluster) bool { return slices.Contains(c.nodes, r.Snapshot.Node(r.Keep)) })
	if i < 0 && (len(clusters) > 1 || r.Keep != "") {
		return r.choose(clusters)
	}
	kept := clusters[max(i, 0)]
	if kept.hasQuorum() && !r.hasUnattributedCorruption() {
		return r.rejoin(kept)
	}
	if steps := r.avoidRestore(kept); steps != nil {
		return steps
	}
	return r.restore(kept)
}

// awaitEvidence returns the next steps if the copies may not show the lasting state of every reachable node, or else nil.
func (r Request) awaitEvidence() []remedy.Step {
	if denied := r.nodesMatching(func(n *cluster.Node) bool { return r.copyOf(n).State == Denied }); len(denied) > 0 {
		return []remedy.Step{instruction("Do not wipe any node. To save the data of %s, repeat the backup with the os:admin role.", names(denied))}
	}
	if r.hasChangedSinceCopies() {
		return r.retry("The cluster changed during the backup.")
	}
	isUndescribed := func(n *cluster.Node) bool {
		return analysis.TalosAPIResponds(n) && (!n.Services.Known() || !n.Stage.Known())
	}
	if nodes := r.nodesMatching(isUndescribed); len(nodes) > 0 {
		return r.retry("The state of the services on %s is unknown.", names(nodes))
	}
	// Without quorum, a node stays in the booting stage even after its etcd has started, or has found that it has no data.
	isInTransition := func(n *cluster.Node) bool {
		hasReachedEtcd := !analysis.IsEtcdStopped(n) || r.Nodes.LacksData(n) || analysis.HasUnusableData(n)
		return analysis.IsShuttingDown(n) || (r.Nodes.Boots.IsStarting(n) && !hasReachedEtcd)
	}
	if nodes := r.nodesMatching(isInTransition); len(nodes) > 0 {
		return r.await(analysis.ShutdownLimit, "%s must first finish booting or shutting down.", names(nodes))
	}
	return nil
}

// hasChangedSinceCopies reports whether a node has appeared, disappeared or received data that no copy has.
func (r Request) hasChangedSinceCopies() bool {
	for _, saved := range r.Copies {
		if n := r.Snapshot.Node(saved.Node); saved.State != Unreachable && (n == nil || analysis.IsUnreachable(n)) {
			return true
		}
	}
	return r.Nodes.Any(func(n *cluster.Node) bool {
		switch r.copyOf(n).State {
		case Unreachable:
			return analysis.TalosAPIResponds(n)
		case Absent:
			return n.EtcdDatabase.Value
		default:
			return false
		}
	})
}

func (r Request) withoutValidCopy() []remedy.Step {
	if !r.Nodes.Any(r.isSaved) && !r.Nodes.Any(r.isUnreadable) {
		return []remedy.Step{instruction("No reachable node has an etcd database. Get the next step:"), doctor}
	}
	var steps []remedy.Step
	if empty := r.nodesMatching(func(n *cluster.Node) bool { return r.copyOf(n).isEmpty() }); len(empty) > 0 {
		steps = append(steps, instruction("The database on %s is empty.", names(empty)))
	}
	return append(steps,
		instruction("No copy can be restored, so do not wipe any node. Keep any corrupt copies, from which some data may be recoverable."),
		instruction("Fix any errors, bring back any missing nodes, and repeat the backup:"), r.Backup,
		instruction("If that is impossible, restore the copy from an earlier backup. See %s", earlierSnapshotGuide))
}

// choose describes the clusters. It prints no wipe, because pasting the wipes of both choices would destroy both clusters.
func (r Request) choose(clusters []*etcdCluster) []remedy.Step {
	steps := []remedy.Step{instruction("The nodes have the data of %d different etcd clusters, which cannot be merged. "+
		"Their revisions are not comparable, and the larger cluster need not be the right one.", len(clusters))}
	if r.Keep != "" {
		steps = []remedy.Step{instruction("%s has no copy that can be restored, so its cluster is unknown.", r.Keep)}
	}
	for _, c := range clusters {
		steps = append(steps,
			instruction("%s To get the steps that keep only this cluster, run:", c.describe()),
			r.Backup.WithArgs([]string{"--keep", c.latest.Node}))
	}
	return steps
}

// rejoin returns the steps that make the other nodes join a cluster that has quorum.
func (r Request) rejoin(kept *etcdCluster) []remedy.Step {
	saved := r.nodesMatching(func(n *cluster.Node) bool { return r.isOutside(kept, n) && r.isSaved(n) })
	unreadable := r.nodesMatching(func(n *cluster.Node) bool { return r.isOutside(kept, n) && r.isUnreadable(n) })
	if len(unreadable) > 0 {
		return r.shutDown(unreadable)
	}
	if len(saved) == 0 {
		return []remedy.Step{instruction("etcd has quorum, and needs no restore. Check for other problems:"), doctor}
	}
	steps, isWipe := r.wipe(kept, saved)
	if !isWipe {
		return steps
	}
	return append(steps, instruction("Each wiped node joins automatically. Then check the cluster:"), doctor)
}

// isOutside reports whether the node may have data that is not that of a member of the kept cluster.
func (r Request) isOutside(kept *etcdCluster, n *cluster.Node) bool {
	isListed := kept.lists(n)
	if r.copyOf(n).IsValid() {
		return !isListed || !slices.Contains(kept.nodes, n)
	}
	isParticipating := hasQuorum(n) && kept.latest.hasKnownAll(n.Members.Value)
	return !isParticipating && (!isListed || r.Etcd.MayHaveForeignData(n))
}

// shutDown returns the steps for nodes whose data cannot be saved. Their disks stay as they are, like those of lost nodes.
func (r Request) shutDown(nodes []*cluster.Node) []remedy.Step {
	steps := []remedy.Step{
		instruction("The data of %s was not saved, so do not wipe any node. Find the cause:", names(nodes)), doctor,
	}
	for _, n := range nodes {
		steps = append(steps, instruction("Only if %s cannot be repaired, shut it down, and keep its disk:", n.Name), r.Talosctl(n, "shutdown", "--force"))
	}
	return append(steps, r.repeat()...)
}

// retry returns the reason why no wipe is safe yet, and the command that repeats the backup.
func (r Request) retry(format string, args ...any) []remedy.Step {
	return append([]remedy.Step{instruction("Do not wipe any node. "+format, args...)}, r.repeat()...)
}

// await is like retry, for a state that should end automatically within the limit.
func (r Request) await(limit time.Duration, format string, args ...any) []remedy.Step {
	steps := r.retry(format+" Wait up to "+text.ExactDuration(limit)+".", args...)
	return append(steps, instruction("If the backup prints these steps again, find the cause:"), doctor)
}

func (r Request) repeat() []remedy.Step {
	return []remedy.Step{instruction("Then repeat the backup to get the next steps:"), r.Backup}
}

func (r Request) copyOf(n *cluster.Node) Copy {
	if i := slices.IndexFunc(r.Copies, func(c Copy) bool { return c.Node == n.Name }); i >= 0 {
		return r.Copies[i]
	}
	return Copy{Node: n.Name, State: Unreachable}
}

func (r Request) isSaved(n *cluster.Node) bool { return r.copyOf(n).File != "" }

// isUnreadable reports whether a reachable node may have data that was not saved. A database on a locked volume seems absent.
func (r Request) isUnreadable(n *cluster.Node) bool {
	isEmpty := r.Nodes.LacksData(n) || analysis.IsWorker(n) || analysis.Service(n, "etcd").State == cluster.ServiceFinished
	state := r.copyOf(n).State
	return state == Failed || (state == Absent && !isEmpty)
}

func (r Request) nodesMatching(matches func(*cluster.Node) bool) []*cluster.Node {
	return slices.DeleteFunc(r.Snapshot.Each(), func(n *cluster.Node) bool { return !matches(n) })
}

var doctor = remedy.Command("vipctl doctor")

func instruction(format string, args ...any) remedy.Step {
	return remedy.Instruction(fmt.Sprintf(format, args...))
}
