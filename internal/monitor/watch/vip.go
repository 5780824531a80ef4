package watch

import (
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/vipctl/vipctl/internal/failover/watchdog"
	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/internal/util/neterror"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/kube"
	"github.com/vipctl/vipctl/pkg/outage"
)

// watchedVIP is what is known of a VIP.
type watchedVIP struct {
	addr netip.Addr
	at   netip.AddrPort // where it is probed, if isProbed
	// isProbed is false if the VIP is unknowable, and behind a proxy, where the address can belong to another network.
	isProbed bool
	// unknowable is why this machine cannot tell whether others reach the VIP, "" if it can. gap is the event about that.
	unknowable string
	gap        monitor.Event
	// owner is the node that reports having the VIP, "" if none does. holders are the addresses of all nodes that do, and since
	// when.
	owner   string
	holders map[netip.Addr]time.Duration
	// samples are the last few, and all since the doubt began.
	samples []outage.Sample
	// doubt is nil while the VIP answers.
	doubt *doubt
	// losses are recent connections that were lost without an outage, nil if there are none.
	losses *losses
	lost   int // since the watch began
	// revoked are the last ten things that fast failover has done.
	revoked []watchdog.Act
	// answeredBy is the certificate of the host that answered last.
	answeredBy string
	// found is why the VIP may not answer, according to the last look. foreign is the last finding of a foreign host that
	// answers for it.
	found, foreign finding
}

const (
	// calmFor is how long samples are kept while a VIP answers. Two whole requests are among them even if one is sent only
	// every 10 s: the last good one shows since when an API can have hung. calmSamples is how many are kept after an
	// outage.
	calmFor     = 30 * time.Second
	calmSamples = 30
	// thinFrom is the least number of samples that are kept while a VIP is in doubt, and mostSamples the most: a VIP that
	// answers every other time can be in doubt forever.
	thinFrom    = 1000
	mostSamples = 10_000
)

// isHeldBy reports whether a node has the VIP, as far as it has reported.
func (v *watchedVIP) isHeldBy(n *watchedNode) bool {
	_, holds := v.holders[n.addr]
	return holds
}

// followVIPs takes over the VIPs that the last look found, and forgets all others.
func (t *tracker) followVIPs() {
	there := map[netip.Addr]bool{}
	for _, seen := range t.last.VIPs {
		v := t.vips[seen.Addr]
		if v == nil && seen.Owner == "" && neverBootstrapped(t.last.Snapshot.Nodes) { // there is no VIP yet
			t.lookWithin(soon)
			continue
		}
		there[seen.Addr] = true
		isForwarded, isNew := t.last.Snapshot.Forwarded, v == nil
		if isNew {
			v = &watchedVIP{addr: seen.Addr, owner: seen.Owner, holders: map[netip.Addr]time.Duration{}}
			for _, n := range t.last.Snapshot.Nodes {
				if _, holds := n.Holds(v.addr); holds {
					v.holders[n.Addr] = t.now
				}
			}
			t.vips[v.addr] = v
		}
		if !isForwarded {
			t.noteUnknowable(v, t.unknowable(v.addr))
		}
		v.at = netip.AddrPortFrom(seen.Addr, cluster.APIServerPort(t.last.Snapshot.Nodes, seen.Addr))
		v.isProbed = !isForwarded && v.unknowable == ""
		if isNew {
			t.record(monitor.Event{Type: monitor.Watching, VIP: v.addr.String(), NewOwner: v.owner, Unprobed: isForwarded})
			t.resume(v)
		}
	}
	if slices.ContainsFunc(t.last.Snapshot.Nodes, silentNode) { // it can have the others configured
		return
	}
	for addr, v := range t.vips {
		if !there[addr] {
			t.forget(v)
		}
	}
	for _, left := range t.left {
		t.record(left)
	}
	t.left = nil
}

// neverBootstrapped reports whether etcd still waits to be bootstrapped on every node, so that there is no VIP yet.
func neverBootstrapped(nodes []cluster.Node) bool {
	return len(nodes) > 0 && !slices.ContainsFunc(nodes, func(n cluster.Node) bool {
		waits := slices.ContainsFunc(n.Services.Value, func(s cluster.Service) bool { return s.ID == "etcd" && s.State == "Preparing" })
		return !waits || len(n.Members.Value) > 0
	})
}

// unknowable returns why this machine cannot tell whether others reach an address, "" if it can. It sends nothing.
func unknowable(addr netip.Addr) string {
	conn, err := net.Dial("udp", netip.AddrPortFrom(addr, kube.TalosPort).String())
	if neterror.Is(err, syscall.ENETUNREACH) {
		return "this machine has no route to the VIP"
	}
	if err != nil {
		return ""
	}
	defer func() { _ = conn.Close() }()
	if local, ok := conn.LocalAddr().(*net.UDPAddr); ok && local.AddrPort().Addr().Unmap() == addr {
		return "this machine owns the VIP, so probes do not test the network"
	}
	return ""
}

// noteUnknowable records since when, or for how long, nothing is known of a VIP because of where the monitor runs.
func (t *tracker) noteUnknowable(v *watchedVIP, why string) {
	if why == v.unknowable {
		return
	}
	if v.unknowable != "" {
		v.gap.Seconds = new(t.wall.Sub(*v.gap.StartedAt).Seconds())
		t.record(v.gap)
	}
	v.unknowable = why
	if why == "" {
		return
	}
	id, since := ulid.Make().String(), t.now
	if v.doubt != nil {
		id, since = v.doubt.id, v.doubt.since
		t.endDoubt(v)
	}
	v.gap = monitor.Event{ID: id, Type: monitor.Gap, VIP: v.addr.String(), StartedAt: new(t.timeOf(since)), Reason: why}
	t.record(v.gap)
}

// forget stops watching a VIP that no node has configured any more.
func (t *tracker) forget(v *watchedVIP) {
	if d := v.doubt; d != nil {
		t.endDoubt(v)
		if d.down {
			lasted := (t.now - d.since).Seconds()
			t.record(monitor.Event{
				ID: d.id, Type: monitor.Outage, VIP: v.addr.String(), StartedAt: new(t.timeOf(d.since)), Seconds: &lasted, LowerSeconds: &lasted,
				OldOwner: d.owner, Cause: monitor.Released, Reason: "the VIP is no longer configured on any node",
			})
		}
	}
	delete(t.vips, v.addr)
}
