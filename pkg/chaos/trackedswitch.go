package chaos

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/vipctl/vipctl/internal/util/pause"
)

// CutLimit is the longest time that a power controller is assumed to take to carry out a request. BMCs have
// taken more than a minute, and a Proxmox VE guest under HA management takes up to 20s.
const CutLimit = 3 * time.Minute

// pendingCutPollInterval is how often the power state is polled while a power cut is pending.
const pendingCutPollInterval = time.Second

// TrackedSwitch is a PowerSwitch that tracks pending power cuts. A cut is pending from the power-off request
// until the node is seen to be off. During that time, a node that is powered on may still lose power.
type Outlet struct {
	controller   PowerSwitch
	mu           sync.Mutex
	requestedAt  time.Time // when the pending cut was requested; zero if no cut is pending
	cutCompleted bool      // a requested cut has taken effect
}

// NewTrackedSwitch wraps a power controller. requestedAt is the time at which another process sent a
// power-off request whose result is unknown, or zero if there was no such request.
func NewOutlet(controller PowerSwitch, requestedAt time.Time) *Outlet {
	// requestedAt may have been read from a file, and the wall clock may have been adjusted since.
	if now := time.Now(); !requestedAt.IsZero() {
		requestedAt = now.Add(-max(0, now.Sub(requestedAt)))
	}
	return &Outlet{controller: controller, requestedAt: requestedAt}
}

// asTrackedSwitch wraps p in a TrackedSwitch unless p already is one. It returns nil if p is nil.
func asTrackedSwitch(p PowerSwitch) *Outlet {
	if o, ok := p.(*Outlet); ok || p == nil {
		return o
	}
	return NewOutlet(p, time.Time{})
}

// Switch powers the node on or off. Powering off is immediate and bypasses the operating system.
func (o *Outlet) Switch(ctx context.Context, on bool) error {
	if on {
		_, _ = o.Powered(ctx) // detect a completed cut now, because powering on hides it
	}
	before := o.cutRequestTime()
	if !on {
		o.setCutRequestTime(time.Now())
	}
	err := o.controller.Switch(ctx, on)
	if _, rejected := errors.AsType[*RejectedError](err); rejected {
		o.setCutRequestTime(before)
	}
	return err
}

// Powered reports whether the node is powered on. If the node is off, a pending cut is marked as complete.
func (o *Outlet) Powered(ctx context.Context) (bool, error) {
	on, err := o.controller.Powered(ctx)
	if err == nil && !on {
		o.CutCame()
	}
	return on, err
}

// CutCame marks the pending cut as complete. Call it when the node is off or has rebooted since the request.
func (o *Outlet) CutCame() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.cutCompleted = o.cutCompleted || !o.requestedAt.IsZero()
	o.requestedAt = time.Time{}
}

// HasCut reports whether a requested power cut has taken effect.
func (o *Outlet) HasCut() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.cutCompleted
}

// MayCutUntil returns the latest time at which the pending cut can take effect, or the zero time if no cut is
// pending.
func (o *Outlet) MayCutUntil() time.Time {
	asked := o.cutRequestTime()
	if until := asked.Add(CutLimit); !asked.IsZero() && time.Now().Before(until) {
		return until
	}
	return time.Time{}
}

// Settle waits until the pending cut has taken effect or expired, and then powers on the node. It calls late
// if the cut takes effect during the wait.
func (o *Outlet) Settle(ctx context.Context, late func()) error {
	for !o.MayCutUntil().IsZero() {
		if on, err := o.Powered(ctx); err == nil && !on {
			late()
			break
		}
		if err := pause.For(ctx, pendingCutPollInterval); err != nil {
			return err
		}
	}
	return powerOn(ctx, o)
}

func (o *Outlet) cutRequestTime() time.Time {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.requestedAt
}

func (o *Outlet) setCutRequestTime(asked time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.requestedAt = asked
}
