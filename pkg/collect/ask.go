package collect

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/talos"
)

// endpoint is one of the talosconfig's endpoints.
type endpoint struct {
	cluster.Endpoint
	calls []*call // none if it leads to a proxy, which is not a node
}

// best returns the call that got furthest, nil if there is none.
func (e *endpoint) best() (best *call) {
	for _, call := range e.calls {
		best = better(best, call)
	}
	return best
}

// why says why the endpoint leads to no node; "" if one answers there, or it is the address of a known
// node.
func (e *endpoint) why() string {
	call := e.best()
	if call == nil || call.node != nil || call.answered() {
		return ""
	}
	return cmp.Or(call.reading.Node.Reachable.Detail, "unreachable")
}

// askEndpoints asks every endpoint. If these lead to a proxy, it asks the nodes of the talosconfig through
// that.
func (c *collector) askEndpoints(ctx context.Context) {
	for _, name := range c.cfg.Endpoints {
		e := &endpoint{Endpoint: cluster.Endpoint{Name: name}}
		c.endpoints = append(c.endpoints, e)
		host, _ := talos.EndpointHost(name) // checked when the talosconfig was read
		addr, err := netip.ParseAddr(host)
		if err == nil {
			e.Addresses = []netip.Addr{addr.Unmap()}
		}
		if c.cfg.Forwarded {
			continue
		}
		e.calls = []*call{c.ask(ctx, &call{way: talos.Way{Addr: name}, addr: addr.Unmap()})}
		if err != nil {
			go c.resolve(ctx, e, host)
		}
	}
	if !c.cfg.Forwarded {
		return
	}
	for _, name := range c.cfg.Nodes {
		addr, _ := netip.ParseAddr(name) // or it is a name
		c.ask(ctx, &call{way: talos.Way{Node: name}, addr: addr.Unmap()})
	}
}

// mostCalls is how often an endpoint is asked as long as there is no answer.
const mostCalls = 10

// askAgain asks endpoints that are names once more as long as there is no answer. In a pod, the only
// endpoint is a Service, which leads each connection to another node, including those that are off.
func (c *collector) askAgain(ctx context.Context) {
	if c.cfg.Forwarded || !c.nobodyAnswered() {
		return
	}
	for _, e := range c.endpoints {
		last := e.calls[len(e.calls)-1]
		if !last.addr.IsValid() && len(e.calls) < mostCalls && (last.failed() || last.late) {
			e.calls = append(e.calls, c.ask(ctx, &call{way: last.way}))
		}
	}
}

// nobodyAnswered says that no call has been answered yet.
func (c *collector) nobodyAnswered() bool { return !slices.ContainsFunc(c.calls, (*call).answered) }

// resolve looks up an endpoint that is a name, to see whether it is a VIP.
func (c *collector) resolve(ctx context.Context, e *endpoint, host string) {
	addrs, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host) // the call to it says what is wrong
	for i := range addrs {
		addrs[i] = addrs[i].Unmap()
	}
	send(c, c.fromDNS, lookup{e, addrs})
}

// askNodes asks each new node, and each silent one once more through an endpoint.
func (c *collector) askNodes(ctx context.Context) {
	for _, n := range c.nodes {
		isSilent := n.direct.failed() && !n.direct.lost || n.direct.pending() && (n.direct.overdue || n.direct.hadTwoPackets)
		switch {
		case n.state() == found:
			way := talos.Direct(n.addr)
			if c.cfg.Forwarded {
				way = talos.Way{Node: n.addr.String()}
			}
			n.direct = c.ask(ctx, &call{way: way, addr: n.addr, node: n})
		case isSilent && n.forwarded == nil:
			way := talos.Way{Addr: c.relay(), Node: n.addr.String()}
			wasAsked := slices.ContainsFunc(c.calls, func(call *call) bool { return call.way == way }) // and another node answered
			if way.Addr != "" && !wasAsked {
				n.forwarded = c.ask(ctx, &call{way: way, addr: n.addr, node: n})
			}
		}
	}
}

// relay returns an endpoint that can forward to other nodes; "" if there is none yet. A worker cannot, and
// a VIP can move meanwhile.
func (c *collector) relay() string {
	for _, e := range c.endpoints {
		isVIP := slices.ContainsFunc(e.Addresses, func(a netip.Addr) bool { return slices.Contains(c.vips, a) })
		if call := e.best(); call.answered() && call.node != nil && !isVIP {
			return e.Name
		}
	}
	return ""
}

// ask starts a call. Each step of the answer goes to the collector.
func (c *collector) ask(ctx context.Context, call *call) *call {
	c.calls = append(c.calls, call)
	time.AfterFunc(c.cfg.Timeout/mostCalls, func() { send(c, c.fromTimers, &call.late) })
	time.AfterFunc(secondPacket, func() { send(c, c.fromTimers, &call.hadTwoPackets) })
	time.AfterFunc(c.cfg.Timeout/3, func() { send(c, c.fromTimers, &call.overdue) })
	go c.client.ReadInTurn(ctx, call.way, c.opts.Facts, c.rest, c.opts.Again, func(r talos.Reading) {
		send(c, c.fromNodes, answer{call, r})
	})
	return call
}

// askRest has the nodes asked for the facts that were held back, if there are any.
func (c *collector) askRest() {
	if c.opts.Sparing && !c.isRestAsked {
		c.isRestAsked = true
		close(c.rest)
	}
}

// askSources asks every source about each address, once. Behind a proxy it asks none: from here, those
// addresses may belong to another network.
func (c *collector) askSources(ctx context.Context) {
	if c.cfg.Forwarded {
		return
	}
	var subjects []cluster.Subject
	for _, v := range c.vips {
		subjects = append(subjects, cluster.Subject{Addr: v, VIP: true})
	}
	var facts []cluster.Node
	for _, n := range c.nodes {
		facts = append(facts, n.facts())
		if n.addr.IsValid() {
			subjects = append(subjects, cluster.Subject{Addr: n.addr})
		}
	}
	for _, about := range subjects {
		if port := cluster.APIServerPort(facts, about.Addr); port != cluster.DefaultAPIServerPort {
			about.Port = port
		}
		if slices.ContainsFunc(c.subjects, func(s *subject) bool { return s.Subject == about }) {
			continue
		}
		asking, stop := context.WithCancelCause(ctx)
		asked := &subject{Subject: about, giveUp: func() { stop(context.DeadlineExceeded) }}
		c.subjects = append(c.subjects, asked)
		time.AfterFunc(secondPacket, func() { send(c, c.fromTimers, &asked.hadTwoPackets) })
		for _, source := range c.opts.Sources {
			c.sourcesAtWork++
			go func() { send(c, c.fromSources, source(asking, about)) }()
		}
	}
}
