package observer

import (
	"context"
	"net/netip"
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/internal/util/stall"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/runs"
	"github.com/vipctl/vipctl/pkg/talos"
	"github.com/vipctl/vipctl/pkg/vip"
)

// collectProblemDetails adds the leader Leases and details about the problems to a full snapshot, and returns the
// updated assessment.
func (o *Observer) collectProblemDetails(ctx context.Context, assessment *checks.Assessment) *checks.Assessment {
	if !o.Facts.HasDetails() || o.NodesOnly {
		return assessment
	}
	d := rules.Diagnose(assessment.Snapshot)
	hasDroppedPeers := o.findDroppedPeers(ctx, d.Etcd)
	d.Snapshot.LeaderLeases, d.Snapshot.LeaderLeasesError = o.readLeaderLeases(ctx, d)
	readsHistory := o.VIPHistory || hasRecentMove(d)
	if readsHistory {
		o.recordVIPHistory(ctx, assessment)
	}
	readsLeases := len(d.Snapshot.LeaderLeases) > 0 || d.Snapshot.LeaderLeasesError != ""
	readsKubernetes := o.explainMissingAgents(ctx, assessment.Snapshot) || readsLeases
	readsKubernetes = o.locateUnreachableNodes(ctx, assessment.Snapshot) || readsKubernetes
	if !collectFollowUp(ctx, assessment.Snapshot, o.Talos, o.Kube) && !readsHistory && !readsKubernetes && !hasDroppedPeers {
		return assessment
	}
	return checks.Assess(assessment.Snapshot)
}

// explainMissingAgents reads the pods of the missing agents, if the command diagnoses the cluster. It reports whether it
// queried Kubernetes.
func (o *Observer) explainMissingAgents(ctx context.Context, snap *cluster.Snapshot) (queried bool) {
	if o.Facts != talos.Past || !slices.ContainsFunc(snap.Each(), analysis.HasAgent) {
		return false
	}
	for _, n := range snap.Each() {
		if n.Agent.Known() && !n.Agent.Value {
			n.AgentPodReason, queried = o.Kube.AgentPodReason(ctx, ReachableAPIServers(snap), n.InKubernetes()), true
		}
	}
	return queried
}

// locateUnreachableNodes reads the addresses that Kubernetes has for the nodes that accept no connection, if the command
// diagnoses the cluster. It reports whether it found any.
func (o *Observer) locateUnreachableNodes(ctx context.Context, snap *cluster.Snapshot) (isFound bool) {
	ready := analysis.FindFirst(snap.Each(), func(n *cluster.Node) bool { return analysis.IsAPIServerReady(n.APIServer) })
	if o.Facts != talos.Past || ready == nil { // an outage must cost no timeout
		return false
	}
	ctx, cancel := stall.WithTimeout(ctx, o.Talosconfig.Timeout)
	defer cancel()
	for _, n := range snap.Each() {
		if n.Reachable.Reason == cluster.NoConnection {
			n.KubernetesAddresses = o.Kube.NodeAddresses(ctx, []netip.Addr{ready.Addr}, n.InKubernetes())
			isFound = isFound || len(n.KubernetesAddresses) > 0
		}
	}
	return isFound
}

// findConflictingServices checks whether a VIP that a foreign host claims is the address of a Kubernetes Service, which a load
// balancer in the cluster would announce. It reports whether it queried Kubernetes.
func (o *Observer) findConflictingServices(ctx context.Context, assessment *checks.Assessment) (queried bool) {
	for i, v := range assessment.VIPs {
		if slices.ContainsFunc(v.Findings, func(f checks.VIPFinding) bool { return f.Kind == vip.ForeignHost }) {
			assessment.Snapshot.VIPs[i].Service = o.Kube.ServiceAt(ctx, ReachableAPIServers(assessment.Snapshot), v.Addr)
			queried = true
		}
	}
	return queried
}

// markNodesRebootedByDrill marks the nodes whose last boot was caused by a drill.
func markNodesRebootedByDrill(snap *cluster.Snapshot) {
	for _, n := range snap.Each() {
		if n.StaticPod.Value.Ended.Reason != "" && n.BootTime.Known() {
			n.Drilled = runs.Disturbed(n.Cluster.Value, n.Name, n.BootTime.Value)
		}
	}
}
