package talos

import (
	"context"
	"time"

	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Step is how far the reading of a node has got.
type Step int

// The steps, in their order.
const (
	Identified Step = iota + 1 // its identity and addresses, and the nodes and VIPs that it knows
	Described                  // all but what it must ask etcd or a time server
	Complete                   // everything, or why not
)

// Reading is what has been read of a node so far.
type Reading struct {
	Step Step
	Node cluster.Node
	// Held says that the node has not been asked for everything yet: see ReadInTurn.
	Held bool
}

// Read asks a node for all of the facts at once, and reports each completed step, the last time with
// Complete. Reachable says whether the node answered at all. The caller fills in the node's name, Addr and
// Via. The node's etcd is asked a second time after again, for EtcdLater, unless that is 0.
func (c *Client) Read(ctx context.Context, way Way, want Facts, again time.Duration, report func(Reading)) {
	c.ReadInTurn(ctx, way, want, nil, again, report)
}

// ReadInTurn is Read, but asks for Ownership at first, and for the rest of the facts once rest is closed. Then it reports each step
// again. If rest is nil, it asks for all of them at once.
func (c *Client) ReadInTurn(ctx context.Context, way Way, want Facts, rest <-chan struct{}, again time.Duration, report func(Reading)) {
	conn, ctx, err := c.open(ctx, way)
	if err != nil {
		report(Reading{Step: Complete, Node: cluster.Node{Reachable: cluster.See(false, err)}})
		return
	}
	defer func() { _ = conn.Close() }()
	r := &reader{ctx: ctx, conn: conn, answers: make(chan nodeAnswer), unanswered: map[Step]int{}}
	r.ask(question{step: Identified, ask: func(ctx context.Context, conn *connection) (func(*cluster.Node), error) {
		id, err := readID(ctx, conn)
		return func(n *cluster.Node) { n.ID = id }, conn.explain(err)
	}})
	for _, q := range questions {
		switch {
		case !want.include(q.in):
		case rest != nil && q.in != Ownership:
			r.held = append(r.held, q)
		default:
			r.ask(q)
		}
	}
	if again > 0 {
		r.ask(question{step: Complete, ask: func(ctx context.Context, conn *connection) (func(*cluster.Node), error) {
			_ = pause.For(ctx, again)
			return laterEtcdStatus().ask(ctx, conn)
		}})
	}
	for len(r.held) > 0 || r.isWaiting() {
		var over <-chan struct{}
		if len(r.held) > 0 {
			over = ctx.Done() // then each of them fails at once, with the reason
		}
		select {
		case a := <-r.answers:
			if r.take(a) {
				report(r.reading)
			}
		case <-rest:
			r.askHeld()
			rest = nil
		case <-over:
			r.askHeld()
		}
	}
}

// reader asks one node for facts, and collects the answers.
type reader struct {
	ctx        context.Context //nolint:containedctx // it names the node to forward to
	conn       *connection
	held       []question // not asked yet
	unanswered map[Step]int
	answers    chan nodeAnswer
	reading    Reading
	silence    error // why the node does not answer
}

// nodeAnswer is the answer to one question.
type nodeAnswer struct {
	step Step
	note func(*cluster.Node)
	err  error
}

func (r *reader) ask(q question) {
	r.unanswered[q.step]++
	go func() {
		note, err := q.ask(r.ctx, r.conn)
		r.answers <- nodeAnswer{q.step, note, err}
	}()
}

func (r *reader) askHeld() {
	for _, q := range r.held {
		r.ask(q)
	}
	r.held = nil
}

func (r *reader) isWaiting() bool {
	return r.unanswered[Identified]+r.unanswered[Described]+r.unanswered[Complete] > 0
}

// take notes an answer, and says whether it completes a step.
func (r *reader) take(a nodeAnswer) bool {
	a.note(&r.reading.Node)
	r.unanswered[a.step]--
	switch {
	case !unreached(a.err):
		r.reading.Node.Reachable = cluster.Got(true)
	case r.silence == nil || a.step != Complete: // these say more about etcd or a time server
		r.silence = a.err
	}
	r.reading.Step = 0
	for r.reading.Step < Complete && r.unanswered[r.reading.Step+1] == 0 {
		r.reading.Step++
	}
	if r.reading.Step == Complete && !r.reading.Node.Reachable.Known() {
		r.reading.Node.Reachable = cluster.See(false, r.silence)
	}
	r.reading.Held = len(r.held) > 0
	return r.unanswered[a.step] == 0 && r.reading.Step >= a.step
}
