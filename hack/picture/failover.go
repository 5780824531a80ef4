//go:build linux

package main

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// The period that a panel shows, relative to the fault.
const (
	windowStart = -45 * time.Second // two lease renewals
	windowEnd   = 75 * time.Second  // the longest downtime, and room for a label
)

// role is a node's part in the VIP election.
type role int

const (
	outside role = iota // between two other roles, for milliseconds
	owner
	nextInLine
	laterInLine
	rebooting
	poweredOff
	booting
)

// span is a period in which a node has one role.
type span struct {
	from, to time.Duration
	role     role
}

// lane is the history of one node.
type lane struct {
	node  string
	spans []span
}

// failover is one move of the VIP. All times are relative to the fault.
type failover struct {
	oldOwner, newOwner string
	lanes              []lane          // in the order of the election before the fault
	renewals           []time.Duration // of the old owner's lease, including those before the window
	leaseEnd           time.Duration
	hasExpired         bool // false if the old owner revoked its lease
	downFrom, downTo   time.Duration
}

// findFailover extracts the failover that follows the first event for which isFault is true.
func findFailover(log eventLog, isFault func(event) bool) (failover, error) {
	fault, ok := log.first(0, isFault)
	if !ok {
		return failover{}, errors.New("the event log contains no such fault")
	}
	log = slices.Clone(log)
	for i := range log {
		log[i].At -= fault.At
	}
	acquired, ok := log.first(0, func(e event) bool { return e.Kind == "address-added" })
	if !ok || acquired.Node == fault.Node {
		return failover{}, fmt.Errorf("the VIP did not move from %s", fault.Node)
	}
	f := failover{oldOwner: fault.Node, newOwner: acquired.Node, downTo: acquired.At, lanes: replayElection(log)}
	if released, ok := log.first(0, func(e event) bool { return e.Kind == "address-removed" }); ok && released.At < acquired.At {
		f.downFrom = released.At
	}
	return f, f.traceLease(log)
}

// traceLease records the renewals and the end of the lease that the old owner had at the fault.
func (f *failover) traceLease(log eventLog) error {
	var id string
	for _, e := range log {
		if e.Kind == "lease-granted" && e.Node == f.oldOwner && e.At < 0 {
			id = e.Detail
		}
	}
	for _, e := range log {
		if e.Kind == "leader-elected" && e.At > windowStart {
			return fmt.Errorf("%s became the etcd leader, which reset the lease of %s", e.Node, f.oldOwner)
		}
		if e.Detail != id {
			continue
		}
		switch e.Kind {
		case "lease-granted", "lease-kept-alive":
			f.renewals = append(f.renewals, e.At)
		case "lease-revoked", "lease-expired":
			f.leaseEnd, f.hasExpired = e.At, e.Kind == "lease-expired"
			return nil
		}
	}
	return fmt.Errorf("the lease of %s did not end", f.oldOwner)
}

// election is the state of the VIP election.
type election struct {
	queue  []string // the candidates, oldest key first
	owner  string
	absent map[string]role // the nodes that went down and have not rejoined
}

func (s *election) apply(e event) {
	switch {
	case e.isReboot():
		s.absent[e.Node] = rebooting
	case e.isPowerCut():
		s.absent[e.Node] = poweredOff
	case e.Kind == "power-on" && s.absent[e.Node] == poweredOff:
		s.absent[e.Node] = booting
	case e.Kind == "key-written":
		s.queue = append(s.queue, e.candidate())
		delete(s.absent, e.candidate())
	case e.Kind == "key-deleted":
		s.queue = slices.DeleteFunc(s.queue, func(node string) bool { return node == e.candidate() })
	case e.Kind == "address-added":
		s.owner = e.Node
	}
}

func (s *election) roleOf(node string) role {
	if r, ok := s.absent[node]; ok {
		return r
	}
	position := slices.Index(s.queue, node)
	switch {
	case node == s.owner:
		return owner
	case position == 1:
		return nextInLine
	case position > 1:
		return laterInLine
	default:
		return outside
	}
}

// replayElection returns the roles of each candidate during the window.
func replayElection(log eventLog) (lanes []lane) {
	state := election{absent: map[string]role{}}
	for len(log) > 0 && log[0].At <= windowStart {
		state.apply(log[0])
		log = log[1:]
	}
	for _, node := range state.queue {
		lanes = append(lanes, lane{node: node, spans: []span{{from: windowStart, to: windowEnd, role: state.roleOf(node)}}})
	}
	for _, e := range log {
		if e.At >= windowEnd {
			break
		}
		state.apply(e)
		for i := range lanes {
			lanes[i].setRole(e.At, state.roleOf(lanes[i].node))
		}
	}
	return lanes
}

func (l *lane) setRole(at time.Duration, r role) {
	last := &l.spans[len(l.spans)-1]
	if last.role != r {
		last.to = at
		l.spans = append(l.spans, span{from: at, to: windowEnd, role: r})
	}
}
