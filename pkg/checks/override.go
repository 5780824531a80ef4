package checks

import (
	"slices"

	"github.com/vipctl/vipctl/internal/health/rules/nodes"
	"github.com/vipctl/vipctl/internal/health/safety"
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
		isListed := slices.Contains(accept, b.ID) || (b.Restates() != "" && slices.Contains(accept, b.Restates()))
		if b.Overridable && isListed {
			accepted = append(accepted, b)
		} else {
			remaining = append(remaining, b)
		}
	}
	return accepted, remaining
}

// Scope is the set of blockers that a user has seen. It limits an override to those blockers on those nodes.
type Scope []ScopeEntry

// ScopeEntry is one fault of a blocker on one node.
type ScopeEntry struct {
	ID string `json:"id"`
	// Node is "" if the cause is cluster-wide.
	Node    string `json:"node,omitempty"`
	Certain bool   `json:"certain"`
	// Fault is an opaque fingerprint of what is wrong. It is "" if ID and Node suffice, or an earlier release saved the entry.
	Fault string `json:"fault,omitempty"`
	// Warning is true if the fault was only a warning.
	Warning bool `json:"warning,omitempty"`
}

// With returns the scope, followed by the faults of the blockers that it does not cover yet.
func (s Scope) With(blockers ...Blocker) Scope {
	s = slices.Clone(s)
	for _, b := range blockers {
		faults, isWarning := safety.FaultsOf(b)
		for _, node := range scopeNodes(b) {
			for _, fault := range faults {
				entry := ScopeEntry{ID: b.ID, Node: node, Certain: b.Certain, Fault: fault, Warning: isWarning}
				if !slices.ContainsFunc(s, entry.isCoveredBy) {
					s = append(s, entry)
				}
			}
		}
	}
	return s
}

// Covers reports whether the scope has every fault of the blocker on all of the blocker's nodes. Neither a warning nor an
// uncertain blocker covers a proven failure.
func (s Scope) Covers(b Blocker) bool {
	// The machine status only summarizes the other checks, and can lag behind them by 15s.
	repeatsCoveredCause := b.ID == nodes.ReadyID && b.Restates() != b.ID && s.Covers(safety.CauseOf(b))
	return repeatsCoveredCause || len(s.With(b)) == len(s)
}

// scopeNodes returns the nodes whose state causes a blocker, or a single "" if the cause is cluster-wide.
func scopeNodes(b Blocker) []string {
	if nodes := b.Nodes(); len(nodes) > 0 {
		return nodes
	}
	return []string{""}
}

func (e ScopeEntry) isCoveredBy(known ScopeEntry) bool {
	isSameFault := e.Fault == known.Fault || e.Fault == "" || known.Fault == ""
	isWorse := e.Certain && (!known.Certain || (known.Warning && !e.Warning))
	return e.ID == known.ID && e.Node == known.Node && isSameFault && !isWorse
}

// Remaining returns the blockers that accept does not override within the scope. A blocker that has an accepted ID but
// is outside the scope is returned as not overridable.
func (s Scope) Remaining(blockers []Blocker, accept []string) []Blocker {
	var remaining []Blocker
	accepted, _ := Override(blockers, accept)
	for _, b := range blockers {
		if slices.Contains(accepted, b) {
			if s.Covers(b) {
				continue
			}
			b.Overridable = false
			b = b.WithFix("--accept covers only the blockers and nodes that were listed when the run first started")
		}
		remaining = append(remaining, b)
	}
	return remaining
}
