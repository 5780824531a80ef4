package agent

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/failover"
	"github.com/vipctl/vipctl/internal/failover/agentlog"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/etcd"
	"github.com/vipctl/vipctl/pkg/probe"
)

const ms = time.Millisecond

var address = netip.MustParseAddr("10.5.0.50")

// newLeaderAgent returns the agent on cp-2 in a three-node cluster, one hour after its start. cp-1 owns the
// VIP, and cp-2 is the etcd leader.
func newLeaderAgent(t *testing.T) *Agent {
	t.Helper()
	clock := probe.NewClock()
	clock.Start = clock.Start.Add(-time.Hour)
	a := &Agent{
		Log: t.Logf, Moved: func(agentlog.Move) {}, Changed: func(agentlog.State) {}, clock: clock,
		nodes: map[uint64]*node{}, vips: map[netip.Addr]*vip{}, leadership: etcd.Leadership{Member: 2, Leader: 2}, hasEtcd: true,
	}
	now := clock.Now()
	for id, name := range map[uint64]string{1: "cp-1", 2: "cp-2", 3: "cp-3"} {
		addr := netip.AddrFrom4([4]byte{10, 5, 0, byte(1 + id)})
		n := &node{host: newHost(addr, etcd.Port, now), member: etcd.Member{ID: id, Name: name, Addr: addr, Addrs: []netip.Addr{addr}}}
		n.observed.Name = name
		n.observed.Ready.Add(now, true)
		n.observed.Etcd.Add(now, true)
		a.nodes[id] = n
	}
	a.decideAction(address, newQueue("cp-1 cp-2 cp-3"))
	return a
}

// newQueue returns an election queue in which each node holds a lease granted by its own etcd member.
func newQueue(hosts string) (queue []cluster.Candidate) {
	for i, host := range strings.Fields(hosts) {
		queue = append(queue, cluster.Candidate{Hostname: host, Lease: host[3:] + "100000000001", CreateRevision: int64(i + 1)})
	}
	return queue
}

// markUnresponsive makes the probes to a host appear to have failed for the given duration.
func (a *Agent) markUnresponsive(h *host, since time.Duration) {
	now := a.clock.Now()
	h.lastProbe, h.pendingSince, h.lastSuccess = now, now-since, now-since-tick
	h.pendingProbes = 1 + int(since/tick)
}

func TestDecideWhichNodeLosesItsLease(t *testing.T) {
	// restartEtcd gives a node a new election key while its stale key remains and cp-3 is the etcd leader.
	restartEtcd := func(host string) func(*Agent, *vip) {
		return func(a *Agent, v *vip) {
			a.leadership.Leader = 3
			v.queue = append(v.queue, cluster.Candidate{Hostname: host, Lease: host[3:] + "0000000ffff1"})
		}
	}
	for _, tt := range []struct {
		name        string
		change      func(*Agent, *vip)
		wantRevoked string // host that loses its lease, or "" for no revocation
	}{
		{name: "healthy cluster", change: func(*Agent, *vip) {}},
		{
			name: "owner is down",
			change: func(a *Agent, v *vip) {
				a.markUnresponsive(&v.host, 400*ms)
				a.markUnresponsive(&a.nodes[1].host, 400*ms)
			},
			wantRevoked: "cp-1",
		},
		{
			name: "owner stalls briefly",
			change: func(a *Agent, v *vip) {
				a.markUnresponsive(&v.host, 200*ms)
				a.markUnresponsive(&a.nodes[1].host, 200*ms)
			},
		},
		{
			name: "another node is the etcd leader",
			change: func(a *Agent, v *vip) {
				a.leadership.Leader = 3
				a.markUnresponsive(&v.host, 400*ms)
				a.markUnresponsive(&a.nodes[1].host, 400*ms)
			},
		},
		{
			name:   "VIP is unreachable but its owner is reachable",
			change: func(a *Agent, v *vip) { a.markUnresponsive(&v.host, 400*ms) },
		},
		{
			name: "all other nodes are unreachable",
			change: func(a *Agent, v *vip) {
				a.markUnresponsive(&v.host, 400*ms)
				a.markUnresponsive(&a.nodes[1].host, 400*ms)
				a.markUnresponsive(&a.nodes[3].host, 400*ms)
			},
		},
		{name: "etcd on this node was restarted", change: restartEtcd("cp-2"), wantRevoked: "cp-2"},
		{name: "etcd restart on another node is left to the leader's agent", change: restartEtcd("cp-1")},
	} {
		t.Run(tt.name, func(t *testing.T) {
			a := newLeaderAgent(t)
			for _, n := range a.nodes {
				n.lastSuccess = a.clock.Now()
			}
			tt.change(a, a.vips[address])
			decision := a.decideAction(address, a.vips[address].queue)
			if isRevocation := decision.Lease != ""; isRevocation != (tt.wantRevoked != "") {
				t.Fatalf("decision = %+v; want a revocation for %q", decision, tt.wantRevoked)
			}
			if tt.wantRevoked != "" && decision.Host != tt.wantRevoked {
				t.Errorf("revoked the lease of %s; want %s", decision.Host, tt.wantRevoked)
			}
		})
	}
}

