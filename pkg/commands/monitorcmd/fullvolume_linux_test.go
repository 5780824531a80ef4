package monitorcmd

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

func TestPruneOnFullVolume(t *testing.T) {
	const childVariable = "TEST_IN_MOUNT_NAMESPACE"
	if os.Getenv(childVariable) == "" {
		if out, err := exec.Command("unshare", "-rm", "mount", "-t", "tmpfs", "test", t.TempDir()).CombinedOutput(); err != nil {
			t.Skipf("cannot mount a volume: %v: %s", err, out)
		}
		t.Setenv(childVariable, "1")
		if out, err := exec.Command("unshare", "-rm", os.Args[0], "-test.run=^"+t.Name()+"$").CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	const outages = 2000
	for _, tt := range []struct {
		name, filler         string
		expired, wantDeleted int
		wantSpace            bool
	}{
		{name: "no space for a copy", filler: "other", expired: 300, wantDeleted: 300, wantSpace: true},
		{name: "too few expired records", filler: "other", expired: 3},
		{name: "copy of a killed monitor", filler: "events.jsonl.tmp", wantSpace: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			dir := t.TempDir()
			if err := syscall.Mount("test", dir, "tmpfs", 0, "size=1m"); err != nil {
				t.Fatal(err)
			}
			defer syscall.Unmount(dir, syscall.MNT_DETACH)
			lines := writeOutages(t, dir, outages, time.Hour)
			if err := os.WriteFile(filepath.Join(dir, tt.filler), make([]byte, 1<<20), 0o600); !errors.Is(err, syscall.ENOSPC) {
				t.Fatalf("filling the volume: %v; want ENOSPC", err)
			}
			keep := time.Duration(outages-tt.expired)*time.Hour - 30*time.Minute // the last hour is a gap
			rec, err := openRecorder(newHarness(t).F, &monitorOptions{State: dir}, "table", keep)
			if err != nil {
				t.Fatal(err)
			}
			for range 50 {
				rec.store(newOutage("new", time.Now()))
			}
			err = rec.close()
			got, _ := os.ReadFile(filepath.Join(dir, "events.jsonl"))
			if !bytes.HasPrefix(got[len(lines[0]):], bytes.Join(lines[1+tt.wantDeleted:], nil)) {
				t.Errorf("the journal starts with %.100q; want all records from %d on, unchanged", got, tt.wantDeleted)
			}
			if n := bytes.Count(got, []byte(`"new"`)); tt.wantSpace != (err == nil && n == 50) {
				t.Errorf("saved %d of 50 new records: %v", n, err)
			}
		})
	}
}
