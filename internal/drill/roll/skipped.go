package roll

import (
	"slices"

	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/drill/settings"
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// A roll accounts for every node that the user has selected. Each node is done, remains, or is skipped for a stated reason.

// The reasons complete a sentence whose subject is the node.
const (
	reasonRetired = "was unreachable and not an etcd member. If it rejoins the cluster, it needs a roll of its own"
	reasonRemoved = "is no longer in the cluster"
	reasonEdited  = "received the change before its files were edited"
	reasonJoined  = "joined the cluster after the roll began, and needs a roll of its own"
)

const (
	rollAgain        = "If you have corrected the change since, start a new roll of that node"
	undoAndRollAgain = "If those settings are a mistake, undo the change, and start a new roll of that node"
)

// remark returns the remark of a record.
func remark(node, reason string) string { return node + " " + reason + "." }

// skipUnlistedNodes names the nodes that a roll of all nodes has neither processed nor planned.
func (r *Roll) skipUnlistedNodes() {
	if !r.IsForAllNodes {
		return
	}
	for _, n := range r.latest.Snapshot.Each() {
		switch {
		case r.recordOf(n).IsListed():
		case r.latest.etcd.IsRetired(n):
			r.Record(n.Name).Remark = remark(n.Name, reasonRetired)
		default:
			r.Record(n.Name).Remark = remark(n.Name, reasonJoined)
		}
	}
}

// reviewImages names the nodes of a continued roll that have ended up with another image than the most recent node. The user may
// have corrected the image in a script, whose files the roll does not know.
func (r *Roll) reviewImages() {
	last := r.lastDone()
	if !r.Continue || last == nil {
		return
	}
	for _, n := range r.latest.Snapshot.Each() {
		record := r.recordOf(n)
		isDone := record != nil && record.Status == runstate.Done
		if isDone && (r.hasNewImage(n) || r.hasNewImage(last)) && haveImagesDiverged(n, last, r.inBaseline(n), r.inBaseline(last)) {
			record.Remark = remark(n.Name, "runs another Talos image than "+last.Name+". "+rollAgain)
		}
	}
}

// reviewChanges names the nodes that are done, but have an earlier version of the change. The user can correct a file while the
// roll runs, or repeat a node without undoing its first attempt.
func (r *Roll) reviewChanges() {
	var reference settings.Change
	for _, record := range slices.Backward(r.Records) {
		n := r.latest.find(r.NodeBefore(record))
		if n == nil || record.Status != runstate.Done || record.Change == nil {
			continue
		}
		reason, change := "", record.Change
		_, isEdited := r.compareInputs(n, *change)
		switch leftovers := change.Config.Leftovers(reference); {
		case isEdited:
			reason = reasonEdited + ". " + rollAgain
		case change.HasUnknownLeftovers:
			reason = "may still have settings from an earlier attempt, because patches merge. Compare its configuration with your files"
		case change.IsCorrected && len(leftovers) > 0:
			reason = "still has settings from an earlier attempt in " + text.List(leftovers) + ", because patches merge. " + undoAndRollAgain
		}
		if reason != "" {
			record.Remark, record.IsOutdated = remark(n.Name, reason), true
		} else if record.IsOutdated {
			r.SetStatus(record, runstate.Done)
		}
		if record.Remark == "" && len(change.Config.Inherited) == 0 && !reference.IsKnown() {
			reference = change.Config
		}
	}
}

func (r *Roll) hasNewImage(n *cluster.Node) bool {
	was := r.inBaseline(n)
	return was != nil && hasImageChanged(was, n)
}

// haveImagesDiverged reports whether two nodes run different versions, or have lost their common schematic. Their earlier states
// may be nil.
func haveImagesDiverged(a, b, wasA, wasB *cluster.Node) bool {
	if a.Version.Known() && b.Version.Known() && a.Version.Value.Tag != b.Version.Value.Tag {
		return true
	}
	hadSameSchematic := wasA != nil && wasB != nil && wasA.Schematic == wasB.Schematic
	return hadSameSchematic && a.Schematic.Known() && b.Schematic.Known() && a.Schematic.Value != b.Schematic.Value
}

// lastDone returns the most recent node that is done, or nil.
func (r *Roll) lastDone() *cluster.Node {
	done := r.Done()
	return analysis.FindFirst(r.latest.Snapshot.Each(), func(n *cluster.Node) bool {
		return len(done) > 0 && slices.Contains(r.namesOf(n), done[len(done)-1])
	})
}
