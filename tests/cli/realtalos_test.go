//go:build linux && (integration || slow)

package cli

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/tests/e2etest"
)

const realTalosScripts = "../../hack/real-talos/"

func TestCompareRolesReportsOnlyNewDenials(t *testing.T) {
	t.Parallel()
	script, err := os.ReadFile(realTalosScripts + "compare-roles")
	if err != nil {
		t.Fatal(err)
	}
	compare := func(l *e2etest.Lab, known ...string) e2etest.Result {
		return l.Run(append([]string{"bash", "-c", string(script), "compare-roles", l.T.TempDir()}, known...)...)
	}
	for _, release := range []string{"v1.14.5", "v1.15.0"} {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			compare(e2etest.NewLab(t, "--talos-version", release)).AssertOutput(t, 0, "New differences: 0.")
		})
	}
	t.Run("etcd status denied", func(t *testing.T) {
		t.Parallel()
		l := e2etest.NewLab(t, "--talos-version", "v1.10.0") // denies the etcd status and alarms to os:reader
		r := compare(l)
		r.AssertOutput(t, 1, "new: etcd-alarms ")
		var denied []string
		for _, match := range regexp.MustCompile(`(?m)^new: (\S+)`).FindAllStringSubmatch(r.Stdout, -1) {
			denied = append(denied, match[1])
		}
		compare(l, denied...).AssertOutput(t, 0, "known: etcd-alarms ")
	})
}

func TestCompareRolesTellsAReaderWarningFromAChange(t *testing.T) {
	// This vipctl prints a report with the next status at each call.
	const script = `vipctl() { read -r status; printf '  "checks": [\n      "id": "clocks"\n      "status": "%s"\n' "$status"; }
		TALOSCONFIG=unused; source "$0"`
	for _, tt := range []struct {
		statuses, want string
		code           int
	}{
		{"pass\nwarn\npass\n", "new: clocks", 1},
		{"pass\nwarn\nwarn\n", "changed: clocks", 0},
	} {
		cmd := exec.CommandContext(t.Context(), "bash", "-c", script, realTalosScripts+"compare-roles", t.TempDir())
		cmd.Stdin = strings.NewReader(tt.statuses)
		e2etest.RunCommand(t, cmd).AssertOutput(t, tt.code, tt.want)
	}
}

func TestNewestRelease(t *testing.T) {
	const (
		beforeRelease = "v1.13.12 v1.15.0-beta.0 v1.14.10 v1.15.0-alpha.2 v1.14.9 pkg/machinery/v1.16.0"
		afterRelease  = beforeRelease + " v1.15.0 v1.15.0-rc.1"
	)
	for _, tt := range []struct {
		channel, tags, want string
		code                int
	}{
		{channel: "stable", tags: beforeRelease, want: "v1.14.10"},
		{channel: "prerelease", tags: beforeRelease, want: "v1.15.0-beta.0"},
		{channel: "stable", tags: afterRelease, want: "v1.15.0"},
		{channel: "prerelease", tags: afterRelease},
		{channel: "stable", code: 1},
		{channel: "prerelease", code: 1},
	} {
		cmd := exec.CommandContext(t.Context(), realTalosScripts+"newest-release", tt.channel)
		cmd.Stdin = strings.NewReader(strings.ReplaceAll(tt.tags, " ", "\n"))
		if r := e2etest.RunCommand(t, cmd); strings.TrimSpace(r.Stdout) != tt.want || r.Code != tt.code {
			t.Errorf("tags %q: want %q and exit code %d\n%s", tt.tags, tt.want, tt.code, r)
		}
	}
}
