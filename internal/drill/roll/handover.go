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
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Talos keeps a VIP on a node whose kube-apiserver restarts. A turn therefore moves the VIPs away from its target, once, as
// soon as that restart is certain. A handover lasts until a query shows that the VIP serves.
//
// If the new owner does not serve, the turn undoes the handover. The election is a queue, which the target has rejoined at the
// end, so the VIP passes through the other candidates on its way back. It stays on the first node that serves, and
// no node is tried twice.

const (
	// handoverLimit is how long the new owner may take to serve. It allows for a cloud API that moves the VIP.
	handoverLimit = 20 * time.Second
	// undoLimit is how long each further candidate may take, while the VIP is already down.
	undoLimit = 5 * time.Second
)

// Resignation is a request to make the owner of a VIP resign from its election.
type Resignation struct {
	VIP    netip.Addr
	Target string
	// IsUndo moves the VIP away from any owner but Target, instead of away from Target.
	IsUndo bool
}

// handover moves the VIPs away from the target of a turn. Its methods do no I/O, and never modify the slices of an earlier copy.
type handover struct {
	target   string
	deadline time.Time // of the turn

	hasStarted bool
	transfers  []transfer // those in progress
	caveats    []string
}

// transfer is the progress of one VIP.
type transfer struct {
	Resignation // the latest request
	// retryAt is when the handover gives up on the current owner. It is zero while the request is in progress.
	retryAt      time.Time
	err          error  // the result of the latest request
	owner        string // according to a query after that request, or ""
	failedOwners []string
	undos        int // the successful requests of the undo
}

// progress is what a handover must know about its turn.
type progress struct {
	now            time.Time
	before, latest *state
	hasCommandRun  bool
}

// DescribeHandovers announces the handovers that a planned roll may make.
func (r *Roll) DescribeHandovers(snapshot *cluster.Snapshot) (lines []string) {
	if !r.NoReboot || len(snapshot.Nodes) == 1 {
		return nil
	}
	for _, n := range snapshot.Each() {
		for _, addr := range r.Env.VIPs {
			if _, isOwner := n.Holds(addr); isOwner && slices.Contains(r.Left(), n.Name) {
				lines = append(lines, r.describeHandover(n.Name, addr))
			}
		}
	}
	return lines
}

func (r *Roll) describeHandover(owner string, addr netip.Addr) string {
	premise := "If the kube-apiserver on " + owner + " must restart"
	isFirst := r.Left()[0] == owner && len(r.Restarts) == 0 // no other node shows what the command does
	switch {
	case len(r.Env.Roles) > 0 && !slices.Contains(r.Env.Roles, "os:admin"):
		return fmt.Sprintf("%s, %s can be down for about %s. Moving it first requires the os:admin role.", premise, addr, componentStartTime)
	case isFirst && !r.RunsOnlyTalosctl():
		return fmt.Sprintf("%s, vipctl moves %s away only after the command has exited. If the command waits for the restart, "+
			"the VIP can be down for about %s.", premise, addr, componentStartTime)
	}
	return fmt.Sprintf("%s, vipctl first moves %s away.", premise, addr)
}

func (h *handover) isInProgress() bool { return len(h.transfers) > 0 }

// start moves the VIPs, unless the handover has already started.
func (h *handover) start(now time.Time, vips []netip.Addr, fx *effects) {
	if h.hasStarted {
		return
	}
	for _, addr := range vips {
		if h.deadline.Sub(now) < handoverLimit {
			fx.messages = append(fx.messages, h.describeMiss(addr, "Too little of --node-timeout remains to move it"))
			continue
		}
		move := Resignation{VIP: addr, Target: h.target}
		h.hasStarted, h.transfers = true, append(slices.Clip(h.transfers), transfer{Resignation: move})
		fx.moves = append(fx.moves, move)
	}
}

// recordMove applies the result of a request. Even a failed request may have moved the VIP, so the next query decides.
func (h *handover) recordMove(now time.Time, e moved) {
	h.transfers = slices.Clone(h.transfers)
	for i := range h.transfers {
		v := &h.transfers[i]
		if v.VIP != e.vip {
			continue
		}
		limit := handoverLimit
		if v.IsUndo {
			limit = undoLimit
		}
		if v.IsUndo && e.err == nil {
			v.undos++
		}
		v.err, v.retryAt = e.err, now.Add(min(limit, h.deadline.Sub(now)/3)) // the rest of the time is for the undo
	}
}

// advance applies a successful query to the transfers in progress.
func (h *handover) advance(p progress, fx *effects) {
	var unfinished []transfer
	for _, v := range h.transfers {
		if v.retryAt.IsZero() { // the query may be older than the move
			unfinished = append(unfinished, v)
			continue
		}
		v.owner = p.latest.diagnosis.VIP(v.VIP).SoleOwner()
		if v.isFinished(p) {
			h.report(v, fx)
			continue
		}
		if v.mustUndo(p) {
			v.undo(fx)
		}
		unfinished = append(unfinished, v)
	}
	h.transfers = unfinished
}

// mustUndo reports whether the owner has had its time, and a further move can reach a node that has not been tried.
func (v *transfer) mustUndo(p progress) bool {
	if v.owner == v.Target || p.now.Before(v.retryAt) || v.undos >= p.before.nodeCount()-1 {
		return false
	}
	if len(p.latest.unobservedNodes(p.before, nil)) > 0 { // the VIP may be serving
		return false
	}
	i := slices.Index(v.failedOwners, v.owner)
	hasRequestFailed := i == len(v.failedOwners)-1 && v.err != nil
	return i < 0 || hasRequestFailed
}

