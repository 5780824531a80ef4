package lab

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/talosapi"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// readiness follows a lab's start: every node must boot, and every VIP that a node
// can hold must have an owner. If the nodes have agents, every agent must run. Before etcd is bootstrapped, the nodes' APIs must answer.
type readiness struct {
	booting []string     // nodes that have not booted yet
	free    []netip.Addr // VIPs without an owner so far
	agents  []string     // nodes whose agent does not run yet
	apis    bool         // a node has booted once its Talos API answers
}

func newReadiness(s Spec) *readiness {
	r := &readiness{booting: s.nodeNames(), apis: s.NoBootstrap}
	if r.apis {
		return r
	}
	for _, p := range s.places() {
		if s.Agent != "" && !p.Worker {
			r.agents = append(r.agents, p.Name)
		}
	}
	for _, vip := range s.VIPs {
		if len(s.eligible(vip)) > 0 {
			r.free = append(r.free, vip)
		}
	}
	return r
}

func (r *readiness) done() bool { return len(r.booting) == 0 && len(r.free) == 0 && len(r.agents) == 0 }

// see handles an event and returns a line to show, or "". It returns an error if a node crashes before it has
// booted.
func (r *readiness) see(e truth.Event, since time.Duration) (string, error) {
	after := (e.At - since).Seconds()
	switch e.Kind {
	case truth.Booted, truth.Listening:
		i := slices.Index(r.booting, e.Node)
		switch {
		case i < 0 || r.apis != (e.Kind == truth.Listening):
		case !r.apis:
			r.booting = slices.Delete(r.booting, i, i+1)
			return fmt.Sprintf("%s booted (%.1fs)", e.Node, after), nil
		case strings.HasSuffix(e.Detail, fmt.Sprintf(":%d", talosapi.Port)):
			r.booting = slices.Delete(r.booting, i, i+1)
			return fmt.Sprintf("%s is up (%.1fs)", e.Node, after), nil
		}
	case truth.AddressAdded:
		i := slices.IndexFunc(r.free, func(vip netip.Addr) bool { return e.Detail == prefixOf(vip) })
		if i >= 0 {
			vip := r.free[i]
			r.free = slices.Delete(r.free, i, i+1)
			return fmt.Sprintf("%s is owned by %s (%.1fs)", vip, e.Node, after), nil
		}
	case truth.ProcessStarted:
		if e.Detail == "agent" {
			r.agents = slices.DeleteFunc(r.agents, func(n string) bool { return n == e.Node })
		}
	case truth.PowerOff:
		if strings.HasPrefix(e.Detail, crashed) && slices.Contains(r.booting, e.Node) {
			return "", &crashError{node: e.Node, detail: e.Detail}
		}
	}
	return "", nil
}

// crashError is a node that crashed before it had booted.
type crashError struct{ node, detail string }

func (e *crashError) Error() string { return e.node + " powered off during boot: " + e.detail }

// missing returns what the lab is still waiting for.
func (r *readiness) missing() string {
	var parts []string
	for _, n := range r.booting {
		parts = append(parts, n+" has not booted")
	}
	for _, n := range r.agents {
		parts = append(parts, n+" has not started its agent")
	}
	for _, vip := range r.free {
		parts = append(parts, vip.String()+" has no owner")
	}
	return strings.Join(parts, ", ")
}

// prefixOf returns the VIP as nodes configure it, and the event log has it: alone in its network.
func prefixOf(vip netip.Addr) string { return netip.PrefixFrom(vip, vip.BitLen()).String() }

// holders returns the nodes that have the VIP according to the events: it was added,
// not removed since, and the node was not switched off. A node can have it on two links.
func holders(events []truth.Event, vip netip.Addr) []string {
	held := []string{}
	links := make(map[string]int) // with the VIP, by node
	for _, e := range events {
		switch {
		case e.Kind == truth.PowerOff:
			links[e.Node] = 0
		case e.Kind == truth.AddressRemoved && e.Detail == prefixOf(vip):
			links[e.Node] = max(0, links[e.Node]-1)
		case e.Kind == truth.AddressAdded && e.Detail == prefixOf(vip):
			links[e.Node]++
			held = append(slices.DeleteFunc(held, func(n string) bool { return n == e.Node }), e.Node)
		}
	}
	return slices.DeleteFunc(held, func(n string) bool { return links[n] == 0 })
}
