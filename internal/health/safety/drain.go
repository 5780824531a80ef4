package safety

import (
	"cmp"
	"fmt"
	"net/netip"
	"net/url"
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/health/rules/vips"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Drain holds the talosctl flags that decide how a node is drained. The zero value is an upgrade without flags.
type Drain struct {
	IsReboot    bool // reboot --drain
	IsLegacy    bool // upgrade --legacy
	IsStaged    bool // upgrade --stage
	IsDisabled  bool // upgrade --drain=false or --no-reboot
	HasEndpoint bool // --k8s-endpoint
}

// isByNode reports whether the node is known to use the legacy upgrade method, which ignores --drain and --no-reboot.
func (d Drain) isByNode(n *cluster.Node) bool {
	release, isKnown := analysis.ParseRelease(n.Version.Value.Tag)
	isOldRelease := isKnown && release.Minor < analysis.ClientDrainSince
	return !d.IsReboot && (d.IsLegacy || isOldRelease)
}

// Evicts reports whether the pods of the node are evicted at all.
func (d Drain) Evicts(n *cluster.Node) bool {
	if d.isByNode(n) {
		return !d.IsStaged
	}
	return !d.IsDisabled
}

// DescribeBlockedDrain returns the effect of the PodDisruptionBudgets that allow no eviction from a node. talosctl stops before
// the reboot, but a node only logs the failure (Drain in v1.12.11 pkg/kubernetes/kubernetes.go).
func DescribeBlockedDrain(d Drain, n *cluster.Node, budgets []string) string {
	names := text.SingularOrPlural(budgets, "PodDisruptionBudget ", "PodDisruptionBudgets ") + text.List(budgets)
	const stopsPods = "waits five minutes, and then stops the protected pods anyway"
	if d.isByNode(n) {
		return fmt.Sprintf("Draining %s would violate %s. Talos %s.", n.Name, names, stopsPods)
	}
	if !d.IsReboot && !analysis.RunsTalosMinorAtLeast(n, analysis.ClientDrainSince) { // the release is unknown
		return fmt.Sprintf("Draining %s may be blocked by %s. Before 1.13, Talos %s.", n.Name, names, stopsPods)
	}
	return fmt.Sprintf("Draining %s would be blocked by %s.", n.Name, names)
}

// DrainWarnings returns why talosctl on this machine cannot drain the node, and what works instead. talosctl ignores the user's
// kubeconfig, and fetches one that has the cluster endpoint (cmd/talosctl/cmd/talos/drain.go).
func (p *Policy) DrainWarnings(d Drain, name string) []string {
	n := p.snapshot.Node(name)
	if n == nil || !d.Evicts(n) || d.isByNode(n) {
		return nil
	}
	if d.HasEndpoint || remedy.For(p.snapshot).IsOmni {
		return nil
	}
	endpoint := vips.ResolvedClusterEndpoint(p.diagnosis)
	failure := p.describeEndpointFailure(endpoint)
	if failure == "" {
		return nil
	}
	action, skip := "upgrade would probably stop between the installation and the reboot", "pass --drain=false"
	if d.IsReboot {
		action, skip = "reboot would probably fail", "omit --drain"
	}
	advice := "Run talosctl on a machine that reaches the endpoint, or " + skip + " to skip the drain"
	if server := p.diagnosis.WorkingServer(netip.Addr{}); server != "" {
		advice = fmt.Sprintf("Repair that first, or drain the node with kubectl --server https://%s, %s, and uncordon the node afterward", server, skip)
	}
	return []string{fmt.Sprintf("the %s, because talosctl drains through the cluster endpoint %s, which this machine cannot use (%s). %s",
		action, endpoint.Name, failure, advice)}
}

// describeEndpointFailure returns why a new kubeconfig would not work on this machine, or "" if no failure is known. A client
// tries each address of the endpoint.
func (p *Policy) describeEndpointFailure(endpoint cluster.Endpoint) (failure string) {
	u, err := url.Parse(endpoint.Name)
	if err != nil || endpoint.Name == "" {
		return ""
	}
	if p.snapshot.Forwarded { // the endpoint was not probed
		return "the nodes are accessed through a proxy or tunnel"
	}
	for _, addr := range endpoint.Addresses {
		if failure = p.describeAddressFailure(u, addr); failure == "" {
			return ""
		}
	}
	return cmp.Or(endpoint.Error, failure)
}

func (p *Policy) describeAddressFailure(endpoint *url.URL, addr netip.Addr) string {
	port, listening := cmp.Or(endpoint.Port(), "443"), fmt.Sprint(cluster.APIServerPort(p.snapshot.Nodes, addr))
	if p.nodes.ClientEndpoints.IsClusterAddress(addr) && port != listening {
		return "the kube-apiservers do not listen on port " + port
	}
	probe := p.snapshot.EndpointServer
	if v := p.findVIP(addr); v != nil {
		if v.API.LacksPath() || v.API.State() == analysis.APIFailing {
			return v.API.Reason
		}
		probe = p.snapshot.VIP(addr).APIServer
	} else if i := slices.IndexFunc(p.snapshot.Nodes, func(n cluster.Node) bool { return n.Addr == addr }); i >= 0 {
		probe = p.snapshot.Nodes[i].APIServer
	}
	server, wasProbed := probe.Get()
	if !wasProbed || server.HandshakeOnly() {
		return ""
	}
	if analysis.IsForeignServer(server) { // the kubeconfig trusts only the cluster's CA
		return "its certificate is not that of a kube-apiserver"
	}
	failure := vips.DescribeEndpointFailure(p.diagnosis, server, endpoint.String())
	hasNames := len(server.Certificate.DNSNames) > 0
	if failure == "" && hasNames && !analysis.IsValidForHost(server.Certificate, endpoint.Hostname()) {
		return "its certificate is not valid for " + endpoint.Hostname()
	}
	return failure
}
