package safety

import (
	"fmt"

	"github.com/vipctl/vipctl/internal/util/text"
)

// DescribeBlockedDrain returns a sentence about the PodDisruptionBudgets that would block the drain of a node.
func DescribeBlockedDrain(node string, budgets []string) string {
	kind := text.SingularOrPlural(budgets, "PodDisruptionBudget", "PodDisruptionBudgets")
	return fmt.Sprintf("Draining %s would be blocked by %s %s.", node, kind, text.List(budgets))
}
