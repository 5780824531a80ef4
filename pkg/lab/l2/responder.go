package l2

import (
	"net/netip"
	"sync"
)

// responderTracker records the port that last accepted a connection for each watched address. It is used to
// detect a new owner's first response.
type responderTracker struct {
	mu   sync.Mutex // guards last
	last map[netip.AddrPort]string
}

func newResponderTracker(watch []netip.AddrPort) *responderTracker {
	a := &responderTracker{last: make(map[netip.AddrPort]string, len(watch))}
	for _, w := range watch {
		a.last[w] = ""
	}
	return a
}

// recordResponse records a response from addr on the port. It returns true if addr is watched and the previous
// response came from another port or was forgotten.
func (a *responderTracker) recordResponse(addr netip.AddrPort, port string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	last, watched := a.last[addr]
	if !watched || last == port {
		return false
	}
	a.last[addr] = port
	return true
}

// forgetPort clears the port's recorded responses, so that the port's next response counts as a first response.
func (a *responderTracker) forgetPort(port string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for addr, last := range a.last {
		if last == port {
			a.last[addr] = ""
		}
	}
}
