//go:build linux && (integration || slow || race)

package watchdog

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/siderolabs/talos/pkg/machinery/resources/secrets"

	"github.com/vipctl/vipctl/internal/failover"
	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/etcd"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

// newParallelCluster is like newFakeCluster, for a parallel test that depends on the watchdog's real timeouts.
func newParallelCluster(t *testing.T) *fakeCluster {
	t.Helper()
	t.Parallel()
	testenv.AwaitOtherLabs(t)
	return newFakeCluster(t)
}

// watchHealthyCluster returns a cluster whose VIP becomes reachable after a move, and the actions of its watchdog.
func watchHealthyCluster(t *testing.T) (*fakeCluster, chan Action) {
	t.Helper()
	c := newParallelCluster(t)
	c.onNewOwner = func() { c.vip.acceptConnections(t) }
	w, actions := c.watch(t, 0)
	c.waitUntilHealthy(t, w)
	return c, actions
}

// disconnectOwner makes the VIP and its owner, cp-1, unreachable from this host.
func (c *fakeCluster) disconnectOwner(t *testing.T) {
	t.Helper()
	for _, p := range []*port{c.vip, c.api["cp-1"], c.kube["cp-1"], c.etcd["cp-1"]} {
		p.dropConnections(t)
	}
}

// waitUntilHealthy waits until the watchdog has found every node serving. It reads the election from all nodes,
// because an idle watchdog reads from a random node and takes seconds to reach each one.
func (c *fakeCluster) waitUntilHealthy(t *testing.T, w *Watchdog) {
	t.Helper()
	waitFor(t, "all nodes serve", func() bool {
		w.mu.Lock()
		v, conns := w.vips[c.VIPs[0]], map[*node]*etcd.Conn{}
		for _, n := range w.selectNodesToQuery(true) {
			conns[n] = n.etcd
		}
		w.mu.Unlock()
		for n, conn := range conns {
			w.reconcile(t.Context(), v, n, conn)
		}
		return w.allNodesServing()
	})
}

func (w *Watchdog) allNodesServing() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, n := range w.nodes {
		if !n.observed.Ready.IsUp() || !n.observed.Etcd.IsUp() {
			return false
		}
	}
	return true
}

// awaitMove returns the first action of any watchdog. The action must have revoked the lease of cp-1 because of the fault.
func (c *fakeCluster) awaitMove(t *testing.T, fault failover.Fault, watchdogs ...chan Action) Action {
	t.Helper()
	hasAction := func(actions chan Action) bool { return len(actions) > 0 }
	waitFor(t, "a watchdog acts", func() bool { return slices.ContainsFunc(watchdogs, hasAction) })
	action := <-watchdogs[slices.IndexFunc(watchdogs, hasAction)]
	c.mu.Lock()
	defer c.mu.Unlock()
	if action.Host != "cp-1" || action.Fault != fault || action.Err != nil || len(c.keys) != 2 || string(c.keys[0].Value) != "cp-2" {
		t.Fatalf("action = %+v, election = %v; want only the lease of cp-1 revoked, for the fault %v", action, c.keys, fault)
	}
	return action
}

// The owner becomes unreachable while two watchdogs are running.
// A watchdog whose request timed out cannot tell who revoked the lease, so two watchdogs may report the same revocation.
func TestTwoWatchdogsMoveVIPOnce(t *testing.T) {
	c := newParallelCluster(t)
	c.onNewOwner = func() { c.vip.acceptConnections(t) }
	w, actions := c.watch(t, 0)
	other, others := c.watch(t, 0)
	c.waitUntilHealthy(t, w)
	c.waitUntilHealthy(t, other)
	c.nodes["cp-1"].RejectForwardedRequests()
	c.disconnectOwner(t)
	action := c.awaitMove(t, failover.Unreachable, actions, others)
	waitFor(t, "the VIP is reachable", func() bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		return w.vips[c.VIPs[0]].probes.TCP.IsUp()
	})
	time.Sleep(10 * urgentInterval) // leaves time for an unwanted second revocation
	w.mu.Lock()
	conn := w.nodeByName("cp-2").etcd
	w.mu.Unlock()
	if existed, err := conn.Revoke(t.Context(), action.Lease); existed || err != nil {
		t.Errorf("repeated revocation = %t, %v; want a missing lease and no error", existed, err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.keys) != 2 {
		t.Errorf("election = %v; want no second revocation", c.keys)
	}
}

// The owner becomes unreachable in a cluster whose firewalls prevent the nodes from proxying requests to each
// other.
func TestOwnerFailsWithoutTalosProxying(t *testing.T) {
	c, actions := watchHealthyCluster(t)
	for _, n := range c.nodes {
		n.RejectForwardedRequests()
	}
	c.disconnectOwner(t)
	c.awaitMove(t, failover.Unreachable, actions)
}

// The other nodes are so busy that the first rounds of indirect probes end without a result.
func TestOwnerFailsWhileOtherNodesAreSlow(t *testing.T) {
	c, actions := watchHealthyCluster(t)
	for _, n := range c.nodes {
		n.SetResponseHook(func(ctx context.Context, _ string) error { return pause.For(ctx, 350*time.Millisecond) })
	}
	c.nodes["cp-1"].SetResponseHook(talostest.Hang)
	c.disconnectOwner(t)
	c.awaitMove(t, failover.Unreachable, actions)
}

