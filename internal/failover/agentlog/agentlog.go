// Package agentlog formats and parses the log lines in which the agent reports completed VIP moves and
// changes of its readiness. Other commands read these lines from the agent's log.
package agentlog

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"time"
)

// Move describes a failover that an agent performed.
type Move struct {
	At       time.Time // when the VIP was reachable again, on the agent's clock, with millisecond precision
	VIP      netip.Addr
	From, To string        // hostnames of the previous and the new owner
	Gone     time.Duration // the downtime, as measured by the agent
	Reason   string        // a clause, such as "cp-1 was unreachable"
}

// NotServing follows the node's name in the Reason of a move away from a failing kube-apiserver. It is part of the log format.
const NotServing = "was not serving the Kubernetes API"

const timeLayout = "2006-01-02T15:04:05.000Z"

// String formats the move as a log line.
func (m Move) String() string {
	return fmt.Sprintf("%s moved %s from %s to %s, after %.3f s without an answer: %s",
		m.At.UTC().Format(timeLayout), m.VIP, m.From, m.To, m.Gone.Seconds(), m.Reason)
}

// movePattern is not anchored, because the container runtime may prefix its own timestamp.
var movePattern = regexp.MustCompile(`(\S+Z) moved (\S+) from (\S+) to (\S+), after (\d+\.\d+) s without an answer: (.*)`)

// Parse parses a log line. It returns false if the line does not describe a move.
func Parse(line string) (Move, bool) {
	found := movePattern.FindStringSubmatch(line)
	if found == nil {
		return Move{}, false
	}
	at, err := time.Parse(timeLayout, found[1])
	vip, vipErr := netip.ParseAddr(found[2])
	seconds, _ := strconv.ParseFloat(found[5], 64)
	gone := time.Duration(seconds*1e6) * time.Microsecond
	move := Move{At: at, VIP: vip, From: found[3], To: found[4], Gone: gone.Round(time.Millisecond), Reason: found[6]}
	return move, err == nil && vipErr == nil
}

// maxClockSkew is the tolerated difference between the clocks of two machines. It is generous so that no move
// is missed.
const maxClockSkew = time.Minute

// FindClosestMove returns the move of vip away from the node from that is closest in time to at. It returns false if
// there is no such move within maxClockSkew.
func FindClosestMove(moves []Move, vip netip.Addr, from string, at time.Time) (found Move, ok bool) {
	nearest := maxClockSkew
	for _, m := range moves {
		if apart := m.At.Sub(at).Abs(); m.VIP == vip && m.From == from && apart <= nearest {
			found, ok, nearest = m, true, apart
		}
	}
	return found, ok
}

// MovesSince returns the moves that were logged at or after start.
func MovesSince(moves []Move, start time.Time) []Move {
	return slices.DeleteFunc(slices.Clone(moves), func(m Move) bool { return m.At.Before(start) })
}
