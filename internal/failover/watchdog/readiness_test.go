package watchdog

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/failover"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/probe"
)

// observedCluster is a watchdog that started an hour ago, with the results of its probes. cp-1 owns the VIP.
type observedCluster struct {
	*Watchdog
	vip   *vip
	queue []cluster.Candidate
}

func newObservedCluster() *observedCluster {
	clock := probe.NewClock()
	clock.Start = clock.Start.Add(-time.Hour)
	up := failover.ProbeHistory{LastSuccess: clock.Now()}
	c := &observedCluster{
		Watchdog: New(clock, func(Action) {}, func(netip.Addr, outage.Sample) {}),
		vip:      &vip{addr: netip.MustParseAddr("10.5.0.50"), listening: up},
	}
	c.vips[c.vip.addr] = c.vip
	addr := netip.MustParseAddr("10.5.0.1")
	for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
		addr = addr.Next()
		c.nodes[addr] = &node{observed: failover.Node{Name: name, TCP: up, Ready: up, Etcd: up}}
		c.queue = append(c.queue, cluster.Candidate{Hostname: name, Lease: name})
	}
	return c
}

// readElections records that cp-2 has returned the election of each VIP.
func (c *observedCluster) readElections() {
	for _, v := range c.vips {
		c.decideAction(v, c.nodeByName("cp-2"), c.clock.Now(), c.queue, nil)
	}
}

func (c *observedCluster) observed(name string) *failover.Node { return &c.nodeByName(name).observed }

func TestReadiness(t *testing.T) {
	down := failover.ProbeHistory{LastFailure: 1, FailingSince: 1}
	for _, tt := range []struct {
		name    string
		change  func(*observedCluster)
		wantErr string
	}{
		{"healthy cluster", func(*observedCluster) {}, ""},
		{"one standby node is down", func(c *observedCluster) { c.observed("cp-3").TCP = down }, ""},
		{"second VIP is unreachable", func(c *observedCluster) {
			private := netip.MustParseAddr("10.4.0.50")
			c.vips[private] = &vip{addr: private}
		}, ""},
		{"two nodes are unreachable", func(c *observedCluster) { c.observed("cp-1").TCP, c.observed("cp-3").TCP = down, down }, "only 1 of 3"},
		{"empty election", func(c *observedCluster) { c.queue = nil }, "no node is in the election for 10.5.0.50"},
		{"unknown owner", func(c *observedCluster) { c.queue[0].Hostname = "cp-9" }, "cp-9 won"},
		{"one candidate with two interfaces", func(c *observedCluster) {
			c.queue = []cluster.Candidate{c.queue[0], c.queue[0]}
		}, "cp-1 is the only node"},
		{"owner's etcd port is blocked", func(c *observedCluster) { c.observed("cp-1").Etcd = down }, "port 2379"},
		{"owner's API port is blocked", func(c *observedCluster) { c.observed("cp-1").Ready = down }, "port 6443"},
		{"no standby node serves", func(c *observedCluster) { c.observed("cp-2").Ready, c.observed("cp-3").Ready = down, down }, "no standby node"},
		{"VIP is unreachable", func(c *observedCluster) { c.vip.listening = failover.ProbeHistory{} }, "10.5.0.50:6443 is unreachable"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := newObservedCluster()
			tt.change(c)
			c.readElections()
			wantReady := tt.wantErr == ""
			if got := c.HasSynced(); got != wantReady {
				t.Errorf("HasSynced() = %t; want %t", got, wantReady)
			}
			if err := c.Err(); (err == nil) != wantReady || (err != nil && !strings.Contains(err.Error(), tt.wantErr)) {
				t.Errorf("Err() = %v; want %q", err, tt.wantErr)
			}
			c.startedAt = c.clock.Now()
			if err := c.Err(); err != nil {
				t.Errorf("Err() = %v immediately after the start; want nil", err)
			}
		})
	}
}

func TestReadinessOutlastsAnAPIServerRestart(t *testing.T) {
	c := newObservedCluster()
	c.readElections()
	c.observed("cp-1").Ready.Add(c.clock.Now()+1, false)
	c.readElections()
	if isSynced, err := c.HasSynced(), c.Err(); !isSynced || err != nil {
		t.Errorf("HasSynced(), Err() = %t, %v; want true and no error", isSynced, err)
	}
}
