// Package ownerwatch produces the events of "owner --watch". It evaluates the ownership of each VIP whenever the
// addresses of a node change, and reports nodes that join, leave or become unreachable.
//
// An address change is reported immediately, a new node or VIP within 30s, an unreachable node after 2s, and an
// unreachable VIP after two failed probes that are 2s apart. Two owners are disputed at first, and a split brain if both
// remain 2s later. The failover time is the period without a single known owner. After a crash, it starts at the
// previous owner's last response.
package ownerwatch

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/internal/observer/eventloop"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/talos"
	"github.com/vipctl/vipctl/pkg/vip"
)

const (
	// DiscoveryInterval is the time between two queries for the current nodes and VIPs.
	DiscoveryInterval = 30 * time.Second
	// degradedDiscoveryInterval applies while a node is unreachable or a VIP has no known owner.
	degradedDiscoveryInterval = 5 * time.Second
)

// Watch follows the ownership of the VIPs of one cluster. It implements eventloop.Handler.
type Watch struct {
	// Probe returns why a VIP is not serving, or "" if it is. It is nil if the VIPs cannot be probed from this machine.
	Probe func(context.Context, netip.Addr) string
	// MergesMoves omits the brief state between two owners, which is of interest to programs but not to people.
	MergesMoves bool

	moves         moveFilter
	observer      *observer.Observer
	loop          *eventloop.Loop
	nodes         map[string]*watchedNode // by name
	vips          map[netip.Addr]*vip.Tracker
	nextDiscovery time.Time
	contextName   string
	write         func(report.OwnershipEvent) error
}

// discovery is the result of a query for the current nodes and VIPs.
type discovery struct {
	assessment *checks.Assessment
	err        error
}

// New returns a Watch that passes its events to write.
func New(o *observer.Observer, write func(report.OwnershipEvent) error) *Watch {
	w := &Watch{
		observer: o,
		loop:     eventloop.New(),
		nodes:    map[string]*watchedNode{},
		vips:     map[netip.Addr]*vip.Tracker{},
		write:    write,
	}
	if !o.Talosconfig.Forwarded { // behind a proxy, the address can belong to another network
		w.Probe = w.probeAPIServer
	}
	return w
}

// Run writes the initial state and then every change, until ctx is canceled or a write fails.
func (w *Watch) Run(ctx context.Context, initial *checks.Assessment) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	w.contextName = initial.Snapshot.Context
	w.nextDiscovery = time.Now().Add(DiscoveryInterval)
	for _, v := range initial.VIPs {
		w.addVIP(ctx, initial.Snapshot, v.Addr)
		if v.Verdict == vip.SplitBrain { // already confirmed
			w.vips[v.Addr].Verdict = vip.Verdict{Ownership: v.Verdict, Owners: slices.Sorted(slices.Values(v.Owners))}
		}
	}
	w.syncNodes(ctx, initial.Snapshot, time.Now()) // discard the events, which would repeat the initial state
	if err := w.emit(report.NewInitialEvents(report.NewOwnership(initial))); err != nil {
		return err
	}
	w.expediteDiscovery()
	return w.loop.Run(ctx, w)
}

// Handle implements eventloop.Handler.
func (w *Watch) Handle(ctx context.Context, input any) error {
	var events []report.OwnershipEvent
	switch input := input.(type) {
	case eventloop.Tick:
		events = w.evaluate(time.Now())
	case eventloop.AddressChange:
		events = w.nodes[input.Node].update(input.AddressChange)
		events = append(events, w.evaluate(input.At)...)
	case discovery:
		if input.err == nil { // after a failed discovery, keep watching the known nodes
			events = w.syncNodes(ctx, input.assessment.Snapshot, time.Now())
		}
	case report.OwnershipEvent:
		events = append(events, input)
	}
	w.expediteDiscovery()
	return w.emit(events)
}

func (w *Watch) emit(events []report.OwnershipEvent) error {
	if w.MergesMoves {
		events = w.moves.apply(events, time.Now())
	}
	for _, e := range events {
		e.Context = w.contextName
		if err := w.write(e); err != nil {
			return err
		}
	}
	return nil
}

// NextTick implements eventloop.Handler. It returns the earliest time at which a verdict or a withheld event is due.
func (w *Watch) NextTick() time.Time {
	earliest := w.moves.due()
	for _, t := range w.vips {
		if due := t.Due(); !due.IsZero() && (earliest.IsZero() || due.Before(earliest)) {
			earliest = due
		}
	}
	return earliest
}

// NextCollection implements eventloop.Handler.
func (w *Watch) NextCollection() time.Time { return w.nextDiscovery }

// expediteDiscovery brings the next discovery forward while the cluster is degraded.
func (w *Watch) expediteDiscovery() {
	if soon := time.Now().Add(degradedDiscoveryInterval); w.isDegraded() && soon.Before(w.nextDiscovery) {
		w.nextDiscovery = soon
	}
}

// BeginCollection implements eventloop.Handler.
func (w *Watch) BeginCollection() eventloop.Collection {
	w.nextDiscovery = time.Now().Add(DiscoveryInterval)
	w.expediteDiscovery()
	discoverer := *w.observer
	discoverer.CollectOptions = observer.CollectOptions{Facts: talos.Ownership, NodesOnly: true}
	return func(ctx context.Context) any {
		assessment, err := discoverer.Collect(ctx)
		return discovery{assessment: assessment, err: err}
	}
}

// isDegraded reports whether a VIP has no known owner or a node is unreachable.
func (w *Watch) isDegraded() bool {
	for _, t := range w.vips {
		if t.Verdict.Ownership == vip.Unowned || t.Verdict.Ownership == vip.Unknown {
			return true
		}
	}
	for _, n := range w.nodes {
		if n.reportedUnreachable {
			return true
		}
	}
	return false
}

func (w *Watch) addVIP(ctx context.Context, snap *cluster.Snapshot, addr netip.Addr) {
	w.vips[addr] = &vip.Tracker{}
	if w.Probe != nil {
		go w.runProbes(ctx, addr, analysis.APIAt(snap, addr).LacksPath())
	}
}

// evaluate updates the verdict on every VIP from the addresses of the nodes, and returns the changes.
func (w *Watch) evaluate(at time.Time) []report.OwnershipEvent {
	var events []report.OwnershipEvent
	for addr, tracker := range w.vips {
		var witnesses []vip.Witness
		for _, name := range slices.Sorted(maps.Keys(w.nodes)) {
			witnesses = append(witnesses, w.nodes[name].ownershipEvidence(addr))
		}
		switch change := tracker.Next(at, witnesses); {
		case change == nil:
		case change.Before.Ownership == "":
			events = append(events, report.NewSighted(at, addr.String(), change.After))
		default:
			events = append(events, report.NewChange(addr.String(), *change))
		}
	}
	return events
}
