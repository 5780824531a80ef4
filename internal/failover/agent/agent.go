// Package agent moves the VIPs of a cluster away from nodes that do not serve them. An agent runs on each control-plane node,
// and needs nothing but the etcd beside it. Package failover decides what to do.
//
// Only the agent beside etcd's leader acts, except for leases that are left over from its own node. A node that it cannot reach has
// lost etcd, and so cannot serve the Kubernetes API, whoever else reaches it. If the leader dies, the others elect a new one, and the
// agent there acts.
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
	// tick is how often the agent connects to every host while a VIP is silent.
	tick = 25 * time.Millisecond
	// goneAfter is how long a host must be silent before it counts as gone. A machine that is paused for a moment, such as for
	// a snapshot, keeps the VIP.
	goneAfter = 300 * time.Millisecond
	// leaderEvery is how often the agent beside etcd's leader connects to the VIPs, and othersEvery how often the others do, at
	// most.
	leaderEvery, othersEvery = 100 * time.Millisecond, 250 * time.Millisecond
	// lookEvery is how often the agent reads the elections, and askEvery how often it asks the kube-apiservers whether they are
	// ready. Both are done more often while something is wrong, for longTrouble at most.
	lookEvery, askEvery = time.Second, 4 * time.Second
	longTrouble         = 10 * time.Second
	// patientEvery is how often it connects to a host that has been silent for longOutage.
	patientEvery, longOutage = time.Second, time.Minute
	// limit is how long etcd can take to answer.
	limit = time.Second
	// manual explains the agent to users.
	manual = "https://github.com/vipctl/vipctl/blob/main/docs/failover.md"
)

// Agent is the agent of one node. Certificates, Log, Moved and Changed must be set before Run.
type Agent struct {
	Certificates string // the directory with those of etcd: see etcd.FromFiles
	Log          func(format string, args ...any)
	Moved        func(agentlog.Move) // is called when a VIP answers again that this agent has moved
	// Changed is called when the agent becomes able or unable to move the VIPs, for the first time within half a minute.
	Changed func(agentlog.State)

	clock  probe.Clock
	tls    *tls.Config
	local  *etcd.Conn
	closes bool // it closes etcd's dead connections: see reconnect

	mu         sync.Mutex       // guards what follows
	nodes      map[uint64]*node // by their member of etcd
	vips       map[netip.Addr]*vip
	servers    etcd.APIServers
	leadership etcd.Leadership
	ability    ability
	// hasEtcd says that the etcd beside this agent answered the last look, which began at lookedAt.
	hasEtcd, isLooking bool
	lookedAt           time.Duration
	// askedAt is when the kube-apiservers were last asked.
	askedAt time.Duration
	// Since when the VIP that fell silent last is silent, and since when no other node answers; 0 if that is not so.
	silentSince, aloneSince time.Duration
}

// Run watches the VIPs and moves them until ctx ends.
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

// open connects to the etcd of this node once Talos has written its certificates, which can take longer than starting the agent.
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
	conn, _ := client.Open(ctx, addr) // it does not wait for the connection, and there are credentials
	return conn
}

// isCalm reports whether nothing is happening that the agent must follow closely.
func (a *Agent) isCalm() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := a.clock.Now()
	isSilent := slices.ContainsFunc(a.all(), func(v *vip) bool { return v.isSilent() && !v.isLost(now) })
	return !isSilent && !a.isUrgent(now) && !a.awaitsOwner(now)
}

// isUrgent reports whether a VIP fell silent a short time ago, or is about to move.
func (a *Agent) isUrgent(now time.Duration) bool {
	isMoving := slices.ContainsFunc(a.all(), func(v *vip) bool { return v.moving != nil && now-v.moving.began < longTrouble })
	return isMoving || a.silentSince > 0 && now-a.silentSince < longTrouble
}

// look asks the etcd beside this agent who leads and who waits for the VIPs, and acts.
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
		queues, err = a.local.Elections(ctx) // it fails on a node that is cut off, because it needs a majority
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

// follow takes in who leads etcd.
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

// forget drops the VIPs for which no node campaigns any more, because they have left the configuration.
func (a *Agent) forget(queues map[netip.Addr][]cluster.Candidate) {
	maps.DeleteFunc(a.vips, func(addr netip.Addr, v *vip) bool {
		return queues[addr] == nil && a.clock.Now()-v.seenAt > longOutage
	})
}

// decide takes in the election of a VIP, and returns what this agent must do.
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
	isLasting := a.silentSince > 0 && seen.Now-a.silentSince > lookEvery // other reasons hold for a moment, while a VIP moves
	switch {
	case !isLasting:
		v.reason = ""
	case step.Lease == "" && step.Reason != v.reason && a.leads():
		v.reason = step.Reason
		a.Log("not moving %s: %s", addr, step.Reason)
	}
	// Only the agent on a node knows that it has won the election and lacks the address.
	isOwn := step.Found == failover.Leftover && step.Host == own
	if !a.leads() && !isOwn || step.Lease == v.revoked {
		return failover.Step{}
	}
	return step
}

// seen is what is known of a VIP and the nodes now, and the name of this node.
func (a *Agent) seen(v *vip) (seen failover.Seen, own string) {
	now := a.clock.Now()
	seen = failover.Seen{Now: now, Time: time.Now().Round(0), Host: a.pulse(&v.host), Queue: v.queue}
	for id, n := range a.nodes {
		node := n.seen
		node.Host, node.Says = a.pulse(&n.host), v.saysOf(node.Name, now)
		node.IsJudgedHere = a.leads() // see the comment on this package
		if id == a.leadership.Member {
			own, node.Says = node.Name, sayOwn(v.at.Addr(), now)
		}
		if v.isOn(node.Name) { // the VIP leads to the same kube-apiserver
			seen.Ready = node.Ready
		}
		seen.Nodes = append(seen.Nodes, node)
	}
	return seen, own
}

// revoke ends the owner's leases, and notes that the VIP is moving.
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
		_ = pause.For(ctx, tick) // in which the node notices that it has won with its next lease
	}
}
