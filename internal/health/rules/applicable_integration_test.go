//go:build integration || slow

package rules_test

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
)

// TestAdviceFitsTheState checks every saved snapshot unchanged, and with etcd or the kubelet not started on the last
// node or on all nodes.
func TestAdviceFitsTheState(t *testing.T) {
	files, err := filepath.Glob(sharedTestdata + "snapshots/*.json")
	reported, _ := filepath.Glob(sharedTestdata + "reported/*.json")
	if err != nil || len(files) == 0 || len(reported) == 0 {
		t.Fatalf("snapshots: %d and %d, %v; want some", len(files), len(reported), err)
	}
	for _, file := range append(files, reported...) {
		original := snap.Load(t, file)
		expectApplicableAdvice(t, filepath.Base(file), original)
		for label, state := range notStartedStates {
			for _, id := range []string{"etcd", "kubelet"} {
				for _, first := range []int{0, max(0, len(original.Nodes)-1)} {
					s := *original
					s.Nodes, s.Earlier = slices.Clone(s.Nodes), nil
					for _, n := range s.Each()[first:] {
						if n.Services.Known() {
							resetService(n, id, state)
						}
					}
					expectApplicableAdvice(t, filepath.Base(file)+" with "+id+" "+label, &s)
				}
			}
		}
	}
}
