// Package watchdog implements fast failover for the monitor. It probes the nodes and VIPs of a cluster and
// carries out the decisions of package failover.
package watchdog

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/vipctl/vipctl/internal/failover"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/etcd"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/probe"
	"github.com/vipctl/vipctl/pkg/talos"
)

const (
	// idleInterval is how often the election is read, from a random node, while a VIP is reachable. While the
	// VIP is down, the election is read from all nodes every urgentInterval, and every slowInterval once the
	// outage is longer than longOutage. Indirect probes of the owner are more expensive and are repeated only
	// every slowInterval.
	idleInterval   = 200 * time.Millisecond
	urgentInterval = 50 * time.Millisecond
	slowInterval   = time.Second
	longOutage     = time.Minute
	// etcdTimeout limits each etcd request. Requests may overlap.
	etcdTimeout = 500 * time.Millisecond
	// warningThreshold is how long the watchdog may take to start, and how long the elections may be unreadable, before
	// Err reports an error.
	warningThreshold = 10 * time.Second
	// connectInterval is how often the etcd credentials are requested until a node returns them.
	connectInterval = time.Second
	// credentialsTimeout limits a request for credentials.
	credentialsTimeout = 5 * time.Second
	// takeoverDelay is how long a node may take to detect that it has won with its next lease.
	takeoverDelay = 20 * time.Millisecond
	// presenceTimeout limits a request for a node's addresses.
	presenceTimeout = time.Second
)

// Cluster describes the nodes and VIPs to watch.
type Cluster struct {
	Nodes []cluster.Node // the control plane
	VIPs  []netip.Addr
	Talos *talos.Client
	// RestartKubelet returns when the kubelet of a node has been stopped and started.
	RestartKubelet func(context.Context, cluster.Node) error
}

// Action is a failover decision that the watchdog has carried out.
type Action struct {
	failover.Decision
	VIP netip.Addr
	At  time.Time
	Err error // nil if the action succeeded
}

// Watchdog watches the VIPs of one cluster and moves them away from failed owners.
type Watchdog struct {
	clock   probe.Clock
	report  func(Action)
	sampled func(vip netip.Addr, s outage.Sample)

	mu      sync.Mutex // guards the fields below
	cluster Cluster
	nodes   map[netip.Addr]*node
	vips    map[netip.Addr]*vip
	// pastRevocations holds the revocations of an earlier monitor process. SetTargets applies them to each new VIP.
	pastRevocations []Action
	// kubernetes holds the client certificate for the kube-apiservers. Up to Talos 1.13, they reject
	// anonymous readiness probes.
	kubernetes *tls.Config
	// startedAt is when the first VIP was added. lastRead is when an election was last read, and lastErr is
	// the latest error since then.
	startedAt, lastRead time.Duration
	lastErr             error
	// hasBeenReady is true once a VIP has passed checkReadiness. It stays true, because any node restart fails that check.
	hasBeenReady bool
}

// vip is the observed state of a VIP.
type vip struct {
	addr       netip.Addr
	probes     failover.Node         // only the TCP and Ready probes are used
	listening  failover.ProbeHistory // see failover.Observation
	controller failover.Controller
	stop       context.CancelFunc // stops the probes
	queue      []cluster.Candidate
	readAt     time.Duration          // when the request that returned queue started
	revoked    map[string]*revocation // keyed by lease ID
	reason     string                 // why the VIP is not being moved although it is down
}

// revocation is a lease revocation that succeeded, or that timed out and may have succeeded.
type revocation struct {
	Action
	isReported bool
}

// node is the observed state of a control plane node.
type node struct {
	cluster.Node
	observed   failover.Node
	presence   talos.Presence // the node's latest self-reported state, queried at presenceAt
	presenceAt time.Duration
	etcd       *etcd.Conn         // nil until the credentials are known
	stop       context.CancelFunc // stops the probes
	// isQuerying is true while a request for the node's addresses is in flight. isProbingIndirectly is true while
	// indirect probes are in flight.
	isQuerying, isProbingIndirectly bool
	etcdProbedAt                    time.Duration // when etcd's client port was last probed

	endIndirectProbes context.CancelFunc
	hasReachablePeer  bool // when the indirect probes were last considered
}

