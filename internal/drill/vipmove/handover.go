package vipmove

import (
	"context"
	"errors"
	"net/netip"

	"github.com/vipctl/vipctl/internal/drill/drillenv"
	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// HandOver moves a VIP away from a running node by revoking its lease, if the safety policy allows that. It never restarts
// the kubelet, and does not wait for the next owner. The snapshot must include the election.
func HandOver(ctx context.Context, o *observer.Observer, snapshot *cluster.Snapshot, vip netip.Addr, from string) error {
	m, err := planHandover(o, snapshot, vip)
	if m != nil && m.owner != nil && m.owner.Name != from { // an agent was faster
		return nil
	}
	if err != nil {
		return err
	}
	return m.resign(ctx)
}

// HandBack moves a VIP that is down one candidate closer to its former owner. It ignores the safety policy, because the VIP
// must pass through every candidate in between. It never revokes the lease of a waiting candidate, which would not notice
// that, and would later acquire the VIP alongside the elected node.
func HandBack(ctx context.Context, o *observer.Observer, snapshot *cluster.Snapshot, vip netip.Addr, to string) error {
	m, err := planHandover(o, snapshot, vip)
	if m == nil {
		return err
	}
	if m.owner != nil && m.owner.Name == to {
		return nil
	}
	return m.resign(ctx)
}

// planHandover returns a move even if the safety policy refuses it, but not if the VIP is unknown.
func planHandover(o *observer.Observer, snapshot *cluster.Snapshot, vip netip.Addr) (*PlannedMove, error) {
	assessment := checks.Assess(snapshot)
	v, err := drillenv.FindVIP(assessment, vip)
	if err != nil {
		return nil, err
	}
	return planMove(o, assessment, v)
}

// resign revokes the owner's leases through its own etcd member, which ensures that the owner notices.
func (m *PlannedMove) resign(ctx context.Context) error {
	if m.owner == nil || len(m.leases) == 0 {
		return errors.New(m.whyLeaseIsUnknown())
	}
	if err := m.revokeLeasesViaNode(ctx, *m.owner); err != nil {
		return err
	}
	_ = m.etcdConn.Close()
	return nil
}
