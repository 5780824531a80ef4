package diagnosis

import (
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Met is the outcome of required evidence that is present. The other outcomes are Skipped, NotChecked and Missing.
var Met = Outcome{Status: Pass}

// Skipped returns the outcome of a check that does not apply.
func Skipped(reason string) Outcome { return Outcome{Status: Skip, Message: reason} }

// NotChecked returns the outcome of a check that applies but cannot be decided without the named fact, although no fault
// is known.
func NotChecked(fact, reason string) Outcome {
	return Outcome{Status: Unreadable, Message: reason, MissingFacts: []string{fact}}
}

// Missing returns the outcome of a check whose fact is missing on the given nodes, or in the whole cluster.
func Missing(reason string, nodes ...string) Outcome {
	return Outcome{Status: Unknown, Message: reason, Nodes: nodes}
}

// IsAnyReachable reports whether the Talos API of one of the named nodes responded.
func (d *Diagnosis) IsAnyReachable(names []string) bool {
	return slices.ContainsFunc(d.Nodes.FilterByNames(names), analysis.TalosAPIResponds)
}

// RequireFact requires a fact from each of the nodes.
func RequireFact[T any](nodes []*cluster.Node, name string, of func(*cluster.Node) cluster.Fact[T]) Outcome {
	var missing, skipped nodesByReason
	skipStatus := Skip
	for _, n := range nodes {
		fact := of(n)
		switch reason := ": " + name + " unknown: " + fact.Why(); {
		case fact.Known():
		case analysis.IsUnreachable(n):
			missing.add(n.Name, isUnreachable)
		case fact.Reason == cluster.NotAsked && n.Reachable.Known():
			skipped.add(n.Name, ": "+name+" not collected")
		case fact.Reason == cluster.Unauthorized, fact.Reason == cluster.Unsupported:
			skipStatus = Unreadable
			skipped.add(n.Name, reason)
		default:
			missing.add(n.Name, reason)
		}
	}
	switch {
	case len(missing.all) > 0:
		outcome := Missing(missing.String(), missing.all...)
		outcome.MissingFacts, outcome.isReported = []string{name}, len(missing.all)+len(skipped.all) < len(nodes)
		return outcome
	case len(skipped.all) > 0:
		return Outcome{Status: skipStatus, Message: skipped.String(), MissingFacts: []string{name}}
	case len(nodes) == 0:
		return Missing("no control plane nodes found")
	default:
		return Met
	}
}

const isUnreachable = " is unreachable"

// nodesByReason groups nodes by the reason why a fact is missing. A reason is the text that follows the node names.
type nodesByReason struct {
	all, reasons []string
	nodes        map[string][]string
}

func (g *nodesByReason) add(node, reason string) {
	if g.nodes == nil {
		g.nodes = map[string][]string{}
	}
	g.all, g.reasons = text.AppendUnique(g.all, node), text.AppendUnique(g.reasons, reason)
	g.nodes[reason] = append(g.nodes[reason], node)
}

func (g *nodesByReason) String() string {
	var clauses []string
	for _, reason := range g.reasons {
		nodes := g.nodes[reason]
		if reason == isUnreachable && len(nodes) > 1 {
			reason = " are unreachable"
		}
		clauses = append(clauses, text.List(nodes)+reason)
	}
	return strings.Join(clauses, "; ")
}
