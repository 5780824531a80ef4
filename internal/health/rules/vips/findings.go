package vips

import (
	"fmt"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/health/rules/kubernetes"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// persistentFindings lists the VIP findings that affect clients regardless of which node owns the VIP. A
// static address is included, because the node adds the address again after a reboot.
var persistentFindings = []vip.Trouble{vip.ForeignHost, vip.StaticAddress, vip.ProxyARP, vip.DuplicateAddress, vip.ServiceAddress}

// AddFindings adds the findings that do not affect the ownership verdict to each VIP, and sorts all findings by severity.
// It must be called before the rules run.
func AddFindings(d *diagnosis.Diagnosis) {
	for i := range d.VIPs {
		v, facts := &d.VIPs[i], &d.Snapshot.VIPs[i]
		addProxyARPFindings(v, d.Nodes.Each())
		if names, link := analysis.NodesWithServiceAddress(d.Snapshot, v.Addr); len(names) > 0 {
			v.AddFinding(vip.ServiceAddress, "", "Service address: Kubernetes also added the VIP to %s on %s", link, text.List(names))
		}
		for _, owner := range d.Nodes.FilterByNames(v.Owners) {
			addOwnerFindings(d, v, facts, owner)
		}
		queue := analysis.NewestElection(facts).Candidates
		for i := range queue {
			key := analysis.AnalyzeFirstKey(d.Snapshot, facts, queue[i:])
			v.Queue = append(v.Queue, key)
			if key.StaleReason != "" {
				v.AddFinding(vip.GhostKey, key.Node, "stale election key: %s, but its key %s is still in the election", key.StaleReason, key.Lease)
			}
		}
		slices.SortStableFunc(v.Findings, func(a, b vip.Finding) int {
			return slices.Index(vip.Troubles, a.Kind) - slices.Index(vip.Troubles, b.Kind)
		})
		for i := range v.Findings {
			if finding := &v.Findings[i]; finding.Kind == vip.ForeignHost {
				finding.Text += foreignHostDetails(d, facts)
			}
		}
	}
}

func addOwnerFindings(d *diagnosis.Diagnosis, v *analysis.VIP, facts *cluster.VIP, owner *cluster.Node) {
	for _, address := range owner.Addresses.Value {
		if address.Prefix.Addr() == v.Addr && strings.Contains(address.Flags, "dadfailed") {
			v.AddFinding(vip.DuplicateAddress, owner.Name,
				"duplicate address: %s has the VIP on %s, but the kernel disabled it because another host uses the same address", owner.Name, address.Link)
		}
	}
	hasFailedRequests := v.API.Cause == analysis.APINoResponse || v.API.Cause == analysis.APILosesRequests
	if why := whyUnreachable(d, facts, owner); why != "" && v.Ownership == vip.Owned && hasFailedRequests {
		v.AddFinding(vip.Unreachable, owner.Name, "unreachable: %s", why)
	}
	if owner.Reachable.Known() && d.Nodes.APIServers.HasFailed(owner) {
		v.AddFinding(vip.OwnerNotServing, owner.Name, "owner not serving: %s", kubernetes.Diagnose(d, diagnosis.NewReport(d), owner).Describe())
	}
	if willRelease(d, v) {
		v.AddFinding(vip.NoMajority, owner.Name,
			"no etcd quorum: %s will release %s within %s, and the VIP will then be down until etcd regains quorum", owner.Name, v.Addr, formatLease(d))
	}
}

// willRelease reports whether the owner will release the VIP because it cannot renew its etcd lease.
func willRelease(d *diagnosis.Diagnosis, v *analysis.VIP) bool {
	isDown := func(n *cluster.Node) bool { return n.Stage.Value.Stage != cluster.StageRunning }
	listsMembers := func(n *cluster.Node) bool { return len(n.Members.Value) > 0 }
	quorumWasSeen := !d.Nodes.Any(isDown) && d.Nodes.Any(listsMembers)
	return v.SoleOwner() != "" && !quorumWasSeen && d.Etcd.Quorum.CurrentStatus() == quorum.Lost
}

// addProxyARPFindings adds a finding for each node whose sysctls make it reply to ARP requests for a VIP that it does
// not own. Such replies are so late that a probe often misses them, so this finding replaces those based on probes.
func addProxyARPFindings(v *analysis.VIP, nodes []*cluster.Node) {
	if !v.Addr.Is4() || len(v.Owners) == 0 {
		return
	}
	for _, n := range nodes {
		_, link := analysis.SegmentOf(n, v.Addr)
		isEnabled := slices.Contains(n.ProxyARP.Value, "all") || slices.Contains(n.ProxyARP.Value, link)
		if !isEnabled || link == "" || slices.Contains(v.Owners, n.Name) {
			continue
		}
		v.Findings = slices.DeleteFunc(v.Findings, func(f vip.Finding) bool {
			return f.Node == n.Name && (f.Kind == vip.ProxyARP || f.Kind == vip.StaleARP)
		})
		replying := append(slices.Clone(v.Owners), n.Name)
		v.AddFinding(vip.ProxyARP, n.Name, "proxy ARP: %s reply to ARP requests for the VIP, but %s does not own the VIP", text.List(replying), n.Name)
	}
}

// foreignHostDetails returns clauses that help to identify a foreign host on the VIP, or "" if there are none.
func foreignHostDetails(d *diagnosis.Diagnosis, facts *cluster.VIP) string {
	details := ""
	if facts.Service.Value != "" {
		details = "; the Service " + facts.Service.Value + " has the address too"
	}
	if server := describeForeignServer(d, facts.APIServer.Value, facts.Addr.String()); server != "" {
		details += "; " + server
	}
	return details
}

// whyUnreachable describes a VIP that is unreachable from this machine although its owner is
// reachable. It returns "" for any other VIP.
func whyUnreachable(d *diagnosis.Diagnosis, facts *cluster.VIP, owner *cluster.Node) string {
	if facts.APIServer.Known() && !analysis.PresentsCertificate(facts.APIServer, facts.Apid) {
		if analysis.PresentsCertificate(owner.APIServer, owner.Apid) {
			return fmt.Sprintf("%s owns the VIP and responds on its own address, but %s is unreachable from this machine", owner.Name, facts.Addr)
		}
		if owner.Via != "" {
			return fmt.Sprintf("%s owns the VIP and is reachable from other nodes, but %s is unreachable from this machine", owner.Name, facts.Addr)
		}
		return ""
	}
	if analysis.KubeAPILayerReached(facts.APIServer) == analysis.HostReached && analysis.IsServingStatus(owner.APIServer.Value.Status) {
		return fmt.Sprintf("%s serves on its own address, but %s refuses connections", owner.Name, d.APIServerAddress(facts.Addr))
	}
	return ""
}