// The other nodes still reach the owner, but cannot confirm that if they reject the talosconfig, for example
// because it has expired.
func TestOwnerUnreachableOnlyFromWatchdog(t *testing.T) {
	t.Parallel()
	for name, isRejected := range map[string]bool{"with a valid talosconfig": false, "with a rejected talosconfig": true} {
		t.Run(name, func(t *testing.T) {
			c := newParallelCluster(t)
			c.onNewOwner = func() {}
			w, actions := c.watch(t, 0)
			c.waitUntilHealthy(t, w)
			if isRejected {
				c.Talos = newTalosClient(t, c.network, talostest.New(t))
				w.SetTargets(t.Context(), c.Cluster)
			}
			c.disconnectOwner(t)
			waitFor(t, "the owner has been unreachable for twice the indirect probe timeout", func() bool {
				w.mu.Lock()
				defer w.mu.Unlock()
				return w.nodes[c.Nodes[0].Addr].observed.TCP.FailingFor() > 2*indirectTimeout
			})
			if len(actions) > 0 {
				t.Errorf("action = %+v; want the VIP left where it is", <-actions)
			}
		})
	}
}

// etcd revokes the owner's lease, but the response never arrives.
func TestRevocationWithLostResponse(t *testing.T) {
	c := newParallelCluster(t)
	c.dropsResponses = true
	c.onNewOwner = func() { c.vip.acceptConnections(t) }
	w, actions := c.watch(t, 0)
	c.waitUntilHealthy(t, w)
	c.nodes["cp-1"].RejectForwardedRequests()
	c.disconnectOwner(t)
	c.awaitMove(t, failover.Unreachable, actions)
}

func TestEtcdBlockedByFirewall(t *testing.T) {
	c := newParallelCluster(t)
	for _, p := range c.etcd {
		p.dropConnections(t)
	}
	w, _ := c.watch(t, warningThreshold)
	waitFor(t, "the watchdog reports that port 2379 is unreachable", func() bool {
		err := w.Err()
		return err != nil && strings.Contains(err.Error(), "port 2379")
	})
	for _, p := range c.api {
		p.dropConnections(t)
	}
	waitFor(t, "the watchdog reports that all nodes are unreachable", func() bool {
		return strings.Contains(w.Err().Error(), "all control plane nodes")
	})
}

// The cluster is rebuilt with new certificates.
func TestReconnectsAfterClusterRebuild(t *testing.T) {
	c := newParallelCluster(t)
	current, old := map[*talostest.Node][]resource.Resource{}, talostest.NewCA(t)
	for _, n := range c.nodes {
		for _, r := range etcdCredentials(t, old) {
			now, err := n.State.Get(t.Context(), r.Metadata())
			if err != nil {
				t.Fatal(err)
			}
			current[n] = append(current[n], now)
			n.PutResources(r)
		}
	}
	w, _ := c.watch(t, warningThreshold)
	waitFor(t, "the etcd certificate is rejected", func() bool {
		err := w.Err()
		return err != nil && strings.Contains(err.Error(), "unknown authority")
	})
	for n, all := range current {
		n.PutResources(all...)
	}
	waitFor(t, "the election can be read", func() bool { return w.Err() == nil })
}

// The owner is partitioned for a while and still has the address when it reconnects.
func TestFormerOwnerReconnectsWithVIP(t *testing.T) {
	c, actions := watchHealthyCluster(t)
	old, vip := c.nodes["cp-1"], c.VIPs[0].String()
	old.AcquireVIP(vip)
	old.RejectForwardedRequests()
	c.disconnectOwner(t)
	c.awaitMove(t, failover.Unreachable, actions)
	for _, p := range []*port{c.api["cp-1"], c.kube["cp-1"], c.etcd["cp-1"]} {
		p.acceptConnections(t)
	}
	waitFor(t, "kubelet is restarted on the former owner", func() bool { return slices.Equal(old.RequestedActions(), []string{"restart kubelet"}) })
	old.ReleaseVIP(vip)
	waitFor(t, "the VIP is announced again", func() bool { return len(actions) == 2 })
	for _, want := range []failover.Decision{
		{Host: "cp-1", Fault: failover.StaleNeighbors, Restart: true},
		{Host: "cp-2", Fault: failover.StaleNeighbors},
	} {
		action := <-actions
		if action.Reason, action.Lease = "", ""; action.Decision != want || action.Err != nil {
			t.Errorf("action = %+v; want %+v", action, want)
		}
	}
}

func TestRetriesEtcdCredentials(t *testing.T) {
	c := newParallelCluster(t)
	c.failFirstRequest(secrets.EtcdRootType)
	w, _ := c.watch(t, 0)
	waitFor(t, "all nodes serve", w.allNodesServing)
}

// The owner is reachable, has removed the address, and refuses connections to etcd.
func TestOwnerEtcdExits(t *testing.T) {
	c, actions := watchHealthyCluster(t)
	if err := c.etcd["cp-1"].Close(); err != nil {
		t.Fatal(err)
	}
	c.vip.dropConnections(t)
	c.awaitMove(t, failover.EtcdDown, actions)
}
