package vipmove

import (
	"context"
	"errors"
	"net/netip"

	"github.com/vipctl/vipctl/internal/drill/drillenv"
	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/pkg/talos"
)

// HandOver moves a VIP away from a running node by revoking its lease, and returns the new owner. It never restarts the kubelet.
func HandOver(ctx context.Context, o observer.Observer, vip netip.Addr, from string) (owner string, err error) {
	o.CollectOptions = observer.CollectOptions{Facts: talos.Everything, QueueIfAdmin: true}
	assessment, err := o.Collect(ctx)
	if err != nil {
		return "", err
	}
	v, err := drillenv.FindVIP(assessment, vip)
	if err != nil {
		return "", err
	}
	m, err := planMove(&o, assessment, v)
	switch {
	case m.owner != nil && m.owner.Name != from: // an agent was faster
		return m.From, nil
	case err != nil:
		return "", err
	case m.owner == nil || len(m.leases) == 0:
		return "", errors.New(m.whyLeaseIsUnknown())
	}
	done, err := m.measure(ctx, func() error { return m.revokeLeasesViaNode(ctx, *m.owner) })
	return done.To, err
}
