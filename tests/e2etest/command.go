//go:build linux

// Package e2etest is the harness of the end-to-end tests. It starts labs and runs vipctl as a separate process.
//
// The test binary itself acts as vipctl, so each test package must call Main from TestMain.
package e2etest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
	_ "github.com/vipctl/vipctl/internal/util/gc" // as in cmd/vipctl
	"github.com/vipctl/vipctl/pkg/commands"
)

// Programs maps the names under which the test binary can be started to their entry points.
var Programs = map[string]func() int{
	"vipctl":         commands.Main,
	routerProgram:    runBehindRouter,
	proxyProgram:     runBehindProxy,
	leaveVLANProgram: leaveVLAN,
	clientProgram:    runBesideClient,
}

// Main runs the tests and returns the exit code for TestMain. If the test binary was started under a name in
// Programs, Main runs that program instead.
func Main(m *testing.M) int {
	if run := Programs[filepath.Base(os.Args[0])]; run != nil {
		return run()
	}
	isMainRunning = true
	return testenv.Run(m.Run)
}

// isMainRunning is true if TestMain has called Main. Otherwise, every program would run the tests again, without end.
var isMainRunning bool

// Result holds the output and exit code of a command.
type Result struct {
	Args           []string
	Stdout, Stderr string
	Code           int
}

func (r Result) String() string {
	return fmt.Sprintf("%s = exit code %d\n--- stdout\n%s--- stderr\n%s", strings.Join(r.Args, " "), r.Code, r.Stdout, r.Stderr)
}

// Decode reads stdout, which must be one JSON value.
func (r Result) Decode(t *testing.T, to any) {
	t.Helper()
	if err := json.Unmarshal([]byte(r.Stdout), to); err != nil {
		t.Fatalf("stdout is not one JSON value: %v\n%s", err, r)
	}
}

// AssertSchema validates the JSON value on stdout against schemas/SCHEMA.json.
func (r Result) AssertSchema(t *testing.T, schema string) {
	t.Helper()
	s, err := jsonschema.NewCompiler().Compile("../../schemas/" + schema + ".json")
	if err != nil {
		t.Fatal(err)
	}
	doc, err := jsonschema.UnmarshalJSON(strings.NewReader(r.Stdout))
	if err != nil {
		t.Fatalf("stdout is not one JSON value: %v\n%s", err, r)
	}
	if err := s.Validate(doc); err != nil {
		t.Errorf("schemas/%s.json: %v\n%s", schema, err, r)
	}
}

// AssertOutput fails the test unless the command exited with code and its stdout contains text.
func (r Result) AssertOutput(t *testing.T, code int, text string) {
	t.Helper()
	if r.Code != code || !strings.Contains(r.Stdout, text) {
		t.Errorf("want exit code %d and %q\n%s", code, text, r)
	}
}

// CleanEnv returns an environment with new home and state directories.
func CleanEnv(t *testing.T) []string {
	t.Helper()
	dir := t.TempDir()
	return append(os.Environ(),
		"HOME="+dir, "XDG_STATE_HOME="+dir+"/state", "XDG_CONFIG_HOME="+dir+"/config", "VIPCTL_LAB=")
}

// Command returns an unstarted "vipctl args..." command.
func Command(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "/proc/self/exe", args...)
	cmd.Args[0] = "vipctl"
	cmd.Env = CleanEnv(t)
	return cmd
}

// Vipctl runs "vipctl args...".
func Vipctl(t *testing.T, args ...string) Result {
	t.Helper()
	return RunCommand(t, Command(t, args...))
}

// RunCommand runs cmd to completion and returns its result.
func RunCommand(t *testing.T, cmd *exec.Cmd) Result {
	t.Helper()
	var out, err bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &err
	runErr := cmd.Run()
	var exit *exec.ExitError
	if runErr != nil && !errors.As(runErr, &exit) {
		t.Fatalf("%s: %v", strings.Join(cmd.Args, " "), runErr)
	}
	return Result{Args: cmd.Args, Stdout: out.String(), Stderr: err.String(), Code: cmd.ProcessState.ExitCode()}
}

// WriteTempFile creates a file in a temporary directory and returns its path.
func WriteTempFile(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// ProgramPath returns this test binary under another name.
func ProgramPath(t *testing.T, name string) string {
	t.Helper()
	if !isMainRunning {
		t.Fatal("TestMain must call e2etest.Main. Check the build constraint of its file.")
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	link := filepath.Join(t.TempDir(), name)
	if err := os.Symlink(self, link); err != nil {
		t.Fatal(err)
	}
	return link
}
