package watch

import (
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/outage"
)

// maxNetworkStartup is how long after its boot a node may take to respond to probes.
const maxNetworkStartup = time.Minute

// clusterOutage is a period in which no node was reachable, measured as if all nodes were down.
type clusterOutage struct {
	outage.Window
	// earliestBoot is the earliest boot time that explains why the nodes became reachable again.
	earliestBoot time.Duration
}

// measureClusterOutage returns the possible outage of all nodes that includes the downtime, or nil.
func measureClusterOutage(e monitor.Evidence, since time.Duration, downtime monitor.Downtime) *clusterOutage {
	for _, span := range e.Disconnected {
		from := max(span.From, since)
		if span.To-from < minGap {
			continue
		}
		// Compaction drops the probes that failed while no node was reachable.
		failures := monitor.SyntheticFailures(from+monitor.NodesInterval, span.To-monitor.Timeout)
		connected := monitor.Evidence{Samples: slices.Concat(e.Samples, failures), ForeignCerts: e.ForeignCerts}
		for _, whole := range connected.Outages() {
			coversSpan := whole.Start < span.To && from < whole.End
			isMove := downtime.Lost == 0 // a node that has just booted reports a move late
			if coversSpan && whole.Start <= downtime.End && (isMove || downtime.Start <= whole.End) {
				return &clusterOutage{Window: whole.Window, earliestBoot: max(from, span.To-maxNetworkStartup)}
			}
		}
	}
	return nil
}

// wereAllNodesDown reports whether the boot times show that the nodes failed, rather than this machine's network.
func (ex *explainer) wereAllNodesDown(x *explanation) bool {
	if x.clusterOutage == nil {
		return false
	}
	earliestBoot := ex.toWallTime(x.clusterOutage.earliestBoot)
	latestBoot := ex.toWallTime(x.clusterOutage.End).Add(cluster.BootJitter)
	hasBooted := false
	for _, n := range ex.lastPoll.Snapshot.Nodes {
		if isUnreachable(n) || n.BootTime.Value.After(latestBoot) { // the node's state during the outage is unknown
			continue
		}
		if n.BootTime.Value.Before(earliestBoot) {
			return false
		}
		hasBooted = true
	}
	return hasBooted
}
