// Package agentlog is the line that "vipctl agent" logs once a VIP that it took from a node answers on another. Other commands find it
// in the agent's log.
package agentlog

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"time"
)

// Move is the move of a VIP away from a node that did not serve it.
type Move struct {
	At       time.Time // when the VIP answered again, on the clock of the agent's node, in milliseconds
	VIP      netip.Addr
	From, To string        // host names
	Gone     time.Duration // for how long the VIP did not answer the agent
	Reason   string        // a clause, such as "cp-1 was unreachable"
}

const stamp = "2006-01-02T15:04:05.000Z"

// String returns the line.
func (m Move) String() string {
	return fmt.Sprintf("%s moved %s from %s to %s, after %.3f s without an answer: %s", m.At.UTC().Format(stamp), m.VIP, m.From, m.To, m.Gone.Seconds(), m.Reason)
}

// A container's log can have its own time stamp in front.
var pattern = regexp.MustCompile(`(\S+Z) moved (\S+) from (\S+) to (\S+), after (\d+\.\d+) s without an answer: (.*)`)

// Parse reads a line of the log, and returns false if it is another one.
func Parse(line string) (Move, bool) {
	found := pattern.FindStringSubmatch(line)
	if found == nil {
		return Move{}, false
	}
	at, err := time.Parse(stamp, found[1])
	vip, vipErr := netip.ParseAddr(found[2])
	seconds, _ := strconv.ParseFloat(found[5], 64)
	gone := time.Duration(seconds*1e6) * time.Microsecond
	return Move{at, vip, found[3], found[4], gone.Round(time.Millisecond), found[6]}, err == nil && vipErr == nil
}

// clockError is how far the clocks of two machines can be apart. It is generous, so that no move is missed.
const clockError = time.Minute

// Find returns the move of a VIP away from a node that is closest to that time, and false if there is none.
func Find(moves []Move, vip netip.Addr, from string, at time.Time) (found Move, ok bool) {
	nearest := clockError
	for _, m := range moves {
		if apart := m.At.Sub(at).Abs(); m.VIP == vip && m.From == from && apart <= nearest {
			found, ok, nearest = m, true, apart
		}
	}
	return found, ok
}

// Since returns the moves that were logged at or after start.
func Since(moves []Move, start time.Time) []Move {
	return slices.DeleteFunc(slices.Clone(moves), func(m Move) bool { return m.At.Before(start) })
}
