// Package quorum says whether the voters of a Raft cluster have a majority, now and without some of them. It knows only names
// and votes; the caller finds out who votes.
package quorum

import "slices"

// Answer is the result of a vote, in the words of etcd's raft library. The zero value means that it is unknown.
type Answer int8

// The answers.
const (
	Pending Answer = iota // it depends on voters whose state is unknown
	Won
	Lost
)

// Voters are the voting members of a cluster by name.
type Voters struct {
	// Votes says of each voter whether it takes part.
	Votes map[string]Answer
	// Cut are the pairs that cannot reach each other, and Unseen those for which that is unknown: see Pair.
	Cut, Unseen map[[2]string]bool
}

// Pair is the key of two voters in Cut and Unseen, in either order.
func Pair(a, b string) [2]string { return [2]string{min(a, b), max(a, b)} }

// Majority returns the number of votes that quorum requires, or 0 if there are no voters.
func (v Voters) Majority() int {
	if len(v.Votes) == 0 {
		return 0
	}
	return Size(len(v.Votes))
}

// Left counts the voters that can follow one leader without those that are gone: how many certainly can, and how many at
// most.
func (v Voters) Left(gone ...string) (certain, most int) {
	for leader, leads := range v.Votes {
		if leads == Lost || slices.Contains(gone, leader) {
			continue
		}
		sure, perhaps := 0, 0
		for name, votes := range v.Votes {
			reached := name == leader || !v.Cut[Pair(leader, name)]
			if votes == Lost || !reached || slices.Contains(gone, name) {
				continue
			}
			perhaps++
			if votes == Won && leads == Won && !v.Unseen[Pair(leader, name)] {
				sure++
			}
		}
		certain, most = max(certain, sure), max(most, perhaps)
	}
	return certain, most
}

// Without says whether the other voters have a majority once those are gone.
func (v Voters) Without(gone ...string) Answer {
	switch certain, most := v.Left(gone...); {
	case len(v.Votes) == 0:
		return Pending
	case certain >= v.Majority():
		return Won
	case most >= v.Majority():
		return Pending
	default:
		return Lost
	}
}

// Removed are the remaining voters once those have left the cluster for good, so that they no longer count.
func (v Voters) Removed(names ...string) Voters {
	rest := Voters{Votes: map[string]Answer{}, Cut: v.Cut, Unseen: v.Unseen}
	for name, votes := range v.Votes {
		if !slices.Contains(names, name) {
			rest.Votes[name] = votes
		}
	}
	return rest
}
