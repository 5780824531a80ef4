//go:build linux

package cli

import (
	"strings"
	"testing"

	"github.com/vipctl/vipctl/tests/e2etest"
)

// Without internal/util/gc, every start triggers a garbage collection. The test uses one processor, because the runtime
// counts the spans that each processor has cached as live memory. With several processors, the scheduler therefore
// decides whether the packages that are initialized earlier already trigger a collection.
func TestStartCollectsNoGarbage(t *testing.T) {
	// The test binary imports the package through the harness, not through main.go.
	if !strings.Contains(readRepoFile(t, "cmd/vipctl/main.go"), `/internal/util/gc"`) {
		t.Error("cmd/vipctl does not import internal/util/gc")
	}
	cmd := e2etest.Command(t, "version")
	cmd.Env = append(cmd.Env, "GOGC=", "GOMAXPROCS=1", "GODEBUG=gctrace=1")
	if r := e2etest.RunCommand(t, cmd); r.Code != 0 || strings.Contains(r.Stderr, "gc 1 @") {
		t.Errorf("want a start without a garbage collection: %s", r)
	}
}

// With several processors, a collection can precede internal/util/gc, but none may follow.
func TestStartCollectsAtMostOnce(t *testing.T) {
	for range 10 {
		cmd := e2etest.Command(t, "version")
		cmd.Env = append(cmd.Env, "GOGC=", "GOMAXPROCS=2", "GODEBUG=gctrace=1")
		if r := e2etest.RunCommand(t, cmd); r.Code != 0 || strings.Contains(r.Stderr, "gc 2 @") {
			t.Fatalf("want a start with at most one garbage collection: %s", r)
		}
	}
}

// A table library that writes to its own stream would break scripts that read stdout.
func TestTableIsAllOnStdout(t *testing.T) {
	r := e2etest.Vipctl(t, "owner", "--from", "../../pkg/checks/testdata/snapshots/healthy.json")
	if r.Code != 0 || !strings.HasPrefix(r.Stdout, "VIP  ") || strings.Count(r.Stdout, "\n") != 7 {
		t.Errorf("want a table with one VIP and a table with three nodes: %s", r)
	}
}
