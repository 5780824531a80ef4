package drillenv

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/arp"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/kube"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/probe"
	"github.com/vipctl/vipctl/pkg/talos"
)

// watcher observes a drill. It probes the VIPs and each node, and watches VIP ownership and the VIP election.
type watcher struct {
	observer  *observer.Observer
	limits    chaos.Limits
	clock     probe.Clock
	vip       netip.Addr
	otherVIPs []netip.Addr
	nodes     []cluster.Node
	target    string                              // the node that the drill disrupts
	onSample  func(probe string, s outage.Sample) // called from many goroutines

	isAuthenticated bool // a kube-apiserver has accepted the credentials of the probes

	running sync.WaitGroup

	mu      sync.Mutex // guards the fields below
	moments []chaos.Moment
	watched map[string]bool  // the events that could be observed, by name
	failed  map[string]error // the last error of each watch, by event name
}

// start probes and watches until ctx ends.
func (w *watcher) start(ctx context.Context) chaos.Observation {
	w.watched, w.failed = map[string]bool{}, map[string]error{}
	var (
		probers []chaos.Prober
		hosts   probe.Hosts
	)
	startProber := func(name, node string, at netip.AddrPort, prober probe.Prober) {
		pacer := probe.Pacer{Interval: chaos.Pace(name, node, w.target, w.limits.Interval), Timeout: chaos.ProbeTimeout(name, w.limits.Timeout)}
		var samples probe.Recorder
		probers = append(probers, chaos.Prober{Name: name, Target: at.String(), Node: node, Samples: samples.Samples, Thin: samples.Thin})
		w.running.Go(func() {
			probe.Run(ctx, w.clock, pacer, prober, func(s outage.Sample) { samples.Add(s); w.onSample(name, s) })
		})
	}
	var verifier *probe.Verifier
	if verify := w.observer.Kube.VerifyAsKubectl(ctx, w.vip); verify != nil { // may wait for DNS, so no prober runs yet
		verifier = &probe.Verifier{Verify: verify}
	}
	at := w.observer.Kube.At(w.vip)
	config, _ := w.observer.Kube.ProbeTLS()
	busy, idle := probe.NewReusedWithToken(at, config, w.observer.Kube), probe.NewReusedWithToken(at, config, w.observer.Kube)
	proxy := w.observer.ProxyTo(at)
	busy.SetProxy(proxy)
	idle.SetProxy(proxy)
	startProber("tcp", "", at, w.observer.PortProber(at)) // chaos.Observation requires this order
	readyz := probe.HTTPS{Addr: at, TLS: config, Token: w.observer.Kube, Authenticated: w.isAuthenticated, Proxy: proxy, Verifier: verifier}
	if !slices.ContainsFunc(w.nodes, isAPIServerFiltered) { // otherwise an unknown certificate may be that node's
		readyz.Hosts = &hosts
	}
	startProber(chaos.HTTPS, "", at, readyz)
	startProber(chaos.Reused, "", at, busy)
	for _, other := range w.otherVIPs {
		at := w.observer.Kube.At(other)
		startProber("tcp "+other.String(), "", at, w.observer.PortProber(at))
	}
	w.runIdleWatch(ctx, idle)
	for _, n := range w.nodes {
		w.running.Go(func() { w.watchAddress(ctx, n) })
		if isAPIServerFiltered(n) { // the Talos API port still shows whether the node is up
			at := netip.AddrPortFrom(n.Addr, kube.TalosPort)
			startProber("tcp "+n.Name, n.Name, at, w.observer.PortProber(at))
			continue
		}
		at := w.observer.Kube.At(n.Addr)
		startProber("tcp "+n.Name, n.Name, at, w.observer.PortProber(at))
		w.running.Go(func() { // identifies the certificate that this node serves
			pacer := probe.Pacer{Interval: time.Second, Timeout: chaos.ProbeTimeout(chaos.HTTPS, w.limits.Timeout)}
			probe.Run(ctx, w.clock, pacer, probe.HTTPS{Addr: at, Hosts: &hosts, Node: n.Name, Proxy: w.observer.ProxyTo(at)}, func(outage.Sample) {})
		})
	}
	w.watchElection(ctx)
	return chaos.Observation{
		Probers: probers, Unwatched: w.unobservedEvents,
		RefreshWatch: func(ctx context.Context) {
			ctx, cancel := context.WithTimeout(ctx, w.limits.Timeout)
			defer cancel()
			idle.Probe(ctx) // a late response restarts the ping timer as well
		},
		Wait: func() {
			w.running.Wait()
			busy.Close()
			idle.Close()
		},
		Moments: func() []chaos.Moment {
			w.mu.Lock()
			defer w.mu.Unlock()
			return slices.Clone(w.moments)
		},
	}
}

// runIdleWatch keeps a Kubernetes watch open, and records when the watch opens and ends. No prober may share the
// connection: any request after the VIP has moved draws a reset, which ends the stall early.
//
// The watch has client-go's defaults: a ping after 30s without data, which times out after 15s. It requests no bookmarks
// and reopens without a backoff. The ping timer restarts just before the fault, so the stall is the worst case, minus any
// delay of the fault.
func (w *watcher) runIdleWatch(ctx context.Context, connection *probe.Reused) {
	w.keepWatching(ctx, chaos.WatchOpen, func() error {
		opened := false
		err := connection.Watch(ctx, func() {
			opened = true
			w.recordEvent(chaos.WatchOpen, "", w.clock.Now())
		})
		if opened && ctx.Err() == nil {
			w.recordEvent(chaos.WatchEnded, "", w.clock.Now())
		}
		return err
	})
}

