package watchdog

import (
	"cmp"
	"context"
	"crypto/tls"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/vipctl/vipctl/internal/failover"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/internal/util/stall"
	"github.com/vipctl/vipctl/internal/util/timeout"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/etcd"
	"github.com/vipctl/vipctl/pkg/kube"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/probe"
	"github.com/vipctl/vipctl/pkg/talos"
)

// The intervals and timeouts of the probes to each VIP and node.
var (
	tcpPacer       = probe.Pacer{Interval: 100 * time.Millisecond, Timeout: timeout.FastFailoverConnect}
	readinessPacer = probe.Pacer{Interval: time.Second, Timeout: timeout.MonitorRequest}
)

// SetTargets sets the nodes and VIPs to watch. It starts probes for new targets, which run until ctx is canceled,
// and stops the probes of targets that c no longer lists.
func (w *Watchdog) SetTargets(ctx context.Context, c Cluster) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cluster = c
	for _, found := range c.Nodes {
		n := w.nodes[found.Addr]
		if n == nil {
			n = &node{}
			w.nodes[found.Addr] = n
			n.stop = w.startProbes(ctx, netip.AddrPortFrom(found.Addr, kube.TalosPort), apiServerAddr(c, found.Addr), &n.observed)
		}
		n.Node, n.observed.Name = found, cmp.Or(found.Hostname.Value, n.observed.Name, found.Name)
	}
	for _, addr := range c.VIPs {
		if len(w.vips) == 0 {
			w.startedAt = w.clock.Now()
		}
		if w.vips[addr] == nil {
			v := &vip{addr: addr, revoked: map[string]*revocation{}}
			w.vips[addr] = v
			for _, a := range w.pastRevocations {
				n := w.nodeByName(a.Host)
				if hasBooted := n != nil && n.BootTime.Value.After(a.At); a.VIP == addr && !hasBooted {
					v.controller.RecordLostOwner(a.Host, a.At.Sub(w.clock.Start))
				}
			}
			v.stop = w.startProbes(ctx, apiServerAddr(c, addr), apiServerAddr(c, addr), &v.probes)
		}
	}
	for addr, n := range w.nodes {
		if !slices.ContainsFunc(c.Nodes, func(found cluster.Node) bool { return found.Addr == addr }) {
			n.close()
			delete(w.nodes, addr)
		}
	}
	for addr, v := range w.vips {
		if !slices.Contains(c.VIPs, addr) {
			v.stop()
			delete(w.vips, addr)
		}
	}
}

func apiServerAddr(c Cluster, addr netip.Addr) netip.AddrPort {
	return netip.AddrPortFrom(addr, cluster.APIServerPort(c.Nodes, addr))
}

// startProbes starts TCP probes to host and readiness probes to the kube-apiserver at server. The probes run
// until ctx is canceled or the returned function is called.
func (w *Watchdog) startProbes(ctx context.Context, host, server netip.AddrPort, node *failover.Node) (end context.CancelFunc) {
	ctx, end = context.WithCancel(ctx)
	go probe.Run(ctx, w.clock, tcpPacer, probe.TCP{Addr: host}, func(s outage.Sample) {
		w.mu.Lock()
		if !s.Suspect {
			node.RecordTCPProbe(s.Sent, hostResponded(s.Result))
		}
		v := w.vips[host.Addr()]
		if v != nil && (s.Result == outage.OK || s.Result == outage.Refused) {
			v.listening.Add(s.Sent, s.Result == outage.OK)
		}
		w.mu.Unlock()
		if v != nil {
			w.sampled(host.Addr(), s)
		}
	})
	go probe.Run(ctx, w.clock, readinessPacer, readinessProber{w, server}, func(s outage.Sample) {
		w.mu.Lock()
		defer w.mu.Unlock()
		if !s.Suspect {
			node.Ready.Add(s.Sent, s.Result == outage.OK)
		}
		if s.Result == outage.Refused {
			node.APIServerRefusedAt = max(node.APIServerRefusedAt, s.Sent)
		}
	})
	return end
}

// readinessProber probes the readiness of a kube-apiserver. If the server rejects the client certificate, its
// readiness is unknown and the probe counts as a success.
type readinessProber struct {
	*Watchdog
	at netip.AddrPort
}

// Probe implements probe.Prober.
func (a readinessProber) Probe(ctx context.Context) (outage.Result, string) {
	a.mu.Lock()
	api := probe.API{Addr: a.at, TLS: a.kubernetes}
	a.mu.Unlock()
	return api.Probe(ctx)
}

// hostResponded reports whether a probe got any response from the host, including a refused or reset
// connection.
func hostResponded(r outage.Result) bool {
	return r == outage.OK || r == outage.Refused || r == outage.Reset
}

