package checks

import (
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/internal/health/safety"
	"github.com/vipctl/vipctl/internal/util/text"
)

// Acceptable returns the IDs of the blockers that a drill can override. A roll of one or two control plane nodes can
// also override BlockerQuorum.
func Acceptable() []string { return safety.OverridableBlockerIDs() }

// Override splits blockers into the overridable blockers whose ID is in accept, and the remaining blockers. Accepting a
// blocker also accepts its consequences on the same nodes.
//
// BlockerSuccessor was the ID of BlockerReturn in earlier releases. It keeps that meaning only if no blocker has the ID
// BlockerSuccessor, so that accepting one blocker never removes an unrelated one.
func Override(blockers []Blocker, accept []string) (accepted, remaining []Blocker) {
	hasSuccessor := slices.ContainsFunc(blockers, func(b Blocker) bool { return b.ID == BlockerSuccessor })
	if !hasSuccessor && slices.Contains(accept, BlockerSuccessor) {
		accept = append(slices.Clone(accept), BlockerReturn)
	}
	for _, b := range blockers {
		isListed := slices.Contains(accept, b.ID) || (b.restates != "" && slices.Contains(accept, b.restates))
		if b.Overridable && isListed {
			accepted = append(accepted, b)
		} else {
			remaining = append(remaining, b)
		}
	}
	return accepted, remaining
}

// Scope is the set of blockers that a user has seen. It limits an override to those blockers on those nodes. It maps
// each blocker ID to the nodes that cause the blocker, where "" stands for a cluster-wide cause.
type Scope map[string][]string

// Add adds blockers to the scope.
func (s Scope) Add(blockers ...Blocker) {
	for _, b := range blockers {
		s[b.ID] = text.AppendUnique(s[b.ID], strings.Split(b.nodes, nodeSeparator)...)
	}
}

// Covers reports whether the scope has the blocker on all of the blocker's nodes.
func (s Scope) Covers(b Blocker) bool {
	isUncovered := func(node string) bool {
		// The machine status only summarizes the other checks, and can lag behind them by 15s.
		repeatsCoveredCause := b.ID == rules.NodesReady && slices.Contains(s[b.restates], node)
		return !slices.Contains(s[b.ID], node) && !repeatsCoveredCause
	}
	return !slices.ContainsFunc(strings.Split(b.nodes, nodeSeparator), isUncovered)
}

// Override is like the function Override, but accepts only the blockers that the scope covers. The other blockers with
// an accepted ID remain, and are no longer overridable.
func (s Scope) Override(blockers []Blocker, accept []string) (remaining []Blocker) {
	accepted, _ := Override(blockers, accept)
	for _, b := range blockers {
		if slices.Contains(accepted, b) {
			if s.Covers(b) {
				continue
			}
			b.Overridable = false
			b.fix = "--accept covers only the blockers and nodes that were listed when the run first started"
		}
		remaining = append(remaining, b)
	}
	return remaining
}
