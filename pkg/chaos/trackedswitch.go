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
type TrackedSwitch struct {
	// Hint, if set, replaces UnresponsiveHint with advice that fits the controller.
	Hint string

	controller   PowerSwitch
	mu           sync.Mutex
	requestedAt  time.Time // when the pending cut was requested; zero if no cut is pending
	cutCompleted bool      // a requested cut has taken effect
}

// NewTrackedSwitch wraps a power controller. requestedAt is the time at which another process sent a
// power-off request whose result is unknown, or zero if there was no such request.
func NewTrackedSwitch(controller PowerSwitch, requestedAt time.Time) *TrackedSwitch {
	// requestedAt may have been read from a file, and the wall clock may have been adjusted since.
	if now := time.Now(); !requestedAt.IsZero() {
		requestedAt = now.Add(-max(0, now.Sub(requestedAt)))
	}
	return &TrackedSwitch{controller: controller, requestedAt: requestedAt}
}

// asTrackedSwitch wraps p in a TrackedSwitch unless p already is one. It returns nil if p is nil.
func asTrackedSwitch(p PowerSwitch) *TrackedSwitch {
	if s, ok := p.(*TrackedSwitch); ok || p == nil {
		return s
	}
	return NewTrackedSwitch(p, time.Time{})
}

// Switch powers the node on or off. Powering off is immediate and bypasses the operating system.
func (s *TrackedSwitch) Switch(ctx context.Context, on bool) error {
	if on {
		_, _ = s.Powered(ctx) // detect a completed cut now, because powering on hides it
	}
	before := s.cutRequestTime()
	if !on {
		s.setCutRequestTime(time.Now())
	}
	err := s.controller.Switch(ctx, on)
	if _, rejected := errors.AsType[*RejectedError](err); rejected {
		s.setCutRequestTime(before)
	}
	return err
}

// Powered reports whether the node is powered on. If the node is off, a pending cut is marked as complete.
func (s *TrackedSwitch) Powered(ctx context.Context) (bool, error) {
	on, err := s.controller.Powered(ctx)
	if err == nil && !on {
		s.MarkCutComplete()
	}
	return on, err
}

// MarkCutComplete marks the pending cut as complete. Call it when the node is off or has rebooted since the request.
func (s *TrackedSwitch) MarkCutComplete() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cutCompleted = s.cutCompleted || !s.requestedAt.IsZero()
	s.requestedAt = time.Time{}
}

// HasCut reports whether a requested power cut has taken effect.
func (s *TrackedSwitch) HasCut() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cutCompleted
}

// MayCutUntil returns the latest time at which the pending cut can take effect, or the zero time if no cut is
// pending.
func (s *TrackedSwitch) MayCutUntil() time.Time {
	requestedAt := s.cutRequestTime()
	if until := requestedAt.Add(CutLimit); !requestedAt.IsZero() && time.Now().Before(until) {
		return until
	}
	return time.Time{}
}

// Settle waits until the pending cut has taken effect or expired, and then powers on the node. It calls late
// if the cut takes effect during the wait.
func (s *TrackedSwitch) Settle(ctx context.Context, late func()) error {
	for !s.MayCutUntil().IsZero() {
		if on, err := s.Powered(ctx); err == nil && !on {
			late()
			break
		}
		if err := pause.For(ctx, pendingCutPollInterval); err != nil {
			return err
		}
	}
	return powerOn(ctx, s)
}

func (s *TrackedSwitch) cutRequestTime() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.requestedAt
}

func (s *TrackedSwitch) setCutRequestTime(requestedAt time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requestedAt = requestedAt
}

// hint returns the advice for a node that does not respond. s may be nil.
func (s *TrackedSwitch) hint() string {
	if s == nil || s.Hint == "" {
		return UnresponsiveHint
	}
	return s.Hint
}
