package roll

import (
	"strings"

	"github.com/vipctl/vipctl/internal/drill/talosctl"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/chaos"
)

const kubernetesUpgradeGuide = "https://github.com/vipctl/vipctl/blob/main/docs/roll.md#upgrade-kubernetes"

// KubernetesUpgradeHint returns the advice for a roll of talosctl upgrade-k8s.
// That command needs a node as its endpoint, because a move of the VIP would break its connection (siderolabs/talos#6796).
func KubernetesUpgradeHint(renderer remedy.Renderer) string {
	upgrade := remedy.Command("talosctl -n NODE -e NODE upgrade-k8s --to VERSION").After(remedy.Command("vipctl can-i reboot --wait 5m"))
	return "upgrade-k8s updates every node itself, so run it once without a roll. To keep the VIP up, first start a monitor (see " +
		kubernetesUpgradeGuide + "): " + renderer.Line(upgrade)
}

// leavesNodeDown reports whether the command powers a node off, or wipes its configuration.
func (t task) leavesNodeDown() bool { return t.calls().has(talosctl.Call.LeavesNodeDown) }

// describeSlips returns the likely mistakes in the command.
func (r *Roll) describeSlips() (warnings []string) {
	calls := r.task().planned
	mayReboot := calls.has(talosctl.Call.Reboots)
	avoidsReboot := calls.does(talosctl.Upgrade) || calls.appliesConfigIn(talosctl.ModeNoReboot, talosctl.ModeStaged, talosctl.ModeTry)
	reconfigured := r.plannedOtherTargets(talosctl.Call.ChangesConfig)
	for _, slip := range []struct {
		applies bool
		warning string
	}{
		{
			calls.does(talosctl.Upgrade) && len(calls.images()) == 0,
			"without --image, talosctl installs its own Talos version, which may be older. Before 1.15, talosctl also removes all system extensions",
		},
		{
			calls.has(talosctl.Call.LeavesNodeDown),
			"a node does not return automatically from this shutdown or reset. The roll waits until each node is back",
		},
		{
			len(r.Command) > 0 && !strings.Contains(strings.Join(r.Command, " "), "{}"),
			"the command has no {}, so each of its talosctl calls needs --nodes for the node in $" + NodeNameVariable +
				". A task runner can replace the talosconfig, and a call without --nodes then reaches every node",
		},
		{calls.does(talosctl.UpgradeKubernetes), KubernetesUpgradeHint(remedy.For(r.latest.Snapshot))},
		{
			!mayReboot && avoidsReboot && !r.NoReboot,
			"the command does not reboot the node, but the roll waits for a reboot. Add vipctl's --no-reboot before --",
		},
		{!mayReboot && calls.appliesConfigIn(talosctl.ModeStaged), "a staged configuration cannot be verified until the node reboots"},
		{calls.appliesConfigIn(talosctl.ModeTry), "with --mode try, Talos reverts the change after its timeout"},
		{
			len(r.Left()) > 1 && calls.has(appliesFixedFile),
			"every node gets the same configuration, including any hostname and addresses in that file",
		},
		{len(reconfigured) > 0, "the command changes the configuration of " + text.List(reconfigured) + ", not only that of the node in progress"},
	} {
		if slip.applies {
			warnings = append(warnings, slip.warning)
		}
	}
	return warnings
}

// appliesFixedFile reports whether a call applies a configuration that does not depend on the node.
func appliesFixedFile(call talosctl.Call) bool {
	isFixed := call.File != "" && call.File != "-" && !strings.HasPrefix(call.File, "/dev/") && !strings.ContainsAny(call.File, "${")
	return call.Does(talosctl.ApplyConfig) && isFixed && !call.HasPatch
}

// Warnings returns the likely mistakes in the command, and the warnings of can-i for the nodes that Plan selected.
func (r *Roll) Warnings(now chaos.State) []string {
	warnings := r.describeSlips()
	policy := newState(now).policy
	if r.task().planned.does(talosctl.Upgrade, talosctl.Rollback) { // only the roll's own query has read the configurations
		policy = r.latest.policy
	}
	for _, node := range r.Left() {
		warnings = text.AppendUnique(warnings, policy.Warnings(r.latest.withTarget(r.task().action(), node), node)...)
		warnings = append(warnings, r.task().installationWarnings(policy, node)...)
		for _, drain := range r.Drains(now.Snapshot.Node(node)) {
			warnings = text.AppendUnique(warnings, policy.DrainWarnings(drain, node)...)
		}
	}
	if r.mayReinstall() {
		warnings = append(warnings, r.Attempt().Node.Name+": "+strings.TrimSuffix(reinstallWarning, "."))
	}
	return warnings
}
