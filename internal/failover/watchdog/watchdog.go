// Package watchdog moves the VIPs of a cluster away from nodes that do not serve them. Package failover
// decides what to do. This one asks the nodes, and does it.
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
	// calmEvery is how often the election is read while a VIP answers, from a random node. While the VIP does not
	// answer, it is read from all nodes: every urgentEvery, and every patientEvery once the VIP has been gone for longOutage.
	// The other ways to the owner cost more: they are tried again only every patientEvery.
	calmEvery    = 200 * time.Millisecond
	urgentEvery  = 50 * time.Millisecond
	patientEvery = time.Second
	longOutage   = time.Minute
	// limit is how long a question to etcd can take. The next ones do not wait for it.
	limit = 500 * time.Millisecond
	// troubleAfter is for how long no election can be read before that is worth a warning.
	troubleAfter = 10 * time.Second
	// connectEvery is how often nodes are asked for the credentials of etcd until one gives them.
	connectEvery = time.Second
	// credentialsLimit is how long they can take to do so.
	credentialsLimit = 5 * time.Second
	// winsWithin is how long a node can take to notice that it has won with its next lease.
	winsWithin = 20 * time.Millisecond
	// presenceLimit is how long a node can take to say which addresses it has.
	presenceLimit = time.Second
)

// Cluster is what a look has found.
type Cluster struct {
	Nodes []cluster.Node // the control plane
	VIPs  []netip.Addr
	Talos *talos.Client
}

// Act is what was done about a VIP.
type Act struct {
	failover.Step
	VIP netip.Addr
	At  time.Time
	Err error // why it failed, nil if it was done
}

// Watchdog follows the VIPs of one cluster.
type Watchdog struct {
	clock   probe.Clock
	report  func(Act)
	sampled func(vip netip.Addr, s outage.Sample)

	mu      sync.Mutex // guards what follows
	cluster Cluster
	nodes   map[netip.Addr]*node
	vips    map[netip.Addr]*vip
	// replaced are what an earlier monitor did, until the VIPs are known.
	replaced []Act
	// kubernetes is the client certificate for the kube-apiservers. Without one, Talos up to 1.13 does not let them say whether
	// they are ready.
	kubernetes *tls.Config
	// begun is when the first VIP was known, lastRead when an election was last read, and lastErr what has failed since.
	begun, lastRead time.Duration
	lastErr         error
}

// vip is a VIP, and what is known of it.
type vip struct {
	addr    netip.Addr
	seen    failover.Node // only its connections and requests
	keeper  failover.Keeper
	end     context.CancelFunc // of its probes
	queue   []cluster.Candidate
	readAt  time.Duration          // when the read that returned queue began
	revoked map[string]*revocation // by lease
	reason  string                 // why it is not moved although it does not answer
}

// revocation is the end of a lease that existed when this monitor revoked it, or may have: no answer came.
type revocation struct {
	Act
	isReported bool
}

// node is a control-plane node, and what is known of it.
type node struct {
	cluster.Node
	seen   failover.Node
	says   talos.Presence // what it last said of itself, and saysAt is when it was asked
	saysAt time.Duration
	etcd   *etcd.Conn         // nil until the credentials are known
	end    context.CancelFunc // of its probes
	// isAsked says that it is being asked, and isAskedElsewhere that the other ways to it are being tried.
	isAsked, isAskedElsewhere bool
}

// New returns a watchdog that does nothing before Run and Follow. It reports what it does, and hands over each connection to
// a VIP, from several goroutines.
func New(clock probe.Clock, report func(Act), sampled func(netip.Addr, outage.Sample)) *Watchdog {
	return &Watchdog{clock: clock, report: report, sampled: sampled, nodes: map[netip.Addr]*node{}, vips: map[netip.Addr]*vip{}}
}

// Remember takes in a revocation of an earlier monitor, because the old owner can come back. It must be called before
// Follow.
func (w *Watchdog) Remember(a Act) { w.replaced = append(w.replaced, a) }

