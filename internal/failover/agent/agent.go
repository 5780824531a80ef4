// Package agent moves the VIPs of a cluster away from nodes that do not serve them. An agent runs on each
// control plane node and depends only on the local etcd member. Package failover makes the decisions.
//
// Only the agent on the etcd leader's node acts, except that every agent revokes its own node's stale leases.
// A node that the leader cannot reach has lost etcd and cannot serve the Kubernetes API, even if other hosts
// can reach the node. If the leader fails, the agent on the new leader's node takes over.
//
// If a firewall closes the kube-apiserver port at etcd's peer addresses, the agent evaluates the standby nodes by the
// kube-apiserver endpoints in etcd.
//
// The downtime in the log and the metric runs from the first failed probe until the VIP accepts a connection on the new
// owner. A kube-apiserver that accepts connections but is not ready is probed every 4s, so that outage can have started
// up to 4s earlier.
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
	failureThreshold = 300 * time.Millisecond
	// leaderInterval is how often the agent on the etcd leader's node probes the VIPs. standbyInterval is the
	// minimum interval for the other agents.
	leaderInterval, standbyInterval = 100 * time.Millisecond, 250 * time.Millisecond
	// pollInterval is how often the agent reads the elections, and readinessInterval is how often it probes
	// the kube-apiservers. Both happen more often during a failure. Fast polling of the elections ends after
	// urgentPeriod.
	pollInterval, readinessInterval = time.Second, 4 * time.Second
	urgentPeriod                    = 10 * time.Second
	// slowInterval is how often the agent probes a host that has been unresponsive for longOutage.
	slowInterval, longOutage = time.Second, time.Minute
	// etcdTimeout limits requests to the local etcd member.
	etcdTimeout = time.Second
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
	// ResetConnections enables the reset of stale client connections after a move or a crash (see package connreset).
	ResetConnections bool

	clock    probe.Clock
	tls      *tls.Config // the etcd credentials at the start (see currentTLSConfig)
	local    *etcd.Conn
	canReset bool // whether the agent may reset etcd peer connections (see resetAfterPartition)
	// deadEndpoints is nil unless the agent closes this node's connections to a dead node.
	deadEndpoints chan []netip.AddrPort

	mu         sync.Mutex       // guards the fields below
	nodes      map[uint64]*node // by etcd member ID
	vips       map[netip.Addr]*vip
	servers    etcd.APIServers
	leadership etcd.Leadership
	readiness  readiness
	// hasEtcd is true if the local etcd member responded to the last poll. isPolling is true during a poll,
	// and polledAt is when the latest poll started.
	hasEtcd, isPolling bool
	polledAt           time.Duration
	// readinessProbedAt is when the kube-apiservers were last probed.
	readinessProbedAt time.Duration
	// unresponsiveSince is the start of the most recent ongoing VIP outage, and isolatedSince is when all
	// other nodes became unresponsive. Each is 0 if the condition does not hold.
	unresponsiveSince, isolatedSince time.Duration
}

