package roll

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Talos keeps a VIP on a node whose kube-apiserver restarts. A turn therefore moves the VIPs away from its target, once, as
// soon as that restart is certain. A handover lasts until a query shows that the VIP serves.
//
// If the new owner does not serve, the turn undoes the handover. The election is a queue, which the target has rejoined at the
// end, so the VIP passes through the other candidates on its way back. It stays on the first node that serves.

const (
	// handoverLimit is how long the new owner may take to serve. It allows for a cloud API that moves the VIP.
	handoverLimit = 20 * time.Second
	// undoLimit is how long each further candidate may take, while the VIP is already down.
	undoLimit = 5 * time.Second
)

// Move is a request to make the owner of a VIP resign from its election.
type Move struct {
	VIP    netip.Addr
	Target string
	// IsUndo moves the VIP away from any owner but Target, instead of away from Target.
	IsUndo bool
}

// handover is the progress of one VIP.
type handover struct {
	Move // the latest request
	// retryAt is when the turn gives up on the current owner. It is zero while the request is in progress.
	retryAt      time.Time
	err          error // the result of the latest request
	failedOwners []string
}

// DescribeHandovers announces the handovers that a planned roll may make.
func (r *Roll) DescribeHandovers(snapshot *cluster.Snapshot) (lines []string) {
	if !r.NoReboot || len(snapshot.Nodes) == 1 {
		return nil
	}
	for _, n := range snapshot.Each() {
		for _, addr := range r.Env.VIPs {
			if _, isOwner := n.Holds(addr); isOwner && slices.Contains(r.Left, n.Name) {
				lines = append(lines, fmt.Sprintf("If the kube-apiserver on %s must restart, vipctl first moves %s away.", n.Name, addr))
			}
		}
	}
	return lines
}

// startHandovers starts the handovers if they are due.
func (t *turn) startHandovers(fx *effects) {
	n := t.latest.Snapshot.Node(t.target)
	if t.hasHandedOver || !t.noReboot || n == nil || !t.expectsAPIServerRestart(n) {
		return
	}
	for _, addr := range t.vips {
		if _, isOwner := n.Holds(addr); !isOwner || slices.Contains(t.latest.removedVIPs, addr) {
			continue
		}
		if t.deadline.Sub(t.now) < handoverLimit {
			fx.messages = append(fx.messages, t.describeMissedHandover(addr, "Too little of --node-timeout remains to move it"))
			continue
		}
		move := Move{VIP: addr, Target: t.target}
		t.hasHandedOver, t.handovers = true, append(slices.Clip(t.handovers), handover{Move: move})
		fx.moves = append(fx.moves, move)
	}
}

// recordMove applies the result of a request. Even a failed request may have moved the VIP, so the next query decides.
func (t *turn) recordMove(e moved) {
	t.handovers = slices.Clone(t.handovers)
	for i := range t.handovers {
		h := &t.handovers[i]
		if h.VIP != e.vip {
			continue
		}
		limit := handoverLimit
		if h.IsUndo {
			limit = undoLimit
		}
		h.err, h.retryAt = e.err, t.now.Add(min(limit, t.deadline.Sub(t.now)/3)) // the rest of the time is for the undo
	}
}

// advanceHandovers applies a successful query to the handovers in progress.
func (t *turn) advanceHandovers(fx *effects) {
	var unfinished []handover
	for _, h := range t.handovers {
		owner := t.latest.diagnosis.VIP(h.VIP).SoleOwner()
		switch {
		case h.retryAt.IsZero():
		case t.isHandoverFinished(h, owner):
			t.reportHandover(h, owner, fx)
			continue
		case owner != t.target && !t.now.Before(h.retryAt):
			owner = cmp.Or(owner, "the elected node")
			h.IsUndo, h.retryAt, h.failedOwners = true, time.Time{}, text.AppendUnique(slices.Clip(h.failedOwners), owner)
			fx.moves = append(fx.moves, h.Move)
			fx.messages = append(fx.messages, fmt.Sprintf("%s does not respond on %s. Undoing the move", h.VIP, owner))
		}
		unfinished = append(unfinished, h)
	}
	t.handovers = unfinished
}

// isHandoverFinished reports whether the VIP is on its final owner, and no further move can improve it.
func (t *turn) isHandoverFinished(h handover, owner string) bool {
	if owner != t.target {
		return t.servesAsBefore(h.VIP)
	}
	if mayStillMove := !h.IsUndo && h.err == nil && t.now.Before(h.retryAt); mayStillMove {
		return false
	}
	hasCommandRun := t.phase != checking // the kube-apiserver may be down by now, and evaluate verifies the VIP
	return hasCommandRun || t.servesAsBefore(h.VIP)
}

// servesAsBefore reports whether a VIP has one owner, and responds at least as well as before the turn.
func (t *turn) servesAsBefore(addr netip.Addr) bool {
	before, now := t.before.diagnosis.VIP(addr), t.latest.diagnosis.VIP(addr)
	owner := now.SoleOwner()
	if owner == "" || cmp.Or(now.RespondingNode(), owner) != owner {
		return false
	}
	if before.API.State() == analysis.APIServing {
		return now.API.State() == analysis.APIServing
	}
	return now.API.IsMeasurable || !before.API.IsMeasurable
}

func (t *turn) reportHandover(h handover, owner string, fx *effects) {
	if h.IsUndo {
		caveat := fmt.Sprintf("%s did not respond on %s, so a failover can fail too. Check for port security and dropped gratuitous ARP.",
			h.VIP, text.List(h.failedOwners))
		t.handoverCaveats = append(slices.Clip(t.handoverCaveats), caveat)
		fx.messages = append(fx.messages, "warning: "+caveat)
	}
	switch {
	case owner != t.target:
		fx.messages = append(fx.messages, fmt.Sprintf("Moved %s to %s", h.VIP, owner))
	case h.IsUndo:
		fx.messages = append(fx.messages, t.describeMissedHandover(h.VIP, "It was moved back"))
	default:
		cause := cmp.Or(h.err, errors.New("no other node acquired it"))
		fx.messages = append(fx.messages, t.describeMissedHandover(h.VIP, "It was not moved: "+cause.Error()))
	}
}

func (t *turn) describeMissedHandover(addr netip.Addr, reason string) string {
	return fmt.Sprintf("warning: without fast failover, %s will be down for about %s while the kube-apiserver on %s restarts. %s",
		addr, componentStartTime, t.target, reason)
}

// requireNoHandover waits for the handovers in progress.
func (t *turn) requireNoHandover() *condition {
	if len(t.handovers) == 0 {
		return nil
	}
	h := t.handovers[0]
	err := fmt.Errorf("%s has not recovered since vipctl moved it away from %s", h.VIP, t.target)
	if h.err != nil {
		err = fmt.Errorf("%w: %w", err, h.err)
	}
	stage := fmt.Sprintf("Moving %s away from %s before its kube-apiserver restarts", h.VIP, t.target)
	return &condition{stage: stage, limit: repairLimit, err: withDoctorHint(err), isOutage: true}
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
