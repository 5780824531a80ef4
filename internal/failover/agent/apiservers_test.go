package agent

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/failover"
)

// closedPort returns a loopback address that refuses connections.
func closedPort(t *testing.T) netip.AddrPort {
	t.Helper()
	l := listen(t)
	_ = l.Close()
	return netip.MustParseAddrPort(l.Addr().String())
}

// The kube-apiserver port refuses connections at the peer address for 20s.
func TestProbeNodeWithPortClosedAtPeerAddress(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(server.Close)
	serving, closed := netip.MustParseAddrPort(server.Listener.Addr().String()), closedPort(t)
	for _, tt := range []struct {
		name   string
		target readinessTarget
		want   [2]bool // readiness at the start and at the end
	}{
		{"owner that serves the VIP", readinessTarget{vip: serving, isServing: true}, [2]bool{true, true}},
		{"owner that refuses at the VIP", readinessTarget{vip: closed, isServing: true, isListed: true}, [2]bool{false, false}},
		{"owner that etcd does not list", readinessTarget{vip: serving}, [2]bool{false, false}},
		{"standby node that etcd still lists", readinessTarget{isServing: true, isListed: true}, [2]bool{false, true}},
		{"standby node with an empty endpoint list", readinessTarget{isServing: true}, [2]bool{false, false}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			a := newLeaderAgent(t)
			n, start := a.nodes[1], a.clock.Now()
			n.etcd = dialEtcd(t.Context(), n.addr.Addr(), a.currentTLSConfig, refuse)
			_ = n.etcd.Close() // makes requests fail immediately
			tt.target.peer = closed
			var got [2]bool
			a.probeNode(t.Context(), n, tt.target, start)
			got[0] = n.observed.Ready.IsUp()
			a.probeNode(t.Context(), n, tt.target, start+16*time.Second)
			a.probeNode(t.Context(), n, tt.target, start+20*time.Second)
			if got[1] = n.observed.Ready.IsUp(); got != tt.want {
				t.Errorf("ready = %v; want %v", got, tt.want)
			}
		})
	}
}

// A node whose probes failed while it was on standby has just won the election.
func TestOwnerKeepsVIPUntilVIPIsProbed(t *testing.T) {
	a := newLeaderAgent(t)
	v, owner, now := a.vips[address], a.nodes[1], a.clock.Now()
	owner.observed.Ready = failover.ProbeHistory{FailingSince: now - time.Minute, LastFailure: now}
	if got := a.decideAction(address, v.queue); got.Lease != "" {
		t.Errorf("before the VIP probe: decision = %+v; want no revocation", got)
	}
	owner.vipProbedAt = a.clock.Now()
	if got := a.decideAction(address, v.queue); got.Fault != failover.NotServing {
		t.Errorf("after the VIP probe: decision = %+v; want a revocation", got)
	}
}

// The controller ends the cooldown of a node that has had no recent failure.
func TestNewOwnerKeepsItsLastFailure(t *testing.T) {
	a := newLeaderAgent(t)
	v := a.vips[address]
	v.updateQueue(newQueue("cp-3 cp-2"), a.clock.Now())
	failedAt := a.clock.Now()
	a.nodeByName("cp-3").observed.Ready.Add(failedAt, false)
	if observation, _ := a.observe(v); observation.Ready.LastFailure != failedAt {
		t.Errorf("the last failure of the new owner is at %v; want %v", observation.Ready.LastFailure, failedAt)
	}
}

// The VIP leaves cp-1 while the agent cannot read etcd, and returns later. The kube-apiserver on cp-1 then hangs.
func TestOnlyAPartitionExemptsAMoveFromTheLimit(t *testing.T) {
	for _, isPartitioned := range []bool{false, true} {
		a := newLeaderAgent(t)
		owner, standby := a.nodes[1], a.nodes[3]
		a.hasEtcd = false
		if isPartitioned {
			a.markUnresponsive(&owner.host, time.Second)
			a.markUnresponsive(&standby.host, time.Second)
		}
		disableProbes(a)
		a.probeWithoutSending()

		now := a.clock.Now()
		owner.lastSuccess, standby.lastSuccess = now, now
		owner.observed.Ready = failover.ProbeHistory{FailingSince: now - time.Minute, LastFailure: now}
		a.decideAction(address, newQueue("cp-3 cp-1"))
		a.decideAction(address, newQueue("cp-1 cp-3"))
		owner.vipProbedAt = a.clock.Now()
		if got := a.decideAction(address, newQueue("cp-1 cp-3")); (got.Fault == failover.NotServing) != isPartitioned {
			t.Errorf("partitioned = %t: decision = %+v; want a revocation only after a partition", isPartitioned, got)
		}
	}
}
