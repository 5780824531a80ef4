package labtest

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"
)

// inside is set in the environment of a test binary that runs in its own namespace.
const inside = "VIPCTL_TEST_INSIDE"

// Main is a TestMain. It runs the tests of a package in a separate network namespace, which does not require
// root, and returns the exit code. If no namespace can be created, the tests run without one, and must check
// that themselves.
func Main(m *testing.M) int {
	if os.Getenv(inside) != "" {
		return m.Run()
	}
	cmd := isolated("/proc/self/exe", os.Args[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	if err := cmd.Start(); err != nil {
		return m.Run()
	}
	err := cmd.Wait()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

// InNamespace runs f in a separate network namespace, for packages whose other tests must not run in one. It
// starts the test again in a new process, so f must not depend on anything that the test did before.
func InNamespace(t *testing.T, f func(*testing.T)) {
	t.Helper()
	if os.Getenv(inside) != "" {
		f(t)
		return
	}
	out, err := isolated("/proc/self/exe", "-test.run=^"+regexp.QuoteMeta(t.Name())+"$", "-test.v").CombinedOutput()
	if _, ran := errors.AsType[*exec.ExitError](err); err != nil && !ran {
		Unavailable(t, fmt.Errorf("failed to create a network namespace: %w", err))
	}
	if err != nil || !strings.Contains(string(out), "--- PASS") {
		t.Fatalf("in a namespace: %v\n%s", err, out)
	}
}

// NeedLab skips the test if labs cannot run on this machine, as Unavailable does, or with -short.
func NeedLab(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("skipping lab test in short mode")
	}
	if err := isolated("/bin/true").Run(); err != nil {
		Unavailable(t, fmt.Errorf("failed to create a network namespace: %w", err))
	}
}

// isolated returns a command that runs in a new network namespace and, if needed, as root of a new user
// namespace.
func isolated(name string, args ...string) *exec.Cmd {
	cmd := exec.Command(name, args...)
	cmd.Env = append(os.Environ(), inside+"=yes")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	if os.Geteuid() != 0 {
		cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Geteuid(), Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getegid(), Size: 1}}
	}
	return cmd
}
