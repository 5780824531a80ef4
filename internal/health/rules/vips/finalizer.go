package vips

import (
	"net/netip"
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// LacksFinalizer reports whether a node with a VIP has no VIP finalizer, although it meets the preconditions of the
// election. Either its operator does not run, as on an interface that does not exist, or the removal of another VIP has
// deleted the finalizer that all VIPs of an interface share.
func LacksFinalizer(d *diagnosis.Diagnosis, n *cluster.Node) bool {
	return len(n.VIPs.Value) > 0 && analysis.HasNoCampaigns(n) && WhyNotInElection(d, n) == ""
}

// campaignsWithoutFinalizer reports whether a node that has no finalizer is in the election of a VIP nevertheless. It
// uses the best available evidence. The log and a missing interface precede the queue, because the key of a stopped operator
// can stay in the queue until its lease expires.
func campaignsWithoutFinalizer(d *diagnosis.Diagnosis, n *cluster.Node, addr netip.Addr) diagnosis.Status {
	if !LacksFinalizer(d, n) {
		return diagnosis.Fail
	}
	if isElected(n, addr) {
		return diagnosis.Pass
	}
	if campaigns, isKnown := n.LostFinalizers.Get(); isKnown {
		return passIf(slices.ContainsFunc(campaigns, func(c cluster.Campaign) bool { return c.VIP == addr }))
	}
	if lacksInterface(n, addr) {
		return diagnosis.Fail
	}
	if election := analysis.NewestElection(d.Snapshot.VIP(addr)); election.Revision > 0 && n.Hostname.Known() {
		return passIf(slices.ContainsFunc(election.Candidates, func(key cluster.Candidate) bool { return key.Hostname == n.Hostname.Value }))
	}
	ownsWithoutFinalizer := func(owner *cluster.Node) bool { return LacksFinalizer(d, owner) && isElected(owner, addr) }
	if !mayHaveRemovedVIP(n) && !d.Nodes.Any(ownsWithoutFinalizer) {
		return diagnosis.Fail
	}
	if n.ConfiguredCampaigns.Known() && n.Links.Known() {
		return diagnosis.Pass
	}
	return diagnosis.Unknown
}

// IsCandidacyUnconfirmed reports whether a node has no finalizer, and no other evidence shows whether the node is in the
// election of one of its VIPs.
func IsCandidacyUnconfirmed(d *diagnosis.Diagnosis, n *cluster.Node, addr netip.Addr) bool {
	_, isOwner := n.Holds(addr)
	return !isOwner && slices.Contains(n.VIPs.Value, addr) && campaignsWithoutFinalizer(d, n, addr) == diagnosis.Unknown
}

// lacksInterface reports whether the node's configuration is known to select no interface for a VIP that exists and is up.
// Talos then runs no operator for that VIP.
func lacksInterface(n *cluster.Node, addr netip.Addr) bool {
	if !n.ConfiguredCampaigns.Known() || !n.Links.Known() {
		return false
	}
	configured := configuredLinks(n, addr)
	return !slices.ContainsFunc(n.Links.Value, func(l cluster.Link) bool { return slices.Contains(configured, l.Name) && analysis.IsUp(l) })
}

func configuredLinks(n *cluster.Node, addr netip.Addr) (links []string) {
	for _, campaign := range n.ConfiguredCampaigns.Value {
		if campaign.VIP == addr {
			links = append(links, campaign.Link)
		}
	}
	return links
}

// isElected reports whether the node's VIP operator has assigned the VIP.
func isElected(n *cluster.Node, addr netip.Addr) bool {
	return slices.ContainsFunc(n.Layers.Value, func(a cluster.Layered) bool { return a.Prefix.Addr() == addr && a.Layer == "operator" })
}

// mayHaveRemovedVIP reports whether the node's etcd configuration, which lists its VIPs, has changed since etcd started.
// Every campaign starts after etcd does.
func mayHaveRemovedVIP(n *cluster.Node) bool {
	startedAt := analysis.Service(n, "etcd").Since
	return !startedAt.IsZero() && n.EtcdConfig.Value.ChangedAt.After(startedAt)
}

func passIf(isMet bool) diagnosis.Status {
	if isMet {
		return diagnosis.Pass
	}
	return diagnosis.Fail
}
