package kube

import (
	"context"
	"net/netip"
	"strings"

	coordination "k8s.io/api/coordination/v1"
	utilnet "k8s.io/apimachinery/pkg/util/net"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// LeaderLeases reads the Leases of kube-controller-manager and kube-scheduler from the kube-apiserver of a node. It omits
// a Lease that is missing or unreadable, and makes no request without credentials.
func (c *Client) LeaderLeases(ctx context.Context, node netip.Addr) (leases []cluster.LeaderLease) {
	configs, err := c.nodeConfigs([]netip.Addr{node})
	if err != nil {
		return nil
	}
	server, err := newRESTClient(configs[0], coordination.SchemeGroupVersion)
	if err != nil {
		return nil
	}
	defer utilnet.CloseIdleConnectionsFor(server.Client.Transport)
	for _, name := range []string{"kube-controller-manager", "kube-scheduler"} {
		var lease coordination.Lease
		err := server.Get().Namespace(leaseNamespace).Resource("leases").Name(name).Do(ctx).Into(&lease)
		spec := lease.Spec
		isComplete := spec.HolderIdentity != nil && spec.RenewTime != nil && spec.LeaseDurationSeconds != nil
		if err != nil || !isComplete {
			continue
		}
		holder, _, _ := strings.Cut(*spec.HolderIdentity, "_") // a UUID follows the hostname
		leases = append(leases, cluster.LeaderLease{
			Name: name, Holder: holder, RenewedAt: spec.RenewTime.UTC(), Duration: float64(*spec.LeaseDurationSeconds),
		})
	}
	return leases
}
