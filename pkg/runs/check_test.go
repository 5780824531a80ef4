package runs

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/adrg/xdg"

	"github.com/vipctl/vipctl/internal/util/statefile"
)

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