// watchAddress records when the Talos API reports that the node acquired or released the VIP.
func (w *watcher) watchAddress(ctx context.Context, n cluster.Node) {
	_, holds := n.Holds(w.vip)
	wasGap := false
	w.observer.Talos.Watch(ctx, n, func(c talos.AddressChange) {
		gap := c.Gap != nil
		if !gap && c.Holds(w.vip) != holds {
			holds = !holds
			if holds {
				w.recordEvent(chaos.AddressAdded, n.Name, outage.Elapsed(w.clock.Start, c.At))
			} else if !wasGap { // after a gap, the time is unknown
				w.recordEvent(chaos.AddressGone, n.Name, outage.Elapsed(w.clock.Start, c.At))
			}
		}
		wasGap = gap
	})
}

// watchElection records changes of the etcd leader and the election winner, and the gratuitous ARPs that reach the
// other nodes and this host.
func (w *watcher) watchElection(ctx context.Context) {
	others := slices.DeleteFunc(slices.Clone(w.nodes), func(n cluster.Node) bool { return n.Name == w.target })
	source := w.nodes[0] // the source is the target only if the cluster has no other node
	if len(others) > 0 {
		source = others[len(others)-1]
	}
	nameOf := func(is func(cluster.Node) bool) string {
		if i := slices.IndexFunc(w.nodes, is); i >= 0 {
			return w.nodes[i].Name
		}
		return ""
	}
	w.keepWatching(ctx, chaos.LeadsEtcd, func() error {
		return w.observer.Talos.Leaders(ctx, source, func(member string) {
			w.recordEventIfChanged(chaos.LeadsEtcd, nameOf(func(n cluster.Node) bool { return n.Etcd.Value.MemberID == member }))
		})
	})
	w.keepWatching(ctx, chaos.ElectionWon, func() error {
		return w.observer.Etcd().Winners(ctx, source.Addr, w.vip, func(hostname string) {
			w.recordEventIfChanged(chaos.ElectionWon, nameOf(func(n cluster.Node) bool { return n.Hostname.Value == hostname }))
		})
	})
	for _, n := range others {
		w.keepWatching(ctx, chaos.Announced, func() error {
			return w.observer.Talos.Announcements(ctx, n, w.vip, func(hw net.HardwareAddr) {
				sender := nodeWithMAC(hw, w.nodes)
				if sender == n.Name { // a node seeing its own ARP does not prove that other nodes receive it
					sender = ""
				}
				w.recordEventIfChanged(chaos.Announced, sender)
			})
		})
	}
	w.keepWatching(ctx, chaos.NeighbourMoved, func() error {
		return arp.New(arp.Options{}).Moves(ctx, w.vip, func(hw net.HardwareAddr) { w.recordEventIfChanged(chaos.NeighbourMoved, nodeWithMAC(hw, w.nodes)) })
	})
}

// keepWatching runs the watch for the named event, and restarts it at most once a second until ctx is done. It gives
// up if the watch is rejected before it has observed anything.
func (w *watcher) keepWatching(ctx context.Context, what string, watch func() error) {
	w.running.Go(func() {
		for ctx.Err() == nil {
			begun := time.Now()
			if err := watch(); err != nil && ctx.Err() == nil {
				w.mu.Lock()
				w.failed[what] = err
				watched := w.watched[what]
				w.mu.Unlock()
				if isPermanentError(err) && !watched {
					return
				}
			}
			_ = pause.For(ctx, time.Until(begun.Add(time.Second)))
		}
	})
}

// isPermanentError reports whether retrying the request would fail in the same way.
func isPermanentError(err error) bool {
	if missing, ok := errors.AsType[*cluster.MissingError](err); ok {
		return missing.Reason == cluster.Unauthorized || missing.Reason == cluster.Unsupported
	}
	refused, ok := errors.AsType[*probe.StatusError](err)
	return ok && (refused.Status == http.StatusUnauthorized || refused.Status == http.StatusForbidden)
}

// recordEvent records an event.
func (w *watcher) recordEvent(what, node string, at time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.watched[what] = true
	w.moments = append(w.moments, chaos.Moment{What: what, Node: node, At: at})
}

// recordEventIfChanged records an event now, unless the previous event of that name was for the same node. If
// node is "", it records only that the event is observable.
func (w *watcher) recordEventIfChanged(what, node string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.watched[what] = true
	last := ""
	for _, m := range w.moments {
		if m.What == what {
			last = m.Node
		}
	}
	if node != "" && node != last {
		w.moments = append(w.moments, chaos.Moment{What: what, Node: node, At: w.clock.Now()})
	}
}

// unobservedEvents returns the events that could not be observed, with the reason for each.
func (w *watcher) unobservedEvents() map[string]string {
	w.mu.Lock()
	defer w.mu.Unlock()
	why := map[string]string{}
	for what, err := range w.failed {
		if !w.watched[what] {
			why[what] = err.Error()
		}
	}
	return why
}

// nodeWithMAC returns the name of the node with the given MAC address, or "" if there is none.
func nodeWithMAC(hw net.HardwareAddr, nodes []cluster.Node) string {
	for _, n := range nodes {
		for _, l := range n.Links.Value {
			if hw != nil && l.HardwareAddr == hw.String() { // a loopback interface has an empty MAC address
				return n.Name
			}
		}
	}
	return ""
}