// The previous owner rejoins the election, which it does only after removing the address.
func TestInferStatusOfRejoinedOwner(t *testing.T) {
	a := newLeaderAgent(t)
	a.decideAction(address, newQueue("cp-1 cp-2 cp-3")[1:])
	v := a.vips[address]
	if r := v.inferStatus("cp-1", 1); r != (failover.NodeStatus{}) {
		t.Errorf("status of cp-1 = %+v; want none, because cp-1 has not rejoined", r)
	}
	rejoined := newQueue("cp-1")[0]
	rejoined.CreateRevision = 9
	a.decideAction(address, append(v.queue, rejoined))
	if r := v.inferStatus("cp-1", 1); r != (failover.NodeStatus{At: 1, Uptime: 1}) {
		t.Errorf("status of cp-1 = %+v; want a release without a reboot", r)
	}
	if r := v.inferStatus("cp-3", 1); r.At != 0 {
		t.Errorf("status of cp-3 = %+v; want none, because cp-3 never left the election", r)
	}
	rejoined.Lease = "10000000ffff1" // as if its clock had been set back
	a.decideAction(address, append(newQueue("cp-1 cp-2 cp-3")[1:], rejoined))
	if r := v.inferStatus("cp-1", 1); r != (failover.NodeStatus{At: 1}) {
		t.Errorf("status of cp-1 = %+v; want a reboot", r)
	}
}

// The owner wins again on its second interface and campaigns with a new key on the first.
func TestWinOnAnotherInterfaceIsNotAMove(t *testing.T) {
	a := newLeaderAgent(t)
	queue := newQueue("cp-1 cp-1 cp-2")
	a.decideAction(address, queue)
	v := a.vips[address]
	wonAt := v.wonAt
	again := queue[0]
	again.CreateRevision = 9
	a.decideAction(address, []cluster.Candidate{queue[1], queue[2], again})
	if r := v.inferStatus("cp-1", 1); r.At != 0 || v.wonAt != wonAt || v.previous.Hostname != "" {
		t.Errorf("status = %+v, previous owner %q; want no move", r, v.previous.Hostname)
	}
	if n := v.countInterfaces("cp-1"); n != 2 {
		t.Errorf("cp-1 campaigns on %d interfaces; want 2", n)
	}
}

