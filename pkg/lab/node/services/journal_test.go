//go:build linux && (integration || slow)

package services

import (
	"io"
	"os"
	"path/filepath"
	"regexp"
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

func TestKernelLogKeepsEarlierBoots(t *testing.T) {
	dir := t.TempDir()
	var path string
	for _, version := range []string{"v1.11.6", "v1.12.11", "v1.13.9"} {
		j, err := NewJournal(node.Config{Dir: dir, TalosVersion: version}, io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		if path = j.Logs.Files["/var/log/kernel.log"]; (path == "") != (version == "v1.11.6") {
			t.Errorf("%s: the file of the kernel log is %q; want one since v1.12", version, path)
		}
	}
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	const line = `user: warning: \[\S+Z\]: \[talos\] \[initramfs\] booting Talos `
	if !regexp.MustCompile("^" + line + "v1.12.11\n" + line + "v1.13.9\n$").Match(data) {
		t.Errorf("kernel.log = %q; want the boots of v1.12.11 and v1.13.9", data)
	}
}
