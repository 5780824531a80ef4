package runstate

import (
	"encoding/json"
	"os"
	"testing"

	"github.com/adrg/xdg"

	"github.com/vipctl/vipctl/pkg/runs"
)

func useTemporaryState(t *testing.T) {
	home := xdg.StateHome
	xdg.StateHome = t.TempDir()
	t.Cleanup(func() { xdg.StateHome = home })
}

// saveRun stores a run of a roll. first is the first run of that roll, or nil for a run that begins a roll.
func saveRun(t *testing.T, first *runs.Run, p Progress) *runs.Run {
	t.Helper()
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

func decodeProgress(t *testing.T, source string) (p Progress) {
	t.Helper()
	if err := json.Unmarshal([]byte(source), &p); err != nil {
		t.Fatal(err)
	}
	return p
}

func TestReplacedRollIsNotSuggested(t *testing.T) {
	const stopped = `{"done": ["cp-2"], "left": ["cp-3", "cp-1"], "command": ["upgrade"], "attempt": {"node": {"name": "cp-3"}}}`
	for name, tt := range map[string]struct {
		later      string
		isReplaced bool
	}{
		"upgrade of all nodes":       {`{"done": ["cp-1", "cp-2", "cp-3"], "command": ["upgrade"], "isForAllNodes": true}`, true},
		"upgrade of the failed node": {`{"done": ["cp-3"], "command": ["upgrade"]}`, true},
		"patch of an untouched node": {`{"done": ["cp-1"], "command": ["patch"], "noReboot": true}`, true},
		"repair of changed nodes":    {`{"done": ["cp-2", "cp-3"], "command": ["patch"], "noReboot": true}`, false},
		"undo with a reboot":         {`{"done": ["cp-2"], "command": ["sh", "-c", "talosctl patch mc -p x && talosctl reboot"]}`, false},
		"reboot of the failed node":  {`{"done": ["cp-3"]}`, false},
		"roll that changed nothing":  {`{"command": ["upgrade"], "isForAllNodes": true}`, false},
	} {
		t.Run(name, func(t *testing.T) {
			useTemporaryState(t)
			want := saveRun(t, nil, decodeProgress(t, stopped)).ID
			if saveRun(t, nil, decodeProgress(t, tt.later)); tt.isReplaced {
				want = ""
			}
			if got := FindStoppedRoll(""); got != want {
				t.Errorf("FindStoppedRoll() = %q; want %q", got, want)
			}
		})
	}
}

func TestFindRoll(t *testing.T) {
	useTemporaryState(t)
	save := func(first *runs.Run, p Progress) *runs.Run { return saveRun(t, first, p) }
	stopped, finished := Progress{Cluster: "a", Records: []*Record{{Name: "cp-1", Status: Remaining}}}, Progress{Cluster: "a"}
	released := save(&runs.Run{}, stopped)
	first := save(nil, stopped)
	second := save(first, stopped)
	third := save(first, stopped)
	repair := save(nil, stopped)
	repairEnd := save(repair, finished)
	other := save(nil, Progress{Cluster: "b", Records: []*Record{{Name: "cp-1", Status: Remaining}}})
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
