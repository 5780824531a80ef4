package roll

import (
	"cmp"
	"context"
	"slices"

	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/drill/settings"
	"github.com/vipctl/vipctl/internal/drill/talosctl"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/regression"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// A node is done only while it has the roll's change. Between two runs, the user can undo that change or edit its files, so a
// continued roll reviews each node for which the command has succeeded.
//
// An edit alone does not repeat a node that is done and healthy. A job may generate the files anew for each run, and a repeated
// patch appends its list items again. The result names such a node instead.

// evidence is what a roll knows about its change on one node.
type evidence struct {
	// isAttemptComplete is true if the node at which the roll has stopped has received the action, and passes verification.
	isAttemptComplete bool
	expectsReboot     bool // the reboot of a complete attempt shows that the node had the change
	hasNewProblem     bool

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
		return reasonEdited
	}
	return "received the change in an earlier run, and vipctl cannot verify that the change is still the same"
}

// decision is what a continued roll does with a node.
type decision struct {
	status runstate.Status
	// isRepeated makes the node the next of the remaining nodes.
	isRepeated bool
	// reason completes a sentence whose subject is the node. It is "" if the user need not know about the decision.
	reason string
}

// decide returns the decision for a node on which the roll has acted. It does no I/O.
func decide(record runstate.Record, e evidence) decision {
	repeats, isKnownToLack := needsRepetition(record, e), e.isUndone || e.isEdited
	switch {
	case isUnfinished(record, e):
		return decision{status: runstate.Remaining}
	case repeats && e.harm == "" && isKnownToLack:
		return decision{status: runstate.Remaining, isRepeated: true, reason: e.describe() + ", so the roll repeats that node"}
	case repeats && e.harm == "":
		return decision{status: runstate.Remaining, isRepeated: true}
	case repeats && isKnownToLack:
		reason := e.describe() + ". Repeating the command " + e.harm + ", so apply the rest of the change to that node yourself"
		return decision{status: runstate.Omitted, reason: reason}
	case e.isConfigChange && !e.isCurrent():
		return decision{status: runstate.Done, reason: e.describe() + ". " + rollAgain}
	}
	return decision{status: runstate.Done}
}

// isUnfinished reports whether the action on a node has failed, or the node fails verification.
func isUnfinished(record runstate.Record, e evidence) bool {
	if record.Attempt != nil {
		return !e.isAttemptComplete
	}
	return record.Status != runstate.Done && (record.Change == nil || !record.Change.HasSucceeded)
}

// needsRepetition requires evidence against a node whose change was accepted, and evidence in favor of any other node.
func needsRepetition(record runstate.Record, e evidence) bool {
	isAccepted := record.Status == runstate.Done || (record.Attempt != nil && e.expectsReboot)
	if !isAccepted {
		return !e.isCurrent()
	}
	return !e.isOverwritten && (e.isUndone || (e.isEdited && e.hasNewProblem))
}

// examine compares a node and the command's files with the node's record. A roll of an earlier release has recorded no change.
func (r *resumption) examine(ctx context.Context, n *cluster.Node, record runstate.Record) evidence {
	var e evidence
	var effect settings.Change
	if len(r.Command) > 0 {
		change := *cmp.Or(record.Change, &runstate.Change{})
		var now settings.Digests
		effect, now = r.readEffect(ctx, n, change)
		e = r.examineChange(n, change, effect, now)
		e.isUndone = e.isUndone || isRolledBack(record.Versions, n)
	}
	isNewProblem := func(p regression.Problem) bool { return p.Harm != diagnosis.Harmless && p.Affects(n.Name) }
	e.expectsReboot, e.hasNewProblem = !r.NoReboot, slices.ContainsFunc(r.latest.problems, isNewProblem)
	e.isAttemptComplete = record.Attempt != nil && r.isRecovered && r.task().hasSucceeded(record.Attempt, n, effect)
	return e
}

func (r *resumption) examineChange(n *cluster.Node, change runstate.Change, effect settings.Change, now settings.Digests) evidence {
	calls := slices.Concat(callList(change.Calls), r.task().planned)
	areInputsKnown, isEdited := r.compareInputs(n, change)
	e := evidence{
		isConfigChange: r.NoReboot || calls.has(talosctl.Call.ChangesConfig) || effect.HasEffect(),
		isVerified:     areInputsKnown && (change.Config.IsKnown() || change.Settings.IsKnown()) && now != nil,
		isEdited:       isEdited,
		isUndone:       effect.IsUndoneIn(now),
		isOverwritten:  effect.IsOverwrittenIn(now),
		harm:           r.describeHarm(n, calls, effect.HasDeletionIn(now)),
	}
	// If vipctl could not read the configuration after the command, a change that was undone since looks like no change.
	if change.Config.Until(now).IsKnown() && change.Config.After == nil && !effect.HasEffect() {
		e.isUndone = calls.has(talosctl.Call.ChangesConfig) && e.harm == ""
		e.isConfigChange = e.isConfigChange || (len(calls) == 0 && !r.hasNewImage(n))
	}
	return e
}

// describeHarm returns evidence.harm.
func (r *resumption) describeHarm(n *cluster.Node, calls callList, hasDeletion bool) string {
	was := r.inBaseline(n)
	hasRemovedVIP := was != nil && len(r.latest.findVIPsRemovedFrom(was, n)) > 0
	switch {
	case calls.does(talosctl.Upgrade) && r.hasNewImage(n):
		return "would overwrite the image for a rollback"
	case !calls.does(talosctl.ApplyConfig) && (hasDeletion || hasRemovedVIP):
		return "would fail on a setting that it has already deleted"
	}
	return ""
}

// hasSucceeded reports whether the action of an attempt is complete. A single talosctl call is complete if it had an effect, even
// if talosctl lost its connection or vipctl was killed.
func (t task) hasSucceeded(attempt *runstate.Attempt, n *cluster.Node, effect settings.Change) bool {
	switch {
	case attempt.HasSucceeded:
		return true
	case !t.runsOnlyTalosctl():
		return false
	case t.isUpgrade():
		return hasImageChanged(attempt.Node, n)
	}
	return effect.HasLatestAttemptEffect()
}

// isRolledBack reports whether the roll has upgraded a node that now runs its earlier version. v may be nil.
func isRolledBack(v *runstate.Versions, n *cluster.Node) bool {
	hasUpgraded := v != nil && v.Before != "" && v.After != "" && v.Before != v.After
	return hasUpgraded && v.Before == n.Version.Value.Tag
}
