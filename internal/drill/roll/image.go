package roll

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/cluster"
)

var (
	// upgradeImagePattern captures the image of "talosctl upgrade", also if that is one command of a shell script.
	upgradeImagePattern = regexp.MustCompile(`\btalosctl\b[^;&|\n]*\supgrade\s(?:[^;&|\n]*\s)?(?:--image[=\s]|-i=?)\s*["']?([^\s"';&|)]+)`)
	// releasePattern captures the Talos release at the start of a version or image tag. A custom image can add a suffix.
	releasePattern = regexp.MustCompile(`^v?(1\.\d+\.\d+(?:-(?:alpha|beta|rc)\.\d+)?)`)
)

// requestedVersion returns the Talos version that a roll's command installs. It returns "" unless the command is a
// talosctl upgrade to an image whose tag is a Talos version. A script with several such versions is ambiguous.
func requestedVersion(command []string) string {
	script := strings.ReplaceAll(strings.Join(command, " "), "\\\n", " ")
	var versions []string
	for _, found := range upgradeImagePattern.FindAllStringSubmatch(script, -1) {
		image, _, _ := strings.Cut(found[1], "@") // remove the digest
		_, tag, _ := strings.Cut(image[strings.LastIndex(image, "/")+1:], ":")
		versions = append(versions, talosRelease(tag))
	}
	if versions = slices.Compact(versions); len(versions) != 1 {
		return ""
	}
	return versions[0]
}

// talosRelease returns the release in a version or image tag, such as v1.14.1, or "" if there is none.
func talosRelease(version string) string {
	found := releasePattern.FindStringSubmatch(version)
	if found == nil {
		return ""
	}
	return "v" + found[1]
}

// checkVersion returns an error unless a node that has rebooted runs the Talos version that the command installs.
func (r *Roll) checkVersion(n *cluster.Node) error {
	want := requestedVersion(r.Command)
	if want == "" || r.NoReboot || talosRelease(n.Version.Value.Tag) == want {
		return nil
	}
	if !n.Version.Known() {
		return fmt.Errorf("cannot read the Talos version of %s: %s", n.Name, n.Version.Why())
	}
	return usererr.WithCommandHint(fmt.Errorf("%s runs Talos %s instead of %s", n.Name, n.Version.Value.Tag, want),
		"Talos may have rolled back the upgrade. To read the boot log, run", text.ShellJoin([]string{"talosctl", "-n", n.At(), "dmesg"}))
}

// recordVersions records the Talos version of a node before and after the roll, replacing the record of an earlier attempt.
func (r *Roll) recordVersions(before, after *cluster.Node) {
	r.Versions = slices.DeleteFunc(r.Versions, func(v runstate.NodeVersions) bool { return v.Node == before.Name })
	r.Versions = append(r.Versions, runstate.NodeVersions{Node: before.Name, Before: before.Version.Value.Tag, After: after.Version.Value.Tag})
}
