package journal

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/util/statefile"
)

func writeLines(t *testing.T, lines string) (dir string) {
	t.Helper()
	dir = t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, entriesFile), append(header.marshalLine(), lines...), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestLargeJournalOpensInFull(t *testing.T) {
	const count = 500_001
	dir := writeLines(t, strings.Repeat(`{"N":1}`+"\n", count))
	j := open(t, dir)
	defer func() { _ = j.Close() }()
	add(t, j, 2)
	if got := readNumbers(t, dir); len(got) != count+1 || got[count] != 2 {
		t.Errorf("read %d entries; want %d, ending with the new entry", len(got), count+1)
	}
}

func TestDamagedLineLosesNothing(t *testing.T) {
	const first, second, third = `{"N":1}` + "\n", `{"N":2}` + "\n", `{"N":3}` + "\n"
	damaged := strings.Repeat("x", 2*statefile.MaxLineSize)
	for _, tt := range []struct{ name, lines, want string }{
		{name: "between entries", lines: first + damaged + "\n" + second, want: damaged + "\n" + second + third},
		{name: "at the end without a newline", lines: first + second + damaged, want: second + damaged + "\n" + third},
	} {
		t.Run(tt.name, func(t *testing.T) {
			dir := writeLines(t, tt.lines)
			if got, err := readAll[entry](dir, header); err != nil || len(got.Entries) != 2 || got.Broken != 1 {
				t.Errorf("Read = %+v, %v; want two entries and one broken line", got, err)
			}
			j := open(t, dir)
			if err := errors.Join(j.Prune(2, func(e entry) bool { return e.N > 1 }), j.Add(entry{3}), j.Close()); err != nil {
				t.Fatal(err)
			}
			got, err := os.ReadFile(filepath.Join(dir, entriesFile))
			if err != nil || string(got) != string(header.marshalLine())+tt.want {
				t.Errorf("the file has %d bytes, %v; want entries 2 and 3 and the damaged line unchanged", len(got), err)
			}
		})
	}
}

func TestJournalRejectsOversizedEntry(t *testing.T) {
	dir := t.TempDir()
	j, err := Open[string](dir, header)
	if err != nil {
		t.Fatal(err)
	}
	if err := j.Add(strings.Repeat("x", statefile.MaxLineSize)); err == nil {
		t.Error("Add accepted an entry that Read would skip")
	}
	if err := errors.Join(j.Add("next"), j.Close()); err != nil {
		t.Fatal(err)
	}
	if got, err := readAll[string](dir, header); err != nil || !slices.Equal(got.Entries, []string{"next"}) {
		t.Errorf("Read = %d entries, %v; want only the short entry", len(got.Entries), err)
	}
}
