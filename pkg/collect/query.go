package collect

import (
	"context"
	"net"
	"net/netip"
	"slices"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/talos"
)

// endpoint is one of the talosconfig's endpoints, or one of its nodes behind a proxy.
type endpoint struct {
	cluster.Endpoint
	calls []*call // empty if the endpoint is a proxy rather than a node
}

// mostAdvancedCall returns the call that has made the most progress, or nil if the endpoint has no calls.
func (e *endpoint) mostAdvancedCall() (best *call) {
	for _, call := range e.calls {
		best = mostAdvancedCall(best, call)
	}
	return best
}

// failureDetail describes why the endpoint has no response. It returns "" if the endpoint responded or is the
// address of a known node.
func (e *endpoint) failureDetail() string {
	call := e.mostAdvancedCall()
	if call == nil || call.node != nil || call.responded() {
		return ""
	}
	switch {
	case call.appearsDown():
		return "no connection within " + text.Seconds(synRetryWait)
	case call.pending():
		return "not queried"
	default:
		return call.unreachableFact().Detail
	}
}

// queryEndpoints queries every endpoint. If the endpoints belong to a proxy, it queries the talosconfig's
// nodes through the proxy instead.
func (c *collector) queryEndpoints(ctx context.Context) {
	for _, name := range c.cfg.Endpoints {
		e := &endpoint{Name: name}
		c.endpoints = append(c.endpoints, e)
		host, _ := talos.EndpointHost(name) // validated when the talosconfig was loaded
		addr, err := netip.ParseAddr(host)
		if err == nil {
			e.Addresses = []netip.Addr{addr.Unmap()}
		}
		if c.cfg.Forwarded {
			continue
		}
		e.calls = []*call{c.startCall(ctx, &call{route: talos.Route{Addr: name}, addr: addr.Unmap()})}
		if err != nil {
			go c.resolveEndpoint(ctx, e, host)
		}
	}
	if !c.cfg.Forwarded {
		return
	}
	for _, name := range c.cfg.Nodes {
		addr, _ := netip.ParseAddr(name) // the zero value for a hostname
		forwarded := c.startCall(ctx, &call{route: talos.Route{Node: name}, addr: addr.Unmap()})
		c.named = append(c.named, &endpoint{Name: name, calls: []*call{forwarded}})
	}
}

// maxAttempts limits the calls to one endpoint while no node has responded.
const maxAttempts = 10

// retryEndpoints queries the endpoints that are DNS names again while no node has responded. In a pod, the
// only endpoint is a Service, which routes each connection to a different node, including nodes that are
// down.
func (c *collector) retryEndpoints(ctx context.Context) {
	if c.cfg.Forwarded || !c.noneResponded() {
		return
	}
	for _, e := range c.endpoints {
		last := e.calls[len(e.calls)-1]
		if !last.addr.IsValid() && len(e.calls) < maxAttempts && (last.failed() || last.late) {
			e.calls = append(e.calls, c.startCall(ctx, &call{route: last.route}))
		}
	}
}

// noneResponded reports whether no call has received a response yet.
func (c *collector) noneResponded() bool { return !slices.ContainsFunc(c.calls, (*call).responded) }

// resolveEndpoint resolves the DNS name of an endpoint, which may point to a VIP.
func (c *collector) resolveEndpoint(ctx context.Context, e *endpoint, host string) {
	addrs, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host) // the call to the endpoint reports any DNS error
	for i := range addrs {
		addrs[i] = addrs[i].Unmap()
	}
	c.update(func() { e.Addresses = addrs })
}

// queryNodes queries each newly discovered node. If a node does not respond directly, it is queried once more
// through an endpoint.
func (c *collector) queryNodes(ctx context.Context) {
	for _, n := range c.nodes {
		isSlow := n.direct.pending() && (n.direct.overdue || n.direct.synRetried)
		isUnresponsive := (n.direct.failed() && !n.direct.abandoned) || isSlow
		switch {
		case n.state() == found:
			route := talos.Direct(n.addr)
			if c.cfg.Forwarded {
				route = talos.Route{Node: n.addr.String()}
			}
			n.direct = c.startCall(c.limitNewQuery(ctx), &call{route: route, addr: n.addr, node: n})
		case isUnresponsive && n.forwarded == nil:
			route := talos.Route{Addr: c.relayEndpoint(), Node: n.addr.String()}
			wasTried := slices.ContainsFunc(c.calls, func(call *call) bool { return call.route == route }) // a different node responded on this route
			if route.Addr != "" && !wasTried {
				n.forwarded = c.startCall(c.limitNewQuery(ctx), &call{route: route, addr: n.addr, node: n})
			}
		}
	}
}

// relayEndpoint returns an endpoint that can forward requests to other nodes, or "" if none has responded
// yet. It skips workers, which cannot forward, and VIPs, which can move during the request.
func (c *collector) relayEndpoint() string {
	for _, e := range c.endpoints {
		isVIP := slices.ContainsFunc(e.Addresses, func(a netip.Addr) bool { return slices.Contains(c.vips, a) })
		if call := e.mostAdvancedCall(); call.responded() && call.node != nil && !isVIP {
			return e.Name
		}
	}
	return ""
}

// startCall starts a call and its timers. The call sends its result to the collector after each completed
// step.
func (c *collector) startCall(ctx context.Context, call *call) *call {
	c.calls = append(c.calls, call)
	c.setAfter(c.cfg.Timeout/maxAttempts, &call.late)
	c.setAfter(synRetryWait, &call.synRetried)
	c.setAfter(c.cfg.Timeout/3, &call.overdue)
	call.isRelayed = c.cfg.IsRelayed(call.route)
	ctx = talos.WithAcceptHook(ctx, func() { go c.update(func() { call.accepted = true }) })
	go c.client.ReadInTurn(ctx, call.route, c.opts.Facts, c.resume, c.opts.EtcdResampleDelay, func(r talos.Reading) {
		c.update(func() { call.reading = r })
	})
	return call
}

// requestDeferredFacts makes the calls query the facts that Options.StopEarly deferred.
func (c *collector) requestDeferredFacts() {
	if c.resume != nil && !c.deferredRequested {
		c.deferredRequested = true
		close(c.resume)
	}
}

// querySources queries every source once for each VIP and node address. It does nothing behind a proxy,
// because the same addresses may belong to a different network on this machine.
func (c *collector) querySources(ctx context.Context) {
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
		sourceCtx, stop := context.WithCancelCause(c.limitNewQuery(ctx))
		tracked := &subject{Subject: about, abandon: func() { stop(context.DeadlineExceeded) }}
		c.subjects = append(c.subjects, tracked)
		c.setAfter(synRetryWait, &tracked.synRetried)
		for _, source := range c.opts.Sources {
			c.pendingSources++
			go func() {
				fill := source(sourceCtx, about)
				c.update(func() {
					c.pendingSources--
					if fill != nil {
						c.sourceResults = append(c.sourceResults, fill)
					}
				})
			}()
		}
	}
}
