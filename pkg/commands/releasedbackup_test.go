package commands

import (
	"compress/gzip"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"testing/synctest"

	"github.com/vipctl/vipctl/internal/backup/etcddb"
	"github.com/vipctl/vipctl/internal/cli/factory/factorytest"
	"github.com/vipctl/vipctl/internal/testutil/testenv"
)

// TestReleasedEtcdBackups checks that the copies of a release are valid, and that a later backup recognizes their names.
func TestReleasedEtcdBackups(t *testing.T) {
	testenv.RaceOnlyNightly(t)
	for _, tt := range []struct {
		source, file string
		revision     int64
		index        uint64
	}{
		{source: "snapshot", file: "etcd-lab-20270101T064806Z-cp-2-rev41.snapshot", revision: 41, index: 72},
		{source: "database file", file: "etcd-lab-20270101T064840Z-cp-1-rev43.snapshot", revision: 43, index: 80},
	} {
		t.Run(tt.source, func(t *testing.T) {
			path := factorytest.WriteTempFile(t, tt.file, readCompressed(t, releases+"364b2da0/backups/"+tt.file+".gz"))
			got, err := etcddb.Verify(t.Context(), path)
			if err != nil || got.Damage != "" {
				t.Fatalf("Verify() = %+v, %v; want a valid copy", got, err)
			}
			if got.Revision != tt.revision || got.Index != tt.index || len(got.Members) != 3 {
				t.Errorf("contents = %+v; want revision %d, index %d and three members", got, tt.revision, tt.index)
			}
			synctest.Test(t, func(t *testing.T) {
				h, nodes := setUpBackup(t)
				loseQuorum(nodes)
				h.Run("etcd", "backup", filepath.Dir(path))
				if !regexp.MustCompile(`The earlier backup .*` + tt.file).MatchString(h.Out.String()) {
					t.Errorf("want the advice to restore %s, which has newer data than the node\n%s%s", tt.file, h.Out, h.Err)
				}
			})
		})
	}
}

func readCompressed(t *testing.T, path string) string {
	t.Helper()
	file, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	reader, err := gzip.NewReader(file)
	if err != nil {
		t.Fatal(err)
	}
	data, err := io.ReadAll(reader)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}
