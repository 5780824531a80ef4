package journal

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/util/statefile"
)

type entry struct{ N int }

var header = Header{"vipctl.dev/v1", "Test"}

func open(t *testing.T, dir string) *Journal[entry] {
	t.Helper()
	j, err := Open[entry](dir, header)
	if err != nil {
		t.Fatal(err)
	}
	return j
}

type contents[E any] struct {
	Status
	Entries []E
}

func readAll[E any](dir string, header Header) (c contents[E], err error) {
	c.Status, err = Read(dir, header, func(e E) bool {
		c.Entries = append(c.Entries, e)
		return true
	})
	return c, err
}

func readNumbers(t *testing.T, dir string) (list []int) {
	t.Helper()
	contents, err := readAll[entry](dir, header)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range contents.Entries {
		list = append(list, e.N)
	}
	return list
}

func add(t *testing.T, j *Journal[entry], list ...int) {
	t.Helper()
	for _, n := range list {
		if err := j.Add(entry{n}); err != nil {
			t.Fatal(err)
		}
	}
}

func TestJournalContinuesAfterReopening(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "new")
	if _, err := readAll[entry](dir, header); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("Read without a journal = %v; want fs.ErrNotExist", err)
	}
	j := open(t, dir)
	add(t, j, 1, 2)
	marked := time.Date(2026, 3, 3, 12, 0, 0, int(5*time.Millisecond), time.UTC)
	if err := j.Mark(marked); err != nil {
		t.Fatal(err)
	}
	if _, err := Open[entry](dir, header); !errors.Is(err, ErrInUse) {
		t.Errorf("a second writer: %v; want ErrInUse", err)
	}
	if got := readNumbers(t, dir); !slices.Equal(got, []int{1, 2}) {
		t.Errorf("read %v while the journal is open for writing; want 1 and 2", got)
	}
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
	j = open(t, dir)
	add(t, j, 3)
	if err := j.Prune(2, func(e entry) bool { return e.N > 1 }); err != nil {
		t.Fatal(err)
	}
	add(t, j, 4)
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
	if got := readNumbers(t, dir); !slices.Equal(got, []int{2, 3, 4}) {
		t.Errorf("read %v; want 2, 3 and 4", got)
	}
	if contents, err := readAll[entry](dir, header); err != nil || !contents.Mark.Equal(marked) {
		t.Errorf("Mark = %v, %v; want %v", contents.Mark, err, marked)
	}
}

// A writer can be killed at any byte.
func TestJournalSurvivesTruncationAtAnyByte(t *testing.T) {
	dir := t.TempDir()
	j := open(t, dir)
	add(t, j, 1, 2, 3)
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, entriesFile)
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	line := len("{\"N\":1}\n")
	for n := range data {
		if err := os.WriteFile(path, data[:n], 0o600); err != nil {
			t.Fatal(err)
		}
		j := open(t, dir)
		add(t, j, 9)
		if err := j.Close(); err != nil {
			t.Fatal(err)
		}
		want := []int{1, 2, 3}[:max(0, (n-(len(data)-3*line))/line)]
		if got := readNumbers(t, dir); !slices.Equal(got, append(want[:len(want):len(want)], 9)) {
			t.Fatalf("truncated to %d of %d bytes: read %v; want %v and 9", n, len(data), got, want)
		}
	}
}

func TestJournalWithCorruptedLine(t *testing.T) {
	dir := t.TempDir()
	j := open(t, dir)
	add(t, j, 1, 2, 3)
	if _, err := j.file.WriteAt([]byte{0, 0, 0}, j.size-12); err != nil { // inside the line of entry 2
		t.Fatal(err)
	}
	contents, err := readAll[entry](dir, header)
	if err != nil || len(contents.Entries) != 2 || contents.Broken != 1 {
		t.Errorf("Read = %+v, %v; want two entries, and one broken line", contents, err)
	}
}

func TestJournalWithDamagedHeader(t *testing.T) {
	for _, tt := range []struct {
		name, firstLine string
		wantBroken      int
	}{
		{name: "zeroed", firstLine: "\x00\x00\x00\n", wantBroken: 1},
		{name: "cut short", firstLine: `{"apiVersion":"vipctl.d` + "\n", wantBroken: 1},
		{name: "too long", firstLine: strings.Repeat("x", statefile.MaxLineSize) + "\n", wantBroken: 1},
		{name: "deleted"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			dir := t.TempDir()
			path := filepath.Join(dir, entriesFile)
			if err := os.WriteFile(path, []byte(tt.firstLine+"{\"N\":1}\n{\"N\":2}\n"), 0o600); err != nil {
				t.Fatal(err)
			}
			j := open(t, dir)
			add(t, j, 3)
			got, err := readAll[entry](dir, header)
			if err != nil || !slices.Equal(got.Entries, []entry{{1}, {2}, {3}}) || got.Broken != tt.wantBroken {
				t.Errorf("Read = %+v, %v; want entries 1 to 3, and %d broken lines", got, err, tt.wantBroken)
			}
			if err := errors.Join(j.Prune(1, func(entry) bool { return false }), j.Close()); err != nil {
				t.Fatal(err)
			}
			if text, err := os.ReadFile(path); err != nil || string(text) != tt.firstLine+"{\"N\":2}\n{\"N\":3}\n" {
				t.Errorf("after Prune, the file has %.80q, %v; want only entry 1 deleted", text, err)
			}
		})
	}
}

