package checks

import (
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// checkMove returns the reasons why a VIP could not move away from the node. If the node owns the VIP, checkMove also
// returns the expected move.
func (a *Assessment) checkMove(v *analysis.VIP, node string) (*MovedVIP, []Blocker) {
	if len(v.Owners) > 1 && slices.Contains(v.Owners, node) {
		return a.checkSharedVIP(v, node)
	}
	next := a.diagnosis.MoveOf(v, node)
	served, why := next.Verdict()
	isOwner := v.Holder() == node || (len(v.Owners) == 0 && v.Last == node)
	if !isOwner {
		mayOwn := len(v.Owners) == 0 && slices.Contains(v.Silent, node)
		if mayOwn && served != rules.Pass {
			return nil, []Blocker{uncertain(BlockerSuccessor, "%s may own %s, and %s", node, v.Addr, why)}
		}
		return nil, nil
	}

	moved := &MovedVIP{VIP: v.Addr.String(), To: next.Names()}
	if a.diagnosis.Nodes.IsByOthers(v) {
		return moved, []Blocker{uncertain(BlockerSuccessor, "%s is not managed by Talos, so its next owner is unknown", v.Addr)}
	}
	isAPIDown, mayAPIBeDown := a.isAPIDown()
	if served == rules.Fail && isAPIDown { // the move cannot make the outage worse
		return moved, nil
	}

	var blockers []Blocker
	if served != rules.Pass {
		blockers = append(blockers, Blocker{ID: BlockerSuccessor, Reason: why, Certain: served == rules.Fail})
	}
	blockers = append(blockers, a.checkHandover(v, node)...)
	if served == rules.Fail && mayAPIBeDown {
		for i := range blockers {
			blockers[i].Certain = false
		}
	}
	if len(blockers) == 0 && !analysis.IsInCloud(a.Snapshot.Node(node)) {
		moved.Seconds = new(a.diagnosis.OutageOf(v, node).Seconds())
	}
	return moved, blockers
}

// isAPIDown reports whether every kube-apiserver refuses connections, and whether none is known to respond.
func (a *Assessment) isAPIDown() (certainly, possibly bool) {
	refuses := func(n *cluster.Node) bool { return analysis.KubeAPI(n.APIServer) == analysis.Host }
	responds := func(n *cluster.Node) bool {
		return analysis.KubeAPI(n.APIServer) >= analysis.Packet || a.diagnosis.ServerOf(n).Serves == rules.Pass
	}
	return a.diagnosis.Nodes.Count(refuses) == len(a.Snapshot.Nodes), a.diagnosis.Nodes.Count(responds) == 0
}

// checkHandover blocks an action on an owner that cannot resign from the election.
func (a *Assessment) checkHandover(v *analysis.VIP, node string) []Blocker {
	resigns, why := a.diagnosis.CanResign(node)
	if resigns == rules.Unknown {
		return []Blocker{uncertain(BlockerOwner, "%s", why)}
	}
	n := a.Snapshot.Node(node)
	isUnreachable := n != nil && analysis.Silent(n) // waiting for a handover would not help
	if resigns == rules.Pass || isUnreachable {
		return nil
	}
	within := text.Seconds(a.diagnosis.OutageOf(v, node).Truncate(time.Second))
	return []Blocker{certain(BlockerOwner, "%s, so the node cannot release %s; wait up to %s for another node to acquire the VIP", why, v.Addr, within)}
}

// checkSharedVIP is checkMove for a node that shares a VIP with other nodes. The node that was not elected must go down
// first: if Talos elects that node next, it does not announce an address that it already has.
func (a *Assessment) checkSharedVIP(v *analysis.VIP, node string) (*MovedVIP, []Blocker) {
	others := slices.DeleteFunc(slices.Clone(v.Owners), func(other string) bool { return other == node })
	moved := &MovedVIP{VIP: v.Addr.String(), To: others}
	wrong := a.diagnosis.WrongOwners(v)
	if len(wrong) == len(v.Owners) {
		return moved, []Blocker{uncertain(BlockerOwner, "%s also %s %s; find the elected node with vipctl owner --election, then reboot the other node",
			text.List(others), text.Verb(others, "has", "have"), v.Addr)}
	}
	if !slices.Contains(wrong, node) {
		return moved, []Blocker{uncertain(BlockerOwner, "%[2]s is also assigned to %[1]s by mistake; remove the address from %[1]s first", text.List(wrong), v.Addr)}
	}
	timing := a.TimingOf(v.Addr)
	timing.Untold = true // the remaining owner announces nothing
	moved.Seconds = new(timing.Handover().Upper.Seconds())
	return moved, nil
}
