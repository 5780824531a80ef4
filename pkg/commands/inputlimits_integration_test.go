//go:build integration || slow

package commands

import (
	"strings"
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

func TestSnapshotSizeIsLimited(t *testing.T) {
	h := newHarness(t)
	h.F.Streams.In = endlessReader{}
	if code := h.Run("owner", "--from", "-"); code != 2 || !strings.Contains(h.Err.String(), "error: --from: stdin is too large") {
		t.Errorf("owner --from - = exit code %d, stderr %q; want 2 and a size error", code, h.Err)
	}
}