// New returns a watchdog that is idle until Run and SetTargets are called. The watchdog calls report for every
// action and sampled for every TCP probe to a VIP. Both callbacks may be called concurrently.
func New(clock probe.Clock, report func(Action), sampled func(netip.Addr, outage.Sample)) *Watchdog {
	return &Watchdog{clock: clock, report: report, sampled: sampled, nodes: map[netip.Addr]*node{}, vips: map[netip.Addr]*vip{}}
}

// RestorePastRevocation records a revocation by an earlier monitor process, because the former owner may still reconnect.
// RestorePastRevocation must be called before SetTargets.
func (w *Watchdog) RestorePastRevocation(a Action) { w.pastRevocations = append(w.pastRevocations, a) }

// Run polls the elections and moves VIPs until ctx is canceled. It then waits for any kubelet restart to finish.
func (w *Watchdog) Run(ctx context.Context) {
	var reconciling sync.WaitGroup
	defer reconciling.Wait()
	w.waitForFirstContact(ctx)
	go w.maintainEtcdConnections(ctx)
	go w.refreshKubernetesCredentials(ctx)
	for tick := 0; ctx.Err() == nil; tick++ {
		w.mu.Lock()
		for _, v := range w.vips {
			isFailing, interval := v.probes.TCP.FailingSince > 0, idleInterval
			switch {
			case v.probes.TCP.FailingFor() > longOutage:
				interval = slowInterval
			case isFailing:
				interval = urgentInterval
			}
			if tick%int(interval/urgentInterval) != 0 {
				continue
			}
			if isFailing {
				w.probeOwnerOverOtherPaths(ctx, v)
				w.probeOwnerEtcdPort(ctx, v)
			}
			w.queryNodeAddresses(ctx, v, isFailing)
			for _, n := range w.selectNodesToQuery(isFailing || v.probes.Ready.FailingSince > 0 || v.listening.FailingSince > 0) {
				conn := n.etcd
				reconciling.Go(func() { w.reconcile(ctx, v, n, conn) })
			}
		}
		w.mu.Unlock()
		_ = pause.For(ctx, urgentInterval)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, n := range w.nodes {
		n.close()
	}
}

// waitForFirstContact waits until a node is reachable or ctx is canceled. An earlier request for credentials would
// fail, and fast failover would be unavailable until the retry.
func (w *Watchdog) waitForFirstContact(ctx context.Context) {
	for w.LastContact() == 0 && ctx.Err() == nil {
		_ = pause.For(ctx, urgentInterval)
	}
}

// selectNodesToQuery returns the nodes from which to read the election: all reachable nodes if all is true, and
// otherwise a random reachable node.
func (w *Watchdog) selectNodesToQuery(all bool) (list []*node) {
	for _, n := range w.nodes {
		if n.etcd != nil && n.observed.TCP.IsUp() {
			list = append(list, n)
		}
	}
	if !all && len(list) > 0 {
		return list[rand.IntN(len(list)):][:1]
	}
	return list
}

// reconcile reads the election of a VIP from one node, makes a decision, and carries it out.
func (w *Watchdog) reconcile(ctx context.Context, v *vip, n *node, conn *etcd.Conn) {
	began := w.clock.Now()
	ctx, cancel := context.WithTimeout(ctx, etcdTimeout)
	defer cancel()
	queue, err := conn.Queue(ctx, v.addr)
	if err == nil {
		w.reportRevocations(v, queue)
	}
	decision := w.decideAction(v, n, began, queue, err)
	switch {
	case decision.Restart:
		w.report(Action{Decision: decision, VIP: v.addr, At: time.Now(), Err: w.restartKubelet(context.WithoutCancel(ctx), decision.Host)})
	case decision.Lease != "":
		for _, lease := range decision.LeasesToRevoke(queue) {
			decision.Lease = lease
			existed, err := conn.Revoke(ctx, lease)
			w.recordRevocation(v, decision, existed, err)
			_ = pause.For(ctx, takeoverDelay)
		}
	}
}

// recordRevocation records a node's response to a revocation request. The same lease may be revoked through
// several nodes concurrently.
func (w *Watchdog) recordRevocation(v *vip, decision failover.Decision, existed bool, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if v.revoked[decision.Lease] == nil && (existed || isUnreachable(err)) { // otherwise another monitor was first, or etcd rejected the request
		v.revoked[decision.Lease] = &revocation{Decision: decision, VIP: v.addr, At: time.Now()}
	}
	if err != nil {
		v.reason = "the etcd lease held by " + decision.Host + " could not be revoked: " + err.Error()
	}
}

// reportRevocations reports each revocation once its lease has disappeared from the election.
func (w *Watchdog) reportRevocations(v *vip, queue []cluster.Candidate) {
	w.mu.Lock()
	var done []Action
	for lease, r := range v.revoked {
		if !r.isReported && !slices.ContainsFunc(queue, func(c cluster.Candidate) bool { return c.Lease == lease }) {
			r.isReported = true
			done = append(done, r.Action)
		}
	}
	w.mu.Unlock()
	for _, a := range done {
		w.report(a)
	}
}

// decideAction stores the election queue that was read from a node and returns the controller's failover
// decision.
func (w *Watchdog) decideAction(v *vip, from *node, began time.Duration, queue []cluster.Candidate, err error) failover.Decision {
	w.mu.Lock()
	defer w.mu.Unlock()
	from.observed.Etcd.Add(began, err == nil)
	switch {
	case err == nil && began >= v.readAt:
		v.queue, v.readAt, w.lastRead, w.lastErr = queue, began, began, nil
		w.hasBeenReady = w.hasBeenReady || w.checkReadiness(v) == nil
	case err == nil, w.clock.Now()-v.readAt < 2*etcdTimeout: // another node has returned a newer or sufficiently recent result
		return failover.Decision{}
	default:
		v.queue, w.lastErr = nil, err
	}
	now := failover.Observation{
		Now: w.clock.Now(), Time: time.Now().Round(0), Queue: v.queue,
		TCP: v.probes.TCP, Ready: v.probes.Ready, Listening: v.listening,
	}
	for _, n := range w.nodes {
		node := n.observed
		node.Status = failover.NodeStatus{
			At:     n.presenceAt,
			HasVIP: slices.Contains(n.presence.Addresses, v.addr),
			Uptime: n.presence.Uptime,
			Booted: n.presence.Booted,
		}
		now.Nodes = append(now.Nodes, node)
	}
	slices.SortFunc(now.Nodes, func(a, b failover.Node) int { return cmp.Compare(a.Name, b.Name) })
	decision := v.controller.Decide(now)
	v.reason = ""
	if decision.Lease == "" && !decision.Restart {
		v.reason = decision.Reason
	}
	return decision
}

// restartKubelet restarts a node's kubelet, which makes the node release its VIPs without involving its etcd
// member.
func (w *Watchdog) restartKubelet(ctx context.Context, host string) error {
	w.mu.Lock()
	restart, n := w.cluster.RestartKubelet, w.nodeByName(host)
	w.mu.Unlock()
	if n == nil {
		return fmt.Errorf("%s is no longer a control plane node", host)
	}
	return restart(ctx, n.Node)
}

// ReasonNotMoved returns why an unavailable VIP is not being moved, or "" if there is no such reason.
func (w *Watchdog) ReasonNotMoved(vip netip.Addr) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	if v := w.vips[vip]; v != nil {
		return v.reason
	}
	return ""
}

