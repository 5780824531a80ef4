package roll

import (
	"cmp"
	"fmt"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/safety"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

var (
	// upgradePattern matches "talosctl upgrade", also if that is one command of a shell script.
	upgradePattern = regexp.MustCompile(`\btalosctl\b[^;&|\n]*\supgrade([\s;&|]|$)`)
	// rebootPattern matches the other talosctl commands that explain a reboot.
	rebootPattern = regexp.MustCompile(`\btalosctl\b[^;&|\n]*\s(reboot|reset|patch|apply-config)\b`)
	// schematicPattern matches the ID of an Image Factory schematic.
	schematicPattern = regexp.MustCompile(`^[0-9a-f]{64}$`)
	// upgradeImagePattern captures the image of "talosctl upgrade".
	upgradeImagePattern = regexp.MustCompile(`\btalosctl\b[^;&|\n]*\supgrade\s(?:[^;&|\n]*\s)?(?:--image[=\s]|-i=?)\s*["']?([^\s"';&|)]+)`)
	// releasePattern captures the Talos release at the start of a version or image tag. A custom image can add a suffix.
	releasePattern = regexp.MustCompile(`^v?(1\.\d+\.\d+(?:-(?:alpha|beta|rc)\.\d+)?)`)
)

// image identifies the Talos image that a command installs. A field is "" if the command does not show the value.
type image struct{ version, schematic string }

// requestedImage returns the image that a command passes to talosctl upgrade. A script with several images is ambiguous.
func requestedImage(command []string) image {
	var versions, schematics []string
	for _, found := range upgradeImagePattern.FindAllStringSubmatch(scriptOf(command), -1) {
		reference, _, _ := strings.Cut(found[1], "@") // remove the digest
		name, tag, _ := strings.Cut(path.Base(reference), ":")
		versions, schematics = append(versions, talosRelease(tag)), append(schematics, schematicPattern.FindString(name))
	}
	return image{version: onlyValue(versions), schematic: onlyValue(schematics)}
}

func scriptOf(command []string) string {
	return strings.ReplaceAll(strings.Join(command, " "), "\\\n", " ")
}

// onlyValue returns the value that all elements have, or "".
func onlyValue(values []string) string {
	if values = slices.Compact(values); len(values) == 1 {
		return values[0]
	}
	return ""
}

// talosRelease returns the release in a version or image tag, such as v1.14.1, or "" if there is none.
func talosRelease(version string) string {
	found := releasePattern.FindStringSubmatch(version)
	if found == nil {
		return ""
	}
	return "v" + found[1]
}

// verify returns an error if a node runs another image.
func (want image) verify(n *cluster.Node) error {
	var err error
	switch {
	case want.version != "" && talosRelease(n.Version.Value.Tag) != want.version:
		err = fmt.Errorf("%s runs Talos %s instead of %s", n.Name, n.Version.Value.Tag, want.version)
	case want.schematic != "" && n.Schematic.Known() && n.Schematic.Value != want.schematic:
		err = fmt.Errorf("%s runs the schematic %.12s instead of %.12s", n.Name, cmp.Or(n.Schematic.Value, "(none)"), want.schematic)
	default:
		return nil
	}
	return usererr.WithCommandHint(err, "Talos may have rolled back the upgrade. To read the boot log, run", text.ShellJoin([]string{"talosctl", "-n", n.At(), "dmesg"}))
}

func (r *Roll) isUpgrade() bool { return upgradePattern.MatchString(scriptOf(r.Command)) }

// RunsOnlyTalosctl reports whether the command is a single call of talosctl.
func (r *Roll) RunsOnlyTalosctl() bool {
	return len(r.Command) > 0 && filepath.Base(r.Command[0]) == "talosctl"
}

func hasImageChanged(before, after *cluster.Node) bool {
	return before.Version != after.Version || (before.Schematic.Known() && before.Schematic != after.Schematic)
}

// action returns what the roll does to a node, which may be nil. A downgrade counts as a reboot, because the policy would
// mistake each downgraded node for a failed upgrade.
func (r *Roll) action(n *cluster.Node) checks.Action {
	if r.NoReboot {
		return safety.Reconfigure
	}
	requested := &cluster.Node{Version: cluster.Got(cluster.Version{Tag: requestedImage(r.Command).version})}
	if n != nil && r.isUpgrade() && !analysis.RunsNewerTalos(n, requested) {
		return safety.Upgrade
	}
	return safety.Reboot
}

// ReinstallWarning applies if MayReinstall is true. Since Talos 1.13, talosctl installs the image before it drains the node.
const ReinstallWarning = "The new image may already be installed. Installing it again can overwrite the image for a rollback."

// MayReinstall reports whether an unfinished upgrade may have installed its image.
func (r *Roll) MayReinstall() bool {
	if r.Attempt == nil || !r.isUpgrade() {
		return false
	}
	n := r.latest.find(r.Attempt.Node)
	return n != nil && (!n.BootedSince(r.Attempt.Node) || hasImageChanged(r.Attempt.Node, n))
}

// describeUnverifiedImage reports a command that may be an upgrade, if nothing proves that the upgrade took effect.
func (r *Roll) describeUnverifiedImage(before, after *cluster.Node) []string {
	want := requestedImage(r.Command)
	isOpaque := !rebootPattern.MatchString(scriptOf(r.Command))
	isUnchanged := !hasImageChanged(before, after)
	switch {
	case want.schematic != "" && !after.Schematic.Known():
		return []string{"Image not verified: the node does not report its schematic."}
	case isUnchanged && (r.isUpgrade() || isOpaque):
		return []string{"The Talos image did not change: the version and schematic are the same."}
	case !isUnchanged && want.version == "":
		return []string{"Image not verified: the command does not name a Talos version."}
	}
	return nil
}

// recordVersions records the Talos version of a node before and after the roll, replacing the record of an earlier attempt.
func (r *Roll) recordVersions(before, after *cluster.Node) {
	r.Versions = slices.DeleteFunc(r.Versions, func(v runstate.NodeVersions) bool { return v.Node == before.Name })
	r.Versions = append(r.Versions, runstate.NodeVersions{Node: before.Name, Before: before.Version.Value.Tag, After: after.Version.Value.Tag})
}
