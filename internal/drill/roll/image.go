package roll

import (
	"cmp"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/health/safety"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

var (
	// upgradeImagePattern captures the image of "talosctl upgrade".
	upgradeImagePattern = regexp.MustCompile(`\btalosctl\b[^;&|\n]*\supgrade\s(?:[^;&|\n]*\s)?(?:--image[=\s]|-i=?)\s*["']?([^\s"';&|)]+)`)
	// otherCredentialsPattern matches a command that does not use the talosconfig of the roll.
	otherCredentialsPattern = regexp.MustCompile(`--talosconfig|--context|TALOSCONFIG|\b(ssh|sudo|env|docker|podman)\s`)
)

// upgradeImages returns the distinct images that the command passes to talosctl upgrade.
func (r *Roll) upgradeImages() (images []string) {
	for _, found := range upgradeImagePattern.FindAllStringSubmatch(scriptOf(r.Command), -1) {
		images = text.AppendUnique(images, found[1])
	}
	return images
}

// requestedImage returns the version and the schematic on which all images of the command agree.
func (r *Roll) requestedImage() (want safety.Image) {
	for i, reference := range r.upgradeImages() {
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
func (r *Roll) Image() string {
	images := r.upgradeImages()
	if len(images) == 1 && !strings.ContainsAny(images[0], "${`") {
		return images[0]
	}
	if version := r.requestedImage().Version; version != "" {
		return "installer:" + version
	}
	return ""
}

func scriptOf(command []string) string {
	return strings.ReplaceAll(strings.Join(command, " "), "\\\n", " ")
}

// verifyImage returns an error if a node runs another image than the command requests.
func (r *Roll) verifyImage(n *cluster.Node) error {
	want := r.requestedImage()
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

func (r *Roll) isUpgrade() bool { return r.runsTalosctl("upgrade") }

// RunsOnlyTalosctl reports whether the command is a single call of talosctl.
func (r *Roll) RunsOnlyTalosctl() bool {
	return len(r.Command) > 0 && filepath.Base(r.Command[0]) == "talosctl"
}

func hasImageChanged(before, after *cluster.Node) bool {
	return before.Version != after.Version || (before.Schematic.Known() && before.Schematic != after.Schematic)
}

// bootsNewImage reports whether the command upgrades a node and reboots it, even if the user did not expect a reboot.
func (r *Roll) bootsNewImage() bool {
	onlyInstalls := r.NoReboot && strings.Contains(scriptOf(r.Command), "--no-reboot")
	return r.isUpgrade() && !onlyInstalls
}

// action returns what the roll does to each node.
func (r *Roll) action() checks.Action {
	switch {
	case r.bootsNewImage():
		upgrade := safety.Upgrade
		upgrade.Image = r.Image()
		if !otherCredentialsPattern.MatchString(scriptOf(r.Command)) {
			upgrade.Roles = strings.Join(r.Env.Roles, ",")
		}
		return upgrade
	case r.NoReboot:
		return safety.Reconfigure
	}
	return safety.Reboot
}

// reinstallWarning applies if mayReinstall is true. Since Talos 1.13, talosctl installs the image before it drains the node.
const reinstallWarning = "The new image may already be installed. Installing it again can overwrite the image for a rollback."

// mayReinstall reports whether an unfinished upgrade may have installed its image.
func (r *Roll) mayReinstall() bool {
	if r.Attempt == nil || !r.isUpgrade() {
		return false
	}
	n := r.latest.find(r.Attempt.Node)
	return n != nil && (!n.BootedSince(r.Attempt.Node) || hasImageChanged(r.Attempt.Node, n))
}

// describeUnverifiedImage reports a command that may be an upgrade, if nothing proves that the upgrade took effect.
func (r *Roll) describeUnverifiedImage(before, after *cluster.Node) []string {
	want := r.requestedImage()
	isOpaque := !r.runsTalosctl(`(reboot|reset|patch|apply-config)\S*`) // these explain a reboot
	isUnchanged := !hasImageChanged(before, after)
	switch {
	case want.Schematic != "" && !after.Schematic.Known():
		return []string{"Image not verified: the node does not report its schematic."}
	case isUnchanged && (r.isUpgrade() || isOpaque):
		return []string{"The Talos image did not change: the version and schematic are the same."}
	case !isUnchanged && want.Version == "":
		return []string{"Image not verified: the command does not name a Talos version."}
	}
	return nil
}

// recordVersions records the Talos version of a node before and after the roll, replacing the record of an earlier attempt.
func (r *Roll) recordVersions(before, after *cluster.Node) {
	r.Versions = slices.DeleteFunc(r.Versions, func(v runstate.NodeVersions) bool { return v.Node == before.Name })
	r.Versions = append(r.Versions, runstate.NodeVersions{Node: before.Name, Before: before.Version.Value.Tag, After: after.Version.Value.Tag})
}
