package safety

import (
	"slices"

	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/health/rules/nodes"
	"github.com/vipctl/vipctl/internal/health/rules/vips"
)

// OverridableBlockerIDs returns the IDs of the blockers that a drill can override.
func OverridableBlockerIDs() []string {
	return slices.Concat(vips.RequiredChecks, []string{nodes.EndpointsID, nodes.TimeServersID, BlockerSuccessor, BlockerReturn, BlockerElection, BlockerReachable})
}

// RollOverridableBlockerIDs returns the IDs of the blockers that a roll can override. isOverridable restricts BlockerQuorum.
func RollOverridableBlockerIDs() []string {
	return append(OverridableBlockerIDs(), BlockerQuorum, BlockerStability, Upgrade.Name, vips.ConfiguredID)
}

// isOverridable reports whether --accept can override a blocker. For a manual action, the result is that of a roll.
func (p *Policy) isOverridable(r Request, id string) bool {
	if r.Action == Failover || r.Action.Leaves {
		return false
	}
	if r.Procedure == Drill {
		return slices.Contains(OverridableBlockerIDs(), id)
	}
	if id == BlockerQuorum {
		return r.Action == Reconfigure || len(p.snapshot.Nodes) < quorum.MinVoters
	}
	return slices.Contains(RollOverridableBlockerIDs(), id)
}