const (
	// indirectTimeout limits the first round of indirect probes. Slow nodes cannot confirm a failure in that time, so
	// the limit grows with the outage, up to maxIndirectTimeout.
	indirectTimeout    = time.Second
	maxIndirectTimeout = 10 * time.Second
	// indirectMinWait is the shortest wait for the owner's response. If no node can proxy a request to another node,
	// the shortest wait is indirectMinWaitUnproxied.
	indirectMinWait          = 150 * time.Millisecond
	indirectMinWaitUnproxied = 500 * time.Millisecond
)

// probeOwnerOverOtherPaths probes the owner of a VIP over other paths while this machine cannot reach its Talos API.
// The paths are the owner's kube-apiserver port, and its Talos API proxied through each other node.
//
// The wait for a response scales with the latency of the same request to a reachable node, because on a slow
// machine a healthy owner also responds slowly.
func (w *Watchdog) probeOwnerOverOtherPaths(ctx context.Context, v *vip) {
	if len(v.queue) == 0 {
		return
	}
	owner := w.nodeByName(v.queue[0].Hostname)
	if owner == nil || owner.observed.TCP.FailingSince == 0 || w.continueIndirectProbes(owner) {
		return
	}
	known := max(owner.observed.Indirect.LastSuccess, owner.observed.Indirect.LastFailure)
	if known >= owner.observed.TCP.FailingSince && w.clock.Now()-known < slowInterval {
		return
	}
	owner.isProbingIndirectly = true
	c, addr, began := w.cluster, owner.Addr, w.clock.Now()
	limit := min(max(indirectTimeout, began-owner.observed.TCP.FailingSince), maxIndirectTimeout)
	ctx, cancel := context.WithTimeout(ctx, limit)
	owner.endIndirectProbes = cancel
	reached, timeouts := make(chan bool, len(w.nodes)), make(chan time.Duration, 2*len(w.nodes))
	go func() {
		result, _ := probe.TCP{Addr: apiServerAddr(c, addr)}.Probe(ctx)
		reached <- hostResponded(result)
	}()
	for via, n := range w.nodes {
		if n == owner || !n.observed.TCP.IsUp() {
			continue
		}
		go func() { reached <- c.Talos.AnswersThrough(ctx, via, addr) }()
		go func() {
			if c.Talos.AnswersThrough(ctx, via, via) { // otherwise the node rejects all our requests
				timeouts <- max(indirectMinWaitUnproxied, 5*(w.clock.Now()-began)) // proxied requests take longer
			}
		}()
		for other, m := range w.nodes {
			if m != owner && m != n && m.observed.TCP.IsUp() {
				go func() {
					if c.Talos.AnswersThrough(ctx, via, other) {
						timeouts <- max(indirectMinWait, 2*(w.clock.Now()-began))
					}
				}()
				break // one measurement per proxy is enough
			}
		}
	}
	go func() {
		defer cancel()
		isReached, isKnown := awaitIndirectProbes(ctx, reached, timeouts)
		w.mu.Lock()
		defer w.mu.Unlock()
		if owner.isProbingIndirectly = false; isKnown {
			owner.observed.Indirect.Add(began, isReached)
		}
	}()
}

// continueIndirectProbes reports whether a round of indirect probes is in progress. It ends a round that began without a
// reachable peer, or lost its last one, as soon as a peer returns, because that round cannot confirm a failure.
func (w *Watchdog) continueIndirectProbes(owner *node) (isInProgress bool) {
	hadPeer := owner.hasReachablePeer
	owner.hasReachablePeer = false
	for _, n := range w.nodes {
		if n != owner && n.observed.TCP.IsUp() {
			owner.hasReachablePeer = true
		}
	}
	if owner.isProbingIndirectly && owner.hasReachablePeer && !hadPeer {
		owner.endIndirectProbes()
	}
	return owner.isProbingIndirectly
}

// probeOwnerEtcdPort checks whether etcd has exited on the owner of a VIP that is down.
func (w *Watchdog) probeOwnerEtcdPort(ctx context.Context, v *vip) {
	if len(v.queue) == 0 {
		return
	}
	owner, began := w.nodeByName(v.queue[0].Hostname), w.clock.Now()
	if owner == nil || began-owner.etcdProbedAt < idleInterval {
		return
	}
	owner.etcdProbedAt = began
	target := probe.TCP{Addr: netip.AddrPortFrom(owner.Addr, etcd.Port)}
	go func() {
		ctx, cancel := context.WithTimeout(ctx, tcpPacer.Timeout)
		defer cancel()
		result, _ := target.Probe(ctx)
		w.mu.Lock()
		defer w.mu.Unlock()
		switch result {
		case outage.Refused:
			owner.observed.EtcdRefusedAt = began
		case outage.OK:
			owner.observed.EtcdRefusedAt = 0
		default: // proves neither that etcd runs nor that it has exited
		}
	}()
}