// undo moves the VIP to the next candidate.
func (v *transfer) undo(fx *effects) {
	owner := cmp.Or(v.owner, "the elected node")
	v.IsUndo, v.retryAt, v.owner = true, time.Time{}, ""
	v.failedOwners = text.AppendUnique(slices.Clip(v.failedOwners), owner)
	fx.moves = append(fx.moves, v.Resignation)
	fx.messages = append(fx.messages, fmt.Sprintf("%s does not respond on %s. Undoing the move", v.VIP, owner))
}

// isFinished reports whether the VIP is on its final owner, and no further move can improve it.
func (v *transfer) isFinished(p progress) bool {
	if v.owner != v.Target {
		return p.servesAsBefore(v.VIP)
	}
	if mayStillMove := !v.IsUndo && v.err == nil && p.now.Before(v.retryAt); mayStillMove {
		return false
	}
	// After the command, the kube-apiserver may be down, and evaluate verifies the VIP.
	return p.hasCommandRun || p.servesAsBefore(v.VIP)
}

// servesAsBefore reports whether a VIP has one owner, and responds at least as well as before the turn.
func (p progress) servesAsBefore(addr netip.Addr) bool {
	before, now := p.before.diagnosis.VIP(addr), p.latest.diagnosis.VIP(addr)
	owner := now.SoleOwner()
	if owner == "" || cmp.Or(now.RespondingNode(), owner) != owner {
		return false
	}
	if before.API.State() == analysis.APIServing {
		return now.API.State() == analysis.APIServing
	}
	return now.API.IsMeasurable || !before.API.IsMeasurable
}

// report describes a finished transfer.
func (h *handover) report(v transfer, fx *effects) {
	if v.IsUndo {
		caveat := fmt.Sprintf("%s did not respond on %s, so a failover can fail too. Check for port security and dropped gratuitous ARP.",
			v.VIP, text.List(v.failedOwners))
		h.caveats = append(slices.Clip(h.caveats), caveat)
		fx.messages = append(fx.messages, "warning: "+caveat)
	}
	switch {
	case v.owner != h.target:
		fx.messages = append(fx.messages, fmt.Sprintf("Moved %s to %s", v.VIP, v.owner))
	case v.IsUndo:
		fx.messages = append(fx.messages, h.describeMiss(v.VIP, "It was moved back"))
	default:
		cause := cmp.Or(v.err, errors.New("no other node acquired it"))
		fx.messages = append(fx.messages, h.describeMiss(v.VIP, "It was not moved: "+cause.Error()))
	}
}

func (h *handover) describeMiss(addr netip.Addr, reason string) string {
	return fmt.Sprintf("warning: without fast failover, %s will be down for about %s while the kube-apiserver on %s restarts. %s",
		addr, componentStartTime, h.target, reason)
}

// requireFinished waits for the transfers in progress.
func (h *handover) requireFinished() *condition {
	if !h.isInProgress() {
		return nil
	}
	message := fmt.Sprintf("Moving %s away from %s before its kube-apiserver restarts", h.transfers[0].VIP, h.target)
	return &condition{
		kind: vipMoving, subject: h.transfers[0].VIP.String(), message: message,
		limit: repairLimit, err: h.transfers[0].describeOutage(), isOutage: true,
	}
}

// abandon returns the error of a turn that the user has ended, with the state of any unfinished transfer.
func (h *handover) abandon() error {
	if !h.isInProgress() {
		return errAbandoned
	}
	return fmt.Errorf("%w: %w", errAbandoned, h.transfers[0].describeOutage())
}

// isOwnerUnknown reports whether a VIP may have moved since the latest query.
func (h *handover) isOwnerUnknown() bool {
	return slices.ContainsFunc(h.transfers, func(v transfer) bool { return v.owner == "" })
}

// describeOutage returns the state of an unfinished transfer, with its repair.
func (v *transfer) describeOutage() error {
	if v.owner == v.Target && v.IsUndo {
		return withDoctorHint(fmt.Errorf("%s is back on %s, but does not respond", v.VIP, v.Target))
	}
	err := fmt.Errorf("%s may be down after its move away from %s", v.VIP, v.Target)
	if v.owner != "" && v.owner != v.Target {
		err = fmt.Errorf("%s was moved from %s to %s, and does not respond there", v.VIP, v.Target, v.owner)
	}
	if v.err != nil {
		err = fmt.Errorf("%w: %w", err, v.err)
	}
	return usererr.WithCommandHint(err, "while the VIP is down and not back on "+v.Target+", move it to the next node with",
		"vipctl failover --vip "+v.VIP.String())
}

func (t *turn) progress() progress {
	return progress{now: t.now, before: t.before, latest: t.latest, hasCommandRun: t.phase != checking}
}

// findEndangeredVIPs returns the VIPs of the target if the restart of its kube-apiserver is certain.
func (t *turn) findEndangeredVIPs() (vips []netip.Addr) {
	n := t.latest.Snapshot.Node(t.target)
	if !t.noReboot || n == nil || !t.expectsAPIServerRestart(n) {
		return nil
	}
	for _, addr := range t.vips {
		if _, isOwner := n.Holds(addr); isOwner && !slices.Contains(t.latest.removedVIPs, addr) {
			vips = append(vips, addr)
		}
	}
	return vips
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
