// Package netnstest runs tests against the kernel's network stack, in network namespaces and without root.
package netnstest

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
)

// childVariable marks a test binary that runs in its own network namespace.
const childVariable = "VIPCTL_TEST_NETNS"

// Main runs a package's tests and returns the exit code for TestMain. Without root, Main runs the tests as
// root of a new user namespace, in which Enter is permitted. Tests that do not call Enter keep the host's network.
func Main(m *testing.M) int {
	if os.Geteuid() == 0 {
		return testenv.Run(m.Run)
	}
	return testenv.Run(func() int { return rerun(m, asRoot(exec.Command("/proc/self/exe", os.Args[1:]...))) })
}

// RunAll runs all of a package's tests in one new network namespace, and returns the exit code for TestMain.
func RunAll(m *testing.M) int {
	if os.Getenv(childVariable) != "" {
		return m.Run()
	}
	return rerun(m, isolatedCommand("/proc/self/exe", os.Args[1:]...))
}

// rerun runs the tests in a child process. If the child cannot start, the tests run in this process, and those that
// require a namespace must detect that.
func rerun(m *testing.M, child *exec.Cmd) int {
	child.Stdin, child.Stdout, child.Stderr = os.Stdin, os.Stdout, os.Stderr
	if err := child.Start(); err != nil {
		return m.Run()
	}
	if err := child.Wait(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

// Enter moves the test's goroutine into a new network namespace. Other goroutines are not affected.
func Enter(t *testing.T) {
	t.Helper()
	runtime.LockOSThread() // never unlocked, so that the thread exits with its namespace
	if err := syscall.Unshare(syscall.CLONE_NEWNET); err != nil {
		testenv.SkipUnavailable(t, fmt.Errorf("failed to create a network namespace: %w", err))
	}
}

// Run is like Enter, for a top-level test whose other goroutines use the network too. It reruns the test in a child process,
// so test must not depend on earlier state.
func Run(t *testing.T, test func(*testing.T)) {
	t.Helper()
	if os.Getenv(childVariable) != "" {
		test(t)
		return
	}
	Require(t)
	output, err := isolatedCommand("/proc/self/exe", "-test.run=^"+t.Name()+"$", "-test.v").CombinedOutput()
	if err != nil || !strings.Contains(string(output), "--- PASS") {
		t.Fatalf("in a namespace: %v\n%s", err, output)
	}
}

// Require calls testenv.SkipUnavailable unless this process can create a network namespace.
func Require(t testing.TB) {
	t.Helper()
	if err := isolatedCommand("/bin/true").Run(); err != nil {
		testenv.SkipUnavailable(t, fmt.Errorf("failed to create a network namespace: %w", err))
	}
}

// isolatedCommand returns a command that runs as root in a new network namespace.
func isolatedCommand(name string, args ...string) *exec.Cmd {
	cmd := asRoot(exec.Command(name, args...))
	cmd.Env = append(os.Environ(), childVariable+"=yes")
	cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWNET
	return cmd
}

// asRoot gives a command a new user namespace, unless this process is root.
func asRoot(cmd *exec.Cmd) *exec.Cmd {
	cmd.SysProcAttr = &syscall.SysProcAttr{}
	if os.Geteuid() != 0 {
		cmd.SysProcAttr.Cloneflags = syscall.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Geteuid(), Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getegid(), Size: 1}}
	}
	return cmd
}
