// Package vipmove moves a VIP to the next node in the election and measures the downtime.
package vipmove

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/drill/drillenv"
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/internal/util/detach"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/timeout"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/etcd"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/probe"
	"github.com/vipctl/vipctl/pkg/talos"
)

// PlannedMove is a move of one VIP that Plan has prepared.
type PlannedMove struct {
	*observer.Observer
	VIP      netip.AddrPort
	From, To string            // the current and next owner; To is "" if unknown
	AlsoOn   []string          // other nodes that have the VIP assigned without having won the election
	snapshot *cluster.Snapshot // the cluster when the move was planned
	owner    *cluster.Node
	others   []cluster.Node // the reachable nodes other than the owner
	// leases are the owner's etcd leases, one per interface with the VIP. The list is empty without the
	// os:admin role.
	leases []string
	// etcdConn is the connection that revoked the leases. It is nil until they are revoked.
	etcdConn *etcd.Conn
}

// Options connects a move to the user.
type Options struct {
	// Logf reports a change of method, and warnings.
	Logf func(format string, args ...any)
	// Abandon is closed if the user does not want to wait for a request that changes a node.
	Abandon <-chan struct{}
}

// Result describes a finished move.
type Result struct {
	VIP      string
	From, To string
	// LowerSeconds and UpperSeconds bound the downtime. They are nil if the VIP was already unreachable.
	LowerSeconds, UpperSeconds *float64
	// NotObservable is why this machine has no path to the VIP, or "". The bounds are then nil.
	NotObservable string
}

// Plan plans a move for each VIP selected by --vip. Without the flag, it plans a move for every VIP and
// requires all VIPs to have the same owner.
func Plan(o *observer.Observer, assessment *checks.Assessment) ([]*PlannedMove, error) {
	var moves []*PlannedMove
	for _, v := range assessment.VIPs {
		if len(o.NamedVIPs) > 0 && !slices.Contains(o.NamedVIPs, v.Addr) {
			continue
		}
		m, err := planMove(o, assessment, v)
		if err != nil {
			return nil, err
		}
		if len(moves) > 0 && len(o.NamedVIPs) == 0 && m.From != moves[0].From {
			return nil, usererr.WithHint(usererr.Usagef("the VIPs have different owners: %s and %s", moves[0].From, m.From),
				"select the VIP to move, for example --vip %s", v.Addr)
		}
		moves = append(moves, m)
	}
	return moves, nil
}

// planMove determines the current and next owner of a VIP. It returns an error if the preflight checks block
// the move.
func planMove(o *observer.Observer, assessment *checks.Assessment, v checks.VIP) (*PlannedMove, error) {
	m := &PlannedMove{Observer: o, VIP: netip.AddrPortFrom(v.Addr, cluster.APIServerPort(assessment.Snapshot.Nodes, v.Addr)), From: v.Owner}
	m.snapshot = assessment.Snapshot
	queue := liveCandidates(assessment.Snapshot.VIP(v.Addr).Elections, assessment.Snapshot.TakenAt)
	for _, c := range queue {
		switch {
		case c.Hostname == queue[0].Hostname:
			m.From, m.leases = c.Hostname, append(m.leases, c.Lease)
		case m.To == "":
			m.To = c.Hostname
		}
	}
	for i, n := range assessment.Snapshot.Nodes {
		switch {
		case n.Name == m.From || n.Hostname.Value == m.From:
			m.owner = &assessment.Snapshot.Nodes[i]
		case n.Reachable.Known():
			m.others = append(m.others, n)
		}
	}
	m.AlsoOn = slices.DeleteFunc(slices.Clone(v.Owners), func(name string) bool {
		return name == m.From || (m.owner != nil && name == m.owner.Name)
	})
	return m, m.preflight(assessment)
}

// RecheckAndExecute plans the move again, because the cluster may have changed during the prompt or an earlier move. It
// executes the move only if the plan is still safe and names the same nodes. An earlier move may have moved this VIP too,
// because a kubelet restart releases all VIPs.
func (m *PlannedMove) RecheckAndExecute(ctx context.Context, opts Options, followsMove bool) (Result, error) {
	assessment, err := m.Collect(ctx)
	if err != nil {
		return Result{}, err
	}
	v, err := drillenv.FindVIP(assessment, m.VIP.Addr())
	if err != nil {
		return Result{}, err
	}
	now, err := planMove(m.Observer, assessment, v)
	if followsMove && now.From != "" && now.From != m.From {
		return m.measure(ctx, func() error { return nil })
	}
	if err != nil {
		return Result{}, err
	}
	if now.From != m.From || now.To != m.To || !slices.Equal(now.AlsoOn, m.AlsoOn) {
		return Result{}, usererr.WithHint(usererr.Refusef("the owner or next candidate of %s changed after the move was planned", m.VIP.Addr()),
			"run the command again")
	}
	return now.Execute(ctx, opts)
}

// preflight refuses the move if the safety policy reports a blocker.
func (m *PlannedMove) preflight(assessment *checks.Assessment) error {
	blockers := assessment.Blockers(checks.Request{
		Action:    checks.Failover,
		Node:      m.From,
		VIPs:      []netip.Addr{m.VIP.Addr()},
		ByLease:   len(m.leases) > 0,
		Successor: m.To,
	})
	isOwnerUnknown := len(blockers) == 1 && blockers[0].ID == checks.BlockerOwner
	if isOwnerUnknown && !observer.HasRole(m.Talosconfig, "os:admin") {
		return usererr.WithHint(drillenv.ErrorForBlockers(blockers),
			"use a talosconfig with the os:admin role, so that vipctl can read the VIP owner from the etcd election")
	}
	return drillenv.ErrorForBlockers(blockers)
}

