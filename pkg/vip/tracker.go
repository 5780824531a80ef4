package vip

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// Tracker follows the verdict on one VIP while all nodes are watched. The zero value has seen nothing.
type Tracker struct {
	// Verdict is the one that holds now.
	Verdict Verdict
	// Since is when it began to hold; zero if it already held when first seen.
	Since time.Time
	// held is since when each of the owners has held the address.
	held map[string]time.Time
}

// Change is a change of the verdict: of its kind, or of the nodes that hold the address.
type Change struct {
	At            time.Time
	Before, After Verdict
	// Lasted is how long Before held, 0 if it is unknown when that began.
	Lasted time.Duration
}

// Next takes what all nodes say at that time and returns the change that this makes, or nil. Two holders are Disputed at
// first, and a split brain once both have held the address for ResampleAfter, whichever others join or leave them. Time
// must not go backwards.
func (t *Tracker) Next(at time.Time, witnesses []Witness) *Change {
	now, held := Evaluate(witnesses), map[string]time.Time{}
	for _, name := range now.Owners {
		held[name] = cmp.Or(t.held[name], at)
	}
	t.held = held
	if now.Ownership == SplitBrain {
		earlier := Verdict{}
		if at.Sub(t.twoSince()) >= ResampleAfter {
			earlier = now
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

// Due is when the passing of time alone changes the verdict: two owners are a split brain then. It is zero if waiting
// changes nothing.
func (t *Tracker) Due() time.Time {
	if len(t.held) < 2 || t.Verdict.Ownership == SplitBrain {
		return time.Time{}
	}
	return t.twoSince().Add(ResampleAfter)
}

// twoSince is since when two of the owners, of which there must be several, have held the address.
func (t *Tracker) twoSince() time.Time {
	return slices.SortedFunc(maps.Values(t.held), time.Time.Compare)[1]
}
