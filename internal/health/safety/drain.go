package safety

import (
	"fmt"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// clientDrainSince is the first minor release of Talos 1 that leaves the drain of an upgrade to talosctl.
const clientDrainSince = 13

// Drain holds the talosctl flags that decide how a node is drained. The zero value is an upgrade without flags.
type Drain struct {
	IsReboot   bool // reboot --drain
	IsLegacy   bool // upgrade --legacy
	IsStaged   bool // upgrade --stage
	IsDisabled bool // upgrade --drain=false or --no-reboot
}

// isByNode reports whether the node is known to use the legacy upgrade method, which ignores --drain and --no-reboot.
func (d Drain) isByNode(n *cluster.Node) bool {
	release, isKnown := analysis.ParseRelease(n.Version.Value.Tag)
	isOldRelease := isKnown && release.Minor < clientDrainSince
	return !d.IsReboot && (d.IsLegacy || isOldRelease)
}

// Evicts reports whether the pods of the node are evicted at all.
func (d Drain) Evicts(n *cluster.Node) bool {
	if d.isByNode(n) {
		return !d.IsStaged
	}
	return !d.IsDisabled
}

// DescribeBlockedDrain returns the effect of the PodDisruptionBudgets that allow no eviction from a node. talosctl stops before
// the reboot, but a node only logs the failure (Drain in v1.12.11 pkg/kubernetes/kubernetes.go).
func DescribeBlockedDrain(d Drain, n *cluster.Node, budgets []string) string {
	names := text.SingularOrPlural(budgets, "PodDisruptionBudget ", "PodDisruptionBudgets ") + text.List(budgets)
	const stopsPods = "waits five minutes, and then stops the protected pods anyway"
	if d.isByNode(n) {
		return fmt.Sprintf("Draining %s would violate %s. Talos %s.", n.Name, names, stopsPods)
	}
	if !d.IsReboot && !analysis.RunsTalosMinorAtLeast(n, clientDrainSince) { // the release is unknown
		return fmt.Sprintf("Draining %s may be blocked by %s. Before 1.13, Talos %s.", n.Name, names, stopsPods)
	}
	return fmt.Sprintf("Draining %s would be blocked by %s.", n.Name, names)
}