// HasSynced reports whether the election of each VIP has been read, and the watchdog has been ready to move a VIP. One
// VIP is enough, because another VIP may be on a network that this host cannot reach.
func (w *Watchdog) HasSynced() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, v := range w.vips {
		if v.readAt == 0 {
			return false
		}
	}
	return w.hasBeenReady
}

// Err returns an error if no election has been readable for warningThreshold, or if the watchdog has not become ready
// within that time.
func (w *Watchdog) Err() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.vips) == 0 || w.clock.Now()-w.startedAt < warningThreshold {
		return nil
	}
	if w.clock.Now()-w.lastRead < warningThreshold {
		return w.startupErr()
	}
	isAnyReached := false
	for _, n := range w.nodes {
		isAnyReached = isAnyReached || n.observed.TCP.IsUp()
	}
	switch {
	case !isAnyReached, w.lastErr == nil:
		return errors.New("all control plane nodes are unreachable from this host")
	case isUnreachable(w.lastErr):
		return withFirewallHint(w.lastErr, etcd.Port)
	}
	return w.lastErr
}

// isUnreachable reports whether err means that a node did not respond in time, as opposed to rejecting the
// request.
func isUnreachable(err error) bool { return cluster.See(0, err).Reason == cluster.Silent }

// LastContact returns when any node last responded to a TCP probe, or 0 if no node has responded yet.
func (w *Watchdog) LastContact() (last time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, n := range w.nodes {
		last = max(last, n.observed.TCP.LastSuccess)
	}
	return last
}