func TestJournalFromNewerRelease(t *testing.T) {
	dir := t.TempDir()
	if err := open(t, dir).Close(); err != nil {
		t.Fatal(err)
	}
	newer := Header{"vipctl.dev/v2", "Test"}
	if _, err := Open[entry](dir, newer); err == nil {
		t.Error("a journal of another version was opened for writing")
	}
	if _, err := readAll[entry](dir, newer); err == nil {
		t.Error("a journal of another version was read")
	}
}

// Entries that do not fit on a full disk are written later, in order.
func TestJournalRetriesFailedWrites(t *testing.T) {
	dir := t.TempDir()
	j := open(t, dir)
	add(t, j, 1)
	file := j.file
	j.file, _ = os.Open(filepath.Join(dir, entriesFile)) // read-only, so writes fail
	for _, n := range []int{2, 3} {
		if j.Add(entry{n}) == nil {
			t.Fatal("Add returned no error for a failed write")
		}
	}
	_ = j.file.Close()
	j.file = file
	if err := j.Flush(); err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(readNumbers(t, dir)); got != "[1 2 3]" {
		t.Errorf("read %s; want 1, 2 and 3", got)
	}
}

// Writes to a deleted file succeed, but the entries would be lost when the writer exits.
func TestJournalRestoresDeletedFiles(t *testing.T) {
	remove := func(names ...string) func(dir string) error {
		return func(dir string) (err error) {
			for _, name := range names {
				err = errors.Join(err, os.RemoveAll(filepath.Join(dir, name)))
			}
			return err
		}
	}
	for _, tt := range []struct {
		name   string
		damage func(dir string) error
		want   []int
	}{
		{"directory deleted", remove("."), []int{1, 2, 3}},
		{"entries file deleted", remove(entriesFile), []int{1, 2, 3}},
		{"mark and lock files deleted", remove(markFile, lockFile), []int{1, 2, 3}},
		{"directory moved", func(dir string) error { return os.Rename(dir, dir+".old") }, []int{1, 2, 3}},
		{"entries file truncated", func(dir string) error { return os.Truncate(filepath.Join(dir, entriesFile), 0) }, []int{2, 3}},
		{"older copy restored", func(dir string) error {
			path := filepath.Join(dir, entriesFile)
			return errors.Join(os.Remove(path), os.WriteFile(path, []byte(`{"apiVersion":"vipctl.dev/v1","kind":"Test"}`+"\n"+`{"N":7}`+"\n"), 0o600))
		}, []int{7, 2, 3}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "state")
			j := open(t, dir)
			add(t, j, 1)
			if err := tt.damage(dir); err != nil {
				t.Fatal(err)
			}
			add(t, j, 2, 3)
			marked := time.Date(2026, 3, 3, 12, 0, 0, 0, time.UTC)
			if err := j.Mark(marked); err != nil {
				t.Fatal(err)
			}
			if got := readNumbers(t, dir); !slices.Equal(got, tt.want) {
				t.Errorf("read %v; want %v", got, tt.want)
			}
			if contents, err := readAll[entry](dir, header); err != nil || !contents.Mark.Equal(marked) {
				t.Errorf("Mark = %v, %v; want %v", contents.Mark, err, marked)
			}
			if _, err := Open[entry](dir, header); !errors.Is(err, ErrInUse) {
				t.Errorf("a second writer: %v; want ErrInUse", err)
			}
			if err := j.Close(); err != nil {
				t.Fatal(err)
			}
		})
	}
}

// Two writers would corrupt each other's entries.
func TestJournalDirectoryTakenByAnotherWriter(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "state")
	j := open(t, dir)
	add(t, j, 1)
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	other := open(t, dir)
	add(t, other, 7)
	for range 2 {
		if err := j.Add(entry{2}); !errors.Is(err, ErrInUse) {
			t.Errorf("Add = %v; want ErrInUse", err)
		}
	}
	if err := other.Close(); err != nil {
		t.Fatal(err)
	}
	add(t, j, 3)
	if got := readNumbers(t, dir); !slices.Equal(got, []int{7, 2, 2, 3}) {
		t.Errorf("read %v; want 7, 2, 2 and 3", got)
	}
}

// A newer release or a user may be able to read such lines.
func TestPruneKeepsUnparsableLines(t *testing.T) {
	dir := t.TempDir()
	j := open(t, dir)
	add(t, j, 1, 2)
	lines := "{\"N\":3,\"new\":true}\nspoiled\n"
	if err := j.write([]byte(lines)); err != nil {
		t.Fatal(err)
	}
	if err := j.Prune(2, func(e entry) bool { return e.N > 1 }); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(dir, entriesFile))
	if err != nil || !strings.HasSuffix(string(text), "\n{\"N\":2}\n"+lines) {
		t.Errorf("%s, %v; want entries 2 and 3 and the unparsable line unchanged", text, err)
	}
}
