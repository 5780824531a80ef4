package restorer

import (
	"context"
	"testing"

	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/runs"
)

// poweredOffDuringQuery is a controller whose node the user powers off while the restorer's query is in flight.
type poweredOffDuringQuery struct {
	chaos.PowerSwitch
	run *runs.Run
}

func (c poweredOffDuringQuery) Powered(context.Context) (bool, error) {
	return false, c.run.KeepUndo(runstate.Undo{LeaveOff: true})
}

func TestPowerOffDuringAQueryIsNotThePendingCut(t *testing.T) {
	run := &runs.Run{Path: t.TempDir()}
	sw := leaveOffSwitch{PowerSwitch: poweredOffDuringQuery{run: run}, run: run}
	if on, err := sw.Powered(t.Context()); !on || err != nil {
		t.Errorf("Powered = %t, %v; want true, because the user powered off the node", on, err)
	}
}
