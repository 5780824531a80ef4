package runs

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/adrg/xdg"

	"github.com/vipctl/vipctl/internal/util/statefile"
)

func TestLargeFilesOpenInFull(t *testing.T) {
	if testing.Short() {
		t.Skip("writes and reads more than 64 MiB")
	}
	xdg.StateHome = t.TempDir()
	r := beginRun(t)
	defer func() { _ = r.Close() }()
	for _, tt := range []struct {
		name        string
		write, read func(any) error
		items       []string
	}{
		{
			name:  reportName,
			write: r.Report,
			read:  r.ReadReport,
			items: slices.Repeat([]string{strings.Repeat("x", 1<<20)}, 65),
		},
		{
			name:  undoName,
			write: r.KeepUndo,
			read:  r.Undo,
			items: slices.Repeat([]string{"worker.example.org"}, 100_000),
		},
		{
			name:  rollName,
			write: r.KeepRoll,
			read:  r.Roll,
			items: slices.Repeat([]string{"worker.example.org"}, 100_000),
		},
	} {
		var got []string
		if err := errors.Join(tt.write(tt.items), tt.read(&got)); err != nil || !slices.Equal(got, tt.items) {
			t.Errorf("%s: read %d of %d items, %v", tt.name, len(got), len(tt.items), err)
		}
	}
	if err := r.Check(); err != nil {
		t.Errorf("Check = %v; want nil", err)
	}
}

func TestLastFaultWithADamagedLine(t *testing.T) {
	const injecting, recovered = `{"kind":"injecting"}` + "\n", `{"kind":"recovered"}` + "\n"
	damaged := strings.Repeat("\x00", statefile.MaxLineSize) + "\n"
	for _, tt := range []struct {
		name, journal     string
		wantOpen, wantErr bool
	}{
		{name: "before the fault", journal: damaged + injecting, wantOpen: true},
		{name: "before the recovery", journal: injecting + damaged + recovered},
		{name: "after the recovery", journal: injecting + recovered + damaged, wantErr: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := &Run{Path: t.TempDir()}
			if err := os.WriteFile(r.pathOf(journalName), []byte(tt.journal), 0o600); err != nil {
				t.Fatal(err)
			}
			if _, open, err := r.LastFault(); open != tt.wantOpen || statefile.IsRefused(err) != tt.wantErr {
				t.Errorf("LastFault = %v, %v; want %v, and an error: %v", open, err, tt.wantOpen, tt.wantErr)
			}
		})
	}
}

func TestJournalRejectsALineThatCannotBeRead(t *testing.T) {
	xdg.StateHome = t.TempDir()
	r := beginRun(t)
	defer func() { _ = r.Close() }()
	if err := r.Journal(strings.Repeat("x", statefile.MaxLineSize)); err == nil {
		t.Error("Journal accepted an oversized line")
	}
	if err := r.Check(); err != nil {
		t.Errorf("Check = %v; want nil", err)
	}
}

func TestLongJournalLineDoesNotHideFault(t *testing.T) {
	xdg.StateHome = t.TempDir()
	r := beginRun(t)
	long := map[string]string{"detail": strings.Repeat("x", 100_000)}
	if err := errors.Join(r.Journal(long), r.Journal(map[string]string{"kind": "injecting"}), r.Close()); err != nil {
		t.Fatal(err)
	}
	if !r.Unfinished() {
		t.Error("the run is finished; want the fault after the long line to be open")
	}
}
