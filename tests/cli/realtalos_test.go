//go:build linux && (integration || slow)

package cli

import (
	"os"
	"os/exec"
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
	for _, tt := range []struct {
		release, output string
		code            int
	}{
		{release: "v1.14.5", output: "New differences: 0."},
		{release: "v1.15.0", output: "New differences: 0."},
		{release: "v1.10.0", output: "new: etcd-alarms ", code: 1}, // denies the etcd status and alarms to os:reader
	} {
		t.Run(tt.release, func(t *testing.T) {
			t.Parallel()
			l := e2etest.NewLab(t, "--talos-version", tt.release)
			l.Run("bash", "-c", string(script), "compare-roles", t.TempDir()).AssertOutput(t, tt.code, tt.output)
		})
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
