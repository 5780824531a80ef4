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

	"github.com/vipctl/vipctl/internal/testutil/testenv"
)

// inNamespaceEnv is the environment variable that marks a test binary as running in its own namespace.
const inNamespaceEnv = "VIPCTL_TEST_INSIDE"

// Main runs a package's tests in a separate network namespace and returns the exit code for TestMain. It does
// not require root. If the namespace cannot be created, the tests run in the current namespace and must
// detect that themselves.
func Main(m *testing.M) int {
	if os.Getenv(inNamespaceEnv) != "" {
		return m.Run()
	}
	cmd := isolatedCommand("/proc/self/exe", os.Args[1:]...)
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

// InNamespace runs f in a separate network namespace, for packages whose other tests must stay in the current
// namespace. It reruns the test in a new process, so f must not depend on state from earlier in the test.
func InNamespace(t *testing.T, f func(*testing.T)) {
	t.Helper()
	if os.Getenv(inNamespaceEnv) != "" {
		f(t)
		return
	}
	out, err := isolatedCommand("/proc/self/exe", "-test.run=^"+regexp.QuoteMeta(t.Name())+"$", "-test.v").CombinedOutput()
	if _, ran := errors.AsType[*exec.ExitError](err); err != nil && !ran {
		SkipUnavailable(t, fmt.Errorf("failed to create a network namespace: %w", err))
	}
	if err != nil || !strings.Contains(string(out), "--- PASS") {
		t.Fatalf("in a namespace: %v\n%s", err, out)
	}
}

// RequireLab skips the test if labs cannot run on this machine, as SkipUnavailable does, or with -short. Otherwise it
// calls testenv.AwaitOtherLabs.
func RequireLab(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("skipping lab test in short mode")
	}
	if err := isolatedCommand("/bin/true").Run(); err != nil {
		SkipUnavailable(t, fmt.Errorf("failed to create a network namespace: %w", err))
	}
	testenv.AwaitOtherLabs(t)
}

// isolatedCommand returns a command that runs in a new network namespace. Without root, the command also runs
// as root in a new user namespace.
func isolatedCommand(name string, args ...string) *exec.Cmd {
	cmd := exec.Command(name, args...)
	cmd.Env = append(os.Environ(), inNamespaceEnv+"=yes")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	if os.Geteuid() != 0 {
		cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Geteuid(), Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getegid(), Size: 1}}
	}
	return cmd
}
