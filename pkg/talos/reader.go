package talos

import (
	"context"
	"time"

	"github.com/vipctl/vipctl/internal/logs/redact"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Step is the progress of reading a node.
type Step int

// The steps, in order.
const (
	Identified Step = iota + 1 // the node has reported its identity, its addresses, the other nodes and the VIPs
	Described                  // all facts have been read, except slow facts such as those from etcd or a time server
	Complete                   // every fact has a value or an error
)

// Reading holds the facts that have been read from a node so far.
type Reading struct {
	Step Step
	Node cluster.Node
	// Held reports whether some queries are still deferred. See ReadInTurn.
	Held bool
}

// Read queries a node for the selected facts in parallel, and calls report after each completed step. The
// last call has the step Complete. Node.Reachable shows whether the node responded at all. The caller must
// fill in the node's Name, Addr and Via.
//
// If resampleAfter is positive, Read samples the etcd status a second time after that delay, and stores the
// result in EtcdLater.
func (c *Client) Read(ctx context.Context, route Route, want Facts, resampleAfter time.Duration, report func(Reading)) {
	c.ReadInTurn(ctx, route, want, nil, resampleAfter, report)
}

// ReadInTurn is like Read, but queries only the Ownership facts until rest is closed. It then queries the
// remaining facts and reports each step again. If rest is nil, no facts are deferred. EtcdHealth defers fewer facts.
func (c *Client) ReadInTurn(ctx context.Context, route Route, want Facts, rest <-chan struct{}, resampleAfter time.Duration, report func(Reading)) {
	conn, ctx, err := c.connect(ctx, route)
	if err != nil {
		report(Reading{Step: Complete, Node: cluster.Node{Reachable: cluster.See(false, err)}})
		return
	}
	defer conn.close()
	conn.readsAllLogs = want.groups().has(logFacts)
	r := &reader{ctx: ctx, conn: conn, results: make(chan queryResult), pending: map[Step]int{}}
	n := &r.reading.Node
	r.startQuery(query{step: Identified, run: func(ctx context.Context, conn *connection) (func(), error) {
		id, err := readID(ctx, conn)
		return func() { n.ID = id }, conn.classifyError(err)
	}})
	first := want.undeferredGroups()
	for _, q := range append(ownershipQueries(n), first.queries(n)...) {
		r.startQuery(q)
	}
	r.deferred = (want.groups() &^ first).queries(n)
	if rest == nil {
		r.startDeferredQueries()
	}
	if resampleAfter > 0 {
		r.startQuery(query{step: Complete, run: func(ctx context.Context, conn *connection) (func(), error) {
			_ = pause.For(ctx, resampleAfter)
			return secondEtcdStatusQuery(n).run(ctx, conn)
		}})
	}
	for len(r.deferred) > 0 || r.hasPending() {
		var done <-chan struct{}
		if len(r.deferred) > 0 {
			done = ctx.Done() // the deferred queries then fail immediately with the cause
		}
		select {
		case a := <-r.results:
			if r.storeResult(a) {
				report(r.redactedReading())
			}
		case <-rest:
			r.startDeferredQueries()
			rest = nil
		case <-done:
			r.startDeferredQueries()
		}
	}
}

// reader runs the queries to one node and accumulates their results.
type reader struct {
	ctx         context.Context // carries the node to forward to
	conn        *connection
	deferred    []query // the queries that have not been started yet
	pending     map[Step]int
	results     chan queryResult
	reading     Reading
	unreachable error // why the node has not responded
}

// queryResult is the result of one query.
type queryResult struct {
	step  Step
	store func()
	err   error
}

// redactedReading returns the current reading. Queries store text as the node sent it, so every reading must pass through here.
func (r *reader) redactedReading() Reading {
	reading := r.reading
	reading.Node = redact.Node(reading.Node)
	return reading
}

func (r *reader) startQuery(q query) {
	r.pending[q.step]++
	go func() {
		note, err := q.run(r.ctx, r.conn)
		r.results <- queryResult{q.step, note, err}
	}()
}

func (r *reader) startDeferredQueries() {
	for _, q := range r.deferred {
		r.startQuery(q)
	}
	r.deferred = nil
}

func (r *reader) hasPending() bool {
	return r.pending[Identified]+r.pending[Described]+r.pending[Complete] > 0
}

// storeResult stores a result in the reading, and reports whether the result completes a step.
func (r *reader) storeResult(a queryResult) bool {
	a.store()
	r.pending[a.step]--
	switch {
	case !isUnreachable(a.err):
		r.reading.Node.Reachable = cluster.Got(true)
	case r.unreachable == nil || a.step != Complete: // errors of the last step may come from etcd or a time server
		r.unreachable = a.err
	}
	r.reading.Step = 0
	for r.reading.Step < Complete && r.pending[r.reading.Step+1] == 0 {
		r.reading.Step++
	}
	if r.reading.Step == Complete && !r.reading.Node.Reachable.Known() {
		r.reading.Node.Reachable = cluster.See(false, r.unreachable)
	}
	r.reading.Held = len(r.deferred) > 0
	return r.pending[a.step] == 0 && r.reading.Step >= a.step
}
