package vip

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// Tracker tracks the verdict on one VIP while all nodes are watched. The zero value is ready to use.
type Tracker struct {
	// Verdict is the current verdict. A split brain that is set before the first call to Next needs no confirmation.
	Verdict Verdict
	// Since is when the current verdict began. It is zero for the first verdict.
	Since time.Time
	// held maps each owner to the time at which it was first seen with the address.
	held map[string]time.Time
}

// Change is a change in the ownership state or in the set of owners.
type Change struct {
	At            time.Time
	Before, After Verdict
	// Lasted is the duration of Before, or 0 if its start is unknown.
	Lasted time.Duration
}

// Next evaluates the observations made at the given time, and returns the resulting change or nil. Two owners
// are Disputed at first. They become a split brain once both have had the address for ResampleAfter, even if
// other owners come and go. The time must not decrease between calls.
func (t *Tracker) Next(at time.Time, witnesses []Witness) *Change {
	now, held := Evaluate(witnesses), map[string]time.Time{}
	for _, name := range now.Owners {
		held[name] = cmp.Or(t.held[name], at)
	}
	t.held = held
	if now.Ownership == SplitBrain {
		earlier := Verdict{}
		if at.Sub(t.twoOwnersSince()) >= ResampleAfter {
			earlier = now
		} else if t.Verdict.Ownership == SplitBrain && t.Since.IsZero() { // the initial verdict
			earlier = t.Verdict
		}
		now = Confirm(earlier, now)
	}
	before := t.Verdict
	t.Verdict = now
	if before.Ownership == now.Ownership && slices.Equal(before.Owners, now.Owners) {
		return nil
	}
	change := &Change{At: at, Before: before, After: now}
	if !t.Since.IsZero() {
		change.Lasted = at.Sub(t.Since)
	}
	if before.Ownership != "" {
		t.Since = at
	}
	return change
}

// Due returns the time at which two current owners become a split brain without any new observation. It
// returns the zero time if no such change is pending.
func (t *Tracker) Due() time.Time {
	if len(t.held) < 2 || t.Verdict.Ownership == SplitBrain {
		return time.Time{}
	}
	return t.twoOwnersSince().Add(ResampleAfter)
}

// twoOwnersSince returns the time since which at least two of the current owners have had the address. It
// requires at least two owners.
func (t *Tracker) twoOwnersSince() time.Time {
	return slices.SortedFunc(maps.Values(t.held), time.Time.Compare)[1]
}
