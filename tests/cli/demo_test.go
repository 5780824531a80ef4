//go:build linux && (integration || slow)

package cli

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/pkg/lab/labtest"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// demo is a "vipctl lab demo" process with its own home directory and lab name.
type demo struct {
	*exec.Cmd
	lab  *lab.Lab
	home string
}

func newDemo(t *testing.T, flags ...string) *demo {
	t.Helper()
	labtest.RequireLab(t)
	name := e2etest.UniqueLabName()
	home := t.TempDir()
	cmd := e2etest.Command(t, append([]string{"lab", "demo", "--name", name}, flags...)...)
	cmd.Env = append(cmd.Env, "HOME="+home, "XDG_STATE_HOME="+home, "TMPDIR="+home)
	return &demo{Cmd: cmd, lab: &lab.Lab{Name: name}, home: home}
}

func (d *demo) checkNothingIsLeft(t *testing.T) {
	t.Helper()
	if names, err := lab.List(); err != nil || slices.Contains(names, d.lab.Name) {
		t.Errorf("running labs: %q, %v; want no %s", names, err, d.lab.Name)
	}
	if files, err := os.ReadDir(d.home); err != nil || len(files) > 0 {
		t.Errorf("files in the home directory: %v, %v; want none", files, err)
	}
}

// checkDemoOutput checks the commands that the demo printed, and the table at its end.
func checkDemoOutput(t *testing.T, r e2etest.Result, lease time.Duration) {
	t.Helper()
	if r.Code != 0 && r.Code != int(cli.ExitInconclusive) {
		t.Fatal(r)
	}
	var commands []string
	for _, m := range regexp.MustCompile(`(?m)^\$ vipctl (owner|etcd|doctor|failover-test --mode \w+)`).FindAllStringSubmatch(r.Stdout, -1) {
		commands = append(commands, m[1])
	}
	want := []string{"owner", "etcd", "doctor", "failover-test --mode graceful", "failover-test --mode hard", "failover-test --mode hard"}
	if !slices.Equal(commands, want) {
		t.Fatalf("commands: %q; want %q\n%s", commands, want, r)
	}

	lines := strings.Split(strings.TrimSpace(r.Stdout), "\n")
	passed := regexp.MustCompile(`cp-\d -> cp-\d \D*([\d.]+).* PASS$`)
	// The owner renews its lease after a third of the TTL, so at least half of it remains at the power cut.
	waitedForLease := []bool{false, true, false}
	inconclusive := false
	for i, row := range lines[len(lines)-3:] {
		if strings.HasSuffix(row, " INCONCLUSIVE") {
			inconclusive = true
			testenv.TimingErrorf(t, "row %q: want a pass", row)
			continue
		}
		m := passed.FindStringSubmatch(row)
		if m == nil {
			t.Fatalf("row %q has no failover and downtime\n%s", row, r)
		}
		seconds, err := strconv.ParseFloat(m[1], 64)
		if err != nil || (seconds > lease.Seconds()/2) != waitedForLease[i] {
			testenv.TimingErrorf(t, "row %q: want a wait for the %s lease: %t\n%s", row, lease, waitedForLease[i], r)
		}
	}
	if inconclusive != (r.Code != 0) {
		t.Errorf("the exit code does not match the table\n%s", r)
	}
	if !strings.Contains(r.Stderr, `"vipctl runs show"`) {
		t.Errorf("no note that the suggested runs were deleted\n%s", r)
	}
}

func TestDemoComparesThreeFailovers(t *testing.T) {
	t.Parallel()
	const lease = 10 * time.Second
	d := newDemo(t, "--lease-ttl", lease.String())
	checkDemoOutput(t, e2etest.RunCommand(t, d.Cmd), lease)
	d.checkNothingIsLeft(t)
}

// The interrupt arrives while a node is powered off, when the drill and its power restorer hold lock files on the host.
func TestInterruptedDemoLeavesNothing(t *testing.T) {
	testenv.OnlyNightly(t)
	t.Parallel()
	d := newDemo(t)
	var stderr bytes.Buffer
	d.Stderr = &stderr
	stdout, err := d.StdoutPipe()
	if err := errors.Join(err, d.Start()); err != nil {
		t.Fatal(err)
	}
	for lines := bufio.NewScanner(stdout); lines.Scan(); {
		if strings.Contains(lines.Text(), "$ vipctl failover-test --mode hard") {
			break
		}
	}
	var status lab.Status
	for !slices.ContainsFunc(status.Nodes, func(n lab.NodeStatus) bool { return n.Power == lab.PowerOff }) {
		time.Sleep(100 * time.Millisecond)
		if status, err = d.lab.Status(t.Context()); err != nil {
			t.Fatalf("the demo ended before the power cut: %v, %v\n%s", err, d.Wait(), &stderr)
		}
	}
	pattern := "/tmp/vipctl-" + regexp.MustCompile(`[^A-Za-z0-9.-]`).ReplaceAllString(status.ClusterID, "_") + "*.lock"
	if locks, _ := filepath.Glob(pattern); len(locks) == 0 {
		t.Errorf("no file matches %s during the drill", pattern)
	}

	if err := d.Process.Signal(syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	_, _ = io.Copy(io.Discard, stdout) // returns once no process has the pipe open
	_ = d.Wait()
	if code := d.ProcessState.ExitCode(); code != int(cli.ExitInterrupted) {
		t.Errorf("exit code %d; want %d\n%s", code, cli.ExitInterrupted, &stderr)
	}
	if locks, _ := filepath.Glob(pattern); len(locks) > 0 {
		t.Errorf("lock files remain: %q", locks)
	}
	d.checkNothingIsLeft(t)
}

// Namespace limits belong to a user namespace, so the test lowers them in a new one without affecting the host.
func TestDemoExplainsDisabledNamespaces(t *testing.T) {
	t.Parallel()
	labtest.RequireLab(t)
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	program := filepath.Join(t.TempDir(), "vipctl")
	if err := os.Symlink(self, program); err != nil {
		t.Fatal(err)
	}
	const readOnly = 99
	script := fmt.Sprintf(`echo 0 >/proc/sys/user/max_net_namespaces || exit %d; exec "$0" lab demo`, readOnly)
	cmd := exec.CommandContext(t.Context(), "sh", "-c", script, program)
	cmd.Env = e2etest.CleanEnv(t)
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER,
		UidMappings: []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Geteuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getegid(), Size: 1}},
	}
	output, _ := cmd.CombinedOutput()
	if cmd.ProcessState == nil || cmd.ProcessState.ExitCode() == readOnly {
		t.Skipf("cannot set a namespace limit in a new user namespace: %s", output)
	}
	namesSetting := bytes.Contains(output, []byte("user.max_net_namespaces="))
	blamesDisk := bytes.Contains(output, []byte(syscall.ENOSPC.Error()))
	if code := cmd.ProcessState.ExitCode(); code != int(cli.ExitFailed) || !namesSetting || blamesDisk {
		t.Errorf("exit code %d; want 1, the sysctl to change, and no mention of disk space\n%s", code, output)
	}
}
