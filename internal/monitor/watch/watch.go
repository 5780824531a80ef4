// Package watch follows the VIPs of one cluster for the monitor. It probes each VIP, tracks its owner, and records every
// outage with its cause. Watch performs the I/O, and tracker makes the decisions.
//
// An outage is recorded after five consecutive lost connections, one refused connection, or an ownership change. Three
// lost connections within a minute are recorded as losses, which reduce the availability proportionally. An open port
// does not prove that the API works, so /readyz is probed too, less often with more than 100 clusters. If no node is
// reachable at its own address, the fault could be in this machine's network. That period is recorded as a gap, unless
// the owner turns out to have rebooted.
package watch

import (
	"context"
	"crypto/tls"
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

// Cluster configures a Watch. Unfinished and Revoked are optional. Discover and Warn are required only with
// FastFailover.
type Cluster struct {
	// Context is the talosconfig context.
	Context string
	// Poll collects the same data as doctor, but reads node logs only for talos.Past. It reloads the credentials each time.
	Poll func(context.Context, talos.Facts) (Observation, error)
	// Discover finds the nodes and the VIPs before the first poll, which waits for unreachable nodes.
	Discover func(context.Context) (Observation, error)
	// Store writes an event to disk, and Publish sends it to subscribers. An outage is stored immediately, but published
	// only after its cause has been investigated.
	Store, Publish func(monitor.Event)
	// Unfinished are the outages that were in progress when the previous monitor stopped. See monitor.EventsLeftOpen.
	Unfinished []monitor.Event
	// PollInterval is the time between two polls while nothing changes.
	PollInterval time.Duration
	// RequestInterval is the time between two readiness requests to a healthy VIP. The minimum is
	// monitor.RequestInterval.
	RequestInterval time.Duration
	// SuspectedOutages counts the suspected outages of all clusters that this process watches.
	SuspectedOutages *atomic.Int32
	// FastFailover moves a VIP away from a node that does not serve it. It requires the os:admin role.
	FastFailover bool
	// Warn reports that there is no VIP to watch, or that fast failover is unavailable.
	Warn func(format string, args ...any)
	// Revoked holds the recent outages that fast failover ended, possibly in a previous monitor. Their former
	// owners may still reconnect.
	Revoked []monitor.Event
}

// Observation is the data that one poll collected.
type Observation struct {
	*checks.Assessment
	Results   []checks.Result     // the results of the doctor checks
	MayReboot []checks.Permission // the result of "can-i reboot" for each node
	// IsDrillRunning is true if a drill or roll holds the cluster lock.
	IsDrillRunning bool
	// Nodes is the client for address watches and logs. Credentials is a fingerprint of its credentials.
	Nodes       *talos.Client
	Credentials string
	Expires     time.Time // when the credentials expire, or zero
	// RestartKubelet returns when the kubelet of a node has been stopped and started.
	RestartKubelet func(context.Context, cluster.Node) error
	// TLS, Token and Authenticated configure the requests to kube-apiservers, as in probe.API.
	TLS           *tls.Config
	Token         probe.TokenSource
	Authenticated bool
	// ProxyTo returns the proxy through which the poll reached an address, or nil for a direct path. It may be nil.
	ProxyTo func(netip.AddrPort) probe.Dialer
}

// Watch runs the probes and polls that its tracker requires, and stores the resulting events. Only the goroutine of Run
// uses the tracker.
type Watch struct {
	Cluster
	clock   probe.Clock
	tracker *tracker

	loop     *eventloop.Loop
	nextTick time.Time
	// needsDiscovery is true until Cluster.Discover has been called, if fast failover is enabled.
	needsDiscovery bool
	// probes holds the function that stops each running probe.
	probes map[target]context.CancelFunc
	// fastFailover is nil if fast failover is disabled.
	fastFailover *watchdog.Watchdog
	// request is the template for readiness requests, without the address.
	request atomic.Pointer[probe.API]
	// proxyTo is Observation.ProxyTo of the last poll.
	proxyTo atomic.Pointer[func(netip.AddrPort) probe.Dialer]

	mu    sync.Mutex
	state State // guarded by mu
}

const (
	// tick is how often the tracker evaluates the samples.
	tick = 200 * time.Millisecond
	// pollTimeout limits the duration of a poll.
	pollTimeout = 2 * time.Minute
)

// New returns a watch that is idle until Run is called.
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
	w.tracker = newTracker(c.Context, c.SuspectedOutages, w.whyUntestable)
	w.tracker.registry.unfinished = c.Unfinished
	return w
}

// Run watches the cluster until ctx is canceled.
func (w *Watch) Run(ctx context.Context) {
	if w.FastFailover {
		wait := w.startFastFailover(ctx)
		defer wait()
	}
	w.nextTick = time.Now().Add(tick)
	_ = w.loop.Run(ctx, handler{w}) // Handle never fails, so the only possible error is ctx.Err()
	w.processInput(shutdown{})
}

// handler implements eventloop.Handler, and keeps its methods out of the API of Watch.
type handler struct{ *Watch }

func (h handler) NextTick() time.Time       { return h.nextTick }
func (h handler) NextCollection() time.Time { return h.tracker.nextPoll }

func (h handler) BeginCollection() eventloop.Collection {
	if h.needsDiscovery {
		h.needsDiscovery = false
		return h.discover
	}
	return h.preparePoll()
}

