//go:build linux && integration

package main

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/pkg/report"
)

// manualDrill is a hard drill on a terminal, for a cluster without power controllers.
type manualDrill struct {
	*testLab
	terminal *userTerminal
	home     string
	exited   chan int
	// target is the node that vipctl wants unplugged, and bystander another node.
	target, bystander string
}

// startManualDrill confirms the plan, and returns when vipctl requests the power cut.
func (l *testLab) startManualDrill(flags string) *manualDrill {
	l.t.Helper()
	l.fault("undo", "--all")
	l.waitForExitCode(0, "failover-test", "--dry-run", "--baseline", "100ms")
	terminal, err := openUserTerminal()
	d := &manualDrill{testLab: l, terminal: terminal, home: l.t.TempDir(), exited: make(chan int, 1)}
	config := []byte("apiVersion: vipctl.dev/v1alpha1\nleaseTTL: 5s\n")
	if err := errors.Join(err, os.WriteFile(filepath.Join(d.home, "config.yaml"), config, 0o600)); err != nil {
		l.t.Fatal(err)
	}
	l.t.Cleanup(terminal.close)
	d.target, _, d.bystander = l.roles()
	// setsid makes the terminal the controlling terminal, so that Ctrl-C sends a signal.
	script := d.script("exec vipctl failover-test --mode hard --baseline 1s --settle 2s -o json >report.json " + flags)
	cmd := lab.Command{
		Args: []string{"setsid", "--wait", "--ctty", "sh", "-c", script}, Dir: "/", Env: cleanEnv(l.t),
		Stdin: terminal.program, Stdout: terminal.program, Stderr: terminal.program,
	}
	go func() {
		code, _ := l.Exec(l.t.Context(), cmd)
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
	d.t.Helper()
	if _, err := d.terminal.user.WriteString(text); err != nil {
		d.t.Fatal(err)
	}
}

func (d *manualDrill) waitFor(text string) {
	d.t.Helper()
	eventually(d.t, text, func() (string, bool) {
		screen := d.terminal.text()
		return screen, strings.Contains(screen, text)
	})
}

func (d *manualDrill) restorePowerOnRequest(node string) {
	d.t.Helper()
	d.waitFor("Restore power to " + node)
	if r := d.runVipctl("power", "on", node); r.code != 0 {
		d.t.Fatal(r)
	}
}

func (d *manualDrill) wait(wantCode int) (doc report.DrillReport) {
	d.t.Helper()
	eventually(d.t, "the drill to end", func() (string, bool) { return d.terminal.text(), len(d.exited) > 0 })
	if code := <-d.exited; code != wantCode {
		d.t.Fatalf("exit code %d; want %d\n%s", code, wantCode, d.terminal.text())
	}
	d.sh(d.script("cat report.json")).decode(d.t, &doc)
	return doc
}

func TestManualHardDrill(t *testing.T) {
	t.Parallel()
	reserveDrillSlot(t)
	const ctrlC = "\x03"
	l := newLab(t, "--lease-ttl", "5s")
	t.Run("power cut", func(t *testing.T) {
		d := l.forSubtest(t).startManualDrill("")
		d.fault("inject", "power-off", d.target)
		d.waitFor("Restore power")
		doctor := d.sh(d.script("vipctl doctor 2>&1"))
		if !strings.Contains(doctor.stdout, "is running") || strings.Contains(doctor.stdout, "recover") || strings.Contains(doctor.stdout, "$ ") {
			t.Errorf("want doctor to report the drill, and to suggest no command\n%s", doctor)
		}
		d.restorePowerOnRequest(d.target)
		d.verifyAgainstEventLog(d.wait(0))
	})
	t.Run("wrong node", func(t *testing.T) {
		d := l.forSubtest(t).startManualDrill("")
		d.fault("inject", "power-off", d.bystander)
		d.waitFor("Do NOT cut")
		d.waitFor(d.bystander + " went down instead")
		d.restorePowerOnRequest(d.bystander)
		d.wait(7)
	})
	t.Run("graceful shutdown", func(t *testing.T) {
		d := l.forSubtest(t).startManualDrill("")
		d.sh(withTalosctl(t) + "/talosctl shutdown -n " + regexp.MustCompile(`\((10[\d.]+)\) within`).FindStringSubmatch(d.terminal.text())[1])
		d.waitFor("shut down gracefully")
		d.restorePowerOnRequest(d.target)
		d.wait(7)
	})
	t.Run("nothing happens", func(t *testing.T) {
		d := l.forSubtest(t).startManualDrill("--drill-timeout 1s")
		d.waitFor("no node lost power")
		d.wait(4)
		if r := d.sh(d.script("vipctl failover-test --mode hard --yes")); r.code != 4 || !strings.Contains(r.stderr, "no power controller") {
			t.Errorf("want a refusal with --yes\n%s", r)
		}
	})
	t.Run("cut becomes unsafe", func(t *testing.T) {
		d := l.forSubtest(t).startManualDrill("")
		d.fault("inject", "etcd-kill", d.bystander, "--hold")
		d.waitFor("Do NOT cut")
		d.wait(4)
	})
	t.Run("Ctrl-C", func(t *testing.T) {
		d := l.forSubtest(t).startManualDrill("")
		d.fault("inject", "power-off", d.target)
		d.typeText(ctrlC)
		d.waitFor("Restore power to " + d.target)
		time.Sleep(1100 * time.Millisecond) // two signals within a second count as one
		d.typeText(ctrlC)
		d.waitFor(d.target + " is still off")
		d.wait(5)
		recovery := d.start(d.home, "recover")
		recovery.waitForStderr(d.target + " is unreachable. If it is still off")
		d.fault("undo", "--all")
		if r := recovery.wait(); r.code != 0 {
			t.Error(r)
		}
	})
}
