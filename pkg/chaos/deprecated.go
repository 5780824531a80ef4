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
