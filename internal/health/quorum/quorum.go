// Package quorum holds the quorum arithmetic of a Raft cluster. It determines whether the voters have quorum, now and
// without certain voters. It works on names and votes only: the caller determines which members can vote.
package quorum

import "slices"

// VoteResult is the outcome of a vote, named as in etcd's raft library. The zero value means that the outcome
// is unknown.
type VoteResult int8

// These are the possible values of [VoteResult].
const (
	Pending VoteResult = iota // the outcome depends on voters whose state is unknown
	Won
	Lost
)

// Voters are the voting members of a cluster by name.
type Voters struct {
	// Votes records whether each voter can vote.
	Votes map[string]VoteResult
	// Partitioned holds the pairs that cannot reach each other, and Unverified the pairs whose connectivity
	// is unknown. PairKey returns the keys.
	Partitioned, Unverified map[[2]string]bool
}

// PairKey returns the key of two voters in Partitioned and Unverified. The order of the voters does not matter.
func PairKey(a, b string) [2]string { return [2]string{min(a, b), max(a, b)} }

// QuorumSize returns the number of votes that quorum requires, or 0 if there are no voters.
func (v Voters) QuorumSize() int {
	if len(v.Votes) == 0 {
		return 0
	}
	return Size(len(v.Votes))
}

// VotesWithout returns the minimum and maximum number of voters that can follow one leader while the given
// voters are down.
func (v Voters) VotesWithout(down ...string) (certain, most int) {
	isUp := func(name string) bool {
		votes, isVoter := v.Votes[name]
		return isVoter && votes != Lost && !slices.Contains(down, name)
	}
	// For each leader, count the voters that cannot follow it, and the healthy voters that may not.
	cutOff, uncertain := map[string]int{}, map[string]int{}
	exclude := func(counts map[string]int, pair [2]string, isCounted func(string) bool) {
		if isCounted(pair[0]) && isCounted(pair[1]) {
			counts[pair[0]]++
			if pair[1] != pair[0] {
				counts[pair[1]]++
			}
		}
	}
	isHealthy := func(name string) bool { return isUp(name) && v.Votes[name] == Won }
	isCut := func(pair [2]string) bool { return v.Partitioned[pair] && pair[0] != pair[1] }
	for pair := range v.Partitioned {
		if isCut(pair) {
			exclude(cutOff, pair, isUp)
			exclude(uncertain, pair, isHealthy)
		}
	}
	for pair, isUnverified := range v.Unverified {
		if isUnverified && !isCut(pair) {
			exclude(uncertain, pair, isHealthy)
		}
	}
	var up, healthy []string
	for name := range v.Votes {
		if isUp(name) {
			up = append(up, name)
		}
		if isHealthy(name) {
			healthy = append(healthy, name)
		}
	}
	for _, leader := range up {
		most = max(most, len(up)-cutOff[leader])
	}
	for _, leader := range healthy {
		certain = max(certain, len(healthy)-uncertain[leader])
	}
	return certain, most
}

// SurvivesWithout reports whether the cluster has quorum while the given voters are down.
func (v Voters) SurvivesWithout(down ...string) VoteResult {
	switch certain, most := v.VotesWithout(down...); {
	case len(v.Votes) == 0:
		return Pending
	case certain >= v.QuorumSize():
		return Won
	case most >= v.QuorumSize():
		return Pending
	default:
		return Lost
	}
}

// AfterRemoval returns the voters that remain after the given voters have left the cluster permanently.
func (v Voters) AfterRemoval(names ...string) Voters {
	rest := Voters{Votes: map[string]VoteResult{}, Partitioned: v.Partitioned, Unverified: v.Unverified}
	for name, votes := range v.Votes {
		if !slices.Contains(names, name) {
			rest.Votes[name] = votes
		}
	}
	return rest
}
