package commands

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/internal/util/neterror"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/talos"
	"github.com/vipctl/vipctl/pkg/vip"
)

// searchEvery is how often a watch looks for nodes that have come or gone, and searchInTrouble is how often it does so
// while a node does not answer or a VIP has no known owner.
const (
	searchEvery     = 30 * time.Second
	searchInTrouble = 5 * time.Second
)

// askEvery is how often a watch asks whether a VIP answers, and how long an answer can take.
const askEvery = 2 * time.Second

// watchOwner looks once, then prints every change until it is interrupted or the reader of stdout has gone.
func watchOwner(ctx context.Context, f *factory.Factory) error {
	format, err := f.Format(report.OwnershipEvent{})
	if err != nil {
		return err
	}
	o, err := f.Observer(observer.CollectOptions{Facts: talos.Elections, StopEarly: true})
	if err != nil {
		return err
	}
	reading, end := factory.WhileRead(ctx, f.Streams)
	defer end()
	first, err := o.CollectAndConfirm(reading)
	if err == nil {
		err = f.Flags.FindNodes(reading, first.Snapshot, false)
	}
	if err == nil {
		if len(first.VIPs) == 0 {
			f.Streams.Errorf("warning: no VIP found yet; use --vip ADDRESS to specify one")
		}
		err = newOwnerWatch(o).run(reading, first, eventWriter(f, format, first))
	}
	switch {
	case ctx.Err() != nil:
		return cli.Exit(cli.ExitInterrupted) // the usual way to end it
	case reading.Err() != nil, neterror.Is(err, syscall.EPIPE):
		return nil // such as head(1), which has all its lines
	default:
		return err
	}
}

// eventWriter returns a function that prints an event as a table row, or as a document in a machine-readable format.
func eventWriter(f *factory.Factory, format string, first *checks.Assessment) func(report.OwnershipEvent) error {
	if !f.ForPeople() {
		return func(e report.OwnershipEvent) error { return f.Style().WriteLine(f.Streams.Out, format, e) }
	}
	table := report.NewEventTable(f.Style(), report.NewOwnership(first), format == report.Wide)
	return func(e report.OwnershipEvent) error { return table.Write(f.Streams.Out, e) }
}

// ownerWatch is what a watch knows of a cluster: the addresses that each node reports, and the verdict on each VIP that
// follows from them. Only the goroutine of run uses it.
type ownerWatch struct {
	*observer.Observer
	nodes   map[string]*watchedNode // by name
	vips    map[netip.Addr]*vip.Tracker
	updates chan watchUpdate
	// ask returns why a VIP does not serve from here, "" if it does. It is nil if the VIP cannot be asked from here.
	ask func(context.Context, netip.Addr) string
}

// watchUpdate updates the watch with what another goroutine has learned, and returns the events to print.
type watchUpdate func() []report.OwnershipEvent

func newOwnerWatch(o *observer.Observer) *ownerWatch {
	w := &ownerWatch{Observer: o, nodes: map[string]*watchedNode{}, vips: map[netip.Addr]*vip.Tracker{}, updates: make(chan watchUpdate)}
	if !o.Talosconfig.Forwarded { // behind a proxy, the address can belong to another network
		w.ask = func(ctx context.Context, addr netip.Addr) string {
			server := o.Kube.Look(ctx, o.Kube.At(addr))
			if server.Status >= http.StatusInternalServerError {
				return fmt.Sprintf("kube-apiserver is not ready (HTTP %d)", server.Status)
			}
			return server.Error
		}
	}
	return w
}

// watchedNode is a node as its watch last reported it.
type watchedNode struct {
	cluster.Node
	end    context.CancelFunc
	last   talos.AddressChange
	missed bool // it does not answer, and the event was printed
}

