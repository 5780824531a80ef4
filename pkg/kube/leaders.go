package kube

import (
	"cmp"
	"context"
	"net/netip"
	"strings"

	coordination "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	utilnet "k8s.io/apimachinery/pkg/util/net"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// LeaderLeases is ReadLeaderLeases without the error.
//
// Deprecated: use ReadLeaderLeases, which distinguishes an unreadable Lease from one that does not exist.
func (c *Client) LeaderLeases(ctx context.Context, node netip.Addr) []cluster.LeaderLease {
	leases, _ := c.ReadLeaderLeases(ctx, node)
	return leases
}

// ReadLeaderLeases reads the Leases of kube-controller-manager and kube-scheduler from the kube-apiserver of a node. It
// returns the readable Leases and the first error. A Lease that does not exist is no error. It makes no request without
// credentials.
func (c *Client) ReadLeaderLeases(ctx context.Context, node netip.Addr) (leases []cluster.LeaderLease, firstErr error) {
	configs, err := c.nodeConfigs([]netip.Addr{node})
	if err != nil {
		return nil, err
	}
	server, err := newRESTClient(configs[0], coordination.SchemeGroupVersion)
	if err != nil {
		return nil, err
	}
	defer utilnet.CloseIdleConnectionsFor(server.Client.Transport)
	for _, name := range []string{"kube-controller-manager", "kube-scheduler"} {
		var lease coordination.Lease
		err := server.Get().Namespace(leaseNamespace).Resource("leases").Name(name).Do(ctx).Into(&lease)
		if !apierrors.IsNotFound(err) {
			firstErr = cmp.Or(firstErr, err)
		}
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
	return leases, firstErr
}
