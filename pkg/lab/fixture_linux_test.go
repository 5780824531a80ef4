//go:build integration || slow

package lab

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stmcginnis/gofish"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/lab/labtest"
	"github.com/vipctl/vipctl/pkg/lab/process"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// TestMain lets the test binary run as a lab process or as a test helper process. Some helpers run on the
// workstation.
func TestMain(m *testing.M) {
	if len(os.Args) > 2 {
		switch os.Args[1] {
		case process.Command:
			os.Exit(RunProcess(os.Args[2], os.Args[3:]))
		case "test-bound":
			os.Exit(runBound(os.Args[2]))
		case "test-starting":
			os.Exit(runStarting(os.Args[2]))
		case "test-client":
			os.Exit(runClient(os.Args[2]))
		case "test-redfish":
			os.Exit(runRedfish(os.Args[2], os.Args[3]))
		case "test-arp":
			os.Exit(runARP(os.Args[2]))
		case "test-forget":
			os.Exit(runDeleteNeighbor(os.Args[2]))
		case "test-relay":
			os.Exit(runRelay(os.Args[2]))
		case "test-prober":
			os.Exit(runProber(os.Args[2], os.Args[3]))
		}
	}
	code := testenv.Run(m.Run)
	if sharedLab.lab != nil {
		_ = sharedLab.lab.Down(context.Background())
	}
	os.Exit(code)
}

// sharedLab is the lab shared by all tests that do not modify it. It stops when this process exits, at the latest.
var sharedLab struct {
	start sync.Once
	lab   *Lab
	err   error
}

// useSharedLab returns the shared lab, which has three control plane nodes.
func useSharedLab(t *testing.T) *Lab {
	t.Helper()
	t.Parallel()
	labtest.RequireLab(t)
	sharedLab.start.Do(func() {
		sharedLab.lab, sharedLab.err = Up(context.Background(), testSpec(fmt.Sprintf("t%d-shared", os.Getpid())), Options{Bound: true})
	})
	if sharedLab.err != nil {
		t.Fatalf("the shared lab: %v", sharedLab.err)
	}
	return sharedLab.lab
}

// singleControlPlane reduces a lab to one control plane node so that it starts faster.
func singleControlPlane(s *Spec) { s.ControlPlanes = 1 }

// runBound starts a lab that is bound to this process, prints "up", and waits to be killed.
func runBound(name string) int {
	spec := testSpec(name)
	singleControlPlane(&spec)
	if _, err := Up(context.Background(), spec, Options{Bound: true}); err != nil {
		fmt.Println(err)
		return 1
	}
	fmt.Println("up")
	select {}
}

// runStarting starts a lab that is meant to outlive this process. It prints "starting" and blocks at the first
// progress message, while the lab is still incomplete.
func runStarting(name string) int {
	spec := testSpec(name)
	singleControlPlane(&spec)
	_, err := Up(context.Background(), spec, Options{Progress: func(string) { fmt.Println("starting"); select {} }})
	fmt.Println(err)
	return 1
}

// runRedfish resets a machine with a real Redfish client.
func runRedfish(url, reset string) int {
	password, err := os.ReadFile(filepath.Join(filepath.Dir(os.Getenv("VIPCTL_CONFIG")), "bmc-password"))
	if err != nil {
		fmt.Println(err)
		return 1
	}
	c, err := gofish.Connect(gofish.ClientConfig{Endpoint: url, Username: bmcUser, Password: strings.TrimSpace(string(password)), BasicAuth: true})
	if err != nil {
		fmt.Println(err)
		return 1
	}
	resp, err := c.Post("/redfish/v1/Systems/1/Actions/ComputerSystem.Reset", map[string]string{"ResetType": reset})
	if err != nil {
		fmt.Println(err)
		return 1
	}
	_ = resp.Body.Close()
	return 0
}

func testSpec(name string) Spec {
	s := Spec{Name: name, LeaseTTL: 2 * time.Second}.Default()
	s.BootTime = 200 * time.Millisecond
	return s
}

// start marks the test as parallel and starts a dedicated lab from testSpec with the changes applied.
func start(t *testing.T, changes ...func(*Spec)) *Lab {
	t.Helper()
	t.Parallel()
	return startSerial(t, changes...)
}

// startSerial is like start, but does not mark the test as parallel. Tests that measure time use it so that no
// other test in this package runs concurrently.
func startSerial(t *testing.T, changes ...func(*Spec)) *Lab {
	t.Helper()
	labtest.RequireLab(t)
	name := testName(t)
	spec := testSpec(name)
	for _, change := range changes {
		change(&spec)
	}
	l, err := Up(t.Context(), spec, Options{Progress: func(s string) { t.Log(s) }, Bound: true})
	if err != nil {
		t.Fatalf("Up(%s) = %v; hint: %s", name, err, hintOf(err))
	}
	t.Cleanup(func() {
		if t.Failed() {
			_ = l.Events(context.Background(), false, func(e truth.Event) error {
				t.Log(e.At, e.Node, e.Kind, e.Detail)
				return nil
			})
		}
		if err := l.Down(context.Background()); err != nil && !errors.Is(err, errNoLab) {
			t.Errorf("Down() = %v", err)
		}
	})
	return l
}

func testName(t *testing.T) string {
	name := strings.ToLower(strings.TrimPrefix(t.Name(), "Test"))
	return fmt.Sprintf("t%d-%.20s", os.Getpid(), strings.NewReplacer("/", "-", "_", "-").Replace(name))
}

// eventually polls until the condition is true, and fails the test after one minute.
func eventually(t *testing.T, description string, condition func() bool) {
	t.Helper()
	for end := time.Now().Add(time.Minute); !condition(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("timed out after 1m waiting until %s", description)
		}
	}
}

// runOnWorkstation runs a command on the workstation and returns its combined output and exit code.
func runOnWorkstation(ctx context.Context, t *testing.T, l *Lab, signals <-chan os.Signal, args ...string) (string, int, error) {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	null, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = null.Close() }()
	var (
		out    bytes.Buffer
		copied = make(chan struct{})
	)
	go func() { defer close(copied); _, _ = io.Copy(&out, r) }()
	code, err := l.Exec(ctx, Command{Args: args, Env: os.Environ(), Dir: "/", Stdin: null, Stdout: w, Stderr: w, Signals: signals})
	_ = w.Close()
	<-copied
	_ = r.Close()
	return out.String(), code, err
}

// events returns the lab's event log.
func events(t *testing.T, l *Lab) (all []truth.Event) {
	t.Helper()
	if err := l.Events(t.Context(), false, func(e truth.Event) error { all = append(all, e); return nil }); err != nil {
		t.Fatal(err)
	}
	return all
}

// lastEventTime returns the time of the node's last event of the given kind, or 0.
func lastEventTime(all []truth.Event, node string, kind truth.Kind) time.Duration {
	for _, e := range slices.Backward(all) {
		if e.Node == node && e.Kind == kind {
			return e.At
		}
	}
	return 0
}

func status(t *testing.T, l *Lab, node string) (Status, NodeStatus) {
	t.Helper()
	st, err := l.Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	i := slices.IndexFunc(st.Nodes, func(n NodeStatus) bool { return n.Name == node })
	if i < 0 {
		return st, NodeStatus{}
	}
	return st, st.Nodes[i]
}
