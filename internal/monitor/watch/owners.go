package watch

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/internal/observer/eventloop"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// ownerTracker derives the owner of each VIP from the addresses that the nodes report.
type ownerTracker struct {
	*trackerState

	detector *outageDetector
}

// unreachableDelay is how long it can take to detect that a node is down: the monitor's heartbeat interval of 5s
// plus the heartbeat timeout of 1.5s. For that long after a move, two nodes can appear to have the VIP.
const unreachableDelay = 6500 * time.Millisecond

func isUnreachable(n cluster.Node) bool { return !n.Reachable.Known() }

// handleAddressChange processes the current addresses of a node.
func (ot *ownerTracker) handleAddressChange(c eventloop.AddressChange) {
	n := ot.nodes[c.Node]
	if n == nil {
		return
	}
	if ot.requiresPoll(n, c.AddressChange) {
		ot.pollNow()
	}
	wasReachable, isReachable := n.last.Gap == nil, c.Gap == nil
	n.addReport(c.AddressChange, ot.vips)
	for addr, v := range ot.vips {
		if isReachable {
			ot.updateNodeOwnership(v, n, wasReachable, c.Holds(addr))
		} else if wasReachable && n.name != v.owner && v.isOwnedBy(n) {
			v.lostSuccessor = &monitor.OwnershipChange{Node: n.name, Acquired: true, At: v.holders[n.addr]}
		}
		ot.updateOwner(v)
		hasLostOwner := wasReachable && !isReachable && n.name == v.owner
		if hasLostOwner && v.suspect == nil && v.isProbed {
			// The owner may have crashed between two probes. Keep its last state, which the next poll replaces.
			ot.detector.openSuspectedOutage(v, ot.toProbeTime(c.At))
		}
	}
}

// updateNodeOwnership records whether a node has the VIP. If the node was unreachable, the time of the change is unknown.
func (ot *ownerTracker) updateNodeOwnership(v *watchedVIP, n *watchedNode, wasReachable, has bool) {
	at := ot.toProbeTime(n.last.At)
	_, had := v.holders[n.addr]
	switch old := ot.nodes[v.owner]; {
	case has && !had:
		for ; wasReachable && v.suspect != nil && old != nil && v.isOwnedBy(old); old = ot.nodes[v.owner] {
			delete(v.holders, old.addr) // a failed owner cannot report its release, and its successor may have failed too
			ot.updateOwner(v)
		}
		v.holders[n.addr] = at
	case had && !has:
		delete(v.holders, n.addr)
		switch {
		case wasReachable:
			if n == old { // the owner had the VIP until now
				v.lostSuccessor = nil
			}
			ot.recordOwnershipChange(v, monitor.OwnershipChange{Node: n.name, At: at})
		case n == old && v.suspect == nil: // the owner crashed, or released the VIP while it was unreachable
			ot.detector.openSuspectedOutage(v, at)
			ot.pollNow()
		}
	}
}

// updateOwner selects a new owner once the current owner no longer reports the VIP. The new owner is the node that has had
// the address longest.
func (ot *ownerTracker) updateOwner(v *watchedVIP) {
	owner := ot.nodes[v.owner]
	if owner != nil && (owner.last.At.IsZero() || (owner.last.Gap == nil && v.isOwnedBy(owner))) {
		return
	}
	successor := v.lostSuccessor
	v.lostSuccessor = nil
	if successor != nil && ot.now-successor.At <= unreachableDelay {
		ot.recordOwnershipChange(v, *successor)
		v.owner = successor.Node
		ot.updateOwner(v) // the successor may have failed too
		return
	}
	var next *watchedNode
	for _, name := range slices.Sorted(maps.Keys(ot.nodes)) {
		n := ot.nodes[name]
		if n.last.Gap == nil && v.isOwnedBy(n) && (next == nil || v.holders[n.addr] < v.holders[next.addr]) {
			next = n
		}
	}
	switch {
	case next != nil:
		if owner != nil || v.suspect != nil { // otherwise the owner was unknown or has been renamed
			at := v.holders[next.addr]
			if ot.now-at > unreachableDelay { // both nodes had the VIP until now
				at = ot.now
			}
			ot.recordOwnershipChange(v, monitor.OwnershipChange{Node: next.name, Acquired: true, At: at})
		}
		v.owner = next.name
	case owner != nil && owner.last.Gap == nil:
		v.owner = ""
	}
}

// recordOwnershipChange records that a node acquired or released the VIP.
func (ot *ownerTracker) recordOwnershipChange(v *watchedVIP, change monitor.OwnershipChange) {
	if v.suspect == nil {
		ot.detector.openSuspectedOutage(v, change.At)
	}
	i, _ := slices.BinarySearchFunc(v.suspect.changes, change.At+1, func(t monitor.OwnershipChange, at time.Duration) int { return cmp.Compare(t.At, at) })
	v.suspect.changes = slices.Insert(v.suspect.changes, i, change) // reports can arrive out of order
	ot.pollNow()
}
