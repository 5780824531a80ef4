package roll

import (
	"context"
	"maps"
	"slices"

	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/drill/talosctl"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/regression"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// A node is done only while it has the roll's change. Between two runs, the user can undo that change or edit its files, so a
// continued roll reviews each node for which the command has succeeded.
//
// An edit alone does not repeat a node that is done and healthy. A job may generate the files anew for each run, and a repeated
// patch appends its list items again. The result names such a node instead.

const rollAgain = "If you have corrected the change since, start a new roll of that node"

// evidence is what a roll knows about its change on one node.
type evidence struct {
	isConfigChange bool // the command may change the configuration
	isVerified     bool // the roll knows the command's files and the node's configuration, both then and now
	isEdited       bool // a file of the command has changed
	isUndone       bool // a setting or the Talos version is as it was before the command
	isOverwritten  bool // a setting has neither its earlier value nor that of the command
	// harm states why the command must not run again. It is "" if the command can be repeated.
	harm string
}

func (e evidence) isCurrent() bool {
	return e.isVerified && !e.isEdited && !e.isUndone && !e.isOverwritten
}

// describe completes a sentence whose subject is the node.
func (e evidence) describe() string {
	switch {
	case e.isOverwritten:
		return "has settings that were changed again after the command"
	case e.isUndone:
		return "no longer has the change"
	case e.isEdited:
		return "received the change before its files were edited"
	}
	return "received the change in an earlier run, and vipctl cannot verify that the change is still the same"
}

// review decides whether a node is done, must be repeated, or is left to the user.
func (r *Roll) review(ctx context.Context, n *cluster.Node, j *journal) {
	e := r.examine(ctx, n)
	isKnownToLack := e.isUndone || e.isEdited
	needsRepetition := !e.isCurrent()
	if r.isDone(n) {
		needsRepetition = !e.isOverwritten && (e.isUndone || (e.isEdited && r.hasNewProblem(n)))
	}
	switch {
	case needsRepetition && e.harm == "":
		if r.reopen(n); isKnownToLack {
			j.show(n.Name + " " + e.describe() + ", so the roll repeats that node.")
		}
	case needsRepetition && isKnownToLack:
		r.unlist(n)
		r.skip(n.Name, e.describe()+". Repeating the command "+e.harm+", so apply the rest of the change to that node yourself")
	case e.isConfigChange && !e.isCurrent():
		r.markDone(n)
		r.skip(n.Name, e.describe()+". "+rollAgain)
	default:
		r.markDone(n)
	}
}

// examine compares a node and the command's files with the node's record. A roll of an earlier release has no records.
func (r *Roll) examine(ctx context.Context, n *cluster.Node) evidence {
	if len(r.Command) == 0 {
		return evidence{}
	}
	var change runstate.Change
	if recorded := r.changeOf(n); recorded != nil {
		change = *recorded
	}
	calls := slices.Concat(callList(change.Calls), r.task().planned)
	effect, now := r.readEffect(ctx, n, change)
	inputs := r.digestInputs(n)
	areInputsKnown := change.Inputs != nil && inputs != nil && len(change.Inputs) == len(inputs)
	e := evidence{
		isConfigChange: r.NoReboot || calls.has(talosctl.Call.ChangesConfig) || effect.HasEffect(),
		isVerified:     areInputsKnown && change.Settings.IsKnown() && now != nil,
		isEdited:       areInputsKnown && !maps.Equal(change.Inputs, inputs),
		isUndone:       effect.IsUndoneIn(now) || r.isRolledBack(n),
		isOverwritten:  effect.IsOverwrittenIn(now),
	}
	switch {
	case calls.does(talosctl.Upgrade) && r.hasNewImage(n):
		e.harm = "would overwrite the image for a rollback"
	case !calls.does(talosctl.ApplyConfig) && (effect.HasDeletionIn(now) || r.hasRemovedVIP(n)):
		e.harm = "would fail on a setting that it has already deleted"
	}
	return e
}

func (r *Roll) hasNewProblem(n *cluster.Node) bool {
	return slices.ContainsFunc(r.latest.problems, func(p regression.Problem) bool { return p.Harm != diagnosis.Harmless && p.Affects(n.Name) })
}

// isRolledBack reports whether the roll has upgraded a node that now runs its earlier version.
func (r *Roll) isRolledBack(n *cluster.Node) bool {
	return slices.ContainsFunc(r.Versions, func(v runstate.NodeVersions) bool {
		hasUpgraded := v.Before != "" && v.After != "" && v.Before != v.After
		return slices.Contains(r.namesOf(n), v.Node) && hasUpgraded && v.Before == n.Version.Value.Tag
	})
}

func (r *Roll) hasNewImage(n *cluster.Node) bool {
	was := r.inBaseline(n)
	return was != nil && hasImageChanged(was, n)
}

func (r *Roll) hasRemovedVIP(n *cluster.Node) bool {
	was := r.inBaseline(n)
	return was != nil && len(r.latest.findVIPsRemovedFrom(was, n)) > 0
}

// reviewImages names the nodes of a continued roll that have ended up with another image than the most recent node. The user may
// have corrected the image in a script, whose files the roll does not know.
func (r *Roll) reviewImages() {
	last := r.lastDone()
	if !r.Continue || last == nil {
		return
	}
	for _, n := range r.latest.Snapshot.Each() {
		if r.isDone(n) && (r.hasNewImage(n) || r.hasNewImage(last)) && r.haveImagesDiverged(n, last) {
			r.skip(n.Name, "runs another Talos image than "+last.Name+". "+rollAgain)
		}
	}
}

// haveImagesDiverged reports whether two nodes run different versions, or have lost their common schematic.
func (r *Roll) haveImagesDiverged(a, b *cluster.Node) bool {
	if a.Version.Known() && b.Version.Known() && a.Version.Value.Tag != b.Version.Value.Tag {
		return true
	}
	wasA, wasB := r.inBaseline(a), r.inBaseline(b)
	hadSameSchematic := wasA != nil && wasB != nil && wasA.Schematic == wasB.Schematic
	return hadSameSchematic && a.Schematic.Known() && b.Schematic.Known() && a.Schematic.Value != b.Schematic.Value
}

// lastDone returns the most recent node that is done, or nil.
func (r *Roll) lastDone() *cluster.Node {
	for _, n := range r.latest.Snapshot.Each() {
		if len(r.Done) > 0 && slices.Contains(r.namesOf(n), r.Done[len(r.Done)-1]) {
			return n
		}
	}
	return nil
}

// reopenDeclined makes the most recent node remain if the user has declined its configuration change.
func (r *Roll) reopenDeclined() {
	if n := r.lastDone(); n != nil && r.changeOf(n) != nil && r.changeOf(n).Settings.HasEffect() {
		r.reopen(n)
	}
}

// isRepeated reports whether the command has already run for a remaining node.
func (r *Roll) isRepeated(name string) bool {
	n := r.latest.Snapshot.Node(name)
	return n != nil && r.changeOf(n) != nil
}

func (r *Roll) isDone(n *cluster.Node) bool {
	return slices.ContainsFunc(r.namesOf(n), func(name string) bool { return slices.Contains(r.Done, name) })
}

func (r *Roll) markDone(n *cluster.Node) {
	if r.unskip(r.namesOf(n)...); !r.isDone(n) {
		r.unlist(n)
		r.Done = append(r.Done, n.Name)
	}
}

// reopen makes a node the next of the remaining nodes.
func (r *Roll) reopen(n *cluster.Node) {
	r.unlist(n)
	r.Left = slices.Insert(r.Left, 0, n.Name)
}

func (r *Roll) unlist(n *cluster.Node) {
	names := r.namesOf(n)
	r.Done, r.Left = text.Without(r.Done, names...), text.Without(r.Left, names...)
	r.unskip(names...)
}
