//go:build linux && slow

package main

import (
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// TestFastFailoverWithoutEtcd checks that a monitor moves the VIP while owner etcd hangs, and after all
// nodes lose power.
func TestFastFailoverWithoutEtcd(t *testing.T) {
	t.Parallel()
	lab := newLab(t)
	owner, _, _ := lab.roles()
	lab.startFastFailover(t.TempDir())

	began := truth.Now()
	lab.fault("inject", "slow-disk", owner, "--pause", "59s", "--every", "60s")
	next := lab.waitForFastFailover(began)
	lab.waitForRecovery(next) // the previous owner's etcd still hangs
	lab.assertSingleOwner(began)
	lab.fault("undo", "slow-disk", owner)

	for _, verb := range []string{"inject", "undo"} {
		began = truth.Now()
		for _, node := range []string{"cp-1", "cp-2", "cp-3"} {
			lab.fault(verb, "power-off", node)
		}
	}
	lab.waitForRecovery(lab.waitForFastFailover(began))
}

// TestFastFailoverAfterMonitorDisconnect temporarily disconnects the monitor's host. Afterward, the monitor must not move
// the VIP until the owner fails, and must then move it immediately.
func TestFastFailoverAfterMonitorDisconnect(t *testing.T) {
	t.Parallel()
	lab := newLab(t)
	owner, _, _ := lab.roles()
	lab.startFastFailover(t.TempDir())
	// As behind a router, the kernel gets no indication that the nodes are unreachable.
	const pinNeighbors = `ip neigh flush to 10.5.0.50 && ip neigh |
		awk '$1 != "10.5.0.50" {print "neigh replace", $1, "dev", $3, "lladdr", $5, "nud permanent"}' | ip -batch -`
	if r := lab.sh(pinNeighbors); r.code != 0 {
		t.Fatal(r)
	}

	began, nodes := truth.Now(), []string{"cp-1", "cp-2", "cp-3"}
	for _, node := range nodes {
		lab.fault("inject", "partition", node, "--from", "workstation")
	}
	time.Sleep(40 * time.Second)
	for _, node := range nodes {
		lab.fault("undo", "partition", node)
	}
	time.Sleep(5 * time.Second)
	if moved := lab.acquirers(began); len(moved) > 0 {
		t.Errorf("the VIP has moved to %v; want it on %s, which was always healthy", moved, owner)
	}
	began = truth.Now()
	lab.fault("inject", "power-off", owner)
	lab.waitForFastFailover(began)
}
