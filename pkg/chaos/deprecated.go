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
