package collect

import (
	"context"
	"net/netip"
	"time"

	"github.com/vipctl/vipctl/internal/util/stall"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/talos"
)

// collector holds the state of one collection. Only the goroutine of Collect accesses that state. Goroutines
// that wait for the network pass their results to update.
type collector struct {
	client *talos.Client
	cfg    *talos.Config
	opts   Options

	started time.Time
	timers  []func() // each function stops a timer

	resume            chan struct{} // closed to request the deferred facts; nil if no facts are deferred
	deferredRequested bool

	endpoints []*endpoint
	named     []*endpoint // the talosconfig's nodes, if the endpoints belong to a proxy
	calls     []*call     // every call started so far

	// identifyNodes recomputes these fields after each response.
	nodes []*node
	vips  []netip.Addr // from the options and from the nodes' configuration, in ascending order

	subjects       []*subject
	pendingSources int
	sourceResults  []func(*cluster.Snapshot) // each function writes its result into the snapshot

	updates  chan func()
	finished chan struct{} // closed when Collect returns and stops receiving
}

// subject is an address for which the sources have been queried.
type subject struct {
	cluster.Subject
	// abandon makes the pending queries for the address time out.
	abandon    func()
	synRetried bool // synRetryWait has elapsed since the queries started
}

// update makes the goroutine of Collect call apply. It does nothing if Collect has returned.
func (c *collector) update(apply func()) {
	select {
	case c.updates <- apply:
	case <-c.finished:
	}
}

// setAfter sets a flag of a call or subject after a delay.
func (c *collector) setAfter(delay time.Duration, flag *bool) {
	c.timers = append(c.timers, stall.AfterFunc(delay, func() {
		c.update(func() { *flag = true })
	}))
}

// limitNewQuery returns the context for a query that starts now. It ends with the collection's timeout, but lasts long
// enough to connect and to probe a kube-apiserver, because a shorter timeout would be no evidence of a failure.
func (c *collector) limitNewQuery(ctx context.Context) context.Context {
	ctx, cancel := stall.WithTimeout(ctx, max(c.cfg.Timeout-time.Since(c.started), c.cfg.Timeout/2))
	c.timers = append(c.timers, cancel)
	return ctx
}

func (c *collector) stopTimers() {
	for _, stop := range c.timers {
		stop()
	}
}
