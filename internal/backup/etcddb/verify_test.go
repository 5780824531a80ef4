package etcddb

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/vipctl/vipctl/internal/testutil/etcdfile"
	"github.com/vipctl/vipctl/internal/testutil/testenv"
)

func TestMain(m *testing.M) {
	if os.Args[0] != "vipctl" {
		os.Exit(testenv.Run(m.Run))
	}
	if err := Serve(os.Stdout, os.Args[len(os.Args)-1]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func verifyBytes(t *testing.T, data []byte) Result {
	t.Helper()
	path := filepath.Join(t.TempDir(), "db")
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	result, err := Verify(t.Context(), path)
	if err != nil {
		t.Fatal(err)
	}
	return result
}

func TestVerifyReadsTheContents(t *testing.T) {
	got := verifyBytes(t, etcdfile.Database(t, 55))
	if got.Damage != "" || got.Revision != 55 || got.Index != 65 || len(got.Members) != 3 {
		t.Fatalf("result = %+v; want revision 55, index 65 and three members", got)
	}
	if got.Members[0].ID != "0000000000000001" || !slices.Equal(got.RemovedIDs, []string{"00000000000000ab"}) {
		t.Errorf("result = %+v; want the member IDs in the format of the Talos API", got)
	}
}

func TestVerifyDetectsDamage(t *testing.T) {
	valid := etcdfile.Database(t, 100)
	damaged := map[string][]byte{
		"empty":     nil,
		"zeros":     make([]byte, len(valid)),
		"text":      []byte("not a database"),
		"truncated": valid[:len(valid)-etcdfile.PageSize],
		"record":    bytes.Replace(valid, []byte("secrets\x18\x07"), []byte("secrets\x18\x08"), 1),
	}
	const firstUsedPage, headerSize = 4, 16
	random := rand.NewChaCha8([32]byte{})
	for page := firstUsedPage; page < len(valid)/etcdfile.PageSize; page++ {
		for _, offset := range []int{0, headerSize} {
			data := slices.Clone(valid)
			random.Read(data[page*etcdfile.PageSize+offset : (page+1)*etcdfile.PageSize])
			damaged[fmt.Sprintf("page %d from byte %d", page, offset)] = data
		}
	}
	for name, data := range damaged {
		if got := verifyBytes(t, data); got.Damage == "" {
			t.Errorf("%s: result = %+v; want damage", name, got)
		}
	}
}

func TestUnreadableFileIsNotReportedAsDamage(t *testing.T) {
	if got, err := Verify(t.Context(), filepath.Join(t.TempDir(), "missing")); err == nil {
		t.Errorf("result = %+v; want an error", got)
	}
}

func TestLockedDatabaseIsNotReportedAsDamage(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	db, err := bbolt.Open(path, 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if got, err := Verify(t.Context(), path); err == nil || !strings.Contains(err.Error(), "locked") {
		t.Errorf("Verify() = %+v, %v; want an error that names the lock", got, err)
	}
}
