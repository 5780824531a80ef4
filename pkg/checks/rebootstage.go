package checks

import (
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// RebootStage describes the progress of a planned reboot that was requested at the given time, as in "cp-1 is
// rebooting". It returns "" once the node's etcd member and kube-apiserver are serving. It also returns "" if another
// node is unreachable, because the reboot does not explain that.
func (a *Assessment) RebootStage(node string, requested time.Time) string {
	n := a.Snapshot.Node(node)
	isOtherUnreachable := func(other cluster.Node) bool { return other.Name != node && !other.Reachable.Known() }
	if n == nil || slices.ContainsFunc(a.Snapshot.Nodes, isOtherUnreachable) {
		return ""
	}
	switch {
	case !analysis.TalosAPIResponds(n) || !n.BootTime.Known():
		return node + " is rebooting"
	case n.BootTime.Value.Before(requested):
		return node + " is shutting down"
	case !a.diagnosis.Etcd.HasHealthyMember(n):
		return "etcd is starting on " + node
	case a.diagnosis.EvaluateAPIServer(n).Serves != rules.Pass:
		return "kube-apiserver is starting on " + node
	default:
		return ""
	}
}
