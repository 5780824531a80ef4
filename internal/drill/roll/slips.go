package roll

import (
	"regexp"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/chaos"
)

// KubernetesUpgradeHint is the advice for a roll of talosctl upgrade-k8s.
const KubernetesUpgradeHint = "upgrade-k8s updates every node itself, so run it once without a roll: " +
	"vipctl can-i reboot --wait 5m && talosctl -n NODE upgrade-k8s --to VERSION"

// runsTalosctl reports whether the command, which may be a shell script, passes arguments that match a pattern to talosctl.
func (r *Roll) runsTalosctl(arguments string) bool {
	return regexp.MustCompile(`\btalosctl\b[^;&|\n]*\s(` + arguments + `)([\s;&|)]|$)`).MatchString(scriptOf(r.Command))
}

// leavesNodeDown reports whether the command powers a node off, or wipes its configuration.
func (r *Roll) leavesNodeDown() bool {
	returnsFromReset := r.runsTalosctl(`--reboot(=true)?`) && r.runsTalosctl(`\S*EPHEMERAL`) && !r.runsTalosctl(`\S*STATE\S*`)
	return r.runsTalosctl("shutdown") || (r.runsTalosctl("reset") && !returnsFromReset)
}

// describeSlips returns the likely mistakes in the command.
func (r *Roll) describeSlips() (warnings []string) {
	if r.isUpgrade() && len(r.upgradeImages()) == 0 {
		warnings = append(warnings, r.describeDefaultImage())
	}
	if r.leavesNodeDown() {
		warnings = append(warnings, "a node does not return automatically from this shutdown or reset. The roll waits until each node is back")
	}
	if r.runsTalosctl("upgrade-k8s") {
		warnings = append(warnings, KubernetesUpgradeHint)
	}
	mayReboot := r.runsTalosctl("reboot|shutdown|reset|rollback") || (r.isUpgrade() && !r.runsTalosctl("--no-reboot"))
	if !mayReboot && !r.NoReboot && r.runsTalosctl(`\S*(no-reboot|staged)|(\S+=)?try`) {
		warnings = append(warnings, "the command does not reboot the node, but the roll waits for a reboot. Add vipctl's --no-reboot before --")
	}
	if !mayReboot && r.runsTalosctl(`\S*staged`) {
		warnings = append(warnings, "a staged configuration cannot be verified until the node reboots")
	}
	if r.runsTalosctl(`(\S+=)?try`) {
		warnings = append(warnings, "with --mode try, Talos reverts the change after its timeout")
	}
	hasFixedFile := r.runsTalosctl(`(-f|--file)[= ][^\s{$]+`) && !r.runsTalosctl(`-p|--config-patch\S*`)
	if len(r.Left) > 1 && r.runsTalosctl("apply-config") && hasFixedFile {
		warnings = append(warnings, "every node gets the same configuration, including any hostname and addresses in that file")
	}
	return warnings
}

// describeDefaultImage returns the risk of an upgrade without --image. Since 1.15, talosctl keeps the node's schematic.
func (r *Roll) describeDefaultImage() string {
	if strings.Contains(scriptOf(r.Command), "--talos-version") {
		return "without --image, vipctl does not check that Talos supports the upgrade, or that each node runs the requested version"
	}
	return "without --image, talosctl installs its own Talos version, which may be older. Before 1.15, talosctl also removes all system extensions"
}

// Warnings returns the likely mistakes in the command, and the warnings of can-i for the nodes that Plan selected.
func (r *Roll) Warnings(now chaos.State) []string {
	warnings := r.describeSlips()
	policy := newState(now).policy
	for _, node := range r.Left {
		warnings = text.AppendUnique(warnings, policy.Warnings(r.action(), node)...)
	}
	if r.mayReinstall() {
		warnings = append(warnings, r.Attempt.Node.Name+": "+strings.TrimSuffix(reinstallWarning, "."))
	}
	return warnings
}
