//go:build linux && integration

package drill

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// manualDrill is a hard drill on a terminal, for a cluster without power controllers.
type manualDrill struct {
	*e2etest.Lab
	terminal *e2etest.Terminal
	home     string
	exited   chan int
	// target is the node that vipctl wants unplugged, and bystander another node.
	target, bystander string
}

// startManualDrill confirms the plan, and returns when vipctl requests the power cut.
func startManualDrill(l *e2etest.Lab, flags string) *manualDrill {
	l.T.Helper()
	l.Fault("undo", "--all")
	l.WaitForExitCode(0, "failover-test", "--dry-run", "--baseline", "100ms")
	terminal, err := e2etest.OpenTerminal()
	d := &manualDrill{Lab: l, terminal: terminal, home: l.T.TempDir(), exited: make(chan int, 1)}
	config := []byte("apiVersion: vipctl.dev/v1alpha1\nleaseTTL: 5s\n")
	if err := errors.Join(err, os.WriteFile(filepath.Join(d.home, "config.yaml"), config, 0o600)); err != nil {
		l.T.Fatal(err)
	}
	l.T.Cleanup(terminal.Close)
	d.target, _, d.bystander = l.Roles()
	// setsid makes the terminal the controlling terminal, so that Ctrl-C sends a signal.
	script := d.script("exec vipctl failover-test --mode hard --baseline 1s --settle 2s -o json >report.json " + flags)
	cmd := lab.Command{
		Args: []string{"setsid", "--wait", "--ctty", "sh", "-c", script}, Dir: "/", Env: e2etest.CleanEnv(l.T),
		Stdin: terminal.ProgramPath, Stdout: terminal.ProgramPath, Stderr: terminal.ProgramPath,
	}
	go func() {
		code, _ := l.Exec(l.T.Context(), cmd)
		d.exited <- code
	}()
	d.waitFor("Type " + d.target)
	d.typeText(d.target + "\n")
	d.waitFor("Cut the power of " + d.target)
	return d
}

// script returns a shell script that runs a command with the drill's configuration and state.
func (d *manualDrill) script(command string) string {
	return "cd '" + d.home + `' && export XDG_STATE_HOME="$PWD" VIPCTL_CONFIG="$PWD/config.yaml" && ` + command
}

func (d *manualDrill) typeText(text string) {
	d.T.Helper()
	if _, err := d.terminal.User.WriteString(text); err != nil {
		d.T.Fatal(err)
	}
}

func (d *manualDrill) waitFor(text string) {
	d.T.Helper()
	e2etest.Eventually(d.T, text, func() (string, bool) {
		screen := d.terminal.Text()
		return screen, strings.Contains(screen, text)
	})
}

func (d *manualDrill) restorePowerOnRequest(node string) {
	d.T.Helper()
	d.waitFor("Restore power to " + node)
	if r := d.RunVipctl("power", "on", node); r.Code != 0 {
		d.T.Fatal(r)
	}
}

func (d *manualDrill) wait(wantCode int) (doc report.DrillReport) {
	d.T.Helper()
	e2etest.Eventually(d.T, "the drill to end", func() (string, bool) { return d.terminal.Text(), len(d.exited) > 0 })
	if code := <-d.exited; code != wantCode {
		d.T.Fatalf("exit code %d; want %d\n%s", code, wantCode, d.terminal.Text())
	}
	d.Shell(d.script("cat report.json")).Decode(d.T, &doc)
	return doc
}

func TestManualHardDrill(t *testing.T) {
	t.Parallel()
	const ctrlC = "\x03"
	l := e2etest.NewLab(t, "--lease-ttl", "5s")
	t.Run("power cut", func(t *testing.T) {
		d := startManualDrill(l.ForSubtest(t), "")
		d.Fault("inject", "power-off", d.target)
		d.waitFor("Restore power")
		doctor := d.Shell(d.script("vipctl doctor 2>&1"))
		if !strings.Contains(doctor.Stdout, "is running") || strings.Contains(doctor.Stdout, "recover") || strings.Contains(doctor.Stdout, "$ ") {
			t.Errorf("want doctor to report the drill, and to suggest no command\n%s", doctor)
		}
		for _, command := range []string{"runs list", "runs show last", "status"} {
			if r := d.Shell(d.script("vipctl " + command + " 2>&1")); !strings.Contains(strings.ToLower(r.Stdout), "running") || strings.Contains(r.Stdout, "recover") {
				t.Errorf("want %s to report the drill, and not to suggest a recovery\n%s", command, r)
			}
		}
		d.restorePowerOnRequest(d.target)
		d.VerifyAgainstEventLog(d.wait(0))
	})
	t.Run("second node off", func(t *testing.T) {
		testenv.OnlyNightly(t)
		d := startManualDrill(l.ForSubtest(t), "")
		d.Fault("inject", "power-off", d.target)
		d.waitFor("Leave it off")
		d.waitFor("Restore power to " + d.target)
		d.Fault("inject", "power-off", d.bystander)
		d.restorePowerOnRequest(d.bystander)
		d.restorePowerOnRequest(d.target)
		if doc := d.wait(7); !strings.HasPrefix(doc.Drills[0].Doubt, d.bystander+" ") {
			t.Errorf("doubt = %q; want it to name %s", doc.Drills[0].Doubt, d.bystander)
		}
	})
	t.Run("wrong node", func(t *testing.T) {
		d := startManualDrill(l.ForSubtest(t), "")
		d.Fault("inject", "power-off", d.bystander)
		d.waitFor("Do NOT cut")
		d.waitFor(d.bystander + " went down instead")
		d.restorePowerOnRequest(d.bystander)
		d.wait(7)
	})
	t.Run("graceful shutdown", func(t *testing.T) {
		testenv.OnlyNightly(t)
		d := startManualDrill(l.ForSubtest(t), "")
		d.Shell(e2etest.TalosctlDir(t) + "/talosctl shutdown -n " + regexp.MustCompile(`\((10[\d.]+)\) within`).FindStringSubmatch(d.terminal.Text())[1])
		d.waitFor("shut down gracefully")
		d.restorePowerOnRequest(d.target)
		d.wait(7)
	})
	t.Run("nothing happens", func(t *testing.T) {
		d := startManualDrill(l.ForSubtest(t), "--drill-timeout 1s")
		d.waitFor("no node lost power")
		d.wait(4)
		if r := d.Shell(d.script("vipctl failover-test --mode hard --yes")); r.Code != 4 || !strings.Contains(r.Stderr, "no power controller") {
			t.Errorf("want a refusal with --yes\n%s", r)
		}
	})
	t.Run("cut becomes unsafe", func(t *testing.T) {
		d := startManualDrill(l.ForSubtest(t), "")
		d.Fault("inject", "etcd-kill", d.bystander, "--hold")
		d.waitFor("Do NOT cut")
		d.wait(4)
	})
	t.Run("Ctrl-C", func(t *testing.T) {
		testenv.OnlyNightly(t)
		d := startManualDrill(l.ForSubtest(t), "")
		d.Fault("inject", "power-off", d.target)
		d.typeText(ctrlC)
		d.waitFor("Restore power to " + d.target)
		time.Sleep(1100 * time.Millisecond) // two signals within a second count as one
		d.typeText(ctrlC)
		d.waitFor(d.target + " is still off")
		d.wait(5)
		recovery := d.Start(d.home, "recover")
		recovery.WaitForStderr(d.target + " is unreachable. If it is still off")
		d.Fault("undo", "--all")
		if r := recovery.Wait(); r.Code != 0 {
			t.Error(r)
		}
	})
}
