// Package testenv isolates tests from the machine on which they run. Every TestMain calls Run, so that no test depends on
// the developer's programs and settings, or can find the developer's cluster.
package testenv

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/adrg/xdg"
)

// isolatedVariable marks the children of a test, which keep the environment that the test gave them.
const isolatedVariable = "VIPCTL_TEST_ISOLATED"

// podTalosconfig is the only credential that vipctl finds without the environment or the home directory.
const podTalosconfig = "/var/run/secrets/talos.dev/config"

// keptVariable matches the entries of the environment that configure the test run itself.
var keptVariable = regexp.MustCompile(
	`^(?i:(TMPDIR|TMP|TEMP|SystemRoot|GOTMPDIR|GOCOVERDIR|GORACE|GOTRACEBACK|RAPID_\w+|VIPCTL_CI_RUN|VIPCTL_KUBE_APISERVER)=|VIPCTL_LAB=required$)`)

// programs are the only programs in the PATH of a test, if they are installed.
var programs = strings.Fields(`awk base64 basename bash cat chmod cp curl cut date dirname echo env false find fish grep head id install ip ipmi_sim
	jq kill libvirtd ln ls make mkdir mkfifo mktemp mount mv nohup nsenter paste printf ps readlink rm script sed seq setpriv setsid sh sleep sort
	stat stty tail tee test timeout touch tr true uname unshare wc xargs yes`)

var (
	hostEnviron = os.Environ()
	hostGo, _   = exec.LookPath("go")
)

// Run calls tests, which is usually m.Run, with an empty home directory, a minimal environment and PATH, and the time zone UTC.
// It returns the exit code.
func Run(tests func() int) int {
	time.Local = time.UTC
	if os.Getenv(isolatedVariable) != "" {
		return tests()
	}
	debug.SetGCPercent(600) // most test data is short-lived, and its collection would take a third of the time
	root, err := os.MkdirTemp("", "vipctl-test-")
	if err == nil {
		defer func() { _ = os.RemoveAll(root) }()
		err = isolate(root)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "cannot isolate the tests:", err)
		return 1
	}
	return tests()
}

func isolate(root string) error {
	if _, err := os.Stat(podTalosconfig); err == nil {
		return fmt.Errorf("%s grants access to a cluster", podTalosconfig)
	}
	home, path := filepath.Join(root, "home"), filepath.Join(root, "bin")
	// Some tests run programs as another user.
	if err := errors.Join(os.Chmod(root, 0o755), os.Mkdir(home, 0o700), os.Mkdir(path, 0o755)); err != nil {
		return err
	}
	for _, name := range programs {
		if program, err := exec.LookPath(name); err == nil {
			_ = os.Symlink(program, filepath.Join(path, filepath.Base(program))) // Windows may deny links, and the program is then missing
		}
	}
	if IsNightly { // those tests run the real talosctl, kubectl, Helm and Chromium
		path += string(os.PathListSeparator) + os.Getenv("PATH")
	}
	environ := slices.DeleteFunc(os.Environ(), func(entry string) bool { return !keptVariable.MatchString(entry) })
	environ = append(environ, isolatedVariable+"=yes", "PATH="+path, "TZ=UTC", "HOME="+home, "USERPROFILE="+home,
		"XDG_CONFIG_HOME="+filepath.Join(home, "config"), "XDG_STATE_HOME="+filepath.Join(home, "state"))
	os.Clearenv()
	for _, entry := range environ {
		name, value, _ := strings.Cut(entry, "=")
		if err := os.Setenv(name, value); err != nil {
			return err
		}
	}
	xdg.Reload()
	return nil
}

// Go returns a go command that has the developer's environment, and therefore the build and module caches.
func Go(t testing.TB, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), hostGo, args...)
	cmd.Env = slices.Clone(hostEnviron)
	return cmd
}

// OnlyNightly skips the test without the build tag slow. Use it for a further combination of mechanisms that required tests cover.
func OnlyNightly(t testing.TB) {
	t.Helper()
	if !IsNightly {
		t.Skip("runs with -tags slow")
	}
}

// RaceOnlyNightly skips the test under the race detector, unless a build tag selects a tier, as the nightly run does. Use it
// for a slow test that is sequential, or that varies only the input of goroutines that other tests run.
func RaceOnlyNightly(t testing.TB) {
	t.Helper()
	if isRace && !isIntegration {
		t.Skip("runs with -race -tags integration")
	}
}

// Count returns the number of seeds or iterations for the current tier.
func Count(required, nightly int) int {
	if IsNightly {
		return nightly
	}
	return required
}

// TimingErrorf reports a duration that is outside its limits. A busy machine can cause that, so the test fails only as a
// subtest of TestTiming, which has the build tag timing and runs alone.
func TimingErrorf(t testing.TB, format string, args ...any) {
	t.Helper()
	if !strings.HasPrefix(t.Name(), "TestTiming/") {
		t.Logf("ignored outside TestTiming: "+format, args...)
		return
	}
	t.Errorf(format, args...)
}

// SkipUnavailable skips a test that cannot run on this machine because of err. With VIPCTL_LAB=required, as in
// CI, the test fails instead.
func SkipUnavailable(t testing.TB, err error) {
	t.Helper()
	if os.Getenv("VIPCTL_LAB") == "required" {
		t.Fatalf("VIPCTL_LAB=required, but the test cannot run: %v", err)
	}
	t.Skipf("the test cannot run here: %v", err)
}
