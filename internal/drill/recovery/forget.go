package recovery

import (
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/vipctl/vipctl/internal/drill/clusterlock"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/runs"
)

// DismissUnfinishedRun reports what a run left behind and stops the warnings about it, without changing the
// cluster. It refuses if the drill is still running.
func DismissUnfinishedRun(logf Logf, run *runs.Run) error {
	fault, open, err := run.LastFault()
	if err != nil {
		return err
	}
	var u runstate.Undo
	switch err := run.Undo(&u); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		open = true
	case u.IsTemporary():
		logf("Dismissed the unfinished %s of %s. The node may still be down.", u.Mode, u.Target)
		return u.MarkUndone(run)
	default:
		lock, err := clusterlock.AcquireHostLock(u.Before, u.VIP)
		if err != nil {
			return err // the drill is still running
		}
		defer lock.Release()
		fault, open = runs.Fault{Mode: u.Mode, Target: u.Target}, true
	}
	if !open {
		logf("Nothing to recover for run %s.", run.ID)
		return nil
	}
	action := "disrupt a node"
	if mode, isKnown := chaos.ModeNamed(fault.Mode); isKnown {
		action = mode.On(fault.Target)
	}
	message := fmt.Sprintf("Dismissed run %s from %s. The run's last action was to %s. The node may still be down.",
		run.ID, run.Began().Local().Format("2006-01-02 15:04"), action)
	logf("%s", message)
	return dismiss(run, fault, message)
}

// MarkContinued stops the warnings about a roll that another run has taken over. The caller holds the cluster lock.
func MarkContinued(run *runs.Run, successorID string) error {
	if !run.Unfinished() {
		return nil
	}
	run, err := runs.Open(run.Path)
	if err != nil {
		return err
	}
	defer func() { _ = run.Close() }()
	fault, _ := run.OpenFault()
	return dismiss(run, fault, "Continued by run "+successorID)
}

func dismiss(run *runs.Run, fault runs.Fault, message string) error {
	event := chaos.Event{
		RunSeconds: time.Since(run.Began()).Seconds(), Mode: fault.Mode, Target: fault.Target,
		Phase: chaos.NotRecovered, Kind: chaos.KindForgotten, Detail: message,
	}
	if err := run.Journal(event); err != nil {
		return err
	}
	return run.DropUndo()
}
