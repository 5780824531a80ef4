package roll

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/drill/talosctl"
	"github.com/vipctl/vipctl/internal/health/safety"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// installerOf returns the image that an upgrade installs, or "" if talosctl selects the whole image. For the flags of
// talosctl 1.15, the result is a placeholder with the same version and schematic.
func installerOf(call talosctl.Call) string {
	tag := ""
	if call.TalosVersion != "" {
		tag = ":v" + strings.TrimPrefix(call.TalosVersion, "v")
	}
	switch {
	case call.Image != "":
		return call.Image
	case call.SchematicID != "":
		return "factory.talos.dev/installer/" + call.SchematicID + tag
	case tag != "":
		return "installer" + tag
	}
	return ""
}

// images returns the distinct images that the calls name for an upgrade.
func (l callList) images() (images []string) {
	for _, call := range l {
		if image := installerOf(call); call.Does(talosctl.Upgrade) && image != "" {
			images = text.AppendUnique(images, image)
		}
	}
	return images
}

// requestedImage returns the version and the schematic on which all images of the calls agree. A rollback can undo any of them.
func (l callList) requestedImage() (want safety.Image) {
	if l.does(talosctl.Rollback) {
		return want
	}
	for i, reference := range l.images() {
		image := safety.ParseImage(reference)
		if i == 0 {
			want = image
		}
		if image.Version != want.Version {
			want.Version = ""
		}
		if image.Schematic != want.Schematic {
			want.Schematic = ""
		}
	}
	return want
}

// Image returns the installer image for the safety policy, or "" if the command does not name its Talos version. A
// placeholder replaces an image that depends on a variable or on the node.
func (r *Roll) Image() string { return r.task().image() }

func (t task) image() string {
	calls := t.planned
	if images := calls.images(); len(images) == 1 && !strings.ContainsAny(images[0], "${") {
		return images[0]
	}
	if version := calls.requestedImage().Version; version != "" {
		return "installer:" + version
	}
	return ""
}

// verifyImage returns an error if a node runs another image than the command requests.
func (t task) verifyImage(n *cluster.Node) error {
	want := t.calls().requestedImage()
	var err error
	switch {
	case want.Version != "" && safety.TalosRelease(n.Version.Value.Tag) != want.Version:
		err = fmt.Errorf("%s runs Talos %s instead of %s", n.Name, n.Version.Value.Tag, want.Version)
	case want.Schematic != "" && n.Schematic.Known() && n.Schematic.Value != want.Schematic:
		err = fmt.Errorf("%s runs the schematic %.12s instead of %.12s", n.Name, cmp.Or(n.Schematic.Value, "(none)"), want.Schematic)
	default:
		return nil
	}
	return usererr.WithCommandHint(err, "Talos may have rolled back the upgrade. To read the boot log, run",
		text.ShellJoin([]string{"talosctl", "-n", n.At(), "dmesg"}))
}

func (t task) isUpgrade() bool { return t.calls().does(talosctl.Upgrade) }

func hasImageChanged(before, after *cluster.Node) bool {
	return before.Version != after.Version || (before.Schematic.Known() && before.Schematic != after.Schematic)
}

// bootsNewImage reports whether the calls upgrade a node and reboot it, even if the user did not expect a reboot.
func (t task) bootsNewImage(calls callList) bool {
	return calls.does(talosctl.Upgrade) && (!t.noReboot || calls.has(talosctl.Call.Reboots))
}

// action returns what the roll plans to do to each node. A script can skip a reboot, and can select other credentials.
func (t task) action() checks.Action {
	calls, isCertain := t.planned, t.runsOnlyTalosctl()
	switch {
	case t.bootsNewImage(calls):
		upgrade := safety.Upgrade
		upgrade.Image = t.image()
		if isCertain && calls[0].Talosconfig == "" && calls[0].Context == "" {
			upgrade.Roles = strings.Join(t.roles, ",")
		}
		return upgrade
	case calls.does(talosctl.Rollback) && (isCertain || !t.noReboot):
		return safety.Rollback
	case !t.noReboot || (isCertain && calls.has(talosctl.Call.TakesNodeDown)):
		return safety.Reboot
	}
	return safety.Reconfigure
}

// reinstallWarning applies if mayReinstall is true. Since Talos 1.13, talosctl installs the image before it drains the node.
const reinstallWarning = "The new image may already be installed. Installing it again can overwrite the image for a rollback."

// mayReinstall reports whether an unfinished upgrade may have installed its image.
func (r *Roll) mayReinstall() bool {
	if r.Attempt() == nil || !r.task().isUpgrade() {
		return false
	}
	n := r.latest.find(r.Attempt().Node)
	return n != nil && (!n.BootedSince(r.Attempt().Node) || hasImageChanged(r.Attempt().Node, n))
}

// rebootAdvice returns a sentence that follows reinstallWarning if the drain has failed, or else "".
func (r *Roll) rebootAdvice() string {
	if n := r.latest.find(r.Attempt().Node); n.Cordoned.Value && !n.BootedSince(r.Attempt().Node) {
		return " To avoid that, reboot the node before you resume."
	}
	return ""
}

// describeUnverifiedImage reports a command that may be an upgrade, if nothing proves that the upgrade took effect.
func (t task) describeUnverifiedImage(before, after *cluster.Node) []string {
	calls := t.calls()
	want := calls.requestedImage()
	isOpaque := !calls.does(talosctl.Reboot, talosctl.Reset) && !calls.has(talosctl.Call.ChangesConfig) // these explain a reboot
	isUnchanged := !hasImageChanged(before, after)
	switch {
	case want.Schematic != "" && !after.Schematic.Known():
		return []string{"Image not verified: the node does not report its schematic."}
	case isUnchanged && (t.isUpgrade() || isOpaque):
		return []string{"The Talos image did not change: the version and schematic are the same."}
	case !isUnchanged && want.Version == "":
		return []string{"Image not verified: the command does not name a Talos version."}
	}
	return nil
}

func versionsOf(before, after *cluster.Node) *runstate.Versions {
	return &runstate.Versions{Before: before.Version.Value.Tag, After: after.Version.Value.Tag}
}
