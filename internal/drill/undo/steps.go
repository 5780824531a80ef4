package undo

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/drill/talosctl"
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/health/rules/vips"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// maxNames is the number of settings that a sentence lists.
const maxNames = 6

// emptyPatch makes talosctl send the active configuration, which replaces a staged configuration.
const emptyPatch = `{"machine":{}}`

var (
	// rebootSettings matches the settings for which Talos 1.13 and older can reject --mode no-reboot (Runtime.CanApplyImmediate).
	rebootSettings = text.LazyRegexp(`^machine\.(type|files|env|udev|disks|systemDiskEncryption|baseRuntimeSpecOverrides|features)\b`)
	etcdSettings   = text.LazyRegexp(`^(cluster\.etcd|Etcd)`)
	// kubernetesSettings matches the settings that may restart kube-apiserver.
	kubernetesSettings = text.LazyRegexp(`^(cluster\b|Kube)`)
)

// plan returns the undo for the changed nodes. Nodes with the same patches share a roll.
func plan(now *cluster.Snapshot, changed []changedNode) (undos []Undo) {
	var groups [][]changedNode
	for _, c := range changed {
		i := slices.IndexFunc(groups, func(group []changedNode) bool {
			return slices.Equal(group[0].Patches, c.Patches) && group[0].hasBooted == c.hasBooted && group[0].isVerified == c.isVerified
		})
		switch {
		case !c.needsRoll(now, len(changed)):
			undos = append(undos, newUndo([]changedNode{c}, c.directCommand(now)))
		case i < 0:
			groups = append(groups, []changedNode{c})
		default:
			groups[i] = append(groups[i], c)
		}
	}
	for _, group := range groups {
		undos = append(undos, newUndo(group, rollCommand(now, group)))
	}
	return undos
}

// needsRoll reports whether a roll must protect the patch of a working node. count is the number of changed nodes. A roll would
// refuse a broken node, and the only node with a VIP.
func (c changedNode) needsRoll(now *cluster.Snapshot, count int) bool {
	lacksSuccessor := func(addr netip.Addr) bool {
		return !slices.ContainsFunc(now.Each(), func(n *cluster.Node) bool { return n != c.node && slices.Contains(n.VIPs.Value, addr) })
	}
	switch {
	case c.Patches == nil, c.isStaged, slices.ContainsFunc(c.addedVIPs(), lacksSuccessor):
		return false
	case c.hasFailed: // the node may have recovered since
		return c.mayServeVIP(now) && slices.ContainsFunc(c.Names, kubernetesSettings().MatchString)
	}
	return c.isDone || count > 1 || len(c.ownedVIPs()) > 0
}

func (c changedNode) mayServeVIP(now *cluster.Snapshot) bool {
	mayServe := func(addr netip.Addr) bool { return analysis.APIAt(now, addr).State() != analysis.APIFailing }
	return analysis.IsReady(c.node) && slices.ContainsFunc(c.ownedVIPs(), mayServe)
}

// ownedVIPs returns the VIPs that the node owns, apart from those that the change has added.
func (c changedNode) ownedVIPs() []netip.Addr {
	return slices.DeleteFunc(slices.Clone(c.earlierVIPs), func(addr netip.Addr) bool { return !analysis.HasAddress(c.node, addr) })
}

func (c changedNode) addedVIPs() []netip.Addr {
	return slices.DeleteFunc(slices.Clone(c.node.VIPs.Value), func(addr netip.Addr) bool { return slices.Contains(c.earlierVIPs, addr) })
}

func newUndo(group []changedNode, command remedy.Step) Undo {
	c := group[0]
	u := Undo{Nodes: namesOf(group), Settings: c.Names, IsVerified: c.isVerified, IsManual: c.Patches == nil && !c.isStaged}
	var nodes []*cluster.Node
	for _, changed := range group {
		nodes = append(nodes, changed.node)
	}
	u.Steps = diagnosis.WarnOfTalosctl(nodes, []remedy.Step{remedy.Instruction(c.describe(text.List(u.Nodes))), command})
	return u
}

func namesOf(group []changedNode) (names []string) {
	for _, c := range group {
		names = append(names, c.node.Name)
	}
	return names
}

