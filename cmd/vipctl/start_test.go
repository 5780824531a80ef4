package main

import (
	"strings"
	"testing"
)

// TestStartCollectsNoGarbage: now and then the packages that come before internal/util/gc allocate enough for a collection, but
// without it every start has one.
func TestStartCollectsNoGarbage(t *testing.T) {
	var last result
	for range 10 {
		cmd := command(t, "version")
		cmd.Env = append(cmd.Env, "GOGC=", "GODEBUG=gctrace=1")
		if last = finish(t, cmd); last.code == 0 && !strings.Contains(last.stderr, "gc 1 @") {
			return
		}
	}
	t.Errorf("the garbage collector ran each time: %s", last)
}

// TestTableIsAllOnStdout: a library that prints for itself would break the scripts that read it.
func TestTableIsAllOnStdout(t *testing.T) {
	r := vipctl(t, "owner", "--from", "../../pkg/checks/testdata/snapshots/healthy.json")
	if r.code != 0 || !strings.HasPrefix(r.stdout, "VIP  ") || strings.Count(r.stdout, "\n") != 7 {
		t.Errorf("want a table with one VIP and a table with three nodes: %s", r)
	}
}
