package drillcmd

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/arp"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/probe"
	"github.com/vipctl/vipctl/pkg/talos"
)

// drillWatch sees what happens during a drill: it probes the VIPs and each node, and follows the VIP and its election.
type drillWatch struct {
	*drillWorld
	nodes  []cluster.Node
	target string                              // the node that the drill disturbs
	keep   func(probe string, s outage.Sample) // gets each sample, from many goroutines

	running sync.WaitGroup

	mu      sync.Mutex // guards what follows
	moments []chaos.Moment
	watched map[string]bool  // the names of the moments that could be seen
	failed  map[string]error // why one could not, by its name
}

// start probes and watches until ctx ends.
func (w *drillWatch) start(ctx context.Context) chaos.Observation {
	w.watched, w.failed = map[string]bool{}, map[string]error{}
	var (
		probers []chaos.Prober
		hosts   probe.Hosts
	)
	ask := func(name, node string, at netip.AddrPort, prober probe.Prober) {
		pacer := probe.Pacer{Interval: chaos.Pace(name, node, w.target, w.Interval), Timeout: w.Timeout}
		var samples probe.Recorder
		probers = append(probers, chaos.Prober{Name: name, Target: at.String(), Node: node, Samples: samples.Samples, Thin: samples.Thin})
		w.running.Go(func() {
			probe.Run(ctx, w.clock, pacer, prober, func(s outage.Sample) { samples.Add(s); w.keep(name, s) })
		})
	}
	at := w.Kube.At(w.vip)
	config, authenticated := w.Kube.ProbeTLS()
	reused := probe.NewReused(at, config)
	ask("tcp", "", at, probe.TCP{Addr: at}) // chaos.Observation requires this order
	ask(chaos.HTTPS, "", at, probe.HTTPS{Addr: at, Hosts: &hosts, TLS: config, Authenticated: authenticated})
	ask(chaos.Reused, "", at, reused)
	for _, other := range w.others {
		at := w.Kube.At(other)
		ask("tcp "+other.String(), "", at, probe.TCP{Addr: at})
	}
	w.keepWatching(ctx, chaos.WatchOpen, func() error {
		opened := false
		err := reused.Watch(ctx, func() { opened = true; w.add(chaos.WatchOpen, "", w.clock.Now()) })
		if opened && ctx.Err() == nil {
			w.add(chaos.WatchEnded, "", w.clock.Now())
		}
		return err
	})
	for _, n := range w.nodes {
		at := w.Kube.At(n.Addr)
		ask("tcp "+n.Name, n.Name, at, probe.TCP{Addr: at})
		w.running.Go(func() { // to learn which certificate is this node's
			pacer := probe.Pacer{Interval: time.Second, Timeout: w.Timeout}
			probe.Run(ctx, w.clock, pacer, probe.HTTPS{Addr: at, Hosts: &hosts, Node: n.Name}, func(outage.Sample) {})
		})
		w.running.Go(func() { w.watchAddress(ctx, n) })
	}
	w.watchElection(ctx)
	return chaos.Observation{
		Probers: probers, Wait: func() { w.running.Wait(); reused.Close() }, Unwatched: w.unwatched,
		Moments: func() []chaos.Moment {
			w.mu.Lock()
			defer w.mu.Unlock()
			return slices.Clone(w.moments)
		},
	}
}

// watchAddress notes when the node gains or loses the VIP, as its Talos API reports it.
func (w *drillWatch) watchAddress(ctx context.Context, n cluster.Node) {
	_, holds := n.Holds(w.vip)
	wasGap := false
	w.Talos.Watch(ctx, n, func(c talos.AddressChange) {
		gap := c.Gap != nil
		if !gap && c.Holds(w.vip) != holds {
			holds = !holds
			if holds {
				w.add(chaos.AddressAdded, n.Name, c.At.Sub(w.clock.Start))
			} else if !wasGap { // after a gap, the time is unknown
				w.add(chaos.AddressGone, n.Name, c.At.Sub(w.clock.Start))
			}
		}
		wasGap = gap
	})
}

