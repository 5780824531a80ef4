//go:build integration || slow

package lab

import (
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

func TestEtcdFirewallSparesEstablishedConnections(t *testing.T) {
	testenv.OnlyNightly(t)
	l := start(t)
	w := watchNodes(t, l)
	owner := w.awaitOwner()
	w.inject("etcd-firewall", "", nil)
	began := truth.Now()
	w.requireNoError(w.api[owner].Reboot(t.Context()))
	// A failover requires a write to etcd.
	w.awaitFailover(owner)

	w.awaitRestart(owner, "etcd")
	rejoined := func() bool { return lastEventTime(events(t, l), owner, truth.EtcdReady) > began }
	time.Sleep(2 * time.Second) // without the fault, the member rejoins in this time
	if rejoined() {
		t.Error("the restarted member rejoined through the firewall")
	}
	w.undo("etcd-firewall", "")
	eventually(t, "the member has rejoined", rejoined)
}
