package agent

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// disableProbes keeps the agent from connecting to any host.
func disableProbes(a *Agent) {
	never := a.clock.Now() + 24*time.Hour
	a.readinessProbedAt = never
	for _, n := range a.nodes {
		n.lastProbe = never
	}
	for _, v := range a.vips {
		v.lastProbe = never
	}
}

// The VIP has been down for an hour. The test counts the connections to another node's etcd member.
func TestProbesSlowDownDuringLongOutage(t *testing.T) {
	if testing.Short() {
		t.Skip("counts probes for 1.5s")
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	var accepted atomic.Int32
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			accepted.Add(1)
			_ = c.Close()
		}
	}()
	a := newLeaderAgent(t)
	a.markUnresponsive(&a.vips[address].host, time.Hour)
	disableProbes(a)
	delete(a.nodes, 3)
	a.nodes[1].addr, a.nodes[1].lastProbe = l.Addr().(*net.TCPAddr).AddrPort(), 0
	for end := time.Now().Add(1500 * ms); time.Now().Before(end); {
		a.mu.Lock()
		a.probeHosts(t.Context(), a.clock.Now())
		a.mu.Unlock()
		_ = pause.For(t.Context(), tick)
	}
	if n := accepted.Load(); n > 2 {
		t.Errorf("%d connections to one etcd member in 1.5s; want one per second", n)
	}
}

// probeWithoutSending runs the agent's probes, but cancels each probe before it sends anything.
func (a *Agent) probeWithoutSending() {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	a.probeHosts(ctx, a.clock.Now())
}

// Unnecessary probes matter because etcd logs every connection.
func TestProbesNodesOnlyWhenNeeded(t *testing.T) {
	for _, tt := range []struct {
		name   string
		change func(*Agent)
		want   string
	}{
		{"healthy cluster", func(*Agent) {}, "VIP"},
		{"VIP is unreachable", func(a *Agent) { a.markUnresponsive(&a.vips[address].host, 100*ms) }, "VIP cp-1 cp-3"},
		{"standby node is unreachable", func(a *Agent) { a.markUnresponsive(&a.nodes[3].host, 100*ms) }, "VIP cp-3"},
		{"local etcd is unavailable", func(a *Agent) { a.hasEtcd = false }, "VIP cp-1 cp-3"},
	} {
		a := newLeaderAgent(t)
		tt.change(a)
		hosts := map[string]*host{"VIP": &a.vips[address].host}
		for _, n := range a.nodes {
			hosts[n.observed.Name] = &n.host
		}
		for _, h := range hosts {
			h.lastProbe = 0
		}
		a.probeWithoutSending()
		maps.DeleteFunc(hosts, func(_ string, h *host) bool { return h.lastProbe == 0 })
		if got := strings.Join(slices.Sorted(maps.Keys(hosts)), " "); got != tt.want {
			t.Errorf("%s: probed %s; want %s", tt.name, got, tt.want)
		}
	}
}

func TestIdleUnlessOutageIsRecent(t *testing.T) {
	for _, tt := range []struct {
		downFor      []time.Duration
		urgent, idle bool
	}{
		{nil, false, true},
		{[]time.Duration{100 * ms}, true, false},
		{[]time.Duration{30 * time.Second}, false, false},
		{[]time.Duration{time.Hour}, false, true},
		{[]time.Duration{time.Hour, 100 * ms}, true, false},
	} {
		a := newLeaderAgent(t)
		addr := address
		for _, since := range tt.downFor {
			a.decideAction(addr, newQueue("cp-1 cp-2 cp-3"))
			a.markUnresponsive(&a.vips[addr].host, since)
			addr = addr.Next()
		}
		disableProbes(a)
		a.probeWithoutSending()
		if urgent, idle := a.hasRecentOutageOrMove(a.clock.Now()), a.isIdle(); urgent != tt.urgent || idle != tt.idle {
			t.Errorf("VIPs down for %v: urgent %t, idle %t; want %t, %t", tt.downFor, urgent, idle, tt.urgent, tt.idle)
		}
	}
}

func TestPrunesVIPWithoutCandidates(t *testing.T) {
	a := newLeaderAgent(t)
	a.vips[address].seenAt = a.clock.Now() - time.Hour
	a.pruneVIPs(map[netip.Addr][]cluster.Candidate{address: newQueue("cp-1")})
	if len(a.vips) != 1 {
		t.Error("a VIP with a candidate was pruned")
	}
	if a.pruneVIPs(nil); len(a.vips) != 0 {
		t.Error("a VIP without candidates was not pruned")
	}
}
