// Package collect queries a live cluster and returns a cluster.Snapshot. It does not evaluate the data: see
// package checks.
//
// Collect first queries the endpoints of the talosconfig, and retries while none responds (query.go). After
// each response, it:
//   - derives the set of control plane nodes from all responses so far (identity.go);
//   - queries new nodes, and retries unreachable nodes through another node (query.go);
//   - queries the other sources, such as ARP, for each new address (query.go);
//   - returns if no node (node.go, abandon.go) and no source is still worth waiting for.
//
// The snapshot is built from the responses received until then (snapshot.go).
package collect

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/util/stall"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/talos"
)

// Source queries a system other than the Talos API for one address. Each call runs in its own goroutine and
// must return when ctx is done. A Source returns a function that writes its result into the snapshot, or nil
// if it has no result. That function must not add nodes.
//
// If the cause of ctx is context.Canceled, the result is no longer needed. If the cause is
// context.DeadlineExceeded, the address has timed out.
type Source func(ctx context.Context, about cluster.Subject) func(*cluster.Snapshot)

// Options selects the data to collect.
type Options struct {
	Facts talos.Facts
	// VIPs lists the VIPs that are known in advance (--vip). Collect adds the VIPs that are configured on the
	// nodes.
	VIPs    []netip.Addr
	Sources []Source
	// StopEarly is an optional condition that is evaluated after the nodes have responded. If it returns true, the
	// pending sources are canceled. Facts beyond talos.Ownership, or those that talos.EtcdHealth describes, are
	// queried only if it returns false or a node does not respond in time.
	StopEarly func(*cluster.Snapshot) bool
	// EtcdResampleDelay is the delay before a second sample of each etcd member's status. Zero disables that sample.
	EtcdResampleDelay time.Duration
	// MembersOnly does not wait for the endpoints that the first etcd member list omits. The snapshot can then
	// miss a second cluster that owns the same VIP, so it must not be used for a verdict.
	MembersOnly bool

	// Enough is like StopEarly, but defers facts only if Sparing is set.
	//
	// Deprecated: Use StopEarly.
	Enough func(*cluster.Snapshot) bool
	// Sparing defers facts as StopEarly does.
	//
	// Deprecated: Use StopEarly.
	Sparing bool
	// Again applies if EtcdResampleDelay is zero.
	//
	// Deprecated: Use EtcdResampleDelay.
	Again time.Duration
}

// Collect discovers the control plane nodes and VIPs, and queries the selected facts. Unreachable nodes are
// included in the snapshot with the reason. Collect returns within cfg.Timeout, except that a node or VIP that is
// discovered late still gets half of that time. A pause of this process does not count.
//
// The error is a *NoNodeAvailableError if no node responded, or the error of ctx. In both cases, the snapshot
// holds the data collected so far.
func Collect(ctx context.Context, client *talos.Client, cfg *talos.Config, opts Options) (*cluster.Snapshot, error) {
	defersFacts := opts.StopEarly != nil || opts.Sparing
	if opts.StopEarly == nil {
		opts.StopEarly = opts.Enough
	}
	opts.EtcdResampleDelay = cmp.Or(opts.EtcdResampleDelay, opts.Again)

	c := &collector{
		client: client, cfg: cfg, opts: opts, started: time.Now(),
		updates: make(chan func()), finished: make(chan struct{}),
	}
	if defersFacts {
		c.resume = make(chan struct{})
	}
	defer close(c.finished)
	defer c.stopTimers()
	requestCtx, cancelRequests := context.WithCancel(ctx)
	defer cancelRequests()
	timeoutCtx, cancel := stall.WithTimeout(requestCtx, cfg.Timeout)
	defer cancel()
	sourceCtx, cancelSources := context.WithCancel(requestCtx)
	defer cancelSources()

	c.queryEndpoints(timeoutCtx)
	for {
		c.identifyNodes()
		c.abandonLostNodes(timeoutCtx)
		if slices.ContainsFunc(c.calls, c.delaysCollection) {
			c.requestDeferredFacts() // the timeout may leave no time for them afterward
		}
		c.retryEndpoints(timeoutCtx)
		c.queryNodes(requestCtx)
		c.querySources(sourceCtx)
		if c.canStopWaitingForNodes() {
			canStopEarly := opts.StopEarly != nil && opts.StopEarly(c.snapshot())
			switch {
			case c.pendingSources == 0 && (canStopEarly || !c.hasDeferredFacts()):
				return c.snapshotAndError(ctx)
			case c.pendingSources == 0:
				c.requestDeferredFacts()
			case canStopEarly:
				cancelSources() // the sources return their partial results
			default:
				c.stopWaitingForUnownedVIPs()
			}
		}
		apply := <-c.updates
		apply()
	}
}

// snapshotAndError returns the snapshot, and an error if ctx is done or no node responded.
func (c *collector) snapshotAndError(ctx context.Context) (*cluster.Snapshot, error) {
	snap := c.snapshot()
	if ctx.Err() != nil {
		return snap, ctx.Err()
	}
	return snap, c.unreachableError(snap)
}

// hasDeferredFacts reports whether a responding node has yet to be queried for some facts.
func (c *collector) hasDeferredFacts() bool {
	return slices.ContainsFunc(c.calls, func(call *call) bool { return call.responded() && call.reading.Held })
}

// canStopWaitingForNodes reports whether the collection can stop waiting for the nodes.
func (c *collector) canStopWaitingForNodes() bool {
	if c.deferredRequested && c.hasDeferredFacts() {
		return false
	}

	missing := slices.ContainsFunc(c.nodes, func(n *node) bool { return !n.responded() })

	// All nodes are queried for the etcd member list in parallel, and one list is enough to discover the nodes
	// of a cluster. Wait for the slow queries of its other nodes only if a node is missing, or if the selected
	// facts are compared across nodes: the details, and the agents.
	comparesNodes := c.opts.Facts.HasDetails() || c.opts.Facts == talos.Forecast
	awaitSlowQueries := missing || comparesNodes
	for _, n := range c.nodes {
		switch n.state() {
		case done, unreachable:
		case described: // only the queries to etcd, containerd and the time servers are pending
			if awaitSlowQueries || !c.isInMemberList(n) {
				return false
			}
		default:
			return false
		}
	}
	return !slices.ContainsFunc(c.calls, c.mayFindNode)
}

// mayFindNode reports whether a call can still reach a node that has not responded. An etcd member list does not
// rule that out, because a node that was bootstrapped separately has its own cluster and acquires the VIP too. The
// list only shortens the wait for an address that accepts no connection.
func (c *collector) mayFindNode(call *call) bool {
	if !call.pending() || call.node.responded() {
		return false
	}
	if !c.hasEtcdMemberList() {
		return true
	}
	return !c.opts.MembersOnly && !call.appearsDown()
}

// delaysCollection reports whether a call is late, and the collection keeps waiting for it.
func (c *collector) delaysCollection(call *call) bool {
	if c.opts.Facts.HasDetails() { // the collection also waits for the slow queries of a node that has responded
		return call.late
	}
	return call.synRetried && c.mayFindNode(call)
}
