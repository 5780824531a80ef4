//go:build linux && (integration || slow)

package services

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/pkg/lab/node"
)

// With Talos's timing, the disk lacks the last seconds of the log of a node that loses power.
func TestDiskLogIsDelayedWithTalosTiming(t *testing.T) {
	for _, isLate := range []bool{false, true} {
		cfg := node.Config{Dir: t.TempDir(), TalosVersion: "v1.14.1", TalosTiming: isLate}
		j, err := NewJournal(cfg, io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		has := func() bool {
			data, err := os.ReadFile(filepath.Join(cfg.Dir, "controller-runtime.log"))
			if err != nil {
				t.Fatal(err)
			}
			return strings.Contains(string(data), "elected")
		}
		if j.ControllerLogger("vip").Info("elected"); has() == isLate {
			t.Errorf("late %t: the line is on the disk: %t", isLate, has())
		}
		if j.Sync(); !has() {
			t.Errorf("late %t: the line is not on the disk after a clean end", isLate)
		}
	}
}
