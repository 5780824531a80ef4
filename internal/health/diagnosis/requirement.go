package diagnosis

import (
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Requirement reports whether a check can be evaluated with the collected facts. The status of the result is Pass if it
// can, Skip if the check does not apply or its facts were not requested, Unknown if a fact is missing, and Unreadable if
// a fact is missing although nothing is wrong, for example for lack of permission.
type Requirement func(*Diagnosis) Outcome

// Met is the result of a requirement that is met.
var Met = Outcome{Status: Pass}

// Skipped returns the result of a requirement that makes a check not apply.
func Skipped(reason string) Outcome { return Outcome{Status: Skip, Message: reason} }

// NotChecked returns the result of a check that applies but cannot be decided, although no fault is known.
func NotChecked(reason string) Outcome { return Outcome{Status: Unreadable, Message: reason} }

// Missing returns the result of a requirement whose fact is missing on the given nodes, or in the whole cluster.
func Missing(reason string, nodes ...string) Outcome {
	return Outcome{Status: Unknown, Message: reason, Nodes: nodes}
}

// Fact requires a fact from every control plane node. A fact that is denied or unsupported makes the check Unreadable.
func Fact[T any](name string, of func(*cluster.Node) cluster.Fact[T]) Requirement {
	return func(d *Diagnosis) Outcome { return RequireFact(d.Nodes.Each(), name, of) }
}

// OptionalFact is like Fact, but makes the check Unreadable if a reachable node could not report the fact, and skips
// it if no node did. The absence of such a fact is not a problem of the cluster.
func OptionalFact[T any](name string, of func(*cluster.Node) cluster.Fact[T]) Requirement {
	return func(d *Diagnosis) Outcome {
		outcome := Fact(name, of)(d)
		reported := d.Nodes.Count(func(n *cluster.Node) bool { return of(n).Known() })
		switch {
		case outcome.Status != Unknown:
			return outcome
		case d.IsAnyReachable(outcome.Nodes):
			return NotChecked(outcome.Message)
		case reported == 0:
			return Skipped(outcome.Message)
		default:
			return outcome
		}
	}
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
		return Missing(missing.String(), missing.all...)
	case len(skipped.all) > 0:
		return Outcome{Status: skipStatus, Message: skipped.String()}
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

// HasVIP skips a check if the cluster has no VIP.
func HasVIP(d *Diagnosis) Outcome {
	if len(d.VIPs) == 0 {
		return Skipped("no VIP found")
	}
	return Met
}

// IsNotProxied skips a check that relies on probes from this machine if the nodes are behind a proxy or tunnel,
// because this machine is then on a different network.
func IsNotProxied(d *Diagnosis) Outcome {
	if analysis.IsTunneled(d.Snapshot) {
		return Skipped("the nodes are accessed through a proxy or tunnel")
	}
	return Met
}
