// Package netnstest runs tests against the kernel's network stack, in network namespaces and without root.
package netnstest

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
)

// Main runs a package's tests and returns the exit code for TestMain. Without root, Main runs the tests as
// root of a new user namespace, in which Enter is permitted. Tests that do not call Enter keep the host's network.
func Main(m *testing.M) int {
	if os.Geteuid() == 0 {
		return testenv.Run(m.Run)
	}
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER,
		UidMappings: []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Geteuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getegid(), Size: 1}},
	}
	if err := cmd.Start(); err != nil {
		return testenv.Run(m.Run) // Enter skips or fails the tests that require a namespace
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

// Enter moves the test's goroutine into a new network namespace. Other goroutines are not affected.
func Enter(t *testing.T) {
	t.Helper()
	runtime.LockOSThread() // never unlocked, so that the thread exits with its namespace
	if err := syscall.Unshare(syscall.CLONE_NEWNET); err != nil {
		SkipUnavailable(t, fmt.Errorf("failed to create a network namespace: %w", err))
	}
}

// Run is like Enter, for a top-level test whose other goroutines use the network too. It calls test in a child process.
func Run(t *testing.T, test func(*testing.T)) {
	t.Helper()
	const childVariable = "VIPCTL_TEST_NETNS"
	if os.Getenv(childVariable) != "" {
		test(t)
		return
	}
	Enter(t) // the child inherits the namespace of this thread
	child := exec.CommandContext(t.Context(), "/proc/self/exe", "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), childVariable+"=yes")
	if output, err := child.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
}

// SkipUnavailable skips a test that cannot run on this machine because of err. With VIPCTL_LAB=required, as in
// CI, the test fails instead.
func SkipUnavailable(t *testing.T, err error) {
	t.Helper()
	if os.Getenv("VIPCTL_LAB") == "required" {
		t.Fatalf("VIPCTL_LAB=required, but the test cannot run: %v", err)
	}
	t.Skipf("the test cannot run here: %v", err)
}
