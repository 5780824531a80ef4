package analysis

import (
	"slices"
	"strings"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// ConditionFilter selects unmet readiness conditions.
type ConditionFilter func(cluster.Condition) bool

// AwaitsStaticPods selects the condition that the static pods are ready.
func AwaitsStaticPods(c cluster.Condition) bool { return c.Name == cluster.ConditionStaticPods }

// AwaitsNodeReady selects the condition that the node is ready in Kubernetes.
func AwaitsNodeReady(c cluster.Condition) bool { return c.Name == cluster.ConditionNodeReady }

// AwaitsService selects the condition that the services are healthy, if Talos lists the given service first.
func AwaitsService(id string) ConditionFilter {
	return func(c cluster.Condition) bool {
		return c.Name == cluster.ConditionServices && strings.HasPrefix(c.Reason, id)
	}
}

// AwaitsExitingExtensions selects a condition that lists only extension services that keep exiting on the given node. Such
// a service does not block a boot, unlike a service that never starts.
func (s *Nodes) AwaitsExitingExtensions(n *cluster.Node) ConditionFilter {
	return func(c cluster.Condition) bool {
		for service := range strings.SplitSeq(c.Reason, ", ") {
			id, _, _ := strings.Cut(service, " ")
			if !strings.HasPrefix(id, "ext-") || !s.KeepsExiting(n, Service(n, id)) {
				return false
			}
		}
		return true
	}
}

// Mentions selects the conditions whose reason contains the text.
func Mentions(text string) ConditionFilter {
	return func(c cluster.Condition) bool { return strings.Contains(c.Reason, text) }
}

// HasOnlyUnmetConditions reports whether the node has unmet readiness conditions, and one of the filters selects each.
func HasOnlyUnmetConditions(n *cluster.Node, filters ...ConditionFilter) bool {
	for _, c := range n.Stage.Value.Conditions() {
		if !slices.ContainsFunc(filters, func(selects ConditionFilter) bool { return selects(c) }) {
			return false
		}
	}
	return len(n.Stage.Value.Unmet) > 0
}

func hasUnmetCondition(n *cluster.Node, reason string) bool {
	return slices.ContainsFunc(n.Stage.Value.Conditions(), Mentions(reason))
}