// Run watches and moves the VIPs until ctx is canceled.
func (a *Agent) Run(ctx context.Context) {
	a.clock, a.nodes, a.vips = probe.NewClock(), map[uint64]*node{}, map[netip.Addr]*vip{}
	if !a.connectEtcd(ctx) {
		return
	}
	a.canReset = canCloseConnections()
	go a.announceLoop(ctx)
	if a.ResetConnections && a.canReset {
		a.deadEndpoints = make(chan []netip.AddrPort)
	}
	if a.ResetConnections {
		go a.resetStaleConnections(ctx)
	}
	for ctx.Err() == nil {
		a.mu.Lock()
		now := a.clock.Now()
		a.reportDeadEndpoints(now)
		a.probeHosts(ctx, now)
		a.probeReadiness(ctx, now)
		if !a.isPolling && (a.hasRecentOutageOrMove(now) || a.isWaitingForFormerOwner(now) || now-a.polledAt >= pollInterval) {
			a.isPolling, a.polledAt = true, now
			go a.reconcile(ctx)
		}
		a.mu.Unlock()
		if _ = pause.For(ctx, tick); a.isIdle() {
			_ = pause.For(ctx, leaderInterval-tick)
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
func (a *Agent) connectEtcd(ctx context.Context) bool {
	for {
		config, err := etcd.FromFiles(a.Certificates)
		if err == nil {
			a.tls = config
			a.local = dialEtcd(ctx, netip.AddrFrom4([4]byte{127, 0, 0, 1}), a.currentTLSConfig, dialLocal)
			return true
		}
		if errors.Is(err, fs.ErrPermission) {
			err = fmt.Errorf("%w (if SELinux is enforcing, see %s#selinux)", err, manual)
		} else if errors.Is(err, fs.ErrNotExist) {
			err = fmt.Errorf("%w (the agent must run on a control plane node, see %s)", err, manual)
		}
		a.mu.Lock()
		a.updateReadiness(fmt.Errorf("failed to read the etcd certificates: %w", err), 0)
		a.mu.Unlock()
		if pause.For(ctx, time.Second) != nil {
			return false
		}
	}
}

// currentTLSConfig reads the etcd credentials again, because Talos replaces the files when it rotates the etcd CA.
func (a *Agent) currentTLSConfig() *tls.Config {
	if config, err := etcd.FromFiles(a.Certificates); err == nil {
		return config
	}
	return a.tls // Talos may be writing the files, and the connection is retried
}

// dialEtcd returns a connection to an etcd member that calls config for each TLS handshake.
func dialEtcd(ctx context.Context, addr netip.Addr, config func() *tls.Config, dial func(context.Context, string) (net.Conn, error)) *etcd.Conn {
	client := etcd.Client{Credentials: func(context.Context, netip.Addr) (*tls.Config, error) { return config(), nil }, Dial: dial}
	conn, _ := client.Open(ctx, addr) // cannot fail: Open does not wait for the connection, and the credentials are loaded
	return conn
}

// isIdle reports whether the agent can run at its slower pace, because no recent outage, move or reconnection
// needs attention.
func (a *Agent) isIdle() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := a.clock.Now()
	hasOutage := slices.ContainsFunc(a.listVIPs(), func(v *vip) bool { return v.isUnresponsive() && !v.isInLongOutage(now) })
	return !hasOutage && !a.hasRecentOutageOrMove(now) && !a.isWaitingForFormerOwner(now)
}

// hasRecentOutageOrMove reports whether a VIP became unresponsive, began to refuse connections or started to move
// within urgentPeriod.
func (a *Agent) hasRecentOutageOrMove(now time.Duration) bool {
	isMovingOrRefusing := slices.ContainsFunc(a.listVIPs(), func(v *vip) bool {
		isMoving := v.moving != nil && now-v.moving.began < urgentPeriod
		return isMoving || (v.hasStoppedAccepting() && now-v.refusedSince < urgentPeriod)
	})
	return isMovingOrRefusing || (a.unresponsiveSince > 0 && now-a.unresponsiveSince < urgentPeriod)
}

// reconcile reads the etcd leadership and the VIP elections from the local etcd member, and revokes leases as
// needed.
func (a *Agent) reconcile(ctx context.Context) {
	defer func() {
		a.mu.Lock()
		a.isPolling = false
		a.mu.Unlock()
	}()
	ctx, cancel := context.WithTimeout(ctx, etcdTimeout)
	defer cancel()
	leadership, err := a.local.Leadership(ctx)
	if err == nil {
		a.updateLeadership(leadership)
		err = a.refreshNodes(ctx)
	}
	var queues map[netip.Addr][]cluster.Candidate
	if err == nil {
		queues, err = a.local.Elections(ctx) // requires quorum, so it fails on a partitioned node
	}
	a.mu.Lock()
	a.hasEtcd = err == nil
	if err == nil {
		a.pruneVIPs(queues)
		err = a.checkPrerequisites()
	}
	a.updateReadiness(err, unreadyThreshold)
	a.mu.Unlock()
	for addr, queue := range queues {
		if decision := a.decideAction(addr, queue); decision.Lease != "" {
			a.revokeLeases(ctx, addr, queue, decision)
		}
	}
}

// updateLeadership records the current etcd leader and logs when the agent becomes active or goes on standby.
func (a *Agent) updateLeadership(l etcd.Leadership) {
	a.mu.Lock()
	defer a.mu.Unlock()
	wasLeader := a.isLeader()
	a.leadership = l
	switch {
	case a.isLeader() && !wasLeader:
		a.Log("this node is the etcd leader, so this agent is active")
	case wasLeader && !a.isLeader(), len(a.nodes) == 0 && l.Leader != 0:
		a.Log("another node is the etcd leader, so this agent is on standby")
	}
}

func (a *Agent) isLeader() bool {
	return a.leadership.Leader != 0 && a.leadership.Leader == a.leadership.Member
}

// pruneVIPs drops the VIPs that have had no candidates for longOutage, because they have been removed from
// the configuration.
func (a *Agent) pruneVIPs(queues map[netip.Addr][]cluster.Candidate) {
	maps.DeleteFunc(a.vips, func(addr netip.Addr, v *vip) bool {
		return queues[addr] == nil && a.clock.Now()-v.seenAt > longOutage
	})
}

// decideAction stores the current election queue of a VIP and returns the failover action that this agent
// must take.
func (a *Agent) decideAction(addr netip.Addr, queue []cluster.Candidate) failover.Decision {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := a.clock.Now()
	v := a.vips[addr]
	if v == nil {
		v = &vip{host: newHost(addr, a.apiServerPort(), now)}
		v.controller = failover.Controller{FailureThreshold: failureThreshold, CannotRestart: true, Announces: true}
		a.vips[addr] = v
	}
	a.syncHostnames(queue)
	v.updateQueue(queue, now)
	observation, own := a.observe(v)
	if v.rejoinedAt == now && v.isOwnedBy(own) && v.countInterfaces(own) > 1 {
		a.reannounce(v)
	}
	decision := v.controller.Decide(observation)
	isLasting := a.unresponsiveSince > 0 && observation.Now-a.unresponsiveSince > pollInterval // skip the transient reasons that occur during a normal move
	switch {
	case !isLasting:
		v.reason = ""
	case decision.Lease == "" && decision.Reason != "" && decision.Reason != v.reason && a.isLeader():
		v.reason = decision.Reason
		a.Log("not moving %s: %s", addr, decision.Reason)
	}
	// Only a node's own agent can detect that the node has won the election but lacks the address.
	isOwn := decision.Fault == failover.LeftoverLease && decision.Host == own
	if (!a.isLeader() && !isOwn) || decision.Lease == v.revoked {
		return failover.Decision{}
	}
	return decision
}

// observe returns the current observation of a VIP and the nodes, and the hostname of this node.
func (a *Agent) observe(v *vip) (observation failover.Observation, own string) {
	now := a.clock.Now()
	observation = failover.Observation{Now: now, Time: time.Now().Round(0), TCP: a.probeHistory(&v.host), Listening: v.listening(), Queue: v.queue}
	for id, n := range a.nodes {
		node := n.observed
		node.TCP, node.Status = a.probeHistory(&n.host), v.inferStatus(node.Name, now)
		node.EtcdRefusedAt = n.refusedAt()
		node.TrustLocalProbes = a.isLeader() // see the package documentation
		if id == a.leadership.Member {
			own, node.Status = node.Name, localStatus(v.addr.Addr(), now)
		}
		if v.isOwnedBy(node.Name) { // the VIP is served by the owner's kube-apiserver
			if n.vipProbedAt < v.wonAt { // the failures may only mean that the port is closed at the peer address
				node.Ready.FailingSince = 0
			}
			observation.Ready = node.Ready
		}
		observation.Nodes = append(observation.Nodes, node)
	}
	return observation, own
}

// revokeLeases revokes the leases of a decision and records the start of the move.
func (a *Agent) revokeLeases(ctx context.Context, addr netip.Addr, queue []cluster.Candidate, decision failover.Decision) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), etcdTimeout)
	defer cancel()
	began := a.clock.Now()
	for _, lease := range decision.LeasesToRevoke(queue) {
		existed, err := a.local.Revoke(ctx, lease)
		switch {
		case err != nil:
			a.Log("failed to revoke the etcd lease held by %s: %v", decision.Host, err)
			return
		case existed:
			a.Log("revoked the etcd lease held by %s to move VIP %s: %s", decision.Host, addr, decision.Reason)
		}
		a.mu.Lock()
		v := a.vips[addr]
		if v.revoked = lease; existed {
			a.beginMove(v, decision, began)
		}
		a.mu.Unlock()
		_ = pause.For(ctx, tick) // lets the node detect that it has won with its next lease
	}
}
