package monitorcmd

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/monitor/notify"
)

func TestNamedPipeInStateDirectory(t *testing.T) {
	for _, tt := range []struct {
		name                  string
		wantReport, wantStart bool
	}{
		{name: "events.jsonl"},
		{name: "alive", wantReport: true},
		{name: "lock", wantReport: true},
		{name: "messages.json", wantReport: true, wantStart: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			dir := t.TempDir()
			writeJournal(t, dir, newOutage("a", time.Now().Add(-time.Hour)))
			path := filepath.Join(dir, tt.name)
			if err := errors.Join(os.RemoveAll(path), syscall.Mkfifo(path, 0o600)); err != nil {
				t.Fatal(err)
			}
			out, stderr, code := newHarness(t).RunLine("monitor report --state " + dir)
			if wantReport := code == 0 && strings.Contains(out, "cp-2"); wantReport != tt.wantReport {
				t.Errorf("monitor report = %d\n%s%s\nwant a report: %v", code, out, stderr, tt.wantReport)
			}
			h := newHarness(t)
			opts := &monitorOptions{State: dir, Notify: notifyOptions{services: []*notify.Service{{Name: "test"}}}}
			rec, err := openRecorder(h.F, opts, "table", 24*time.Hour)
			if err == nil {
				_ = rec.close()
			}
			h.F.Streams.Report(err)
			if (err == nil) != tt.wantStart || !strings.Contains(h.Err.String(), path) {
				t.Errorf("openRecorder = %v\n%s\nwant the path in stderr, and success: %v", err, h.Err, tt.wantStart)
			}
		})
	}
}