// run writes the first look, and then every change, until ctx ends or write fails.
func (w *ownerWatch) run(ctx context.Context, first *checks.Assessment, write func(report.OwnershipEvent) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	events := report.NewLook(report.NewOwnership(first))
	for _, v := range first.VIPs {
		w.watchVIP(ctx, v.Addr)
	}
	w.watchNodes(ctx, first.Snapshot, time.Now()) // what the nodes say is in the first events already
	next := time.Now().Add(searchEvery)
	for {
		for _, e := range events {
			e.Context = first.Snapshot.Context
			if _, err := factory.Interruptible(ctx.Done(), func() (any, error) { return nil, write(e) }); err != nil { // a full pipe must not block Ctrl-C
				return err
			}
		}
		if soon := time.Now().Add(searchInTrouble); w.shouldSearchSoon() && next.After(soon) {
			next = soon
		}
		wake := next
		for _, t := range w.vips {
			if due := t.Due(); !due.IsZero() && due.Before(wake) {
				wake = due
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case update := <-w.updates:
			events = update()
		case <-time.After(time.Until(wake)):
			events = w.judge(time.Now())
			if !time.Now().Before(next) {
				next = time.Now().Add(searchEvery)
				w.search(ctx)
			}
		}
		if ctx.Err() != nil { // which has cut off the watches of the nodes: that is no news
			return ctx.Err()
		}
	}
}

// shouldSearchSoon reports whether a VIP has no known owner or a node does not answer: another look can find them.
func (w *ownerWatch) shouldSearchSoon() bool {
	for _, t := range w.vips {
		if t.Verdict.Ownership == vip.Unowned || t.Verdict.Ownership == vip.Unknown {
			return true
		}
	}
	for _, n := range w.nodes {
		if n.missed {
			return true
		}
	}
	return false
}

// send hands an update to run.
func (w *ownerWatch) send(ctx context.Context, u watchUpdate) {
	select {
	case w.updates <- u:
	case <-ctx.Done():
	}
}

// search looks which nodes exist now.
func (w *ownerWatch) search(ctx context.Context) {
	again := *w.Observer
	again.CollectOptions = observer.CollectOptions{Facts: talos.Ownership, NodesOnly: true}
	go func() {
		if assessment, err := again.Collect(ctx); err == nil { // if no node answers, keep watching those that are known
			w.send(ctx, func() []report.OwnershipEvent { return w.watchNodes(ctx, assessment.Snapshot, time.Now()) })
		}
	}()
}

// watchNodes watches the nodes of a snapshot, and no others.
func (w *ownerWatch) watchNodes(ctx context.Context, snap *cluster.Snapshot, at time.Time) (events []report.OwnershipEvent) {
	isFirstLook := len(w.nodes) == 0
	for _, n := range snap.Nodes {
		known := w.nodes[n.Name]
		if known != nil && known.Addr == n.Addr && known.Via == n.Via {
			continue
		}
		node := &watchedNode{Node: n, last: talos.AddressChange{At: at}}
		if known != nil {
			known.end()
			node.last.LastAnswer, node.missed = known.last.LastAnswer, known.missed
		} else if !isFirstLook {
			events = append(events, w.event(report.EventJoined, at, node))
		}
		for _, a := range n.Addresses.Value {
			node.last.Present = append(node.last.Present, a.Prefix)
		}
		if !n.Reachable.Known() {
			node.last.Gap = errors.New(n.Reachable.Why())
		}
		w.nodes[n.Name] = node
		w.watchNode(ctx, node)
	}
	listed := slices.ContainsFunc(snap.Nodes, func(n cluster.Node) bool { return len(n.Members.Value) > 0 })
	for name, n := range w.nodes {
		if listed && n.missed && snap.Node(name) == nil { // without a list of members, it may only be silent
			n.end()
			delete(w.nodes, name)
			events = append(events, w.event(report.EventLeft, at, n))
		}
	}
	for _, v := range snap.VIPs {
		if w.vips[v.Addr] == nil && len(w.NamedVIPs) == 0 {
			w.watchVIP(ctx, v.Addr)
		}
	}
	return append(events, w.judge(at)...)
}

// watchVIP watches a VIP from now on.
func (w *ownerWatch) watchVIP(ctx context.Context, addr netip.Addr) {
	w.vips[addr] = &vip.Tracker{}
	if w.ask != nil {
		go w.probeVIP(ctx, addr)
	}
}

// probeVIP reports when a VIP stops answering and when it answers again. One answer can be lost or late, so it takes two
// failures.
func (w *ownerWatch) probeVIP(ctx context.Context, addr netip.Addr) {
	var lastAnswer time.Time
	for missed := 0; ctx.Err() == nil; {
		asking, cancel := context.WithTimeout(ctx, askEvery)
		why, at := w.ask(asking, addr), time.Now()
		cancel()
		stopped, returned := why != "" && missed == 1, why == "" && missed > 1
		if stopped || returned {
			e := report.NewVIPEvent(at, addr.String(), why, lastAnswer)
			w.send(ctx, func() []report.OwnershipEvent { return []report.OwnershipEvent{e} })
		}
		if missed++; why == "" {
			lastAnswer, missed = at, 0
		}
		_ = pause.For(ctx, askEvery)
	}
}

// watchNode watches the addresses of a node until its end is called.
func (w *ownerWatch) watchNode(ctx context.Context, n *watchedNode) {
	ctx, n.end = context.WithCancel(ctx)
	go w.Talos.Watch(ctx, n.Node, func(c talos.AddressChange) {
		w.send(ctx, func() (events []report.OwnershipEvent) {
			if ctx.Err() != nil {
				return nil // the node is no longer watched
			}
			switch {
			case c.Gap != nil && !n.missed:
				n.missed = true
				e := w.event(report.EventGap, c.At, n)
				e.Error = c.Gap.Error()
				if !c.LastAnswer.IsZero() {
					e.HeardAt, e.SinceSeconds = &c.LastAnswer, new(c.At.Sub(c.LastAnswer).Seconds())
				}
				events = append(events, e)
			case c.Gap == nil && n.missed:
				n.missed = false
				e := w.event(report.EventSeen, c.At, n)
				if !n.last.LastAnswer.IsZero() {
					e.SinceSeconds = new(c.At.Sub(n.last.LastAnswer).Seconds())
				}
				events = append(events, e)
			}
			n.last = c
			return append(events, w.judge(c.At)...)
		})
	})
}

func (w *ownerWatch) event(kind string, at time.Time, n *watchedNode) report.OwnershipEvent {
	e := report.NewNodeEvent(kind, at, n.Name, 0)
	e.Address = n.At()
	return e
}

// judge judges every VIP again, by the addresses that the nodes report, and returns what has changed.
func (w *ownerWatch) judge(at time.Time) (events []report.OwnershipEvent) {
	for addr, tracker := range w.vips {
		var witnesses []vip.Witness
		for name, n := range w.nodes {
			witness := vip.Witness{Source: vip.Address, From: name}
			switch {
			case n.last.Gap != nil:
				witness.Silence, witness.Error = vip.NoAnswer, n.last.Gap.Error()
			case n.last.Holds(addr):
				witness.Owner = name
			}
			witnesses = append(witnesses, witness)
		}
		slices.SortFunc(witnesses, func(a, b vip.Witness) int { return cmp.Compare(a.From, b.From) })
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
