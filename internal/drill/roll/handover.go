package roll

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Talos keeps a VIP on a node whose kube-apiserver restarts. A turn therefore moves the VIPs away from its target, once, as
// soon as that restart is certain.

// planHandover requests the handover if it is due, and reports whether it did.
func (t *turn) planHandover(fx *effects) bool {
	n := t.latest.Snapshot.Node(t.target)
	if t.hasHandedOver || !t.noReboot || n == nil || !t.expectsAPIServerRestart(n) {
		return false
	}
	for _, addr := range t.vips {
		if _, isOwner := n.Holds(addr); isOwner {
			fx.moveVIPs = append(fx.moveVIPs, addr)
		}
	}
	t.hasHandedOver = len(fx.moveVIPs) > 0
	return t.hasHandedOver
}

// expectsAPIServerRestart reports whether the command has changed the kube-apiserver of a finished node, or else of the target.
func (t *turn) expectsAPIServerRestart(target *cluster.Node) bool {
	if t.phase != checking {
		return t.isUndisrupted(target) && analysis.IsPodOutdated(apiServerOf(target))
	}
	return slices.ContainsFunc(t.restarts, func(finished checks.Restart) bool {
		n := t.latest.Snapshot.Node(finished.Node)
		return n != nil && t.latest.nodes.Clocks.ToLocalTime(n, apiServerOf(n).Status.StartedAt).After(finished.From)
	})
}

func apiServerOf(n *cluster.Node) cluster.StaticPod {
	for _, pod := range n.StaticPods.Value {
		if pod.Name == "kube-apiserver" {
			return pod
		}
	}
	return cluster.StaticPod{}
}

// handOver moves a VIP away from the target. If that fails, the roll continues with a warning.
func (s *step) handOver(ctx context.Context, addr netip.Addr) {
	owner, err := s.Env.MoveVIP(ctx, addr, s.turn.target)
	if err == nil {
		s.show(fmt.Sprintf("Moved %s to %s, because the kube-apiserver on %s restarts", addr, owner, s.turn.target))
		return
	}
	s.show(fmt.Sprintf("warning: without fast failover, %s will be down for about %s while the kube-apiserver on %s restarts. It was not moved: %v",
		addr, componentStartTime, s.turn.target, err))
}
