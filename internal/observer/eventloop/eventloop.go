// Package eventloop is the main loop of the commands that follow a cluster over time: "owner --watch" and the monitor.
// It watches the addresses of nodes, runs one background collection at a time, and delivers all results to a handler on
// a single goroutine, so the handler needs no locks.
package eventloop

import (
	"context"
	"net/netip"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/talos"
)

// Handler holds the state of a watch. Its methods are called only by the goroutine of Run.
type Handler interface {
	// Handle processes a Tick, an AddressChange, the result of a collection, or a value passed to Send. An error stops
	// the loop.
	Handle(ctx context.Context, input any) error
	// NextTick returns when the handler needs a Tick, or the zero time if it needs none.
	NextTick() time.Time
	// NextCollection returns when the next collection is due. It is not called while a collection is running.
	NextCollection() time.Time
	// BeginCollection returns the collection to run in the background.
	BeginCollection() Collection
}

// Collection queries the cluster, and returns the input for the handler.
type Collection func(context.Context) any

// Tick is the input that the handler receives at the time returned by NextTick.
type Tick struct{}

// AddressChange is the input when the addresses of a watched node change or become unknown.
type AddressChange struct {
	Node string
	talos.AddressChange

	watch *nodeWatch // the origin, so that late results of a stopped watch can be dropped
}

// Loop delivers inputs to a Handler. Send is safe for concurrent use. The other methods must be called before Run or by
// the handler.
type Loop struct {
	inputs  chan any
	watches map[string]*nodeWatch // by node name
}

// nodeWatch is a running address watch.
type nodeWatch struct {
	addr     netip.Addr
	revision string
	stop     context.CancelFunc
}

// collectionResult marks the end of a collection.
type collectionResult struct{ input any }

// New returns a Loop that watches no nodes.
func New() *Loop {
	return &Loop{inputs: make(chan any), watches: map[string]*nodeWatch{}}
}

// Run delivers inputs to h until ctx is canceled or h returns an error.
func (l *Loop) Run(ctx context.Context, h Handler) error {
	collecting := false
	for ctx.Err() == nil {
		if !collecting && !time.Now().Before(h.NextCollection()) {
			collecting = true
			collect := h.BeginCollection()
			go func() { l.Send(ctx, collectionResult{input: collect(ctx)}) }()
		}
		deadline := h.NextTick()
		if !collecting && (deadline.IsZero() || h.NextCollection().Before(deadline)) {
			deadline = h.NextCollection()
		}
		input := l.receive(ctx, deadline)
		if ctx.Err() != nil { // cancellation causes failures that must not be reported as changes
			break
		}
		switch result := input.(type) {
		case collectionResult:
			collecting, input = false, result.input
		case AddressChange:
			if l.watches[result.Node] != result.watch {
				continue
			}
		}
		if err := h.Handle(ctx, input); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// receive waits for the next input. It returns a Tick at the deadline, unless the deadline is zero.
func (l *Loop) receive(ctx context.Context, deadline time.Time) any {
	var expired <-chan time.Time
	if !deadline.IsZero() {
		expired = time.After(time.Until(deadline))
	}
	select {
	case input := <-l.inputs:
		return input
	case <-expired:
		return Tick{}
	case <-ctx.Done():
		return nil
	}
}

// Send passes an input to the handler. It blocks until the loop accepts the input or ctx is canceled.
func (l *Loop) Send(ctx context.Context, input any) {
	select {
	case l.inputs <- input:
	case <-ctx.Done():
	}
}

// AddressWatcher streams the addresses of a node. *talos.Client implements it.
type AddressWatcher interface {
	Watch(ctx context.Context, n cluster.Node, report func(talos.AddressChange))
}

// WatchNode watches the addresses of a node, and reports whether it started a new watch. An existing watch is replaced
// only if the node's address or the revision has changed. The revision identifies any other connection settings.
func (l *Loop) WatchNode(ctx context.Context, client AddressWatcher, n cluster.Node, revision string) (started bool) {
	if old := l.watches[n.Name]; old != nil {
		if old.addr == n.Addr && old.revision == revision {
			return false
		}
		old.stop()
	}
	ctx, stop := context.WithCancel(ctx)
	watch := &nodeWatch{addr: n.Addr, revision: revision, stop: stop}
	l.watches[n.Name] = watch
	go client.Watch(ctx, n, func(c talos.AddressChange) {
		l.Send(ctx, AddressChange{Node: n.Name, AddressChange: c, watch: watch})
	})
	return true
}

// RetainNodes stops watching the nodes for which keep returns false.
func (l *Loop) RetainNodes(keep func(name string) bool) {
	for name, watch := range l.watches {
		if !keep(name) {
			watch.stop()
			delete(l.watches, name)
		}
	}
}