// describe returns the sentences that introduce the command.
func (c changedNode) describe(nodes string) string {
	const fromFiles = " restore the settings from your configuration files:"
	names := c.Names
	if len(names) > maxNames {
		names = append(slices.Clone(names[:maxNames-1]), fmt.Sprintf("%d other settings", len(names)-maxNames+1))
	}
	fact := "The roll has changed " + text.List(names) + " on " + nodes + "."
	if len(names) == 0 {
		fact = "The roll may have changed the configuration of " + nodes + ", which vipctl cannot read."
	} else if !c.isVerified {
		fact += " vipctl cannot verify that the change is still there."
	}
	switch {
	case c.isStaged:
		return fact + ` The change is staged for the next boot. This command discards it, although talosctl reports "no changes detected":`
	case len(names) == 0:
		return fact + " To undo the change," + fromFiles
	case c.Patches == nil:
		return fact + " A patch could reveal a secret or affect other settings. To undo the change," + fromFiles
	case c.hasBooted:
		return fact + " A corrected patch would merge with that change. To undo it and reboot:"
	}
	return fact + " A corrected patch would merge with that change. To undo it:"
}

// directCommand returns the command that undoes the change without a roll. Whatever can stop etcd waits for can-i.
func (c changedNode) directCommand(now *cluster.Snapshot) remedy.Step {
	n := c.node
	call := Talosctl(now, n)
	guard := remedy.Command("vipctl can-i reboot %s --wait 2m", n.Name)
	switch {
	case c.isStaged:
		return call.WithArgs(patchArgs(talosctl.ModeStaged, emptyPatch))
	case c.Patches == nil:
		return call.WithArgs([]string{"edit", "machineconfig"})
	}
	const alwaysAppliesSince = 14
	mode := talosctl.ModeNoReboot // can-i sees the repair only in the active configuration
	if c.hasBooted && slices.ContainsFunc(c.Names, rebootSettings().MatchString) && !analysis.RunsTalosMinorAtLeast(n, alwaysAppliesSince) {
		mode = talosctl.ModeStaged
	}
	command := call.WithArgs(patchArgs(mode, c.Patches...))
	if analysis.RestartsEtcdOnChange(n) && slices.ContainsFunc(c.Names, etcdSettings().MatchString) && analysis.Service(n, "etcd").Healthy {
		command = command.After(guard)
	}
	if c.hasBooted {
		command = call.WithArgs([]string{"reboot"}).After(guard).After(command)
	}
	return command
}

// Talosctl returns a call of talosctl for a node, without a subcommand. If possible, the call connects to that node, because the
// change may have made the talosconfig's endpoints unreachable.
func Talosctl(now *cluster.Snapshot, n *cluster.Node) remedy.Step {
	if n.Via != "" || now.Forwarded {
		return remedy.Command("talosctl -n %s", n.At())
	}
	return remedy.Command("talosctl -e %s -n %s", n.At(), n.At())
}

// rollCommand returns the roll that undoes the same change on each node of the group.
func rollCommand(now *cluster.Snapshot, group []changedNode) remedy.Step {
	var flags, accepted []string
	if len(now.Nodes) < quorum.MinVoters {
		accepted = append(accepted, checks.BlockerQuorum)
	}
	if slices.ContainsFunc(group, func(c changedNode) bool { return len(c.addedVIPs()) > 0 }) {
		accepted = append(accepted, vips.ConfiguredID)
	}
	if len(accepted) > 0 {
		flags = []string{"--accept", strings.Join(accepted, ",")}
	}
	roll, call := remedy.Command("vipctl roll").WithArgs(namesOf(group)).WithArgs(flags), remedy.Command("talosctl -n {}")
	if c := group[0]; c.hasBooted {
		script := call.WithArgs([]string{"reboot"}).After(call.WithArgs(patchArgs(talosctl.ModeStaged, c.Patches...)))
		return roll.WithArgs([]string{"--", "sh", "-c", script.Text()})
	}
	return roll.WithArgs([]string{"--no-reboot", "--", "talosctl", "-n", "{}"}).WithArgs(patchArgs(talosctl.ModeNoReboot, group[0].Patches...))
}

// repeatSteps returns the steps that run the command of a finished roll again for some nodes.
func repeatSteps(roll *runstate.Progress, nodes []string) []remedy.Step {
	command := remedy.Command("vipctl roll").WithArgs(nodes)
	if roll.NoReboot {
		command = command.WithArgs([]string{"--no-reboot"})
	}
	command = command.WithArgs([]string{"--"}).WithArgs(roll.Command)
	return []remedy.Step{remedy.Instruction("Then apply the corrected change, from the same directory as before:"), command}
}

func patchArgs(mode string, patches ...string) []string {
	args := []string{"patch", "machineconfig", "--mode", mode}
	for _, patch := range patches {
		args = append(args, "--patch", patch)
	}
	return args
}
