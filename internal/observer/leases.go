package observer

import (
	"context"
	"net/http"
	"slices"

	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/rules/kubernetes"
	"github.com/vipctl/vipctl/internal/logs/logline"
	"github.com/vipctl/vipctl/internal/logs/redact"
	"github.com/vipctl/vipctl/internal/util/stall"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// readLeaderLeases reads the Leases from a kube-apiserver that has just been ready, so that an outage costs no timeout.
// It adds the component's error to each stale Lease, and returns the reason if a Lease was unreadable.
func (o *Observer) readLeaderLeases(ctx context.Context, d *diagnosis.Diagnosis) (_ []cluster.LeaderLease, whyUnreadable string) {
	ready := slices.DeleteFunc(d.Snapshot.Each(), func(n *cluster.Node) bool { return n.APIServer.Value.Status != http.StatusOK })
	if len(ready) == 0 {
		if d.Nodes.Any(d.Nodes.APIServers.IsServing) {
			return nil, "no kube-apiserver confirmed its readiness to this machine, which requires a kubeconfig"
		}
		return nil, ""
	}
	ctx, cancel := stall.WithTimeout(ctx, o.Talosconfig.Timeout)
	defer cancel()
	leases, err := o.Kube.ReadLeaderLeases(ctx, ready[0].Addr)
	if err != nil {
		whyUnreadable = redact.Line(err.Error())
	}
	for i, lease := range leases {
		for _, n := range ready {
			if leases[i].Error == "" && n.Reachable.Known() && kubernetes.IsLeaseStale(d, lease) {
				log, _ := o.Talos.CurrentLog(ctx, *n, lease.Name) // the problem is reported even without its error
				leases[i].Error = logline.ElectionError(log, lease.RenewedAt)
			}
		}
	}
	return leases, whyUnreadable
}