// awaitIndirectProbes waits until an indirect probe succeeds or any timeout received from timeouts expires. A pause
// of this process does not count toward those timeouts. If ctx is canceled first, the result is unknown.
func awaitIndirectProbes(ctx context.Context, reached <-chan bool, timeouts <-chan time.Duration) (isReached, isKnown bool) {
	expired := make(chan struct{})
	expire := sync.OnceFunc(func() { close(expired) })
	for {
		select {
		case isReached := <-reached:
			if isReached {
				return true, true
			}
		case wait := <-timeouts:
			stop := stall.AfterFunc(wait, expire)
			context.AfterFunc(ctx, stop)
		case <-expired:
			return false, true
		case <-ctx.Done():
			return false, false
		}
	}
}

// queryNodeAddresses queries the addresses of the nodes that a decision depends on: former owners that have
// reconnected after a partition, and the owner of a VIP that is down.
func (w *Watchdog) queryNodeAddresses(ctx context.Context, v *vip, isFailing bool) {
	for addr, n := range w.nodes {
		isOwner := len(v.queue) > 0 && v.queue[0].Hostname == n.observed.Name
		isWanted := (isFailing && isOwner) || v.controller.NeedsAddressQuery(n.observed.Name)
		if n.isQuerying || !isWanted || !n.observed.TCP.IsUp() {
			continue
		}
		n.isQuerying = true
		client, began := w.cluster.Talos, w.clock.Now()
		go func() {
			ctx, cancel := context.WithTimeout(ctx, presenceTimeout)
			defer cancel()
			reported, err := client.Presence(ctx, addr)
			_ = pause.For(ctx, idleInterval)
			w.mu.Lock()
			defer w.mu.Unlock()
			if n.isQuerying = false; err == nil {
				n.presence, n.presenceAt = reported, began
			}
		}()
	}
}

// refreshKubernetesCredentials periodically fetches the client certificate for the kube-apiservers. Talos
// renews the certificate before it expires.
func (w *Watchdog) refreshKubernetesCredentials(ctx context.Context) {
	for ctx.Err() == nil {
		credentials, delay := w.fetchCredentials(ctx, (*talos.Client).KubernetesCredentials, nil), time.Hour
		if credentials == nil {
			delay = 10 * time.Second
		} else {
			w.mu.Lock()
			w.kubernetes = credentials
			w.mu.Unlock()
		}
		_ = pause.For(ctx, delay)
	}
}

// maintainEtcdConnections keeps a connection open to the etcd member of each node. The credentials from one
// node are valid for all members until the etcd CA changes.
func (w *Watchdog) maintainEtcdConnections(ctx context.Context) {
	var credentials *tls.Config
	for ; ctx.Err() == nil; _ = pause.For(ctx, connectInterval) {
		w.mu.Lock()
		isRefused := cluster.See(0, w.lastErr).Reason == cluster.WrongCertificate
		w.mu.Unlock()
		if credentials == nil || isRefused {
			credentials = w.fetchCredentials(ctx, (*talos.Client).EtcdCredentials, func(err error) { w.lastErr = err })
		}
		w.mu.Lock()
		for _, n := range w.nodes {
			if isRefused {
				n.closeEtcd()
			}
			if n.etcd != nil || credentials == nil || ctx.Err() != nil { // Run closes only the connections that were open when ctx was canceled
				continue
			}
			config := credentials // a reconnection must not read the variable that this loop assigns
			client := etcd.Client{Credentials: func(context.Context, netip.Addr) (*tls.Config, error) { return config, nil }}
			if conn, err := client.Open(ctx, n.Addr); err == nil { // Open does not wait for the connection
				n.etcd = conn
			} else {
				w.lastErr = err
			}
		}
		w.mu.Unlock()
	}
}

// fetchCredentials requests credentials from all reachable nodes concurrently, because any node can fail
// before it responds. It returns the first credentials received, or nil if all requests fail.
func (w *Watchdog) fetchCredentials(
	ctx context.Context,
	fetch func(*talos.Client, context.Context, netip.Addr) (*tls.Config, error),
	failed func(error),
) *tls.Config {
	ctx, cancel := context.WithTimeout(ctx, credentialsTimeout)
	defer cancel()
	w.mu.Lock()
	client, results, pending := w.cluster.Talos, make(chan *tls.Config, len(w.nodes)), 0
	for addr, n := range w.nodes {
		if !n.observed.TCP.IsUp() {
			continue
		}
		pending++
		go func() {
			credentials, err := fetch(client, ctx, addr)
			if err != nil && ctx.Err() == nil && failed != nil {
				w.mu.Lock()
				failed(err)
				w.mu.Unlock()
			}
			results <- credentials
		}()
	}
	w.mu.Unlock()
	for range pending {
		if credentials := <-results; credentials != nil {
			return credentials
		}
	}
	return nil
}

// nodeByName returns the node with the given hostname, or nil if there is none.
func (w *Watchdog) nodeByName(host string) *node {
	for _, n := range w.nodes {
		if n.observed.Name == host {
			return n
		}
	}
	return nil
}

func (n *node) close() {
	n.stop()
	n.closeEtcd()
}

func (n *node) closeEtcd() {
	if n.etcd != nil {
		_ = n.etcd.Close()
		n.etcd = nil
	}
}
