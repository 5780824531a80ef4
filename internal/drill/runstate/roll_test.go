package runstate

import (
	"os"
	"testing"

	"github.com/adrg/xdg"

	"github.com/vipctl/vipctl/pkg/runs"
)

func TestFindRoll(t *testing.T) {
	defer func(home string) { xdg.StateHome = home }(xdg.StateHome)
	xdg.StateHome = t.TempDir()
	// first is the first run of the roll, or nil for a run that begins a roll.
	save := func(first *runs.Run, p Progress) *runs.Run {
		run, err := runs.Begin()
		if err != nil {
			t.Fatal(err)
		}
		defer run.Close()
		if p.ID = run.ID; first != nil {
			p.ID = first.ID
		}
		if err := run.KeepRoll(p); err != nil {
			t.Fatal(err)
		}
		return run
	}
	stopped, finished := Progress{Cluster: "a", Left: []string{"cp-1"}}, Progress{Cluster: "a"}
	released := save(&runs.Run{}, stopped)
	first := save(nil, stopped)
	second := save(first, stopped)
	third := save(first, stopped)
	repair := save(nil, stopped)
	repairEnd := save(repair, finished)
	other := save(nil, Progress{Cluster: "b", Left: []string{"cp-1"}})
	if err := os.RemoveAll(first.Path); err != nil {
		t.Fatal(err)
	}

	for name, want := range map[string]struct{ run, roll string }{
		"":          {repairEnd.ID, repair.ID},
		first.ID:    {third.ID, first.ID},
		second.Path: {third.ID, first.ID},
		third.ID:    {third.ID, first.ID},
		released.ID: {released.ID, released.ID},
		other.ID:    {},
		"unknown":   {},
	} {
		run, progress := FindRoll(name, "a")
		if run == nil {
			run = &runs.Run{}
		}
		if run.ID != want.run || progress.ID != want.roll {
			t.Errorf("FindRoll(%q) = run %q of roll %q; want %+v", name, run.ID, progress.ID, want)
		}
	}
	if got := FindStoppedRoll("a"); got != first.ID {
		t.Errorf("FindStoppedRoll() = %q; want %q", got, first.ID)
	}
}
