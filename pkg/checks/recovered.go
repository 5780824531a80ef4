package checks

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Aim identifies the VIP and the target of a drill.
type Aim struct {
	VIP netip.Addr
	// Target is the name of the node to disrupt.
	Target string
	// Owner, if set, is the node that must own the VIP before the drill.
	Owner string
	// Accept lists the IDs of the overridden blockers. Recovered does not wait for them. Guard still reports them.
	Accept []string
}

// Recovered returns nil once the cluster has recovered from a drill: the required checks pass, any one node owns the
// VIP, and etcd has the same members as before. If reboots is true, the target must also have rebooted. Otherwise
// Recovered returns the first unmet condition as a *GuardError.
func (a *Assessment) Recovered(before *cluster.Snapshot, aim Aim, reboots bool) error {
	unmet := a.checkInvariants([]netip.Addr{aim.VIP}, "")
	was, is := analysis.Of(before), a.diagnosis.Etcd
	if len(is.Members) > 0 && !was.HasSameMembers(is) { // checkInvariants reports an unknown member list
		unmet = append(unmet, certain(rules.EtcdMembersAgree, "etcd membership changed from %s to %s", describeMembers(was), describeMembers(is)))
	}
	if why := notRebooted(before, a.Snapshot, aim.Target); reboots && why != "" {
		unmet = append(unmet, certain(BlockerUptime, "%s", why))
	}
	for i := range unmet {
		unmet[i].Overridable = slices.Contains(Acceptable(), unmet[i].ID)
	}
	_, remaining := Override(unmet, aim.Accept)
	if len(remaining) == 0 {
		return nil
	}
	return guardError(remaining[:1])
}

// Whole is Recovered.
//
// Deprecated: use Recovered.
func (a *Assessment) Whole(before *cluster.Snapshot, aim Aim, reboots bool) error {
	return a.Recovered(before, aim, reboots)
}

func describeMembers(s *analysis.Etcd) string {
	var words []string
	for i := range s.Members {
		words = append(words, fmt.Sprintf("%s (%s)", s.Members[i].Hostname, s.Members[i].ID))
	}
	return strings.Join(words, ", ")
}

// notRebooted says why the target does not count as rebooted since the earlier look, "" if it does.
func notRebooted(before, now *cluster.Snapshot, target string) string {
	was, is := before.Node(target), now.Node(target)
	switch {
	case is == nil:
		return target + " is no longer in the node list"
	case was != nil && is.BootedSince(was):
		return ""
	case !is.BootTime.Known():
		return "cannot read the boot time of " + target + ": " + is.BootTime.Why()
	}
	return target + " has not rebooted since " + before.TakenAt.UTC().Format(time.RFC3339)
}
