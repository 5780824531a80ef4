package observer

import (
	"context"
	"net/http"
	"slices"

	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/rules/kubernetes"
	"github.com/vipctl/vipctl/internal/logs/logline"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// readLeaderLeases reads the Leases from a kube-apiserver that has just been ready, so that an outage costs no timeout.
// It adds the component's error to each stale Lease.
func (o *Observer) readLeaderLeases(ctx context.Context, d *diagnosis.Diagnosis) []cluster.LeaderLease {
	ready := slices.DeleteFunc(d.Snapshot.Each(), func(n *cluster.Node) bool { return n.APIServer.Value.Status != http.StatusOK })
	if len(ready) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, o.Talosconfig.Timeout)
	defer cancel()
	leases := o.Kube.LeaderLeases(ctx, ready[0].Addr)
	for i, lease := range leases {
		for _, n := range ready {
			if leases[i].Error == "" && n.Reachable.Known() && kubernetes.IsLeaseStale(d, lease) {
				log, _ := o.Talos.CurrentLog(ctx, *n, lease.Name) // the problem is reported even without its error
				leases[i].Error = logline.ElectionError(log, lease.RenewedAt)
			}
		}
	}
	return leases
}
