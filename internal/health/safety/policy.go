// Package safety decides whether an action on a control plane node is safe now. It is the one safety policy of can-i,
// failover-test, roll, failover and power, and it does no I/O.
//
// Policy.Blockers is the entry point. To find the rule behind a refusal, look up its blocker ID in blocker.go.
package safety

import (
	"cmp"
	"net/netip"
	"slices"
	"sync"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Policy evaluates actions against one snapshot.
type Policy struct {
	snapshot  *cluster.Snapshot
	nodes     *analysis.Nodes
	etcd      *analysis.Etcd
	diagnosis *diagnosis.Diagnosis
	// removedVIPs need neither an owner nor a successor.
	removedVIPs []netip.Addr

	withoutRetired func() *Policy
}

// NewPolicy returns the policy for a diagnosed snapshot.
func NewPolicy(d *diagnosis.Diagnosis) *Policy {
	p := &Policy{snapshot: d.Snapshot, nodes: d.Nodes, etcd: d.Etcd, diagnosis: d}
	p.withoutRetired = sync.OnceValue(p.excludeRetiredNodes)
	return p
}

// Blockers returns every reason why the request is unsafe now, certain blockers first. It is the only safety policy:
// overrides are not an input, but a filter on the result (see checks.Override).
func (p *Policy) Blockers(r Request) []Blocker {
	applicable := p.ForTarget(r.Node)
	blockers := applicable.findBlockers(r)
	for i := range blockers {
		if applicable != p {
			blockers[i].isPermanent = false // a node that appears to be retired may rejoin after a wipe
		}
	}
	return blockers
}

func (p *Policy) findBlockers(r Request) []Blocker {
	var found []Blocker
	switch {
	case r.Action == Failover:
		found = p.checkFailover(r)
	case p.isRepairOfDowngrade(r):
		found = p.checkImage(r.Action, r.Node)
	case r.Procedure == Manual:
		found = append(p.checkDisruption(r), p.checkMaintenance(r)...)
	case r.Procedure == Roll:
		found = p.checkRoll(r)
	default:
		found = p.checkDrill(r)
	}

	var blockers []Blocker
	for _, b := range found {
		b.Overridable = p.isOverridable(r, b.ID)
		concernsImage := b.ID == Upgrade.Name && len(b.Nodes()) == 0
		mayBeRepaired := len(r.Repairs) > 0 && containsAll(r.Repairs, b.Nodes()) && !concernsImage
		if !mayBeRepaired {
			blockers = appendOrMerge(blockers, b)
		}
	}
	rank := func(b Blocker) int {
		if b.Certain {
			return 0
		}
		return 1
	}
	slices.SortStableFunc(blockers, func(x, y Blocker) int { return rank(x) - rank(y) })
	return blockers
}

// checkDrill returns the blockers of a drill: those of the disruption itself, and the reasons why the
// disruption could not be measured or its recovery could not be verified.
func (p *Policy) checkDrill(r Request) []Blocker {
	blockers := slices.Concat(p.checkInvariants(r.VIPs, r.Owner), checkEnoughVotersForDrill(p.etcd))
	return append(p.addTargetBlockers(blockers, r), p.checkVIPsRespond(r.VIPs)...)
}

// addTargetBlockers adds the blockers that drills and rolls share to those of the required checks.
func (p *Policy) addTargetBlockers(blockers []Blocker, r Request) []Blocker {
	// The required checks already report every etcd alarm, so the target's alarm blockers would be duplicates.
	isAlarm := func(b Blocker) bool { return b.ID == etcd.AlarmsID && b.Certain }
	target := p.checkTarget(r)
	if slices.ContainsFunc(blockers, isAlarm) {
		target = slices.DeleteFunc(target, isAlarm)
	}
	return slices.Concat(blockers, p.checkDirectPaths(), p.checkElections(r.VIPs), p.checkFirewall(r), target)
}

// checkInvariants returns the violations of the conditions that must hold before and after a drill. If owner is set,
// that node must own the first VIP.
func (p *Policy) checkInvariants(vips []netip.Addr, owner string) []Blocker {
	blockers := p.WithoutOldExtensionFailures(p, p.requiredCheckBlockers())
	for _, addr := range vips {
		blockers = append(blockers, p.checkOwner(addr, owner)...)
		owner = ""
	}
	return blockers
}

// checkTarget returns the blockers that depend on the target of a drill or roll.
func (p *Policy) checkTarget(r Request) []Blocker {
	if r.Node == "" {
		return nil
	}
	n := p.snapshot.Node(r.Node)
	if n == nil {
		return []Blocker{certainBlocker(BlockerTarget, "control plane node %q not found", r.Node)}
	}
	var blockers []Blocker
	if !n.BootTime.Known() {
		blockers = append(blockers, uncertainBlocker(BlockerUptime, "cannot read the boot time of %s: %s", n.Name, n.BootTime.Why()))
	}
	check := p.checkDisruption
	if r.Action == Reconfigure {
		check = p.checkReconfiguration
	}
	for _, b := range check(r) {
		blockers = append(blockers, b.WithFix(cmp.Or(b.fix, p.runDoctor())))
	}
	return blockers
}

// checkDisruption returns the blockers of any action that stops a node's etcd member.
func (p *Policy) checkDisruption(r Request) []Blocker {
	ofEtcd := p.checkEtcd(r.Action, r.Node)
	current, recent := p.checkSymptoms(r, ofEtcd)
	blockers := slices.Concat(p.checkImage(r.Action, r.Node), ofEtcd, current, p.checkServesAfterBoot(r.Action, r.Node))
	isOnlyNode := len(p.snapshot.Nodes) == 1 && slices.ContainsFunc(blockers, Blocker.IsPermanent)
	if isOnlyNode { // the quorum blocker already reports that nothing can take over
		return blockers
	}

	var moves []Blocker
	for i := range p.diagnosis.VIPs {
		if slices.Contains(p.removedVIPs, p.diagnosis.VIPs[i].Addr) {
			continue
		}
		_, found := p.checkMove(&p.diagnosis.VIPs[i], r.Node)
		moves = append(moves, found...)
	}
	servers := p.classifyAPIServers(r)
	isOnlyConcern := len(blockers)+len(moves) == 0
	lastServer := p.checkLastAPIServer(servers, isOnlyConcern)
	if len(lastServer) > 0 && lastServer[0].Certain {
		blockers = slices.Concat(blockers, lastServer, moves)
	} else {
		blockers = slices.Concat(blockers, moves, lastServer)
	}
	blockers = append(blockers, p.checkSettled(r.Node)...)
	if r.Procedure == Drill {
		return blockers
	}
	return slices.Concat(blockers, recent, checkCrashLoops(servers))
}

// checkFailover returns the reasons why moving the VIPs would not help. A failover is used during outages, so it
// requires only quorum, a known owner and a successor.
func (p *Policy) checkFailover(r Request) []Blocker {
	var blockers []Blocker
	for i := range p.diagnosis.VIPs {
		if v := &p.diagnosis.VIPs[i]; slices.Contains(r.VIPs, v.Addr) {
			blockers = slices.Concat(blockers, p.checkFailoverQuorum(v.Addr), p.checkFailoverOwner(r, v), p.checkFailoverSuccessor(r, v))
		}
	}
	return blockers
}

// findVIP returns the analysis of the VIP with the given address, or nil if the snapshot has no such VIP.
func (p *Policy) findVIP(addr netip.Addr) *analysis.VIP {
	for i := range p.diagnosis.VIPs {
		if p.diagnosis.VIPs[i].Addr == addr {
			return &p.diagnosis.VIPs[i]
		}
	}
	return nil
}
