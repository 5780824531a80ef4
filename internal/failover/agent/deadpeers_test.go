package agent

import (
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/outage"
)

func TestFindDeadEndpoints(t *testing.T) {
	const ipv4, ipv6 = "10.5.0.2:6443", "[fd10:5::2]:6443"
	// Each case changes a cluster in which no port of cp-1 has responded for 2s.
	for name, tt := range map[string]struct {
		change func(a *Agent, n *node)
		want   []string
	}{
		"the node is dead":                          {change: func(*Agent, *node) {}, want: []string{ipv4, ipv6}},
		"a brief pause":                             {change: func(a *Agent, n *node) { a.markUnresponsive(&n.host, 500*ms) }},
		"a long outage":                             {change: func(a *Agent, n *node) { a.markUnresponsive(&n.host, 2*longOutage) }},
		"this node is isolated":                     {change: func(a *Agent, _ *node) { a.markUnresponsive(&a.nodes[3].host, 2*time.Second) }},
		"a firewall drops only new API connections": {change: func(a *Agent, n *node) { n.recordProbe(a.clock.Now(), outage.OK) }},
		"one address refuses connections": {
			change: func(a *Agent, n *node) { n.endpoints[1].recordProbe(a.clock.Now(), outage.Refused) }, want: []string{ipv4},
		},
		"one address has never responded": {change: func(_ *Agent, n *node) { n.endpoints[0].lastSuccess = 0 }, want: []string{ipv6}},
	} {
		a := newLeaderAgent(t)
		n := a.nodes[1]
		n.setAddresses([]net.IP{net.ParseIP("10.5.0.2"), net.ParseIP("fd10:5::2"), net.IPv6loopback, address.AsSlice()})
		for _, h := range append(slices.Clone(n.endpoints), &n.host) {
			a.markUnresponsive(h, 2*time.Second)
		}
		tt.change(a, n)
		if got := a.findDeadEndpoints(a.clock.Now()); fmt.Sprint(got) != fmt.Sprint(tt.want) {
			t.Errorf("%s: dead endpoints = %v; want %v", name, got, tt.want)
		}
	}
}
