// Package watch follows the VIPs of one cluster: it probes them, asks the nodes which of them has each VIP, and records
// every outage.
package watch

import (
	"context"
	"crypto/tls"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vipctl/vipctl/internal/failover/watchdog"
	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/internal/observer/eventloop"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/probe"
	"github.com/vipctl/vipctl/pkg/talos"
	"github.com/vipctl/vipctl/pkg/vip"
)

// Cluster is what a watch needs. Every field is required except Left and Revoked; Glance and Warn are required only with FastFailover.
type Cluster struct {
	// Context is that of the talosconfig.
	Context string
	// Look looks at everything that doctor looks at, but reads the nodes' logs only if it is asked for talos.Past. It reads the
	// credentials again each time.
	Look func(context.Context, talos.Facts) (Seen, error)
	// Glance finds the nodes and the VIPs before the first look, which waits for dead nodes. Only fast failover needs it.
	Glance func(context.Context) (Seen, error)
	// Keep keeps an event on disk, and Publish sends it to people and programs. An outage is kept at once, but published
	// once its cause has been looked for.
	Keep, Publish func(monitor.Event)
	// Left are the outages that were still going on when the last monitor ended: see monitor.Unfinished.
	Left []monitor.Event
	// LookEvery is the time between two looks while nothing happens.
	LookEvery time.Duration
	// RequestEvery is the time between two whole requests to a VIP while nothing happens, but at least
	// monitor.RequestInterval.
	RequestEvery time.Duration
	// Doubts counts the VIPs in doubt of all clusters that this process watches.
	Doubts *atomic.Int32
	// FastFailover says to move a VIP away from a node that does not serve it. It needs the role os:admin.
	FastFailover bool
	// Warn tells people if there is no VIP to watch, or if fast failover is not possible.
	Warn func(format string, args ...any)
	// Revoked are the last outages that fast failover ended, perhaps under an earlier monitor: their owners can come back.
	Revoked []monitor.Event
}

// Seen is the result of a look.
type Seen struct {
	*checks.Assessment
	Results   []checks.Result     // what doctor says
	MayReboot []checks.Permission // what can-i says of each node
	// Nodes is the client that asks nodes for their addresses and logs. Credentials changes when the client uses others
	// than before.
	Nodes       *talos.Client
	Credentials string
	Expires     time.Time // when those do, zero if never
	// TLS is for requests to kube-apiservers. Authenticated says that it has credentials, so that they answer whether they
	// are ready.
	TLS           *tls.Config
	Authenticated bool
}

// Watch is a running watch. Only the goroutine of Run uses its tracker: it says what has happened, records what follows,
// and probes and looks as the tracker wants.
type Watch struct {
	Cluster
	clock   probe.Clock
	tracker *tracker

	loop     *eventloop.Loop
	nextTick time.Time
	// needsDiscovery is true until Cluster.Glance has been called, if fast failover is enabled.
	needsDiscovery bool
	// probes holds the function that stops each running probe.
	probes map[target]context.CancelFunc
	// dog is fast failover, nil if it is off.
	dog *watchdog.Watchdog
	// request is how to ask a kube-apiserver, but for its address.
	request atomic.Pointer[probe.API]

	mu    sync.Mutex
	state State // guarded by mu
}

const (
	// tick is how often the tracker decides what follows from the samples.
	tick = 200 * time.Millisecond
	// lookLimit is the longest that a look can take.
	lookLimit = 2 * time.Minute
)

// New returns a watch that has not begun.
func New(c Cluster) *Watch {
	w := &Watch{
		Cluster:        c,
		clock:          probe.NewClock(),
		loop:           eventloop.New(),
		needsDiscovery: c.FastFailover,
		probes:         map[target]context.CancelFunc{},
		state:          State{Context: c.Context},
	}
	w.request.Store(&probe.API{})
	w.tracker = newTracker(c.Context, c.Doubts, senses{unknowable: unknowable})
	w.tracker.left = c.Left
	return w
}

// Run watches until ctx ends.
func (w *Watch) Run(ctx context.Context) {
	if w.FastFailover {
		w.startFailover(ctx)
	}
	w.nextTick = time.Now().Add(tick)
	_ = w.loop.Run(ctx, handler{w}) // Handle never fails, so the error is that of ctx
	w.take(ended{})
}

// handler implements eventloop.Handler, and keeps its methods out of the API of Watch.
type handler struct{ *Watch }

func (h handler) NextTick() time.Time       { return h.nextTick }
func (h handler) NextCollection() time.Time { return h.tracker.lookAt }

func (h handler) BeginCollection() eventloop.Collection {
	if h.needsDiscovery {
		h.needsDiscovery = false
		return h.discover
	}
	return h.beginPoll()
}