// watchElection notes which node leads etcd, which wins the VIP's election, and whose gratuitous ARP arrives, both at the
// undisturbed nodes and at this machine.
func (w *drillWatch) watchElection(ctx context.Context) {
	others := slices.DeleteFunc(slices.Clone(w.nodes), func(n cluster.Node) bool { return n.Name == w.target })
	asked := w.nodes[0] // the target if it is the only node
	if len(others) > 0 {
		asked = others[len(others)-1]
	}
	nameOf := func(is func(cluster.Node) bool) string {
		if i := slices.IndexFunc(w.nodes, is); i >= 0 {
			return w.nodes[i].Name
		}
		return ""
	}
	w.keepWatching(ctx, chaos.LeadsEtcd, func() error {
		return w.Talos.Leaders(ctx, asked, func(member string) {
			w.addChange(chaos.LeadsEtcd, nameOf(func(n cluster.Node) bool { return n.Etcd.Value.MemberID == member }))
		})
	})
	w.keepWatching(ctx, chaos.ElectionWon, func() error {
		return w.Etcd().Winners(ctx, asked.Addr, w.vip, func(hostname string) {
			w.addChange(chaos.ElectionWon, nameOf(func(n cluster.Node) bool { return n.Hostname.Value == hostname }))
		})
	})
	for _, n := range others {
		w.keepWatching(ctx, chaos.Announced, func() error {
			return w.Talos.Announcements(ctx, n, w.vip, func(hw net.HardwareAddr) {
				sender := nodeWith(hw, w.nodes)
				if sender == n.Name { // its own does not prove that others receive it
					sender = ""
				}
				w.addChange(chaos.Announced, sender)
			})
		})
	}
	w.keepWatching(ctx, chaos.NeighbourMoved, func() error {
		return arp.New(arp.Options{}).Moves(ctx, w.vip, func(hw net.HardwareAddr) { w.addChange(chaos.NeighbourMoved, nodeWith(hw, w.nodes)) })
	})
}

// keepWatching runs watch, which notes the moments of that name, and runs it again when it ends, at most once a second,
// until ctx ends. It gives up if the first answer is a refusal.
func (w *drillWatch) keepWatching(ctx context.Context, what string, watch func() error) {
	w.running.Go(func() {
		for ctx.Err() == nil {
			begun := time.Now()
			if err := watch(); err != nil && ctx.Err() == nil {
				w.mu.Lock()
				w.failed[what] = err
				watched := w.watched[what]
				w.mu.Unlock()
				if isRefusal(err) && !watched {
					return
				}
			}
			_ = pause.For(ctx, time.Until(begun.Add(time.Second)))
		}
	})
}

// isRefusal reports whether the same request would be refused again.
func isRefusal(err error) bool {
	if missing, ok := errors.AsType[*cluster.MissingError](err); ok {
		return missing.Reason == cluster.Unauthorized || missing.Reason == cluster.Unsupported
	}
	refused, ok := errors.AsType[*probe.StatusError](err)
	return ok && (refused.Status == http.StatusUnauthorized || refused.Status == http.StatusForbidden)
}

// add notes a moment.
func (w *drillWatch) add(what, node string, at time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.watched[what] = true
	w.moments = append(w.moments, chaos.Moment{What: what, Node: node, At: at})
}

// addChange notes that something happens now, unless the last moment of that name was about the same node. If node is "",
// it only notes that such moments can be seen.
func (w *drillWatch) addChange(what, node string) {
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

// unwatched returns the names of the moments that could not be seen, and why.
func (w *drillWatch) unwatched() map[string]string {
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

// nodeWith returns the name of the node with that hardware address, "" if there is none.
func nodeWith(hw net.HardwareAddr, nodes []cluster.Node) string {
	for _, n := range nodes {
		for _, l := range n.Links.Value {
			if hw != nil && l.HardwareAddr == hw.String() { // that of a loopback is ""
				return n.Name
			}
		}
	}
	return ""
}
