package chaos

import (
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// Guardian is the former name of PowerRestorer.
//
// Deprecated: use PowerRestorer.
type Guardian = PowerRestorer

// Outlet is the former name of TrackedSwitch.
//
// Deprecated: use TrackedSwitch.
type Outlet = TrackedSwitch

// NewOutlet is the former name of NewTrackedSwitch.
//
// Deprecated: use NewTrackedSwitch.
func NewOutlet(controller PowerSwitch, requestedAt time.Time) *TrackedSwitch {
	return NewTrackedSwitch(controller, requestedAt)
}

// Aim is the former name of SelectTarget.
//
// Deprecated: use SelectTarget.
func Aim(d Drill, now State) (cluster.Node, error) { return SelectTarget(d, now) }

// The former names of the messages that a drill sends to its PowerRestorer.
const (
	SaysDone = MessageDone        // Deprecated: use MessageDone.
	SaysLate = MessageCutPending  // Deprecated: use MessageCutPending.
	SaysCut  = MessageCutComplete // Deprecated: use MessageCutComplete.
)

// CutCame is the former name of MarkCutComplete.
//
// Deprecated: use MarkCutComplete.
func (s *TrackedSwitch) CutCame() { s.MarkCutComplete() }

// StandBy is the former name of Run.
//
// Deprecated: use Run.
func (r PowerRestorer) StandBy(messages <-chan string) (recovered bool, err error) {
	return r.Run(messages)
}

// withFormerNames takes each function that is not set from its deprecated field.
func (w World) withFormerNames() World {
	if w.Collect == nil {
		w.Collect = w.Look
	}
	if w.CheckRecovered == nil {
		w.CheckRecovered = w.Whole
	}
	if w.ArmRecovery == nil {
		w.ArmRecovery = w.StandBy
	}
	return w
}
