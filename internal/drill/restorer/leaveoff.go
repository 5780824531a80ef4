package restorer

import (
	"context"

	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/runs"
)

// leaveOffSwitch prevents the restorer from powering on a node after a user has run "vipctl power off". From then on,
// it reports the node as powered on.
type leaveOffSwitch struct {
	chaos.PowerSwitch
	run *runs.Run // nil if the run directory was deleted
}

func (s leaveOffSwitch) isLeftOff() bool {
	var u runstate.Undo
	return s.run != nil && s.run.Undo(&u) == nil && u.LeaveOff
}

// Powered reports whether the node is powered on or must stay off.
func (s leaveOffSwitch) Powered(ctx context.Context) (bool, error) {
	if s.isLeftOff() {
		return true, nil
	}
	on, err := s.PowerSwitch.Powered(ctx)
	if s.isLeftOff() { // the user powered off the node during the query
		return true, nil
	}
	return on, err
}

// Switch changes the node's power state, unless the node must stay off.
func (s leaveOffSwitch) Switch(ctx context.Context, on bool) error {
	if s.isLeftOff() {
		return nil
	}
	return s.PowerSwitch.Switch(ctx, on)
}
