// Package agent moves the VIPs of a cluster away from nodes that do not serve them. An agent runs on each
// control plane node and depends only on the local etcd member. Package failover makes the decisions.
//
// Only the agent on the etcd leader's node acts, except that every agent revokes its own node's stale leases.
// A node that the leader cannot reach has lost etcd and cannot serve the Kubernetes API, even if other hosts
// can reach the node. If the leader fails, the agent on the new leader's node takes over.
package agent

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/vipctl/vipctl/internal/failover"
	"github.com/vipctl/vipctl/internal/failover/agentlog"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/etcd"
	"github.com/vipctl/vipctl/pkg/probe"
)

const (
	// tick is how often the agent probes every host while a VIP is unresponsive.
	tick = 25 * time.Millisecond
	// failureThreshold is how long a host must be unresponsive before it is considered down. A machine that
	// is paused briefly, for example for a snapshot, keeps the VIP.
	goneAfter = 300 * time.Millisecond
	// leaderInterval is how often the agent on the etcd leader's node probes the VIPs. standbyInterval is the
	// minimum interval for the other agents.
	leaderEvery, othersEvery = 100 * time.Millisecond, 250 * time.Millisecond
	// pollInterval is how often the agent reads the elections, and readinessInterval is how often it probes
	// the kube-apiservers. Both happen more often during a failure. Fast polling of the elections ends after
	// urgentPeriod.
	lookEvery, askEvery = time.Second, 4 * time.Second
	longTrouble         = 10 * time.Second
	// slowInterval is how often the agent probes a host that has been unresponsive for longOutage.
	patientEvery, longOutage = time.Second, time.Minute
	// etcdTimeout limits requests to the local etcd member.
	limit = time.Second
	// manual is the URL of the agent's documentation.
	manual = "https://github.com/vipctl/vipctl/blob/main/docs/failover.md"
)

// Agent is the agent of one node. Certificates, Log, Moved and Changed must be set before Run.
type Agent struct {
	Certificates string // the directory that holds the etcd certificates (see etcd.FromFiles)
	Log          func(format string, args ...any)
	Moved        func(agentlog.Move) // called when a VIP that this agent moved is reachable again
	// Changed is called when the agent becomes able or unable to move the VIPs. The first call comes within
	// about 30s of the start.
	Changed func(agentlog.State)

	clock  probe.Clock
	tls    *tls.Config
	local  *etcd.Conn
	closes bool // whether the agent may reset etcd peer connections (see resetAfterPartition)

	mu         sync.Mutex       // guards the fields below
	nodes      map[uint64]*node // by etcd member ID
	vips       map[netip.Addr]*vip
	servers    etcd.APIServers
	leadership etcd.Leadership
	ability    ability
	// hasEtcd is true if the local etcd member responded to the last poll. isPolling is true during a poll,
	// and polledAt is when the latest poll started.
	hasEtcd, isLooking bool
	lookedAt           time.Duration
	// readinessProbedAt is when the kube-apiservers were last probed.
	askedAt time.Duration
	// unresponsiveSince is the start of the most recent ongoing VIP outage, and isolatedSince is when all
	// other nodes became unresponsive. Each is 0 if the condition does not hold.
	silentSince, aloneSince time.Duration
}

