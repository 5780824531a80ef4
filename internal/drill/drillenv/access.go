package drillenv

import (
	"net/http"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// DescribeUnmeasured returns a sentence for everything that this host lacks the access to measure.
func (e *Env) DescribeUnmeasured(snapshot *cluster.Snapshot) (caveats []string) {
	isDenied := observer.HasReadyzStatus(snapshot, http.StatusUnauthorized) || observer.HasReadyzStatus(snapshot, http.StatusForbidden)
	if e.VIP.IsValid() && isDenied && !e.Observer.IsAuthenticated(snapshot) {
		caveats = append(caveats, "Readiness is not measured, so a kube-apiserver that is not ready counts as up. "+
			"To measure it, pass --kubeconfig with a valid client certificate or token.")
	}
	for _, addr := range e.AllVIPs() {
		if !analysis.APIAt(snapshot, addr).IsMeasurable {
			caveats = append(caveats, "The VIP "+addr.String()+" is not measured while it is unreachable from this host.")
		}
	}
	return caveats
}

// isAPIServerFiltered reports whether a firewall drops or rejects this host's connections to the node's kube-apiserver.
func isAPIServerFiltered(n cluster.Node) bool {
	isRejected := n.StaticPod.Value.Ready && n.APIServer.Value.Reason == cluster.Refused
	return isRejected || analysis.IsAPIServerBlocked(&n)
}