func TestReportsMoveOnceVIPResponds(t *testing.T) {
	a := newLeaderAgent(t)
	var moved []agentlog.Move
	a.Moved = func(m agentlog.Move) { moved = append(moved, m) }
	v := a.vips[address]
	v.lastSuccess, v.pendingSince = 900*ms, 1000*ms
	a.beginMove(v, failover.Decision{Host: "cp-3", Lease: v.queue[2].Lease}, 1100*ms) // an old key, not the owner's
	a.beginMove(v, failover.Decision{Host: "cp-1", Lease: v.queue[0].Lease}, 1300*ms)
	a.beginMove(v, failover.Decision{Host: "cp-1", Lease: v.queue[0].Lease}, 1400*ms) // on the owner's second interface
	v.lastSuccess = 1200 * ms
	a.probeWithoutSending()
	v.lastSuccess = 1350 * ms
	a.probeWithoutSending() // the new owner is not known yet
	v.queue = v.queue[1:]
	v.lastSuccess = 2000 * ms
	a.probeWithoutSending()
	a.probeWithoutSending()
	if len(moved) != 1 || moved[0].Gone != 350*ms || moved[0].From != "cp-1" || moved[0].To != "cp-2" {
		t.Errorf("reported %+v; want one move from cp-1 to cp-2 after 0.35s", moved)
	}
}

// A node loses an old lease and wins with its next one. A move an hour later must not be attributed to this
// agent.
func TestNoMoveReportedWhenOwnerWinsAgain(t *testing.T) {
	a := newLeaderAgent(t)
	a.Moved = func(m agentlog.Move) { t.Errorf("reported %+v; want no move", m) }
	v := a.vips[address]
	a.beginMove(v, failover.Decision{Host: "cp-1", Lease: v.queue[0].Lease}, time.Second)
	for _, v.lastSuccess = range []time.Duration{2 * time.Second, 12 * time.Second, time.Hour} {
		if v.lastSuccess == time.Hour {
			v.queue = v.queue[1:]
		}
		a.probeWithoutSending()
	}
}

func TestOnlyLeaderLogsWhyVIPIsNotMoved(t *testing.T) {
	for leader, want := range map[uint64]int{2: 1, 3: 0} {
		a := newLeaderAgent(t)
		a.leadership.Leader = leader
		logged := 0
		a.Log = func(string, ...any) { logged++ }
		v := a.vips[address]
		a.markUnresponsive(&v.host, 2*time.Second)
		a.unresponsiveSince = v.pendingSince
		a.decideAction(address, v.queue)
		a.decideAction(address, v.queue)
		if logged != want {
			t.Errorf("while cp-%d leads etcd, the agent on cp-2 logs %d times why the VIP is not moved; want %d", leader, logged, want)
		}
	}
}

// cp-2 wins the VIP from cp-1, which reconnects and may still have the address.
func TestAnnouncesWhileFormerOwnerMayHaveVIP(t *testing.T) {
	for _, tt := range []struct {
		name   string
		change func(a *Agent, v *vip, now time.Duration)
		want   int
	}{
		{"former owner has not released the VIP", func(*Agent, *vip, time.Duration) {}, 1},
		{"former owner released the VIP 1s ago", func(_ *Agent, v *vip, now time.Duration) { v.rejoinedAt = now - time.Second }, 1},
		{"former owner released the VIP 4s ago", func(_ *Agent, v *vip, now time.Duration) { v.rejoinedAt = now - 4*time.Second }, 0},
		{"former owner is unreachable", func(a *Agent, _ *vip, _ time.Duration) { a.markUnresponsive(&a.nodes[1].host, 400*ms) }, 0},
		{"VIP moved two minutes ago", func(_ *Agent, v *vip, now time.Duration) { v.wonAt = now - 2*time.Minute }, 0},
		{"another node has won", func(a *Agent, _ *vip, _ time.Duration) { a.leadership.Member = 3 }, 0},
	} {
		a := newLeaderAgent(t)
		a.decideAction(address, newQueue("cp-1 cp-2 cp-3")[1:])
		tt.change(a, a.vips[address], a.clock.Now())
		if got := a.contestedVIPs(); len(got) != tt.want {
			t.Errorf("%s: cp-2 announces %v; want %d VIPs", tt.name, got, tt.want)
		}
	}
}
