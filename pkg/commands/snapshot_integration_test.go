//go:build integration || slow

package commands

import (
	"strings"
	"testing"
)

func TestSnapshotSizeIsLimited(t *testing.T) {
	h := newHarness(t)
	h.F.Streams.In = endlessReader{}
	if code := h.Run("owner", "--from", "-"); code != 2 || !strings.Contains(h.Err.String(), "error: --from: stdin is too large") {
		t.Errorf("owner --from - = exit code %d, stderr %q; want 2 and a size error", code, h.Err)
	}
}