func (h handler) Handle(ctx context.Context, input any) error {
	switch input := input.(type) {
	case eventloop.Tick:
		h.nextTick = time.Now().Add(tick)
	case looked:
		if input.isGlance && input.err != nil { // a full poll follows, with a longer timeout
			return nil
		}
		if !input.isGlance {
			h.noteLook(input)
		}
		if input.err == nil {
			h.reconfigure(ctx, input)
		}
	}
	h.take(input)
	h.probe(ctx)
	h.updateState()
	return nil
}

// reconfigure applies the nodes and credentials of a successful poll to the probes, the node watches and fast failover.
func (w *Watch) reconfigure(ctx context.Context, l looked) {
	acceptsCredentials := func(n cluster.Node) bool { return n.APIServer.Value.Status == http.StatusOK } // they can expire
	w.request.Store(&probe.API{TLS: l.TLS, Authenticated: l.Authenticated && slices.ContainsFunc(l.Snapshot.Nodes, acceptsCredentials)})
	w.loop.RetainNodes(func(name string) bool { return l.Snapshot.Node(name) != nil })
	for _, n := range l.Snapshot.Nodes {
		w.loop.WatchNode(ctx, l.Nodes, n, l.Credentials)
	}
	w.guide(ctx, l)
}

// take tells the tracker what has happened, nil if only time has passed, and records what follows.
func (w *Watch) take(what any) {
	for _, e := range w.tracker.next(w.clock.Now(), time.Now(), what) {
		w.Keep(e)
		if !e.IsUnexplained() {
			w.Publish(e)
		}
	}
}

// probe starts the probes that the tracker wants, and ends all others.
func (w *Watch) probe(ctx context.Context) {
	wanted := w.tracker.toProbe()
	for t, end := range w.probes {
		if !wanted[t] {
			end()
			delete(w.probes, t)
		}
	}
	for t := range wanted {
		if w.probes[t] == nil {
			w.probes[t] = w.ask(ctx, t)
		}
	}
}

// ask connects to an address again and again, and less often asks whether the kube-apiserver there is ready, until ctx ends
// or end is called.
func (w *Watch) ask(ctx context.Context, t target) (end context.CancelFunc) {
	ctx, end = context.WithCancel(ctx)
	run := func(every, timeout time.Duration, prober probe.Prober) {
		go probe.Run(ctx, w.clock, probe.Pacer{Interval: every, Timeout: timeout}, prober, func(s outage.Sample) {
			w.loop.Send(ctx, probed{t.vip, t.server, s})
		})
	}
	if t.server == "" {
		run(t.every, monitor.Timeout, probe.TCP{Addr: t.at})
	} else {
		run(t.every, monitor.RequestTimeout, request{w, t.at})
	}
	if t.vip.IsValid() {
		run(w.requestInterval(t.every), monitor.RequestTimeout, request{w, t.at})
	}
	return end
}

// requestInterval returns the time between two whole requests to a VIP, given the time between two connections.
func (w *Watch) requestInterval(connections time.Duration) time.Duration {
	switch connections {
	case monitor.FastInterval:
		return monitor.FastRequestInterval
	case monitor.SlowInterval:
		return monitor.Interval
	default:
		return max(monitor.RequestInterval, w.RequestEvery)
	}
}

// request asks the kube-apiserver at an address with the credentials of the last look.
type request struct {
	*Watch
	at netip.AddrPort
}

// Probe implements probe.Prober.
func (r request) Probe(ctx context.Context) (outage.Result, string) {
	api := *r.request.Load()
	api.Addr = r.at
	return api.Probe(ctx)
}

// discover quickly finds the nodes and the VIPs, because a VIP can already be down when the monitor starts.
func (w *Watch) discover(ctx context.Context) any {
	began := time.Now()
	seen, err := w.Glance(ctx)
	return looked{Seen: seen, err: err, began: began, isGlance: true}
}

// beginPoll schedules the next poll, and returns a full poll that also reads the logs needed to explain recent outages.
func (w *Watch) beginPoll() eventloop.Collection {
	began := time.Now()
	w.tracker.lookAt = began.Add(w.LookEvery)
	owners, asksAgents, facts := w.tracker.unexplainedOwners(), w.tracker.asksAgents(), talos.Agents
	if w.tracker.canLearn() {
		facts = talos.Past
	}
	return func(ctx context.Context) any {
		ctx, cancel := context.WithTimeout(ctx, lookLimit)
		defer cancel()
		seen, err := w.Look(ctx, facts)
		l := looked{Seen: seen, logs: map[string]vip.Log{}, err: err, began: began}
		if err != nil {
			return l
		}
		for _, n := range seen.Snapshot.Nodes {
			if slices.Contains(owners, n.Name) && n.Reachable.Known() {
				l.logs[n.Name] = seen.Nodes.VIPLog(ctx, n)
			}
			if asksAgents && n.Agent.Value {
				moves, _ := seen.Nodes.AgentMoves(ctx, n) // an unreadable log explains nothing
				l.moves = append(l.moves, moves...)
			}
		}
		return l
	}
}
