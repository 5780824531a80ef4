//go:build integration || slow

package runs

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/adrg/xdg"
)

func TestLargeFilesOpenInFull(t *testing.T) {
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