// Run watches and moves the VIPs until ctx is canceled.
func (a *Agent) Run(ctx context.Context) {
	a.clock, a.nodes, a.vips = probe.NewClock(), map[uint64]*node{}, map[netip.Addr]*vip{}
	if !a.open(ctx) {
		return
	}
	a.closes = canCloseConnections()
	go a.announce(ctx)
	for ctx.Err() == nil {
		a.mu.Lock()
		now := a.clock.Now()
		a.connect(ctx, now)
		a.ask(ctx, now)
		if !a.isLooking && (a.isUrgent(now) || a.awaitsOwner(now) || now-a.lookedAt >= lookEvery) {
			a.isLooking, a.lookedAt = true, now
			go a.look(ctx)
		}
		a.mu.Unlock()
		if _ = pause.For(ctx, tick); a.isCalm() {
			_ = pause.For(ctx, leaderEvery-tick)
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, n := range a.nodes {
		_ = n.etcd.Close()
	}
	_ = a.local.Close()
}

// connectEtcd connects to the local etcd member. It waits for the certificates, which Talos may write after
// the agent has started. It returns false if ctx is canceled first.
func (a *Agent) open(ctx context.Context) bool {
	for {
		config, err := etcd.FromFiles(a.Certificates)
		if err == nil {
			a.tls = config
			a.local = a.dial(ctx, netip.AddrFrom4([4]byte{127, 0, 0, 1}), dialLocal)
			return true
		}
		if errors.Is(err, fs.ErrPermission) {
			err = fmt.Errorf("%w (if SELinux is enforcing, see %s#selinux)", err, manual)
		}
		a.mu.Lock()
		a.judge(fmt.Errorf("failed to read the etcd certificates: %w", err), 0)
		a.mu.Unlock()
		if pause.For(ctx, time.Second) != nil {
			return false
		}
	}
}

func (a *Agent) dial(ctx context.Context, addr netip.Addr, dial func(context.Context, string) (net.Conn, error)) *etcd.Conn {
	client := etcd.Client{Credentials: func(context.Context, netip.Addr) (*tls.Config, error) { return a.tls, nil }, Dial: dial}
	conn, _ := client.Open(ctx, addr) // cannot fail: Open does not wait for the connection, and the credentials are loaded
	return conn
}

// isIdle reports whether the agent can run at its slower pace, because no recent outage, move or reconnection
// needs attention.
func (a *Agent) isCalm() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := a.clock.Now()
	isSilent := slices.ContainsFunc(a.all(), func(v *vip) bool { return v.isSilent() && !v.isLost(now) })
	return !isSilent && !a.isUrgent(now) && !a.awaitsOwner(now)
}

// isUrgent reports whether a VIP became unresponsive or started to move within urgentPeriod.
func (a *Agent) isUrgent(now time.Duration) bool {
	isMoving := slices.ContainsFunc(a.all(), func(v *vip) bool { return v.moving != nil && now-v.moving.began < longTrouble })
	return isMoving || (a.silentSince > 0 && now-a.silentSince < longTrouble)
}

// reconcile reads the etcd leadership and the VIP elections from the local etcd member, and revokes leases as
// needed.
func (a *Agent) look(ctx context.Context) {
	defer func() {
		a.mu.Lock()
		a.isLooking = false
		a.mu.Unlock()
	}()
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	leadership, err := a.local.Leadership(ctx)
	if err == nil {
		a.follow(leadership)
		err = a.meet(ctx)
	}
	var queues map[netip.Addr][]cluster.Candidate
	if err == nil {
		queues, err = a.local.Elections(ctx) // requires quorum, so it fails on a partitioned node
	}
	a.mu.Lock()
	a.hasEtcd = err == nil
	if err == nil {
		a.forget(queues)
		err = a.obstacle()
	}
	a.judge(err, troubleAfter)
	a.mu.Unlock()
	for addr, queue := range queues {
		if step := a.decide(addr, queue); step.Lease != "" {
			a.revoke(ctx, addr, queue, step)
		}
	}
}

// updateLeadership records the current etcd leader and logs when the agent becomes active or goes on standby.
func (a *Agent) follow(l etcd.Leadership) {
	a.mu.Lock()
	defer a.mu.Unlock()
	led := a.leads()
	a.leadership = l
	switch {
	case a.leads() && !led:
		a.Log("this node is the etcd leader, so this agent is active")
	case led && !a.leads(), len(a.nodes) == 0 && l.Leader != 0:
		a.Log("another node is the etcd leader, so this agent is on standby")
	}
}

func (a *Agent) leads() bool {
	return a.leadership.Leader != 0 && a.leadership.Leader == a.leadership.Member
}

// pruneVIPs drops the VIPs that have had no candidates for longOutage, because they have been removed from
// the configuration.
func (a *Agent) forget(queues map[netip.Addr][]cluster.Candidate) {
	maps.DeleteFunc(a.vips, func(addr netip.Addr, v *vip) bool {
		return queues[addr] == nil && a.clock.Now()-v.seenAt > longOutage
	})
}

// decide records the election of a VIP and returns the action that this agent must take.
func (a *Agent) decide(addr netip.Addr, queue []cluster.Candidate) failover.Step {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := a.clock.Now()
	v := a.vips[addr]
	if v == nil {
		v = &vip{host: newHost(addr, a.port(), now)}
		v.keeper = failover.Keeper{GoneAfter: goneAfter, CannotRestart: true, Announces: true}
		a.vips[addr] = v
	}
	a.nameAsIn(queue)
	v.follow(queue, now)
	seen, own := a.seen(v)
	if v.joinedAt == now && v.isOn(own) && v.links(own) > 1 {
		a.contradict(v)
	}
	step := v.keeper.Next(seen)
	isLasting := a.silentSince > 0 && seen.Now-a.silentSince > lookEvery // skip the transient reasons that occur during a normal move
	switch {
	case !isLasting:
		v.reason = ""
	case step.Lease == "" && step.Reason != v.reason && a.leads():
		v.reason = step.Reason
		a.Log("not moving %s: %s", addr, step.Reason)
	}
	// Only a node's own agent can detect that the node has won the election but lacks the address.
	isOwn := step.Found == failover.Leftover && step.Host == own
	if (!a.leads() && !isOwn) || step.Lease == v.revoked {
		return failover.Step{}
	}
	return step
}

// observe returns the current observation of a VIP and the nodes, and the hostname of this node.
func (a *Agent) seen(v *vip) (seen failover.Seen, own string) {
	now := a.clock.Now()
	seen = failover.Seen{Now: now, Time: time.Now().Round(0), Host: a.pulse(&v.host), Queue: v.queue}
	for id, n := range a.nodes {
		node := n.seen
		node.Host, node.Says = a.pulse(&n.host), v.saysOf(node.Name, now)
		node.IsJudgedHere = a.leads() // see the package documentation
		if id == a.leadership.Member {
			own, node.Says = node.Name, sayOwn(v.at.Addr(), now)
		}
		if v.isOn(node.Name) { // the VIP is served by the owner's kube-apiserver
			seen.Ready = node.Ready
		}
		seen.Nodes = append(seen.Nodes, node)
	}
	return seen, own
}

// revoke revokes the leases of a decision and records the start of the move.
func (a *Agent) revoke(ctx context.Context, addr netip.Addr, queue []cluster.Candidate, step failover.Step) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
	defer cancel()
	began := a.clock.Now()
	for _, lease := range step.Leases(queue) {
		existed, err := a.local.Revoke(ctx, lease)
		switch {
		case err != nil:
			a.Log("failed to revoke the etcd lease held by %s: %v", step.Host, err)
			return
		case existed:
			a.Log("revoked the etcd lease held by %s to move VIP %s: %s", step.Host, addr, step.Reason)
		}
		a.mu.Lock()
		v := a.vips[addr]
		if v.revoked = lease; existed {
			v.leave(step, began)
		}
		a.mu.Unlock()
		_ = pause.For(ctx, tick) // lets the node detect that it has won with its next lease
	}
}
