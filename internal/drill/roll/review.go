package roll

import (
	"context"
	"maps"
	"slices"

	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/drill/talosctl"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// A node is done only while it has the roll's change. Between two runs, the user can undo that change or edit its files, so a
// continued roll reviews each node for which the command has succeeded.

// evidence is what a roll knows about its change on one node.
type evidence struct {
	isConfigChange bool   // the command may change the configuration
	isCurrent      bool   // the node is known to have the change
	lack           string // why the node lacks the change, or "" if nothing shows that
	harm           string // why the command must not run again, or ""
}

// review decides whether a node is done, must be repeated, or is left to the user.
func (r *Roll) review(ctx context.Context, n *cluster.Node, j *journal) {
	e, wasDone := r.examine(ctx, n), r.isDone(n)
	switch {
	case e.lack != "" && e.harm != "":
		r.unlist(n)
		r.skip(n.Name, "lacks the change, because "+e.lack+". The roll did not repeat the command, which "+e.harm+
			". Apply the rest of the change to that node")
	case e.lack != "":
		j.show(n.Name + " is not done, because " + e.lack + ".")
		r.reopen(n)
	case !e.isCurrent && !wasDone && e.harm == "":
		r.reopen(n)
	case !e.isCurrent && e.isConfigChange:
		r.markDone(n)
		r.skip(n.Name, "was changed by an earlier run, and vipctl cannot verify that the change is still the same. "+
			"If you have edited or undone it, that node needs a roll of its own")
	default:
		r.markDone(n)
	}
}

// examine compares a node and the command's files with the node's record. A roll of an earlier release has no records.
func (r *Roll) examine(ctx context.Context, n *cluster.Node) (e evidence) {
	if len(r.Command) == 0 {
		return e
	}
	var change runstate.Change
	if recorded := r.changeOf(n); recorded != nil {
		change = *recorded
	}
	calls := callList(slices.Concat(change.Calls, r.task().planned))
	now, inputs := r.readSettings(ctx, n), r.digestInputs(n)
	effect := change.Settings
	if effect.After == nil { // vipctl was killed during the turn
		effect.After = now
	}

	e.isConfigChange = r.NoReboot || calls.has(talosctl.Call.ChangesConfig) || effect.HasEffect()
	isRolledBack := r.isRolledBack(n)
	switch {
	case isRolledBack:
		e.lack = "its upgrade was rolled back"
	case hasEditedFile(change.Inputs, inputs):
		e.lack = "the command's files have been edited"
	case effect.IsUndoneIn(now):
		e.lack = "its configuration change was undone"
	default:
		hasSameInputs := change.Inputs != nil && inputs != nil && maps.Equal(change.Inputs, inputs)
		e.isCurrent = hasSameInputs && change.Settings.IsKnown() && now != nil
	}
	switch {
	case calls.does(talosctl.Upgrade) && r.hasNewImage(n):
		e.harm = "would overwrite the image for a rollback"
	case !calls.does(talosctl.ApplyConfig) && (effect.HasDeletionIn(now) || r.hasRemovedVIP(n)):
		e.harm = "would fail on a setting that it has already deleted"
	}
	return e
}

func hasEditedFile(before, now map[string]string) bool {
	for path, digest := range before {
		if now[path] != "" && now[path] != digest {
			return true
		}
	}
	return false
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

// reopenDeclined makes the most recent node remain if the user has declined its configuration change.
func (r *Roll) reopenDeclined() {
	for _, n := range r.latest.Snapshot.Each() {
		isMostRecent := len(r.Done) > 0 && slices.Contains(r.namesOf(n), r.Done[len(r.Done)-1])
		if change := r.changeOf(n); isMostRecent && change != nil && change.Settings.HasEffect() {
			r.reopen(n)
			return
		}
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
