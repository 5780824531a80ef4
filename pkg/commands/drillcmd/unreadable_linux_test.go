package drillcmd

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/adrg/xdg"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/pkg/runs"
)

// dropPrivileges makes the test read files as an ordinary user, because root can read every file.
func dropPrivileges(t *testing.T) {
	t.Helper()
	if os.Geteuid() != 0 {
		return
	}
	const nobody = 65534
	if err := syscall.Seteuid(nobody); err != nil { // applies to all threads, because commands read files in other goroutines
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := syscall.Seteuid(0); err != nil {
			t.Fatal(err)
		}
	})
}

// A drill that ran with sudo leaves a run that only root can read.
func TestRunsOfAnotherUser(t *testing.T) {
	for _, tt := range []struct {
		name       string
		restricted string // the directory that only root may read, below the state directory
		recover    string // in the hint
	}{
		{name: "one run", restricted: "vipctl/runs/RUN", recover: `sudo vipctl recover DIR/vipctl/runs/RUN`},
		{name: "all runs", restricted: "vipctl/runs", recover: `sudo env XDG_STATE_HOME=DIR vipctl recover`},
		{name: "the state directory", recover: `sudo env XDG_STATE_HOME=DIR vipctl recover`},
	} {
		t.Run(tt.name, func(t *testing.T) {
			run, _, requests := beginPowerCycle(t, "cp-1")
			state := xdg.StateHome
			restricted := filepath.Join(state, strings.ReplaceAll(tt.restricted, "RUN", run.ID))
			open := []string{filepath.Dir(xdg.ConfigHome)}
			for dir := filepath.Dir(run.Path); strings.HasPrefix(dir, filepath.Dir(state)); dir = filepath.Dir(dir) {
				open = append(open, dir)
			}
			for _, dir := range open {
				if err := os.Chmod(dir, 0o755); err != nil { // other users must be able to traverse the path to the restricted directory
					t.Fatal(err)
				}
			}
			if err := os.Chmod(restricted, 0); err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = os.Chmod(restricted, 0o700) }) // a directory
			t.Setenv("VIPCTL_CONFIG", "")
			dropPrivileges(t)
			hint := strings.NewReplacer("DIR", state, "RUN", run.ID).Replace(tt.recover)
			hasErrorAndHint := func(stderr string) bool {
				return strings.Contains(stderr, (&runs.UnreadableError{Path: restricted}).Error()) && strings.Contains(stderr, hint)
			}
			h := newHarness(t)
			if WarnOfUnfinished(h.F.Streams, ""); !hasErrorAndHint(h.Err.String()) {
				t.Errorf("the warning is %q; want the recovery hint: %s", h.Err, hint)
			}
			for _, c := range []struct {
				line string
				code cli.ExitCode
			}{
				{"recover", cli.ExitInconclusive},
				{"recover " + run.ID, cli.ExitFailed},
				{"recover " + run.ID + " --forget", cli.ExitFailed},
				{"runs", cli.ExitFailed},
				{"runs list", cli.ExitFailed},
				{"runs show " + run.ID, cli.ExitFailed},
				{"runs analyze " + run.ID, cli.ExitFailed},
				{"runs compare " + run.ID + " " + run.ID, cli.ExitFailed},
				{"failover-test --mode hard --yes", cli.ExitRefused},
			} {
				stdout, stderr, code := newHarness(t).RunLine(c.line)
				if code != c.code || !hasErrorAndHint(stderr) || strings.Contains(stdout+stderr, "found") || strings.Contains(stderr, "No unfinished") {
					t.Errorf("vipctl %s = %d\n%s\n%s\nwant %d, and the recovery hint: %s", c.line, code, stdout, stderr, c.code, hint)
				}
			}
			if old := runs.Outdated(0, run.Began()); len(old) > 0 || requests() != "" {
				t.Errorf("vipctl runs prune would delete %v, and the power controller received %q; want neither", old, requests())
			}
		})
	}
}
