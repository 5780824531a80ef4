package safety

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/rules/vips"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// ExpectedFailover is the expected failover of a VIP whose owner goes down.
type ExpectedFailover struct {
	VIP netip.Addr
	// To are the nodes that can acquire the VIP.
	To []string
	// Seconds is the longest expected downtime. It is nil if no node acquires the VIP, or if a cloud API moves the VIP.
	Seconds *float64
}

// ExpectedFailovers returns the expected failover of each VIP that the node owns.
func (p *Policy) ExpectedFailovers(node string) []ExpectedFailover {
	var moves []ExpectedFailover
	applicable := p.ForTarget(node)
	for i := range applicable.diagnosis.VIPs {
		if move, _ := applicable.checkMove(&applicable.diagnosis.VIPs[i], node); move != nil {
			moves = append(moves, *move)
		}
	}
	return moves
}

// checkMove returns the reasons why a VIP could not move away from the node. If the node owns the VIP, checkMove also
// returns the expected move.
func (p *Policy) checkMove(v *analysis.VIP, node string) (*ExpectedFailover, []Blocker) {
	if len(v.Owners) > 1 && slices.Contains(v.Owners, node) {
		return p.checkMoveWithMultipleOwners(v, node)
	}
	isOwner := v.SoleOwner() == node || (len(v.Owners) == 0 && v.LastOwner == node)
	mayOwn := len(v.Owners) == 0 && slices.Contains(v.Silent, node)
	if isOwner {
		return p.checkMoveFromOwner(v, node)
	}
	if !mayOwn {
		return nil, nil
	}
	next := vips.PredictSuccession(p.diagnosis, v, node)
	if served, why := next.Verdict(); served != diagnosis.Pass {
		b := uncertainBlocker(BlockerSuccessor, "%s may own %s, and a failover may not succeed: %s", node, v.Addr, why)
		return nil, []Blocker{b.causedBy(notServing(next)...)}
	}
	return nil, nil
}

// checkMoveFromOwner is checkMove for the only owner of a VIP.
func (p *Policy) checkMoveFromOwner(v *analysis.VIP, node string) (*ExpectedFailover, []Blocker) {
	next := vips.PredictSuccession(p.diagnosis, v, node)
	served, why := next.Verdict()
	moved := &ExpectedFailover{VIP: v.Addr, To: next.SuccessorNames()}
	if p.nodes.IsExternallyManaged(v) {
		return moved, []Blocker{uncertainBlocker(BlockerSuccessor, "the next owner of %s is unknown because Talos does not manage this VIP", v.Addr)}
	}
	isAPIDown, mayAPIBeDown := p.isAPIDown()
	if served == diagnosis.Fail && isAPIDown { // the move cannot make the outage worse
		return moved, nil
	}

	var blockers []Blocker
	if served != diagnosis.Pass {
		b := Blocker{ID: BlockerSuccessor, Reason: why, Certain: served == diagnosis.Fail}.causedBy(notServing(next)...)
		if len(b.Nodes()) > 1 { // an override covers all of these nodes, so the user must see them
			b.Reason += fmt.Sprintf(". Affected nodes: %s", text.List(b.Nodes()))
		}
		blockers = append(blockers, b)
	}
	blockers = append(blockers, p.checkHandover(v, node)...)
	if served == diagnosis.Fail && mayAPIBeDown {
		for i := range blockers {
			blockers[i].Certain = false
		}
	}
	if len(blockers) == 0 && !analysis.IsInCloud(p.snapshot.Node(node)) {
		moved.Seconds = new(vips.MaxDowntime(p.diagnosis, v, node).Seconds())
	}
	return moved, blockers
}

// notServing returns the possible successors that are not known to serve clients.
func notServing(move vips.Succession) []string {
	var nodes []string
	for _, successor := range move.To {
		if successor.Serves != diagnosis.Pass {
			nodes = append(nodes, successor.Node)
		}
	}
	return nodes
}

// isAPIDown reports whether every kube-apiserver refuses connections, and whether none is known to respond.
func (p *Policy) isAPIDown() (certainly, possibly bool) {
	refuses := func(n *cluster.Node) bool { return analysis.KubeAPILayerReached(n.APIServer) == analysis.HostReached }
	responds := func(n *cluster.Node) bool {
		return analysis.KubeAPILayerReached(n.APIServer) >= analysis.CertificateReceived || p.nodes.APIServers.IsServing(n)
	}
	return p.nodes.Count(refuses) == len(p.snapshot.Nodes), !p.nodes.Any(responds)
}

// checkFailoverSuccessor blocks a failover unless every node that could be elected was seen serving. If the VIP is
// already down, the move cannot make the outage worse, and one node whose kube-apiserver responds is enough: after a
// crash, no kube-apiserver is ready until etcd has a new leader.
func (p *Policy) checkFailoverSuccessor(r Request, v *analysis.VIP) []Blocker {
	if r.ByLease && r.Successor == "" {
		return []Blocker{certainBlocker(BlockerSuccessor, "no other node is in the election for %s", v.Addr).WithFix(p.runDoctor())}
	}
	var blockers []Blocker
	anyResponds := false
	for _, successor := range vips.PredictSuccession(p.diagnosis, v).To {
		n := p.snapshot.Node(successor.Node)
		isNext := r.Successor == "" || hasNameOrHostname(n, r.Successor)
		if !isNext || hasNameOrHostname(n, r.Node) {
			continue
		}
		if p.nodes.APIServers.State(n) == analysis.ServerEtcdFailing {
			successor.Serves, successor.Why = diagnosis.Unknown, "whose etcd member is failing"
		}
		if successor.Serves != diagnosis.Pass {
			reason := fmt.Sprintf("%s may move to %s, %s", v.Addr, n.Name, successor.Why)
			blockers = append(blockers, Blocker{ID: BlockerSuccessor, Reason: reason, Certain: successor.Serves == diagnosis.Fail}.WithFix(p.runDoctor()))
		}
		anyResponds = anyResponds || successor.Serves == diagnosis.Pass || (n.Reachable.Known() && n.APIServer.Value.Answered)
	}
	switch {
	case anyResponds && v.API.State() == analysis.APIFailing && !p.mayBeDownOnlyFromHere(v):
		return nil
	case anyResponds || len(blockers) > 0:
		return blockers
	case r.Successor != "":
		return []Blocker{certainBlocker(BlockerSuccessor, "the next candidate, %s, is not serving the Kubernetes API", r.Successor).WithFix(p.runDoctor())}
	default:
		return []Blocker{certainBlocker(BlockerSuccessor, "no other node is serving the Kubernetes API").WithFix(p.runDoctor())}
	}
}

// mayBeDownOnlyFromHere reports whether a VIP does not respond to this machine, although its owner appears to work. The
// port may be filtered only for this machine.
func (p *Policy) mayBeDownOnlyFromHere(v *analysis.VIP) bool {
	isPathFailure := v.API.Cause == analysis.APINoResponse || v.API.Cause == analysis.APILosesRequests
	owner := p.snapshot.Node(v.SoleOwner())
	return isPathFailure && owner != nil && !analysis.IsUnreachable(owner) && !p.nodes.APIServers.HasFailed(owner)
}
