//go:build linux && slow

package failover

import (
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// TestFastFailoverWithoutEtcd checks that a monitor moves the VIP while owner etcd hangs, and after all
// nodes lose power.
func TestFastFailoverWithoutEtcd(t *testing.T) {
	t.Parallel()
	lab := e2etest.NewLab(t)
	owner, _, _ := lab.Roles()
	startFastFailover(lab, t.TempDir())

	began := truth.Now()
	lab.Fault("inject", "slow-disk", owner, "--pause", "59s", "--every", "60s")
	next := waitForFastFailover(lab, began)
	lab.WaitForRecovery(next) // the previous owner's etcd still hangs
	assertSingleOwner(lab, began)
	lab.Fault("undo", "slow-disk", owner)

	for _, verb := range []string{"inject", "undo"} {
		began = truth.Now()
		for _, node := range []string{"cp-1", "cp-2", "cp-3"} {
			lab.Fault(verb, "power-off", node)
		}
	}
	lab.WaitForRecovery(waitForFastFailover(lab, began))
}

// TestFastFailoverAfterMonitorDisconnect temporarily disconnects the monitor's host. Afterward, the monitor must not move
// the VIP until the owner fails, and must then move it immediately.
func TestFastFailoverAfterMonitorDisconnect(t *testing.T) {
	t.Parallel()
	lab := e2etest.NewLab(t)
	owner, _, _ := lab.Roles()
	startFastFailover(lab, t.TempDir())
	// As behind a router, the kernel gets no indication that the nodes are unreachable.
	const pinNeighbors = `ip neigh flush to 10.5.0.50 && ip neigh |
		awk '$1 != "10.5.0.50" {print "neigh replace", $1, "dev", $3, "lladdr", $5, "nud permanent"}' | ip -batch -`
	if r := lab.Shell(pinNeighbors); r.Code != 0 {
		t.Fatal(r)
	}

	began, nodes := truth.Now(), []string{"cp-1", "cp-2", "cp-3"}
	for _, node := range nodes {
		lab.Fault("inject", "partition", node, "--from", "workstation")
	}
	time.Sleep(40 * time.Second)
	for _, node := range nodes {
		lab.Fault("undo", "partition", node)
	}
	time.Sleep(5 * time.Second)
	if moved := lab.Acquirers(began); len(moved) > 0 {
		t.Errorf("the VIP has moved to %v; want it on %s, which was always healthy", moved, owner)
	}
	began = truth.Now()
	lab.Fault("inject", "power-off", owner)
	waitForFastFailover(lab, began)
}
