//go:build linux

package cli

import (
	"strings"
	"testing"

	"github.com/vipctl/vipctl/tests/e2etest"
)

// The packages that are initialized before internal/util/gc occasionally allocate enough to trigger a garbage
// collection. Without that package, every start triggers one.
func TestStartCollectsNoGarbage(t *testing.T) {
	// The test binary imports the package through the harness, not through main.go.
	if !strings.Contains(readRepoFile(t, "cmd/vipctl/main.go"), `/internal/util/gc"`) {
		t.Error("cmd/vipctl does not import internal/util/gc")
	}
	var last e2etest.Result
	for range 10 {
		cmd := e2etest.Command(t, "version")
		cmd.Env = append(cmd.Env, "GOGC=", "GODEBUG=gctrace=1")
		if last = e2etest.RunCommand(t, cmd); last.Code == 0 && !strings.Contains(last.Stderr, "gc 1 @") {
			return
		}
	}
	t.Errorf("the garbage collector ran each time: %s", last)
}

// A table library that writes to its own stream would break scripts that read stdout.
func TestTableIsAllOnStdout(t *testing.T) {
	r := e2etest.Vipctl(t, "owner", "--from", "../../pkg/checks/testdata/snapshots/healthy.json")
	if r.Code != 0 || !strings.HasPrefix(r.Stdout, "VIP  ") || strings.Count(r.Stdout, "\n") != 7 {
		t.Errorf("want a table with one VIP and a table with three nodes: %s", r)
	}
}
