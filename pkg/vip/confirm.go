package vip

import "slices"

// Confirm combines two verdicts on one VIP that were taken about ResampleAfter apart. It returns the second
// verdict, with a reason that refers to the first where relevant. Two owners are a split brain only if two
// nodes had the address both times. Otherwise the VIP is Disputed.
//
// If the first verdict found only an outdated neighbor entry, Confirm returns the first verdict. The first
// check refreshed the entry, so the second cannot report the problem.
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
