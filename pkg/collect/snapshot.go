package collect

import (
	"cmp"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/logs/logline"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// snapshot builds a snapshot from the results received so far.
func (c *collector) snapshot() *cluster.Snapshot {
	snap := &cluster.Snapshot{
		APIVersion: cluster.APIVersion, Kind: cluster.Kind, TakenAt: time.Now(),
		Context: c.cfg.Context, Forwarded: c.cfg.Forwarded, TalosProxy: c.cfg.HasProxyURL(),
		Roles:             c.cfg.Roles(),
		CredentialsExpire: c.cfg.LastsUntil(),
		EtcdLaterAfter:    c.opts.EtcdResampleDelay.Seconds(), Endpoints: []cluster.Endpoint{}, Nodes: []cluster.Node{}, VIPs: []cluster.VIP{},
	}
	for _, e := range c.endpoints {
		snap.Endpoints = append(snap.Endpoints, cluster.Endpoint{Name: e.Name, Addresses: e.Addresses, Error: e.failureDetail()})
	}
	for _, e := range c.named {
		if detail := e.failureDetail(); detail != "" {
			snap.Named = append(snap.Named, cluster.Endpoint{Name: e.Name, Error: detail})
		}
	}
	for _, v := range c.vips {
		snap.VIPs = append(snap.VIPs, cluster.VIP{Addr: v})
	}
	for _, n := range c.nodes {
		snap.Nodes = append(snap.Nodes, n.facts())
	}
	named := map[string]int{}
	for _, n := range snap.Nodes {
		named[n.Name]++
	}
	for _, n := range snap.Each() {
		if named[n.Name] > 1 {
			n.Name += " (" + n.At() + ")"
		}
	}
	slices.SortFunc(snap.Nodes, func(a, b cluster.Node) int { return cmp.Compare(a.Name, b.Name) })
	for _, fill := range c.sourceResults {
		fill(snap)
	}
	logline.DropNoise(snap)
	return snap
}

// facts returns the node's facts from its best response, or the reason why the node is unreachable.
func (n *node) facts() cluster.Node {
	facts := cluster.Node{ID: n.id}
	best := n.preferredCall()
	if best.responded() {
		facts = best.reading.Node
		if best.peers != nil {
			facts.Peers = cluster.Got(best.peers)
		}
	} else {
		facts.Reachable = n.direct.unreachableFact()
	}
	if best.responded() && best != n.direct {
		facts.Via = best.route.Addr
		if n.direct != nil {
			failure := n.direct.unreachableFact()
			facts.ViaReason, facts.ViaCause = failure.Detail, failure.Reason
		}
	}
	facts.Addr = n.addr
	facts.Name = cmp.Or(facts.Hostname.Value, n.hostname, facts.At(), facts.Via)
	return facts
}
