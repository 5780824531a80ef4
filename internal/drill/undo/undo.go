// Package undo finds the configuration changes that a roll has left on its nodes, and the commands that undo them. vipctl only
// prints those commands, because the user may prefer to go forward.
package undo

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/drill/settings"
	"github.com/vipctl/vipctl/internal/drill/talosctl"
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/runs"
)

// Undo restores the configuration that nodes had before a roll.
type Undo struct {
	RollID string
	Nodes  []string
	// Settings is empty if the configuration could not be read.
	Settings []string
	// IsVerified is true if the nodes are known to still have the change.
	IsVerified bool
	// IsManual is true if the user must restore the settings in an editor.
	IsManual bool
	Steps    []remedy.Step
}

// Reader reads machine configurations. *talos.Client implements it.
type Reader interface {
	MachineConfig(context.Context, cluster.Node) ([]byte, error)
	PersistentMachineConfig(context.Context, cluster.Node) ([]byte, error)
}

// Read returns the active configuration of a node, or the one for its next boot. It returns nil if that cannot be read.
func Read(ctx context.Context, reader Reader, n *cluster.Node, isStaged bool) []byte {
	read := reader.MachineConfig
	if isStaged {
		read = reader.PersistentMachineConfig
	}
	if !n.Reachable.Known() {
		return nil
	}
	config, err := read(ctx, *n)
	if err != nil {
		return nil
	}
	return config
}

// IsStoppedAt reports whether a roll has run its command for a node, and has not finished that node.
func IsStoppedAt(record *runstate.Record) bool {
	return record.Status == runstate.Remaining && record.Change != nil
}

// IsSuspect reports whether the change of a node may be a mistake.
func IsSuspect(record *runstate.Record) bool {
	return IsStoppedAt(record) || (record.Change != nil && record.Change.IsSuspect)
}

// Find returns the undo for each selected node that still has the roll's change. Nodes with the same undo can share an entry.
func Find(ctx context.Context, reader Reader, now *cluster.Snapshot, roll *runstate.Progress, isSelected func(*runstate.Record) bool) []Undo {
	var changed []changedNode
	for _, record := range roll.Records {
		if record.Change == nil || !isSelected(record) {
			continue
		}
		if c, isChanged := inspect(ctx, reader, now, roll, record); isChanged {
			changed = append(changed, c)
		}
	}
	undos := plan(now, changed)
	for i := range undos {
		undos[i].RollID = roll.ID
		if record := roll.Find(undos[i].Nodes...); record != nil && record.Remark != "" && len(roll.Left()) == 0 {
			undos[i].Steps = append(undos[i].Steps, repeatSteps(roll, undos[i].Nodes)...)
		}
	}
	return undos
}

// FindAll returns the undo for the suspect nodes of the cluster's stopped rolls, except for the roll with the given ID. For each
// node, it returns only the most recent undo.
func FindAll(ctx context.Context, reader Reader, now *cluster.Snapshot, exceptID string) (undos []Undo) {
	isSeen := map[string]bool{"": true, exceptID: true}
	for run, roll := range runstate.RollsOfCluster(runs.All(), runstate.ClusterID(now)) {
		if isSeen[roll.ID] {
			continue
		}
		isSeen[roll.ID] = true
		undos = append(undos, Find(ctx, reader, now, &roll, func(record *runstate.Record) bool {
			isCovered := slices.ContainsFunc(undos, func(u Undo) bool { return slices.Contains(u.Nodes, record.Name) })
			return len(roll.Left()) > 0 && IsSuspect(record) && !isCovered && !IsSuperseded(run, &roll, record)
		})...)
	}
	return slices.DeleteFunc(undos, func(u Undo) bool { return len(u.Settings) == 0 })
}

// IsSuperseded reports whether a later run has finished a node with a command that concerns the same settings. Those settings
// then count as intended. The command may have had an effect only on other nodes, because this node already had the settings.
func IsSuperseded(run *runs.Run, roll *runstate.Progress, record *runstate.Record) bool {
	mayOverlap := func(r *runstate.Record) bool {
		return r.Change != nil && (!record.Change.Config.IsKnown() || r.Change.Config.Overlaps(record.Change.Config))
	}
	for laterRun, later := range runstate.RollsOfCluster(runs.All(), roll.Cluster) {
		if laterRun.ID <= run.ID {
			break
		}
		if r := later.Find(record.Name); r != nil && r.Status == runstate.Done && slices.ContainsFunc(later.Records, mayOverlap) {
			return true
		}
	}
	return false
}

// changedNode is a node that has, or may have, the change of a roll.
type changedNode struct {
	settings.Undo
	node        *cluster.Node
	isVerified  bool
	isDone      bool
	hasFailed   bool // the roll has not verified the node
	isStaged    bool // only the configuration for the next boot has the change
	hasBooted   bool
	earlierVIPs []netip.Addr
}

func inspect(ctx context.Context, reader Reader, now *cluster.Snapshot, roll *runstate.Progress, record *runstate.Record) (c changedNode, isChanged bool) {
	was := roll.NodeBefore(record)
	n := analysis.FindSameNode(now, was)
	if n == nil {
		return c, false
	}
	change := record.Change
	c = changedNode{
		node: n, isDone: record.Status == runstate.Done, hasFailed: record.Attempt != nil,
		hasBooted: n.BootedSince(was), earlierVIPs: was.VIPs.Value,
	}
	active := settings.Parse(Read(ctx, reader, n, false))
	if c.isVerified = active != nil; !c.isVerified {
		active = change.Config.After
	}
	if change.Config.Before == nil || active == nil {
		mayHaveRun := change.HasSucceeded || change.Config.Before != nil
		c.isVerified = false
		return c, mayHaveRun && !change.Settings.IsKnown() && slices.ContainsFunc(change.Calls, talosctl.Call.ChangesConfig)
	}
	c.Undo = change.Config.Until(active).Undo(active)

	isStaging := func(call talosctl.Call) bool { return call.ChangesConfig() && call.Mode == talosctl.ModeStaged }
	if len(c.Names) > 0 || c.hasBooted || (!change.IsStaged && !slices.ContainsFunc(change.Calls, isStaging)) {
		return c, len(c.Names) > 0
	}
	staged := settings.Parse(Read(ctx, reader, n, true)) // Talos 1.9 and older do not report it
	c.Undo, c.isStaged, c.isVerified = change.Config.Until(staged).Undo(staged), true, staged != nil
	return c, len(c.Names) > 0 || !c.isVerified
}

// IsRunBy reports whether the undo is a roll with the given command.
func (u Undo) IsRunBy(command []string) bool {
	suffix := " " + remedy.Command("--").WithArgs(command).Text()
	return slices.ContainsFunc(u.Steps, func(step remedy.Step) bool { return strings.HasSuffix(step.Text(), suffix) })
}
