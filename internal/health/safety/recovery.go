package safety

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/internal/health/rules/nodes"
	"github.com/vipctl/vipctl/internal/health/rules/vips"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// CheckHealth returns the conditions that must hold before and after a drill, and that the cluster does not meet: the
// required checks pass, every kube-apiserver serves, and one node owns the VIP, if there is one.
func (p *Policy) CheckHealth(addr netip.Addr) []Blocker {
	remaining := p.withoutRetired()
	unmet := remaining.requiredCheckBlockers()
	if addr.IsValid() {
		unmet = append(unmet, remaining.checkOwner(addr, "")...)
	}
	for i := range unmet {
		unmet[i].Overridable = slices.Contains(OverridableBlockerIDs(), unmet[i].ID)
	}
	return unmet
}

// CheckNextDrill returns what could refuse a further drill on any node, now or as soon as Talos has updated a machine status.
// That status omits the pods that the kubelet has not reported yet, and the required checks tolerate it if it may be stale.
func (p *Policy) CheckNextDrill(addr netip.Addr) (blockers []Blocker) {
	remaining, request := p.withoutRetired(), Request{Action: Reboot, Procedure: Drill}
	if addr.IsValid() {
		request.VIPs = []netip.Addr{addr}
	}
	for _, n := range remaining.nodes.Each() {
		blockers = append(blockers, remaining.checkStaticPods(n)...)
		if n.Stage.Known() && !analysis.IsReady(n) {
			blockers = append(blockers, certainBlocker(nodes.ReadyID, "Talos reports %s as not ready", n.Name).causedBy(n.Name))
		}
		request.Node = n.Name
		blockers = append(blockers, remaining.Blockers(request)...)
	}
	isEtcdSetting := func(b Blocker) bool { return b.followsConfig && b.concernsEtcd } // waiting cannot clear it
	return slices.DeleteFunc(blockers, isEtcdSetting)
}

// CheckOwnersAsSuccessors returns the blockers that the present owners would cause as successors, after their VIPs have moved.
func (p *Policy) CheckOwnersAsSuccessors() (blockers []Blocker) {
	for i := range p.diagnosis.VIPs {
		v := &p.diagnosis.VIPs[i]
		if owner := v.SoleOwner(); slices.Contains(notServing(vips.PredictSuccession(p.diagnosis, v)), owner) {
			blockers = append(blockers, certainBlocker(BlockerSuccessor, "%s may not serve %s", owner, v.Addr).causedBy(owner))
		}
	}
	return blockers
}

// WithoutOldExtensionFailures removes the blockers of nodes that are not ready only because of extension services that
// already kept exiting in before. If the cluster needs such a service, another required check fails.
func (p *Policy) WithoutOldExtensionFailures(before *Policy, blockers []Blocker) []Blocker {
	excused := before.nodes.NamesMatching(func(was *cluster.Node) bool {
		n := p.nodes.Node(was.Name)
		isRunning := n != nil && n.Stage.Value.Stage == cluster.StageRunning
		return isRunning && analysis.HasOnlyUnmetConditions(n, before.nodes.AwaitsExitingExtensions(was))
	})
	return slices.DeleteFunc(blockers, func(b Blocker) bool { return b.ID == nodes.ReadyID && b.Certain && containsAll(excused, b.Nodes()) })
}

// CheckSameMembers requires that etcd has the same members as before, except on the given nodes. No override applies,
// because the user cannot have seen the change beforehand.
func (p *Policy) CheckSameMembers(before *Policy, except ...string) []Blocker {
	was, is := before.etcd, p.etcd
	isUnknown := len(was.Members) == 0 || len(is.Members) == 0 // the required checks report an unknown member list
	if isUnknown || (hasMembersOf(is, was, except) && hasMembersOf(was, is, except)) {
		return nil
	}
	return []Blocker{certainBlocker(etcd.MemberListsID, "etcd membership changed from %s to %s", describeMembers(was), describeMembers(is))}
}

// CheckRebooted requires that the target has rebooted since before.
func (p *Policy) CheckRebooted(before *Policy, target string) []Blocker {
	why := whyNotRebooted(before.snapshot, p.snapshot, target)
	if why == "" {
		return nil
	}
	return []Blocker{certainBlocker(BlockerUptime, "%s", why)}
}

// hasMembersOf reports whether a has all members of b, except those on the given nodes.
func hasMembersOf(a, b *analysis.Etcd, except []string) bool {
	isMissing := func(m *analysis.Member) bool { return a.Member(m.ID) == nil && !slices.Contains(except, m.Name()) }
	return !slices.ContainsFunc(b.Members, isMissing)
}

func describeMembers(s *analysis.Etcd) string {
	var members []string
	for i := range s.Members {
		members = append(members, fmt.Sprintf("%s (%s)", s.Members[i].Hostname, s.Members[i].ID))
	}
	return strings.Join(members, ", ")
}

// whyNotRebooted returns the reason why the target does not count as rebooted between two snapshots, or "" if it rebooted.
func whyNotRebooted(before, now *cluster.Snapshot, target string) string {
	was, is := before.Node(target), now.Node(target)
	if was != nil {
		is = analysis.FindSameNode(now, was)
	}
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
