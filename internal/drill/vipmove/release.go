package vipmove

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/drill/kubelet"
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/internal/util/stall"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/etcd"
)

// forceRelease makes the current owner release the VIP, by revoking its leases or restarting its kubelet.
func (m *PlannedMove) forceRelease(ctx context.Context, logf func(string, ...any)) error {
	if len(m.leases) == 0 {
		logf("Restarting the kubelet on %s, because its etcd lease is unknown: %s", m.From, m.whyLeaseIsUnknown())
		return kubelet.Restart(ctx, m.Observer, *m.owner, logf)
	}
	if m.owner != nil && m.owner.Reachable.Known() {
		err := m.revokeLeasesViaNode(ctx, *m.owner)
		if err == nil {
			return nil
		}
		// If the owner's etcd member hangs, the owner does not notice that another member has revoked its lease. Without a
		// kubelet restart, it would keep the address alongside the next owner.
		logf("Restarting the kubelet on %s, because its etcd member did not revoke the lease: %v", m.From, err)
		if err := kubelet.Restart(ctx, m.Observer, *m.owner, logf); err != nil {
			return err
		}
	}
	err := errors.New("no other node is reachable")
	for _, n := range m.others {
		if err = m.revokeLeasesViaNode(ctx, n); err == nil {
			return nil
		}
	}
	return err
}

// whyLeaseIsUnknown explains why the election of the VIP could not be read.
func (m *PlannedMove) whyLeaseIsUnknown() string {
	if m.snapshot.Forwarded {
		return "etcd is unreachable through a proxy"
	}
	views := m.snapshot.VIP(m.VIP.Addr()).Elections
	if len(views) == 0 {
		return "reading the election requires the os:admin role"
	}
	return cmp.Or(views[0].Election.Why(), "the election has no candidates")
}

// revokeLeasesViaNode revokes the owner's leases through the etcd member on the given node.
func (m *PlannedMove) revokeLeasesViaNode(ctx context.Context, through cluster.Node) error {
	ctx, cancel := stall.WithTimeout(ctx, m.Talosconfig.Timeout)
	defer cancel()
	conn, err := m.Etcd().Open(ctx, through.Addr)
	if err != nil {
		return err
	}
	if err = m.revokeLeases(ctx, conn); err != nil {
		_ = conn.Close()
		return err
	}
	m.etcdConn = conn
	return nil
}

// revokeLeases revokes stale leases, which would delay the election, and then the owner's leases until
// another node is elected.
func (m *PlannedMove) revokeLeases(ctx context.Context, conn *etcd.Conn) error {
	for ; ; _ = pause.For(ctx, 20*time.Millisecond) { // the pause lets the owner notice that its next lease has won
		queue, err := conn.Queue(ctx, m.VIP.Addr())
		if err != nil {
			return err
		}
		old := analysis.FindLeftoverKey(queue, time.Now())
		switch {
		case old == nil && (len(queue) == 0 || !slices.Contains(m.leases, queue[0].Lease)):
			return nil
		case old == nil:
			old = &queue[0]
		}
		if _, err := conn.Revoke(ctx, old.Lease); err != nil {
			return err
		}
	}
}
