package checks

import (
	"net/netip"
	"slices"

	"github.com/vipctl/vipctl/internal/health/safety"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// DrillTarget identifies the VIP and the target of a drill.
type DrillTarget struct {
	VIP netip.Addr
	// Target is the name of the node to disrupt.
	Target string
	// Owner, if set, is the node that must own the VIP before the drill.
	Owner string
	// Accept lists the IDs of the overridden blockers. Recovered does not wait for them on the nodes where they existed
	// before the drill. Guard still reports them.
	Accept []string
	// MayChangeMembers allows etcd to have other members than before the drill, as after a node was replaced.
	MayChangeMembers bool
}

// Recovered returns nil once the cluster has recovered from a drill: the required checks pass, every kube-apiserver
// was seen serving, any one node owns the VIP, etcd has the same members as before, and nothing new would refuse a
// further drill. If reboots is true, the target must also have rebooted. If a condition is unmet, Recovered returns the
// first such condition as a *GuardError.
func (a *Assessment) Recovered(before *cluster.Snapshot, drill DrillTarget, reboots bool) error {
	earlier := Assess(before).policy
	var existing Scope
	if len(drill.Accept) > 0 {
		existing = existing.With(earlier.CheckHealth(drill.VIP)...)
	}
	unmet := a.policy.CheckHealth(drill.VIP)
	if !drill.MayChangeMembers {
		unmet = append(unmet, a.policy.CheckSameMembers(earlier)...)
	}
	if reboots {
		unmet = append(unmet, a.policy.CheckRebooted(earlier, drill.Target)...)
	}
	remaining := existing.Remaining(a.policy.WithoutOldExtensionFailures(earlier, unmet), drill.Accept)
	if len(remaining) == 0 {
		remaining = a.newDrillBlockers(earlier, drill.VIP)
	}
	if len(remaining) == 0 {
		return nil
	}
	return guardError(remaining[:1])
}

// newDrillBlockers returns what could refuse a further drill, except for the problems that the cluster already had.
func (a *Assessment) newDrillBlockers(earlier *safety.Policy, addr netip.Addr) []Blocker {
	existing := Scope{}.With(earlier.CheckNextDrill(addr)...).With(earlier.CheckOwnersAsSuccessors()...)
	existed := func(b Blocker) bool { return existing.Covers(b) || existing.Covers(safety.CauseOf(b)) }
	return slices.DeleteFunc(a.policy.WithoutOldExtensionFailures(earlier, a.policy.CheckNextDrill(addr)), existed)
}

// Whole calls Recovered.
//
// Deprecated: use Recovered.
func (a *Assessment) Whole(before *cluster.Snapshot, drill DrillTarget, reboots bool) error {
	return a.Recovered(before, drill, reboots)
}