func (h handler) Handle(ctx context.Context, input any) error {
	switch input := input.(type) {
	case eventloop.Tick:
		h.nextTick = time.Now().Add(tick)
	case pollResult:
		if input.isDiscovery && input.err != nil {
			return nil //nolint:nilerr // a full poll follows, with a longer timeout
		}
		if !input.isDiscovery {
			h.storePoll(input)
		}
		if input.err == nil {
			h.reconfigure(ctx, input)
		}
	}
	h.processInput(input)
	h.syncProbes(ctx)
	h.updateState()
	return nil
}

// reconfigure applies the nodes and credentials of a successful poll to the probes, the node watches and fast failover.
func (w *Watch) reconfigure(ctx context.Context, l pollResult) {
	w.request.Store(&probe.API{TLS: l.TLS, Token: l.Token, Authenticated: l.Authenticated})
	if l.ProxyTo != nil {
		w.proxyTo.Store(&l.ProxyTo)
	}
	w.loop.RetainNodes(func(name string) bool { return l.Snapshot.Node(name) != nil })
	for _, n := range l.Snapshot.Nodes {
		w.loop.WatchNode(ctx, l.Nodes, n, l.Credentials)
	}
	w.updateWatchdog(ctx, l)
}

// processInput passes an input to the tracker, and stores and publishes the resulting events.
func (w *Watch) processInput(input any) {
	for _, e := range w.tracker.handle(w.clock.Now(), time.Now(), input) {
		w.Store(e)
		if !e.IsUnexplained() {
			w.Publish(e)
		}
	}
}

// syncProbes starts the probes that the tracker requires and stops all others.
func (w *Watch) syncProbes(ctx context.Context) {
	wanted := w.tracker.planner.targets()
	for t, end := range w.probes {
		if !wanted[t] {
			end()
			delete(w.probes, t)
		}
	}
	for t := range wanted {
		if w.probes[t] == nil {
			w.probes[t] = w.startProbe(ctx, t)
		}
	}
}

// startProbe probes a target with TCP connections and, less often, readiness requests, until ctx is canceled or end is
// called.
func (w *Watch) startProbe(ctx context.Context, t target) (end context.CancelFunc) {
	ctx, end = context.WithCancel(ctx)
	run := func(interval, timeout time.Duration, prober probe.Prober) {
		go probe.Run(ctx, w.clock, probe.Pacer{Interval: interval, Timeout: timeout}, prober, func(s outage.Sample) {
			w.loop.Send(ctx, probeResult{t.vip, t.server, s})
		})
	}
	switch {
	case t.server != "":
		run(t.interval, monitor.RequestTimeout, readinessProber{w, t.at})
	case w.proxy(t.at) != nil: // each probe takes three round trips
		run(t.interval, monitor.RequestTimeout, portProber{w, t.at})
	default:
		run(t.interval, monitor.Timeout, portProber{w, t.at})
	}
	if t.vip.IsValid() {
		run(w.readinessProbeInterval(t.interval), monitor.RequestTimeout, readinessProber{w, t.at})
	}
	return end
}

// readinessProbeInterval returns the interval of readiness requests to a VIP for a given interval of TCP probes.
func (w *Watch) readinessProbeInterval(connections time.Duration) time.Duration {
	switch connections {
	case monitor.FastInterval:
		return monitor.FastRequestInterval
	case monitor.SlowInterval:
		return monitor.Interval
	default:
		return max(monitor.RequestInterval, w.RequestInterval)
	}
}

// readinessProber probes the readiness of a kube-apiserver with the credentials of the last poll.
type readinessProber struct {
	*Watch
	at netip.AddrPort
}

// Probe implements probe.Prober.
func (r readinessProber) Probe(ctx context.Context) (outage.Result, string) {
	api := *r.request.Load()
	api.Addr, api.Proxy = r.at, r.proxy(r.at)
	return api.Probe(ctx)
}

// discover quickly finds the nodes and the VIPs, because a VIP can already be down when the monitor starts.
func (w *Watch) discover(ctx context.Context) any {
	began := time.Now()
	seen, err := w.Discover(ctx)
	return pollResult{Observation: seen, err: err, began: began, isDiscovery: true}
}

// preparePoll schedules the next poll, and returns a full poll that also reads the logs needed to explain recent outages.
func (w *Watch) preparePoll() eventloop.Collection {
	began := time.Now()
	w.tracker.nextPoll = began.Add(w.PollInterval)
	owners, needsAgentLogs, facts := w.tracker.explainer.ownersOfUnexplainedOutages(), w.tracker.explainer.needsAgentLogs(), talos.Agents
	if w.tracker.explainer.shouldRepoll() {
		facts = talos.Past
	}
	return func(ctx context.Context) any {
		ctx, cancel := context.WithTimeout(ctx, pollTimeout)
		defer cancel()
		seen, err := w.Poll(ctx, facts)
		l := pollResult{Observation: seen, logs: map[string]vip.Log{}, err: err, began: began}
		if err != nil {
			return l
		}
		for _, n := range seen.Snapshot.Nodes {
			if slices.Contains(owners, n.Name) && n.Reachable.Known() {
				l.logs[n.Name] = seen.Nodes.VIPLog(ctx, n)
			}
			if needsAgentLogs && n.Agent.Value {
				moves, _ := seen.Nodes.AgentMoves(ctx, n) // an unreadable log is treated as empty
				l.moves = append(l.moves, moves...)
			}
		}
		return l
	}
}
