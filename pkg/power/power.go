// Package power switches a machine off and on from outside, and reports whether it has power. Each kind of switch has
// a file of its own, and a line in the table drivers.
package power

import (
	"context"
	"errors"
	"time"

	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Timeout limits one call to a switch. A call is several requests, and BMCs are slow.
const Timeout = 30 * time.Second

// A busy switch is asked again every busyPause for up to busyLimit: PiKVM holds a machine's button for 5.5 s, and
// takes no requests meanwhile.
const (
	busyPause = time.Second
	busyLimit = 10 * time.Second
)

// Switch is the power switch of one machine. Every call opens a new connection and ends within Timeout. Every error
// is an *Error.
type Switch interface {
	// Read returns the state. If that is neither on nor off, such as while a machine is going off, it also returns an
	// error, so that a caller who waits for one of them tries again. State.On is true then, because the machine can
	// still have power.
	Read(ctx context.Context) (State, error)
	// Set switches the machine on, or off without a shutdown. It returns once the switch has accepted the request;
	// the machine can take longer. If the machine is already in that state, Set does nothing.
	Set(ctx context.Context, on bool) error
}

// State is what a switch reports about its machine.
type State struct {
	// On says that the machine has power.
	On bool
	// CanOn and CanOff report whether the switch offers to switch on, and off without a shutdown. They are true if it
	// does not say.
	CanOn, CanOff bool
	// Machine identifies the machine, as far as the switch does.
	Machine cluster.Machine

	// neither is why the machine is neither on nor off; "" if it is one of them.
	neither string
}

const goingOff = "the node is still powering off"

// is reports whether the machine is on, or off, and stays so.
func (s State) is(on bool) bool { return s.neither == "" && s.On == on }

// New returns a switch. If the settings are wrong, the error is a *SettingsError. An empty password means that there
// is none.
func New(s Settings, password string) (Switch, error) {
	if err := s.Check(password != ""); err != nil {
		return nil, err
	}
	return &device{Settings: s, password: password, open: s.driver().open, limit: Timeout}, nil
}

// session is a connection to a switch.
type session interface {
	read(ctx context.Context) (State, error)
	// set comes after read. Unless the error is a *refusal, the request may have been carried out.
	set(ctx context.Context, on bool) error
	close(ctx context.Context)
}

// device implements Switch for all drivers.
type device struct {
	Settings
	password string
	open     func(ctx context.Context, s Settings, password string) (session, error)
	limit    time.Duration // of each call
}

func (d *device) Read(ctx context.Context) (State, error) {
	ctx, cancel := context.WithTimeout(ctx, d.limit)
	defer cancel()
	s, state, err := d.begin(ctx)
	if err != nil {
		return State{}, d.failed(doingRead, err, false)
	}
	s.close(ctx)
	if state.neither != "" {
		return state, d.failed(doingRead, &refusal{state.neither, ""}, false)
	}
	return state, nil
}

func (d *device) Set(ctx context.Context, on bool) error {
	ctx, cancel := context.WithTimeout(ctx, d.limit)
	defer cancel()
	doing, unsure := doingOff, false
	if on {
		doing = doingOn
	}
	for start := time.Now(); ; {
		maybeDone, err := d.try(ctx, on)
		if err == nil {
			return nil
		}
		unsure = unsure || maybeDone
		_, isBusy := errors.AsType[*busy](err)
		if !isBusy || time.Since(start) > busyLimit || pause.For(ctx, busyPause) != nil {
			return d.failed(doing, err, unsure)
		}
	}
}

// try sends the request once, unless the machine is already in that state. maybeDone means that the request may have
// been carried out in spite of the error.
func (d *device) try(ctx context.Context, on bool) (maybeDone bool, err error) {
	s, now, err := d.begin(ctx)
	if err != nil {
		return false, err
	}
	defer s.close(ctx)
	if now.is(on) {
		return false, nil
	}
	if err = s.set(ctx, on); err == nil {
		return false, nil
	}
	_, refused := errors.AsType[*refusal](err)
	if again, now, failed := d.begin(ctx); failed == nil {
		again.close(ctx)
		if now.is(on) {
			return false, nil
		}
		refused = refused && now.neither == "" // it could be going off because of this request
	}
	return !refused, err
}

// begin connects, and reads the state.
func (d *device) begin(ctx context.Context) (session, State, error) {
	s, err := d.open(ctx, d.Settings, d.password)
	if err != nil {
		return nil, State{}, err
	}
	state, err := s.read(ctx)
	if err != nil {
		s.close(ctx)
		return nil, State{}, err
	}
	return s, state, nil
}
