package ownerwatch

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/talos"
	"github.com/vipctl/vipctl/pkg/vip"
)

// watchedNode is a node with its latest addresses.
type watchedNode struct {
	cluster.Node
	last                talos.AddressChange
	reportedUnreachable bool
}

func newWatchedNode(n cluster.Node, at time.Time) *watchedNode {
	node := &watchedNode{Node: n, last: talos.AddressChange{At: at}}
	for _, a := range n.Addresses.Value {
		node.last.Present = append(node.last.Present, a.Prefix)
	}
	if !n.Reachable.Known() {
		node.last.Gap = errors.New(n.Reachable.Why())
	}
	return node
}

// update stores the node's addresses, and returns an event if its reachability has changed.
func (n *watchedNode) update(c talos.AddressChange) []report.OwnershipEvent {
	previous := n.last
	n.last = c
	isUnreachable := c.Gap != nil
	if isUnreachable == n.reportedUnreachable {
		return nil
	}
	n.reportedUnreachable = isUnreachable
	e, lastResponse := n.newEvent(report.EventSeen, c.At), previous.LastAnswer
	if isUnreachable {
		e.Type, e.Error, lastResponse = report.EventGap, c.Gap.Error(), c.LastAnswer
	}
	if !lastResponse.IsZero() {
		e.SinceSeconds = new(c.At.Sub(lastResponse).Seconds())
		if isUnreachable {
			e.HeardAt = &lastResponse
		}
	}
	return []report.OwnershipEvent{e}
}

func (n *watchedNode) newEvent(kind string, at time.Time) report.OwnershipEvent {
	e := report.NewNodeEvent(kind, at, n.Name, 0)
	e.Address = n.At()
	return e
}

// ownershipEvidence returns the node's evidence about the owner of a VIP.
func (n *watchedNode) ownershipEvidence(addr netip.Addr) vip.Witness {
	witness := vip.Witness{Source: vip.Address, From: n.Name}
	switch {
	case n.last.Gap != nil:
		witness.Silence, witness.Error = vip.NoAnswer, n.last.Gap.Error()
	case n.last.Holds(addr):
		witness.Owner = n.Name
	}
	return witness
}

// syncNodes watches the nodes and VIPs of a snapshot, drops the nodes that have left, and returns the resulting events.
func (w *Watch) syncNodes(ctx context.Context, snap *cluster.Snapshot, at time.Time) []report.OwnershipEvent {
	var events []report.OwnershipEvent
	isInitial := len(w.nodes) == 0
	for _, n := range snap.Nodes {
		if !w.loop.WatchNode(ctx, w.observer.Talos, n, n.Via) {
			continue
		}
		node := newWatchedNode(n, at)
		if known := w.nodes[n.Name]; known != nil {
			node.last.LastAnswer, node.reportedUnreachable = known.last.LastAnswer, known.reportedUnreachable
		} else if !isInitial {
			events = append(events, node.newEvent(report.EventJoined, at))
		}
		w.nodes[n.Name] = node
	}
	// Without a member list, a missing node may just be unreachable.
	hasMemberList := slices.ContainsFunc(snap.Nodes, func(n cluster.Node) bool { return len(n.Members.Value) > 0 })
	for name, n := range w.nodes {
		if hasMemberList && n.reportedUnreachable && snap.Node(name) == nil {
			delete(w.nodes, name)
			events = append(events, n.newEvent(report.EventLeft, at))
		}
	}
	w.loop.RetainNodes(func(name string) bool { return w.nodes[name] != nil })
	for _, v := range snap.VIPs {
		if w.vips[v.Addr] == nil && len(w.observer.NamedVIPs) == 0 {
			w.addVIP(ctx, snap, v.Addr)
		}
	}
	return append(events, w.evaluate(at)...)
}
