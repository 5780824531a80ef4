package watch

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/vipctl/vipctl/pkg/talos"
)

// watchedNode is a node that reports its addresses whenever they change.
type watchedNode struct {
	name string
	addr netip.Addr
	// last is the node's latest report.
	last talos.AddressChange
	// history lists the changes of the node's state, oldest first. An outage can be explained long after it ended, when the
	// latest state no longer applies.
	history []nodeState
}

// nodeState is the state of a node's address watch from a given time on.
type nodeState struct {
	since       time.Time
	isReachable bool
	vips        []netip.Addr // sorted
}

// maxNodeHistory limits the memory for a flapping node. A reboot adds about four states.
const maxNodeHistory = 100

func (n *watchedNode) addReport(c talos.AddressChange, vips map[netip.Addr]*watchedVIP) {
	n.last = c
	held := slices.DeleteFunc(slices.SortedFunc(maps.Keys(vips), netip.Addr.Compare), func(addr netip.Addr) bool { return !c.Holds(addr) })
	state := nodeState{since: c.At, isReachable: c.Gap == nil, vips: held}
	if previous := n.latestState(); previous.isReachable == state.isReachable && slices.Equal(previous.vips, state.vips) {
		return
	}
	n.history = append(n.history[max(0, len(n.history)+1-maxNodeHistory):], state)
}

// latestState returns the zero value if the node has never been reachable.
func (n *watchedNode) latestState() nodeState {
	if len(n.history) == 0 {
		return nodeState{}
	}
	return n.history[len(n.history)-1]
}

// wasWatchedAt reports whether the node's address watch was connected at the given time.
func (n *watchedNode) wasWatchedAt(at time.Time) bool {
	for _, state := range slices.Backward(n.history) {
		if !state.since.After(at) {
			return state.isReachable
		}
	}
	return false
}

// wasUnreachableBetween reports whether the node's address watch was disconnected at any point between two times.
func (n *watchedNode) wasUnreachableBetween(from, to time.Time) bool {
	for _, state := range slices.Backward(n.history) {
		if !state.isReachable && !state.since.After(to) {
			return true
		}
		if !state.since.After(from) {
			break
		}
	}
	return false
}

// firstReportWithout returns when the node first reported that it does not have a VIP, at or after the given time. It
// returns the zero time if there is no such report.
func (n *watchedNode) firstReportWithout(addr netip.Addr, from time.Time) time.Time {
	for _, state := range n.history {
		if state.isReachable && !state.since.Before(from) && !slices.Contains(state.vips, addr) {
			return state.since
		}
	}
	return time.Time{}
}
