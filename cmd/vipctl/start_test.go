package main

import (
	"strings"
	"testing"
)

// The packages that are initialized before internal/util/gc occasionally allocate enough to trigger a garbage
// collection. Without that package, every start triggers one.
func TestStartCollectsNoGarbage(t *testing.T) {
	var last result
	for range 10 {
		cmd := command(t, "version")
		cmd.Env = append(cmd.Env, "GOGC=", "GODEBUG=gctrace=1")
		if last = runCommand(t, cmd); last.code == 0 && !strings.Contains(last.stderr, "gc 1 @") {
			return
		}
	}
	t.Errorf("the garbage collector ran each time: %s", last)
}

// A table library that writes to its own stream would break scripts that read stdout.
func TestTableIsAllOnStdout(t *testing.T) {
	r := vipctl(t, "owner", "--from", "../../pkg/checks/testdata/snapshots/healthy.json")
	if r.code != 0 || !strings.HasPrefix(r.stdout, "VIP  ") || strings.Count(r.stdout, "\n") != 7 {
		t.Errorf("want a table with one VIP and a table with three nodes: %s", r)
	}
}