// liveCandidates returns the candidates in the most recent view of the election, excluding stale keys left by
// a crash. The result is empty if no node reported the election.
func liveCandidates(views []cluster.ElectionView, at time.Time) []cluster.Candidate {
	var newest cluster.Election
	for _, v := range views {
		if v.Election.Value.Revision > newest.Revision {
			newest = v.Election.Value
		}
	}
	queue := slices.Clone(newest.Candidates)
	for old := analysis.FindLeftoverKey(queue, at); old != nil; old = analysis.FindLeftoverKey(queue, at) {
		queue = slices.DeleteFunc(queue, func(c cluster.Candidate) bool { return c.Lease == old.Lease })
	}
	return queue
}

const (
	// moveTimeout is how long to wait for the VIP to become reachable on the next node.
	moveTimeout = 30 * time.Second
	// moveSettleTime is how long the VIP must then stay reachable.
	moveSettleTime = 2 * time.Second
)

// Execute moves the VIP. Once it has begun to change a node, it finishes the move and returns its result even if ctx is canceled.
func (m *PlannedMove) Execute(ctx context.Context, opts Options) (Result, error) {
	moving, cancel := detach.Until(ctx, opts.Abandon)
	defer cancel()
	defer context.AfterFunc(ctx, func() { opts.Logf("Interrupted. Waiting for %s to finish (press Ctrl-C again to exit now)", m.From) })()
	hasBegun := false
	done, err := m.measure(moving, func() error {
		if hasBegun = ctx.Err() == nil; !hasBegun {
			return ctx.Err()
		}
		return m.forceRelease(moving, opts.Logf)
	})
	switch {
	case err == nil || ctx.Err() == nil:
	case !hasBegun:
		opts.Logf("%s was not moved.", m.VIP.Addr())
	case moving.Err() != nil:
		renderer := remedy.For(m.snapshot)
		opts.Logf(`%s may have moved. Run "%s" to start any stopped kubelet, and then "%s".`,
			m.VIP.Addr(), renderer.Command("vipctl recover"), renderer.Command("vipctl owner"))
	default: // the caller reports only the interrupt
		opts.Logf("The move of %s failed: %v", m.VIP.Addr(), err)
	}
	return done, err
}

// measure calls release, waits until the VIP is reachable on another node, and measures the downtime. If this
// machine has no path to the VIP, measure waits only for the new owner.
func (m *PlannedMove) measure(ctx context.Context, release func() error) (done Result, err error) {
	pacer := m.AdaptPacer(ctx, probe.Pacer{Interval: 10 * time.Millisecond, Timeout: timeout.Connect}, m.snapshot, m.VIP.Addr())
	probing, stopProbing := context.WithCancel(ctx)
	defer stopProbing()
	clock, samples := probe.NewClock(), &probe.Recorder{}
	clock.CountsSleep = true
	go probe.Run(probing, clock, pacer, m.PortProber(m.VIP), samples.Add)
	if err := pause.For(ctx, pacer.Timeout); err != nil { // the first probes must complete before the move
		return done, err
	}
	began := clock.Now()
	if err := release(); err != nil {
		return done, err
	}
	waiting, cancel := context.WithTimeout(ctx, moveTimeout)
	defer cancel()
	if m.etcdConn != nil {
		defer func() { _ = m.etcdConn.Close() }()
	}
	done = Result{VIP: m.VIP.Addr().String(), From: m.From}
	if api := analysis.APIAt(m.snapshot, m.VIP.Addr()); api.LacksPath() {
		done.NotObservable = api.Reason
	}
	isReachable := func() bool { return outage.Lasting(samples.Samples(0), began, moveSettleTime, clock.Now()) }
	for done.To == "" || (done.NotObservable == "" && !isReachable()) {
		switch err := pause.For(waiting, 100*time.Millisecond); {
		case ctx.Err() != nil:
			return done, ctx.Err()
		case err != nil:
			return done, usererr.WithCommandHint(fmt.Errorf("%s was released by %s but did not become reachable on another node within %s",
				m.VIP.Addr(), m.From, text.Seconds(moveTimeout)), "to find the cause, run", "vipctl doctor")
		}
		if done.To == "" {
			done.To = m.nextOwner(waiting)
		}
	}
	config := outage.Config{Fault: began, Settle: moveSettleTime / 2, Interval: pacer.Interval, Timeout: pacer.Timeout}
	least, most := outage.Measure(samples.Samples(0), config).Longest()
	if most != outage.Unbounded && done.NotObservable == "" { // an unbounded outage means that the VIP was already down
		done.LowerSeconds, done.UpperSeconds = new(least.Seconds()), new(most.Seconds())
	}
	return done, nil
}

// nextOwner returns the new owner of the VIP, or "" if the VIP has not moved yet or the owner is unknown.
func (m *PlannedMove) nextOwner(ctx context.Context) string {
	if m.etcdConn != nil {
		ctx, cancel := context.WithTimeout(ctx, m.Talosconfig.Timeout)
		defer cancel()
		if queue, err := m.etcdConn.Queue(ctx, m.VIP.Addr()); err == nil && len(queue) > 0 && queue[0].Hostname != m.From {
			return queue[0].Hostname
		}
		return ""
	}
	again := *m.Observer
	again.Facts, again.NodesOnly, again.MembersOnly, again.StopEarly = talos.Ownership, true, true, true
	assessment, err := again.Collect(ctx)
	if err != nil {
		return ""
	}
	if v, err := drillenv.FindVIP(assessment, m.VIP.Addr()); err == nil && v.Owner != m.From {
		return v.Owner
	}
	return ""
}
