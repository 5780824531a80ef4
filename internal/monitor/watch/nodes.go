package watch

import (
	"cmp"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/internal/observer/eventloop"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/talos"
)

// silentWithin is how long a node can be dead before its silence shows, and so how long two nodes can seem to have the VIP
// although it has moved.
const silentWithin = 5 * time.Second

// watchedNode is a node that reports its addresses whenever they change.
type watchedNode struct {
	name string
	addr netip.Addr
	// last is what it last reported.
	last talos.AddressChange
	// lostAt is when it last fell silent, and heardAt since when it has reported its addresses again; zero if never.
	lostAt, heardAt time.Time
}

// watchedAt reports whether the node was reporting its addresses at that time, as far as its last silence shows.
func (n *watchedNode) watchedAt(at time.Time) bool {
	return at.Before(n.lostAt) || n.last.Gap == nil && !at.Before(n.heardAt)
}

// silentBetween reports whether it was silent for a while between two times.
func (n *watchedNode) silentBetween(from, to time.Time) bool {
	return !n.lostAt.IsZero() && n.lostAt.Before(to) && (n.last.Gap != nil || n.heardAt.After(from))
}

func silentNode(n cluster.Node) bool { return !n.Reachable.Known() }

// followNodes takes over the nodes that the last look found, and forgets all others.
func (t *tracker) followNodes() {
	for _, n := range t.last.Snapshot.Nodes {
		if t.nodes[n.Name] == nil {
			t.nodes[n.Name] = &watchedNode{name: n.Name, last: talos.AddressChange{Gap: errors.New("the node has not been queried yet")}}
		}
		t.nodes[n.Name].addr = n.Addr
	}
	maps.DeleteFunc(t.nodes, func(name string, _ *watchedNode) bool { return t.last.Snapshot.Node(name) == nil })
}

// noteReached notes which owners other nodes reached in the last look, but not this machine.
func (t *tracker) noteReached() {
	for _, v := range t.vips {
		if v.doubt == nil || t.last.Snapshot.Forwarded {
			continue
		}
		owner := t.last.Snapshot.Node(v.doubt.owner)
		v.doubt.elsewhere = v.doubt.elsewhere || owner != nil && owner.Reachable.Known() && owner.ViaReason != ""
	}
}

// isNews reports whether a node is silent or back, which the last look cannot show.
func (t *tracker) isNews(n *watchedNode, c talos.AddressChange) bool {
	if n.last.At.IsZero() && t.last.Assessment != nil { // its first report: the look that found the node asked it as well
		return silentNode(*t.last.Snapshot.Node(n.name)) == (c.Gap == nil)
	}
	return n.last.Gap != nil || c.Gap != nil
}

// takeAddresses takes in the addresses that a node has now.
func (t *tracker) takeAddresses(c eventloop.AddressChange) {
	n := t.nodes[c.Node]
	if n == nil {
		return
	}
	if t.isNews(n, c.AddressChange) {
		t.lookSoon()
	}
	wasHeard, isHeard := n.last.Gap == nil, c.Gap == nil
	n.last = c.AddressChange
	switch {
	case wasHeard && !isHeard:
		n.lostAt = c.At
	case !wasHeard && isHeard:
		n.heardAt = c.At
	}
	for addr, v := range t.vips {
		if isHeard {
			t.takeHolder(v, n, wasHeard, c.Holds(addr))
		}
		t.followOwner(v)
	}
}

// takeHolder takes in whether a node has the VIP. If it was silent until now, it is unknown when it took or released it.
func (t *tracker) takeHolder(v *watchedVIP, n *watchedNode, wasHeard, has bool) {
	at := t.momentOf(n.last.At)
	_, had := v.holders[n.addr]
	switch old := t.nodes[v.owner]; {
	case has && !had:
		for ; wasHeard && v.doubt != nil && old != nil && v.isHeldBy(old); old = t.nodes[v.owner] {
			delete(v.holders, old.addr) // a dead owner cannot report that it has lost, and the next one can be dead as well
			t.followOwner(v)
		}
		v.holders[n.addr] = at
	case had && !has:
		delete(v.holders, n.addr)
		switch {
		case wasHeard:
			t.turn(v, monitor.Turn{Node: n.name, At: at})
		case n == old && v.doubt == nil: // it crashed, or released the VIP while it was silent
			t.beginDoubt(v, at)
			t.lookSoon()
		}
	}
}

// followOwner finds the next owner once the last one no longer reports having the VIP: the node that has had it for the
// longest time. Until then, another node that also has it is not the owner.
func (t *tracker) followOwner(v *watchedVIP) {
	owner := t.nodes[v.owner]
	if owner != nil && (owner.last.At.IsZero() || owner.last.Gap == nil && v.isHeldBy(owner)) {
		return
	}
	var next *watchedNode
	for _, name := range slices.Sorted(maps.Keys(t.nodes)) {
		n := t.nodes[name]
		if n.last.Gap == nil && v.isHeldBy(n) && (next == nil || v.holders[n.addr] < v.holders[next.addr]) {
			next = n
		}
	}
	switch {
	case next != nil:
		if owner != nil || v.doubt != nil { // otherwise the owner was unknown, or has a new name
			at := v.holders[next.addr]
			if t.now-at > silentWithin { // both had it until now
				at = t.now
			}
			t.turn(v, monitor.Turn{Node: next.name, Took: true, At: at})
		}
		v.owner = next.name
	case owner != nil && owner.last.Gap == nil:
		v.owner = ""
	}
}

// turn notes that a node took or released the VIP.
func (t *tracker) turn(v *watchedVIP, turn monitor.Turn) {
	if v.doubt == nil {
		t.beginDoubt(v, turn.At)
	}
	i, _ := slices.BinarySearchFunc(v.doubt.turns, turn.At+1, func(t monitor.Turn, at time.Duration) int { return cmp.Compare(t.At, at) })
	v.doubt.turns = slices.Insert(v.doubt.turns, i, turn) // it can be older than the last one
	t.lookSoon()
}
