package vip

import "slices"

// Confirm combines two verdicts on one VIP that were taken about ResampleAfter apart. The second one stands, and its
// reason mentions the first. If the first found only an old neighbour entry, the first is returned: that look refreshed
// the entry, and people should still hear of it. Two owners are a split brain only if two nodes held the address both
// times; otherwise the VIP is Disputed.
func Confirm(first, second Verdict) Verdict {
	both := 0
	for _, name := range second.Owners {
		if slices.Contains(first.Owners, name) {
			both++
		}
	}
	isSame := first.Ownership == second.Ownership && (second.Ownership != Disputed || first.Reason == second.Reason)
	switch {
	case second.Ownership == SplitBrain && both < 2:
		second.Ownership = Disputed
		second.Reason += "; observed only once (a failover may be in progress)"
	case first.OldEntry && second.Ownership == Owned && slices.Equal(first.Owners, second.Owners):
		return first
	case isSame && NeedsConfirmation(second):
		second.Reason += "; confirmed by a second check"
	case NeedsConfirmation(first):
		second.Reason += "; previous check: " + first.Reason
	}
	return second
}
