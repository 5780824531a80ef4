package commands

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/factory/factorytest"
	"github.com/vipctl/vipctl/internal/testutil/etcdfile"
	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/report"
)

func TestEtcdVerify(t *testing.T) {
	testenv.RaceOnlyNightly(t)
	database := etcdfile.Database(t, 20)
	snapshot := etcdfile.Snapshot(database)
	var compressed, archive bytes.Buffer
	gzip.NewWriter(&compressed).Close()
	tar.NewWriter(&archive).WriteHeader(&tar.Header{Name: "db"})

	for _, tt := range []struct {
		name                  string
		data                  []byte
		wantState, wantStderr string
	}{
		{"snapshot", snapshot, "valid", ""},
		{"-it's odd", snapshot, "valid", ""},
		{"db", database, "valid", "--recover-skip-hash-check"},
		{"no bytes", nil, "empty", "is empty"},
		{"revision 0", etcdfile.Snapshot(etcdfile.Database(t, 0)), "empty", "no keys"},
		{"one page", snapshot[:etcdfile.PageSize], "corrupt", "truncated"},
		{"without the last page", snapshot[:len(snapshot)-etcdfile.PageSize], "corrupt", "truncated"},
		{"without the last byte", snapshot[:len(snapshot)-1], "corrupt", "truncated"},
		{"etcd-lab-20270101T064806Z-cp-2-rev20.snapshot", database, "corrupt", "truncated"},
		{"etcd-lab-20270101T064806Z-cp-2.corrupt", snapshot, "corrupt", "marked"},
		{"flipped bit", bytes.Replace(snapshot, []byte("secrets"), []byte("Secrets"), 1), "corrupt", "checksum"},
		{"a.gz", compressed.Bytes(), "unsupported", "compressed with gzip"},
		{"a.tar", slices.Concat(archive.Bytes(), snapshot), "unsupported", "tar archive"},
		{"a.age", []byte("age-encryption.org/v1\n"), "unsupported", "encrypted"},
		{"a.json", []byte("{}"), "unsupported", "not an etcd snapshot"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			h := newHarness(t)
			t.Chdir(t.TempDir())
			if err := os.WriteFile(tt.name, tt.data, 0o400); err != nil {
				t.Fatal(err)
			}
			code := h.Run("etcd", "verify", "-o", "json", "--", tt.name)
			var doc report.EtcdVerification
			if err := json.Unmarshal([]byte(h.Out.String()), &doc); err != nil || len(doc.Files) != 1 {
				t.Fatalf("%v\n%s%s", err, h.Out, h.Err)
			}
			got, isValid := doc.Files[0], tt.wantState == "valid"
			if got.State != tt.wantState || got.SizeBytes != int64(len(tt.data)) {
				t.Errorf("file = %+v; want %s and %d bytes", got, tt.wantState, len(tt.data))
			}
			if (code == cli.ExitOK) != isValid || (got.Revision == 20) != isValid {
				t.Errorf("exit code %d and revision %d for the state %s", code, got.Revision, tt.wantState)
			}
			assertStderr(t, h, tt.wantStderr)
			if after, _ := os.ReadFile(tt.name); !bytes.Equal(after, tt.data) {
				t.Error("the file has changed")
			}
		})
	}
}

// assertStderr requires that standard error contains the text, or is empty for "".
func assertStderr(t *testing.T, h *factorytest.Harness, want string) {
	t.Helper()
	if got := h.Err.String(); !strings.Contains(got, want) || (want == "" && got != "") {
		t.Errorf("stderr = %q; want %q", got, want)
	}
}

func TestEtcdVerifyContinuesAfterUnreadableFiles(t *testing.T) {
	h, valid := newHarness(t), factorytest.WriteTempFile(t, "db", string(etcdfile.Snapshot(etcdfile.Database(t, 20))))
	if code := h.Run("etcd", "verify", "-o", "name", "missing", t.TempDir(), valid); code != cli.ExitFailed || h.Out.String() != valid+"\n" {
		t.Errorf("exit code %d, output %q; want 1 and the valid file", code, h.Out)
	}
	assertStderr(t, h, "error: missing: ")
	assertStderr(t, h, "is a directory")
}

func TestInterruptedEtcdVerifyReportsNoState(t *testing.T) {
	h, path := newHarness(t), factorytest.WriteTempFile(t, "db", string(etcdfile.Database(t, 20)))
	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()
	if code := h.RunContext(ctx, "etcd", "verify", path); code != cli.ExitInterrupted || h.Out.String() != "" {
		t.Errorf("exit code %d, output %q; want 130 and no output", code, h.Out)
	}
}

func TestEtcdBackupVerifyStillSavesACopyAndNamesTheCommand(t *testing.T) {
	for args, wantCode := range map[string]cli.ExitCode{"etcd backup verify": cli.ExitOK, "etcd backup verify db": cli.ExitUsage} {
		t.Chdir(t.TempDir())
		synctest.Test(t, func(t *testing.T) {
			h, _ := setUpBackup(t)
			code := h.Run(strings.Fields(args)...)
			if files, _ := os.ReadDir("verify"); code != wantCode || (len(files) == 1) != (code == cli.ExitOK) {
				t.Errorf("%s: exit code %d, files %v; want %d, and a copy after a success", args, code, files, wantCode)
			}
			assertStderr(t, h, "vipctl etcd verify")
		})
	}
}
