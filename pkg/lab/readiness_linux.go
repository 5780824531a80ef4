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

// readiness tracks the startup of a lab. The lab is ready when every node has booted, every VIP with an
// eligible node has an owner, and every configured agent is running. If etcd is not bootstrapped, the lab is
// ready when every node's Talos API is listening.
type readiness struct {
	booting    []string     // nodes that have not booted yet
	unowned    []netip.Addr // VIPs that have no owner yet
	agents     []string     // nodes whose agent has not started yet
	waitForAPI bool         // if true, a node counts as booted once its Talos API is listening
}

func newReadiness(s Spec) *readiness {
	r := &readiness{waitForAPI: s.NoBootstrap}
	for _, p := range s.nodeLayouts() {
		if !p.IsSpare {
			r.booting = append(r.booting, p.Name)
		}
	}
	if r.waitForAPI {
		return r
	}
	for _, p := range s.nodeLayouts() {
		if s.Agent != "" && !p.Worker && !p.IsSpare {
			r.agents = append(r.agents, p.Name)
		}
	}
	for _, vip := range s.VIPs {
		if len(s.eligibleNodes(vip)) > 0 {
			r.unowned = append(r.unowned, vip)
		}
	}
	return r
}

func (r *readiness) isReady() bool {
	return len(r.booting) == 0 && len(r.unowned) == 0 && len(r.agents) == 0
}

// handleEvent updates the readiness state and returns a progress message, or "" if there is nothing to
// report. It returns an error if a node crashes during boot.
func (r *readiness) handleEvent(e truth.Event, since time.Duration) (string, error) {
	after := (e.At - since).Seconds()
	switch e.Kind {
	case truth.Booted, truth.Listening:
		i := slices.Index(r.booting, e.Node)
		switch {
		case i < 0 || r.waitForAPI != (e.Kind == truth.Listening):
		case !r.waitForAPI:
			r.booting = slices.Delete(r.booting, i, i+1)
			return fmt.Sprintf("%s booted (%.1fs)", e.Node, after), nil
		case strings.HasSuffix(e.Detail, fmt.Sprintf(":%d", talosapi.Port)):
			r.booting = slices.Delete(r.booting, i, i+1)
			return fmt.Sprintf("%s is up (%.1fs)", e.Node, after), nil
		}
	case truth.AddressAdded:
		i := slices.IndexFunc(r.unowned, func(vip netip.Addr) bool { return e.Detail == hostPrefix(vip) })
		if i >= 0 {
			vip := r.unowned[i]
			r.unowned = slices.Delete(r.unowned, i, i+1)
			return fmt.Sprintf("%s is owned by %s (%.1fs)", vip, e.Node, after), nil
		}
	case truth.ProcessStarted:
		if e.Detail == "agent" {
			r.agents = slices.DeleteFunc(r.agents, func(n string) bool { return n == e.Node })
		}
	case truth.PowerOff:
		if strings.HasPrefix(e.Detail, crashPrefix) && slices.Contains(r.booting, e.Node) {
			return "", &crashError{node: e.Node, detail: e.Detail}
		}
	}
	return "", nil
}

// crashError indicates that a node crashed during boot.
type crashError struct{ node, detail string }

func (e *crashError) Error() string { return e.node + " powered off during boot: " + e.detail }

// describePending describes the conditions that the lab is still waiting for.
func (r *readiness) describePending() string {
	var parts []string
	for _, n := range r.booting {
		parts = append(parts, n+" has not booted")
	}
	for _, n := range r.agents {
		parts = append(parts, n+" has not started its agent")
	}
	for _, vip := range r.unowned {
		parts = append(parts, vip.String()+" has no owner")
	}
	return strings.Join(parts, ", ")
}

// hostPrefix returns the VIP as a /32 or /128 prefix, the form in which nodes assign the VIP and the event
// log records it.
func hostPrefix(vip netip.Addr) string { return netip.PrefixFrom(vip, vip.BitLen()).String() }

// currentVIPs returns the VIPs that were added and have an owner, and then those with which the lab started.
func currentVIPs(s Spec, events []truth.Event) (vips []netip.Addr) {
	for _, e := range events {
		prefix, _ := netip.ParsePrefix(e.Detail)
		isNew := e.Kind == truth.AddressAdded && prefix.IsSingleIP() && !slices.Contains(slices.Concat(vips, s.initialVIPs()), prefix.Addr())
		if isNew && len(vipOwners(events, prefix.Addr())) > 0 {
			vips = append(vips, prefix.Addr())
		}
	}
	return append(vips, s.initialVIPs()...)
}

// vipOwners replays the events and returns the nodes that currently have the VIP assigned. A node loses the
// VIP when the address is removed or the node powers off. A node can have the VIP on two interfaces.
func vipOwners(events []truth.Event, vip netip.Addr) []string {
	held := []string{}
	links := make(map[string]int) // number of interfaces that have the VIP, by node
	for _, e := range events {
		switch {
		case e.Kind == truth.PowerOff:
			links[e.Node] = 0
		case e.Kind == truth.AddressRemoved && e.Detail == hostPrefix(vip):
			links[e.Node] = max(0, links[e.Node]-1)
		case e.Kind == truth.AddressAdded && e.Detail == hostPrefix(vip):
			links[e.Node]++
			held = append(slices.DeleteFunc(held, func(n string) bool { return n == e.Node }), e.Node)
		}
	}
	return slices.DeleteFunc(held, func(n string) bool { return links[n] == 0 })
}
