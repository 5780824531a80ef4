//go:build integration || slow

package commands

import (
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
)

func TestSnapshotOfALargeClusterOpens(t *testing.T) {
	path := writeInput(t, "")
	if err := saveSnapshot(path, snap.Healthy(27, withWorkers(5000))); err != nil {
		t.Fatal(err)
	}
	loaded, err := readSnapshot(t.Context(), nil, path)
	if err != nil || len(loaded.Nodes[2].Discovery.Value) != 5000 {
		t.Fatalf("the workers were not loaded: %v", err)
	}
}
