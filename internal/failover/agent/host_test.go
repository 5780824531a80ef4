package agent

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/outage"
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
	for _, tt := range []struct {
		outage, sinceLastProbe time.Duration
		wantProbe              bool
	}{
		{outage: longOutage / 2, sinceLastProbe: slowInterval / 2, wantProbe: true},
		{outage: time.Hour, sinceLastProbe: slowInterval / 2},
		{outage: time.Hour, sinceLastProbe: 2 * slowInterval, wantProbe: true},
	} {
		a := newLeaderAgent(t)
		a.markUnresponsive(&a.vips[address].host, tt.outage)
		ctx, cancel := context.WithCancel(t.Context())
		cancel() // the probes start, but send nothing
		a.mu.Lock()
		now, node := a.clock.Now(), a.nodes[1]
		node.lastProbe = now - tt.sinceLastProbe
		a.probeHosts(ctx, now)
		if isProbed := node.lastProbe >= now; isProbed != tt.wantProbe {
			t.Errorf("%s into an outage and %s after a probe: probed = %t; want %t", tt.outage, tt.sinceLastProbe, isProbed, tt.wantProbe)
		}
		a.mu.Unlock()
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

// The agent is paused while a probe of cp-1 is pending. When it resumes, it processes the response of cp-3 first.
func TestPauseOfTheAgentIsNotAFailureOfAHost(t *testing.T) {
	a := newLeaderAgent(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	a.mu.Lock() // keeps the probes pending
	defer a.mu.Unlock()
	owner := &a.nodes[1].host
	isDownAfter := func(elapsed time.Duration) bool {
		a.clock.Start = a.clock.Start.Add(-elapsed)
		a.startProbe(ctx, owner)
		a.nodes[3].recordProbe(a.clock.Now(), outage.OK)
		return a.probeHistory(owner).FailingFor() >= failureThreshold
	}
	for range 2 {
		if isDownAfter(tick) || isDownAfter(time.Second) || isDownAfter(tick) {
			t.Error("the host counts as down before it could respond")
		}
		if !isDownAfter(tick) {
			t.Error("the host does not count as down, although the probes after the pause have failed too")
		}
		owner.recordProbe(a.clock.Now(), outage.OK)
	}
}
