package diagnosis

import (
	"fmt"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/configpatch"
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// This file turns configuration patches into commands.

// VIPGuide is the page that explains how to add or change a VIP.
const VIPGuide = "https://github.com/vipctl/vipctl/blob/main/docs/vip.md"

var checkAgain = []remedy.Step{remedy.Instruction("Then get the next step:"), remedy.Command("vipctl doctor")}

// layoutFunc returns the known or assumed layout of a node's configuration.
type layoutFunc func(*cluster.Node) cluster.ConfigLayout

// stepsForLayout returns the steps that fit the nodes' configurations. If a layout is unknown, it returns a command that shows
// the layout, and then the steps for each result.
func stepsForLayout(nodes []*cluster.Node, build func(layoutFunc) []remedy.Step) []remedy.Step {
	isUnknown := func(n *cluster.Node) bool {
		mayHaveDocuments := !n.Version.Known() || analysis.RunsTalosMinorAtLeast(n, documentsSince)
		return mayHaveDocuments && !n.ConfigLayout.Known()
	}
	assume := func(assumed cluster.ConfigLayout) []remedy.Step {
		return build(func(n *cluster.Node) cluster.ConfigLayout {
			if isUnknown(n) {
				return assumed
			}
			return n.ConfigLayout.Value
		})
	}
	var names, addresses []string
	for _, n := range nodes {
		if isUnknown(n) {
			names, addresses = append(names, n.Name), append(addresses, n.At())
		}
	}
	if len(names) == 0 {
		return assume(cluster.ConfigLayout{})
	}
	const query = "talosctl -n %s get machineconfig v1alpha1 -o yaml | grep -c 'kind: " + configpatch.ClusterKind + "'"
	ifCountIs := func(count int) remedy.Step {
		return remedy.Instruction(fmt.Sprintf("If the count for %s is %d:", text.List(names), count))
	}
	steps := []remedy.Step{
		remedy.Instruction("The patch depends on the configuration's style, which doctor detects with the os:admin role. " +
			"Count the " + configpatch.ClusterKind + " documents:"),
		remedy.Command(query, strings.Join(addresses, ",")),
		ifCountIs(len(names)),
	}
	choices := slices.Concat(assume(configpatch.DocumentLayout()), []remedy.Step{ifCountIs(0)}, assume(cluster.ConfigLayout{}))
	return append(steps, remedy.AsAlternatives(choices)...)
}

// rollPatches returns the commands that patch one node at a time. Nodes with the same patches share a roll.
func (d *Diagnosis) rollPatches(nodes []*cluster.Node, patchesFor func(*cluster.Node) []configpatch.Patch) (steps []remedy.Step) {
	type roll struct{ nodes, args []string }
	var rolls []roll
	for _, n := range nodes {
		args := patchArgs("{}", patchesFor(n)...)
		if i := slices.IndexFunc(rolls, func(r roll) bool { return slices.Equal(r.args, args) }); i >= 0 {
			rolls[i].nodes = append(rolls[i].nodes, n.Name)
		} else {
			rolls = append(rolls, roll{nodes: []string{n.Name}, args: args})
		}
	}
	flags := []string{"--no-reboot"}
	if len(d.Etcd.Members) > 0 && len(d.Etcd.Members) < quorum.MinVoters { // the roll cannot know that these patches never stop etcd
		flags = append(flags, "--accept", "quorum")
	}
	for _, r := range rolls {
		if len(r.nodes) == len(d.Snapshot.Nodes) {
			r.nodes = []string{"--all"}
		}
		steps = append(steps, remedy.Command("vipctl roll").WithArgs(slices.Concat(r.nodes, flags, []string{"--", "talosctl"}, r.args)))
	}
	return WarnOfTalosctl(nodes, steps)
}

// AllowPeersSteps returns the steps that open etcd's peer port in the firewall of the nodes. That restarts nothing, and needs no
// roll. Unless a firewall blocks by default, an existing rule drops the connections, and the chain lacks the name of that rule.
func (d *Diagnosis) AllowPeersSteps(nodes []*cluster.Node) (steps []remedy.Step) {
	steps = append(steps, remedy.Instruction("Allow the port for all etcd members in a NetworkRuleConfig, which restarts nothing:"))
	for _, n := range nodes {
		if rules := n.PeerFirewall.Value; rules[len(rules)-1].Verdict != cluster.FirewallDrop {
			steps = append(steps, remedy.Command("talosctl -n %s edit machineconfig", n.At()))
			continue
		}
		patch := configpatch.AllowEtcdPeers(d.Etcd.Peers.Firewall.MemberAddresses(n))
		steps = append(steps, remedy.Command("talosctl").WithArgs(patchArgs(n.At(), patch)))
	}
	return steps
}

var avoidBrokenTalosctl = remedy.Instruction("Do not use talosctl 1.12.0 to 1.12.4, which would delete the configuration's other documents.")

// WarnOfTalosctl returns the steps with a warning, if one of them edits or patches the configuration of one of the nodes that some
// talosctl releases would damage. The warning precedes the sentence that introduces that step.
func WarnOfTalosctl(nodes []*cluster.Node, steps []remedy.Step) []remedy.Step {
	i := slices.IndexFunc(steps, func(step remedy.Step) bool {
		return slices.ContainsFunc(nodes, func(n *cluster.Node) bool { return mayLoseDocuments(n) && step.MayEditConfigOf(n.At()) })
	})
	if i < 0 || slices.ContainsFunc(steps[:i], func(step remedy.Step) bool { return step.Text() == avoidBrokenTalosctl.Text() }) {
		return steps
	}
	return insertBefore(steps, i, avoidBrokenTalosctl)
}

// mayLoseDocuments reports whether some talosctl releases read only the first document of the node's configuration, and then
// apply that as the whole configuration (siderolabs/talos#12787).
func mayLoseDocuments(n *cluster.Node) bool {
	mayHaveDocuments := len(n.ConfigLayout.Value.Kinds) > 0 || !n.ConfigLayout.Known()
	return mayHaveDocuments && SendsRawConfig(n)
}

// SendsRawConfig reports whether a node sends its configuration in the format of Talos 1.11 and older.
func SendsRawConfig(n *cluster.Node) bool {
	const lastAffectedMinor = 11
	return n.Version.Known() && !analysis.RunsTalosMinorAtLeast(n, lastAffectedMinor+1)
}

// patchArgs returns the arguments with which talosctl patches a node.
func patchArgs(node string, patches ...configpatch.Patch) []string {
	args := []string{"-n", node, "patch", "machineconfig", "--mode", "no-reboot"}
	for _, patch := range patches {
		args = append(args, "--patch", patch.JSON())
	}
	return args
}
