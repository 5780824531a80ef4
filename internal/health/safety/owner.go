package safety

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/health/rules/vips"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// checkOwner requires that the VIP has one undisputed owner, which must be want if that is set.
func (p *Policy) checkOwner(addr netip.Addr, want string) []Blocker {
	switch v := p.findVIP(addr); {
	case v == nil:
		return []Blocker{certainBlocker(BlockerOwner, "VIP %s was not found", addr)}
	case v.Ownership != vip.Owned:
		isCertain := v.Ownership == vip.SplitBrain || v.Ownership == vip.Unowned
		b := Blocker{ID: BlockerOwner, Reason: fmt.Sprintf("%s: %s", addr, v.Reason), Certain: isCertain}
		return []Blocker{b.WithFix(p.runDoctor())}
	case len(v.Silent) > 0:
		b := uncertainBlocker(BlockerOwner, "%s owns %s, but %s could not be queried and may also have the address", v.SoleOwner(), addr, text.List(v.Silent))
		return []Blocker{b.WithFix(p.runDoctor())}
	case want != "" && v.SoleOwner() != want:
		return []Blocker{certainBlocker(BlockerOwner, "%s has moved from %s to %s", addr, want, v.SoleOwner()).WithFix("run the command again")}
	}
	return nil
}

// checkHandover blocks an action on an owner that cannot resign from the election.
func (p *Policy) checkHandover(v *analysis.VIP, node string) []Blocker {
	resigns, why := vips.CanResign(p.diagnosis, node)
	if resigns == diagnosis.Unknown {
		return []Blocker{uncertainBlocker(BlockerOwner, "%s may be unable to release the VIP: %s", node, why)}
	}
	n := p.snapshot.Node(node)
	isUnreachable := n != nil && analysis.IsUnreachable(n) // waiting for a handover would not help
	if resigns == diagnosis.Pass || isUnreachable {
		return nil
	}
	within := text.Seconds(vips.MaxDowntime(p.diagnosis, v, node).Truncate(time.Second))
	return []Blocker{certainBlocker(BlockerOwner, "%s cannot release %s: %s. Wait up to %s for another node to acquire the VIP", node, v.Addr, why, within)}
}

// checkMoveWithMultipleOwners is checkMove for a node that shares a VIP with other nodes. The node that was not elected must go down
// first: if Talos elects that node next, it does not announce an address that it already has.
func (p *Policy) checkMoveWithMultipleOwners(v *analysis.VIP, node string) (*ExpectedFailover, []Blocker) {
	others := text.Without(v.Owners, node)
	moved := &ExpectedFailover{VIP: v.Addr, To: others}
	wrong := vips.WrongOwners(p.diagnosis, v)
	if len(wrong) == len(v.Owners) {
		return moved, []Blocker{uncertainBlocker(BlockerOwner,
			"%s also %s %s. Find the elected node with %s, and reboot the node that was not elected",
			text.List(others), text.SingularOrPlural(others, "has", "have"), v.Addr, remedy.For(p.snapshot).Command("vipctl owner --election"))}
	}
	if !slices.Contains(wrong, node) {
		return moved, []Blocker{
			uncertainBlocker(BlockerOwner, "%[2]s is also assigned to %[1]s by mistake. Remove the address from %[1]s first", text.List(wrong), v.Addr),
		}
	}
	timing := p.nodes.TimingOf(v.Addr)
	timing.Untold = true // the remaining owner announces nothing
	moved.Seconds = new(timing.Handover().Upper.Seconds())
	return moved, nil
}

// checkFailoverOwner blocks a failover if the node that must release the VIP is unknown.
func (p *Policy) checkFailoverOwner(r Request, v *analysis.VIP) []Blocker {
	isNode := slices.ContainsFunc(p.snapshot.Each(), func(n *cluster.Node) bool { return hasNameOrHostname(n, r.Node) })
	if r.Node != "" && (r.ByLease || isNode) {
		return nil
	}
	return []Blocker{uncertainBlocker(BlockerOwner, "%s: %s", v.Addr, v.Reason).WithFix(p.runDoctor())}
}

// hasNameOrHostname reports whether name is the node's name or its hostname, which identifies the node in the election.
func hasNameOrHostname(n *cluster.Node, name string) bool {
	return name != "" && (n.Name == name || n.Hostname.Value == name)
}