// Run reads the elections and acts until ctx ends.
func (w *Watchdog) Run(ctx context.Context) {
	go w.openEtcd(ctx)
	go w.openKubernetes(ctx)
	for tick := 0; ctx.Err() == nil; tick++ {
		w.mu.Lock()
		for _, v := range w.vips {
			isFailing, every := v.seen.Host.Since > 0, calmEvery
			switch {
			case v.seen.Host.FailingFor() > longOutage:
				every = patientEvery
			case isFailing:
				every = urgentEvery
			}
			if tick%int(every/urgentEvery) != 0 {
				continue
			}
			if isFailing {
				w.askElsewhere(ctx, v)
			}
			w.askOldOwners(ctx, v, isFailing)
			for _, n := range w.readers(isFailing || v.seen.Ready.Since > 0) {
				go w.readAndAct(ctx, v, n, n.etcd)
			}
		}
		w.mu.Unlock()
		_ = pause.For(ctx, urgentEvery)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, n := range w.nodes {
		n.close()
	}
}

// readers are the nodes whose etcd is asked now: all that answer, or one of them.
func (w *Watchdog) readers(all bool) (list []*node) {
	for _, n := range w.nodes {
		if n.etcd != nil && n.seen.Host.Answers() {
			list = append(list, n)
		}
	}
	if !all && len(list) > 0 {
		return list[rand.IntN(len(list)):][:1]
	}
	return list
}

// readAndAct reads the election of a VIP from one node, decides what follows, and does it.
func (w *Watchdog) readAndAct(ctx context.Context, v *vip, n *node, conn *etcd.Conn) {
	began := w.clock.Now()
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	queue, err := conn.Queue(ctx, v.addr)
	if err == nil {
		w.reportRevocations(v, queue)
	}
	step := w.decide(v, n, began, queue, err)
	switch {
	case step.Restart:
		w.report(Act{Step: step, VIP: v.addr, At: time.Now(), Err: w.restartKubelet(context.WithoutCancel(ctx), step.Host)})
	case step.Lease != "":
		for _, lease := range step.Leases(queue) {
			step.Lease = lease
			existed, err := conn.Revoke(ctx, lease)
			w.noteRevocation(v, step, existed, err)
			_ = pause.For(ctx, winsWithin)
		}
	}
}

// noteRevocation takes in a node's answer to the revocation of a lease. Several nodes are asked at once.
func (w *Watchdog) noteRevocation(v *vip, step failover.Step, existed bool, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if v.revoked[step.Lease] == nil && (existed || isSilence(err)) { // otherwise another monitor was quicker, or etcd has refused
		v.revoked[step.Lease] = &revocation{Act: Act{Step: step, VIP: v.addr, At: time.Now()}}
	}
	if err != nil {
		v.reason = "the etcd lease held by " + step.Host + " could not be revoked: " + err.Error()
	}
}

// reportRevocations reports each revocation once the election no longer has the lease.
func (w *Watchdog) reportRevocations(v *vip, queue []cluster.Candidate) {
	w.mu.Lock()
	var done []Act
	for lease, r := range v.revoked {
		if !r.isReported && !slices.ContainsFunc(queue, func(c cluster.Candidate) bool { return c.Lease == lease }) {
			r.isReported = true
			done = append(done, r.Act)
		}
	}
	w.mu.Unlock()
	for _, a := range done {
		w.report(a)
	}
}

// decide takes in what a node has answered, and returns what to do.
func (w *Watchdog) decide(v *vip, from *node, began time.Duration, queue []cluster.Candidate, err error) failover.Step {
	w.mu.Lock()
	defer w.mu.Unlock()
	from.seen.Etcd.Add(began, err == nil)
	switch {
	case err == nil && began >= v.readAt:
		v.queue, v.readAt, w.lastRead, w.lastErr = queue, began, began, nil
	case err == nil, w.clock.Now()-v.readAt < 2*limit: // another node has answered since
		return failover.Step{}
	default:
		v.queue, w.lastErr = nil, err
	}
	now := failover.Seen{Now: w.clock.Now(), Time: time.Now().Round(0), Host: v.seen.Host, Ready: v.seen.Ready, Queue: v.queue}
	for _, n := range w.nodes {
		node := n.seen
		node.Says = failover.Report{At: n.saysAt, HasVIP: slices.Contains(n.says.Addresses, v.addr), Uptime: n.says.Uptime, Booted: n.says.Booted}
		now.Nodes = append(now.Nodes, node)
	}
	slices.SortFunc(now.Nodes, func(a, b failover.Node) int { return cmp.Compare(a.Name, b.Name) })
	step := v.keeper.Next(now)
	v.reason = ""
	if step.Lease == "" && !step.Restart {
		v.reason = step.Reason
	}
	return step
}

// restartKubelet makes a node release its VIPs without the help of its etcd.
func (w *Watchdog) restartKubelet(ctx context.Context, host string) error {
	w.mu.Lock()
	client, n := w.cluster.Talos, w.named(host)
	w.mu.Unlock()
	if n == nil {
		return fmt.Errorf("%s is no longer a control plane node", host)
	}
	return client.Node(n.Node).RestartService(ctx, "kubelet")
}

// Reason is why a VIP that does not answer has not been moved, "" if there is no reason.
func (w *Watchdog) Reason(vip netip.Addr) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	if v := w.vips[vip]; v != nil {
		return v.reason
	}
	return ""
}

// Trouble returns why no VIP could be moved now: no election can be read. It is nil if one can.
func (w *Watchdog) Trouble() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.vips) == 0 || w.clock.Now()-max(w.lastRead, w.begun) < troubleAfter {
		return nil
	}
	isAnyReached := false
	for _, n := range w.nodes {
		isAnyReached = isAnyReached || n.seen.Host.Answers()
	}
	switch {
	case !isAnyReached, w.lastErr == nil:
		return errors.New("all control plane nodes are unreachable from this host")
	case isSilence(w.lastErr):
		return fmt.Errorf("%w (check that the firewall allows this host to reach port %d on the control plane nodes)", w.lastErr, etcd.Port)
	}
	return w.lastErr
}

// isSilence reports whether a node has not answered in time. Otherwise it has refused, or could not be asked.
func isSilence(err error) bool { return cluster.See(0, err).Reason == cluster.Silent }

// Reached is when any node last answered this machine, 0 if none has yet.
func (w *Watchdog) Reached() (last time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, n := range w.nodes {
		last = max(last, n.seen.Host.Answered)
	}
	return last
}
