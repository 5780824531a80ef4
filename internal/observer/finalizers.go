package observer

import (
	"context"
	"slices"
	"sync"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/internal/health/rules/vips"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// readConfiguredCampaigns reads the interface of each VIP from the nodes that have fewer finalizers than VIPs. That is normal
// for two VIPs on one interface, so the queries that must be fast require a node without any finalizer.
func (o *Observer) readConfiguredCampaigns(ctx context.Context, snap *cluster.Snapshot) {
	var wg sync.WaitGroup
	for _, n := range snap.Each() {
		hasFewerFinalizers := n.Services.Known() && n.Campaigns.Known() && len(n.Campaigns.Value) < len(n.VIPs.Value)
		isNeeded := hasFewerFinalizers && (analysis.HasNoCampaigns(n) || o.Facts.HasDetails())
		if isNeeded && o.isAdmin() {
			wg.Go(func() { n.ConfiguredCampaigns = o.Talos.ConfiguredCampaigns(ctx, *n) })
		}
	}
	wg.Wait()
}

// explainMissingFinalizers collects the evidence that shows whether the nodes without a VIP finalizer are in the election:
// their configuration and their logs, or else the election in etcd.
func (o *Observer) explainMissingFinalizers(ctx context.Context, snap *cluster.Snapshot) {
	o.readConfiguredCampaigns(ctx, snap)
	mayLackFinalizer := func(n *cluster.Node) bool {
		return len(n.VIPs.Value) > 0 && n.Services.Known() && analysis.HasNoCampaigns(n)
	}
	if !slices.ContainsFunc(snap.Each(), mayLackFinalizer) {
		return
	}
	d := rules.Diagnose(snap)
	affected := slices.DeleteFunc(snap.Each(), func(n *cluster.Node) bool { return !mayLackFinalizer(n) || !vips.LacksFinalizer(d, n) })
	var wg sync.WaitGroup
	for _, n := range affected {
		wg.Go(func() { n.LostFinalizers = o.Talos.LostFinalizers(ctx, *n) })
	}
	wg.Wait()

	hasElections := slices.ContainsFunc(snap.VIPs, func(v cluster.VIP) bool { return len(v.Elections) > 0 })
	if hasElections || o.NodesOnly || snap.Forwarded || !o.isAdmin() {
		return
	}
	if n := analysis.FindFirst(affected, func(n *cluster.Node) bool { return !n.LostFinalizers.Known() }); n != nil {
		o.Etcd().Source(ctx, cluster.Subject{Addr: n.Addr})(snap)
	}
}
