package chaos

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/vipctl/vipctl/internal/util/pause"
)

// CutLimit is how late a power switch may still carry out a request. BMCs have taken more than a minute,
// and a highly available guest of Proxmox VE takes up to 20 s.
const CutLimit = 3 * time.Minute

// settlePoll is the time between two questions whether a late cut has come.
const settlePoll = time.Second

// Outlet is a power switch that remembers a pending cut: it was asked to cut the power, but the node has
// not been seen off since. Until then, a node that is on proves nothing.
type Outlet struct {
	to    PowerSwitch
	mu    sync.Mutex
	asked time.Time // when the pending cut was requested, zero if there is none
	came  bool      // a requested cut has come
}

// NewOutlet returns the outlet of a switch. asked is when another process asked it to cut the power, with
// an unknown result; zero means never.
func NewOutlet(to PowerSwitch, asked time.Time) *Outlet {
	if now := time.Now(); !asked.IsZero() { // asked can be from a file, and the clock may have been set since
		asked = now.Add(-max(0, now.Sub(asked)))
	}
	return &Outlet{to: to, asked: asked}
}

// outletOf returns the switch itself if it is an Outlet already.
func outletOf(p PowerSwitch) *Outlet {
	if o, ok := p.(*Outlet); ok || p == nil {
		return o
	}
	return NewOutlet(p, time.Time{})
}

// Switch switches the node on, or off at once.
func (o *Outlet) Switch(ctx context.Context, on bool) error {
	if on {
		_, _ = o.Powered(ctx) // if the node is off, the cut has come, which cannot be seen later
	}
	before := o.cutAsked()
	if !on {
		o.remember(time.Now())
	}
	err := o.to.Switch(ctx, on)
	if _, rejected := errors.AsType[*RejectedError](err); rejected {
		o.remember(before)
	}
	return err
}

// Powered says whether the node has power. If it has none, a pending cut has come.
func (o *Outlet) Powered(ctx context.Context) (bool, error) {
	on, err := o.to.Powered(ctx)
	if err == nil && !on {
		o.CutCame()
	}
	return on, err
}

// CutCame records that the cut has come: the node is off, or has booted since.
func (o *Outlet) CutCame() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.came = o.came || !o.asked.IsZero()
	o.asked = time.Time{}
}

// HasCut says whether a requested cut has come.
func (o *Outlet) HasCut() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.came
}

// MayCutUntil returns until when a cut may still come, zero if none is pending.
func (o *Outlet) MayCutUntil() time.Time {
	asked := o.cutAsked()
	if until := asked.Add(CutLimit); !asked.IsZero() && time.Now().Before(until) {
		return until
	}
	return time.Time{}
}

// Settle waits until no cut can come any more, and switches the node on again. It calls late if a cut
// came.
func (o *Outlet) Settle(ctx context.Context, late func()) error {
	for !o.MayCutUntil().IsZero() {
		if on, err := o.Powered(ctx); err == nil && !on {
			late()
			break
		}
		if err := pause.For(ctx, settlePoll); err != nil {
			return err
		}
	}
	return switchOn(ctx, o)
}

func (o *Outlet) cutAsked() time.Time {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.asked
}

func (o *Outlet) remember(asked time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.asked = asked
}
