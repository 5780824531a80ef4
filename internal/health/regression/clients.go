package regression

import (
	"cmp"
	"fmt"
	"net/netip"
	"net/url"
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/rules/vips"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

var (
	tokensRejected = diagnosis.Type{
		Check: vips.UsedID, Severity: diagnosis.Fail, Harm: diagnosis.PossiblyIntended,
		Summary:  "{nodes} {rejects|reject} existing service account tokens",
		Evidence: "Pods with a token from the issuer {issuer} get HTTP 401.",
		Fix:      restartPods,
	}
	tokensUnverified = diagnosis.Type{
		Check: vips.UsedID, Severity: diagnosis.Unknown, Harm: diagnosis.PossiblyIntended,
		Summary:  "{nodes} may reject existing service account tokens",
		Evidence: "By default, the token issuer changes with the cluster endpoint, and vipctl could not read the issuer.",
		Fix:      restartPods,
	}
	endpointNotServing = diagnosis.Type{
		Check: vips.UsedID, Severity: diagnosis.Fail, Harm: diagnosis.PossiblyIntended,
		Summary:  "the new cluster endpoint {endpoint} does not serve the Kubernetes API",
		Evidence: "{reason}",
		Fix:      []string{"Keep the new endpoint only if workers and other clients can reach it. The earlier endpoint was {earlier}."},
	}
	endpointRemoved = diagnosis.Type{
		Check: vips.UsedID, Severity: diagnosis.Fail, Harm: diagnosis.PossiblyIntended,
		Summary:  "the cluster endpoint still points at the removed VIP {removed}",
		Evidence: "Its clients lose the Kubernetes API when no node has the VIP.",
		Fix:      []string{"Unless another program takes over the address, move the endpoint before you remove the VIP. See " + diagnosis.VIPGuide},
	}
)

var restartPods = []string{"If you intended this, or have just restored an earlier issuer, restart the pods that get HTTP 401."}

// EndpointProbe is what this machine observes at a cluster endpoint.
type EndpointProbe struct {
	cluster.Endpoint
	// Server is unknown if the endpoint is a VIP or a node, whose response is in the snapshot.
	Server cluster.Fact[cluster.APIServer]
}

// ChangedEndpoints returns the cluster endpoints that nodes have received. A snapshot has a probe of only one endpoint.
func ChangedEndpoints(before, after *cluster.Snapshot) (endpoints []string) {
	for _, n := range after.Each() {
		if hasNewEndpoint(before, n) {
			endpoints = text.AppendUnique(endpoints, n.Endpoint.Value)
		}
	}
	return endpoints
}

func hasNewEndpoint(before *cluster.Snapshot, n *cluster.Node) bool {
	earlier := earlierEndpoint(before, n)
	return n.Endpoint.Known() && earlier != "" && earlier != n.Endpoint.Value
}

// earlierEndpoint returns the endpoint that a node had, or else that of another node.
func earlierEndpoint(before *cluster.Snapshot, n *cluster.Node) (endpoint string) {
	if was := analysis.FindSameNode(before, n); was != nil {
		endpoint = was.Endpoint.Value
	}
	for _, other := range before.Each() {
		endpoint = cmp.Or(endpoint, other.Endpoint.Value)
	}
	return endpoint
}

// checkIssuers reports the kube-apiservers that no longer accept the tokens from before the change.
func (c Comparison) checkIssuers(found *diagnosis.Report) {
	wasIssuerKnown := c.Before.Nodes.Any(func(n *cluster.Node) bool { return n.Tokens.Known() })
	var rejecting, unverified, issuers []string
	for _, n := range c.After.Nodes.Each() {
		if c.hasOriginalTokens(n) {
			continue
		}
		for _, issuing := range c.Before.Nodes.Each() {
			tokens := issuing.Tokens.Value
			if n.Tokens.Value.RejectsTokensOf(tokens) && !c.earlierStateOf(n).Tokens.Value.RejectsTokensOf(tokens) {
				rejecting, issuers = text.AppendUnique(rejecting, n.Name), text.AppendUnique(issuers, tokens.Issuers[0])
			}
		}
		if isKnown := wasIssuerKnown && n.Tokens.Known(); !isKnown && hasNewEndpoint(c.Before.Snapshot, n) {
			unverified = append(unverified, n.Name)
		}
	}
	if len(rejecting) > 0 {
		found.Add(&tokensRejected, rejecting...).With("issuer", issuers)
	}
	if len(unverified) > 0 {
		found.Add(&tokensUnverified, unverified...)
	}
}

// repairTokens adds the repair of a changed issuer. An undo is no substitute if it would also revert a working endpoint.
func (c Comparison) repairTokens(p *Problem) {
	p.Repair = c.After.RestoreIssuerSteps(c.Before, p.Nodes)
	hasMoved := func(n *cluster.Node) bool {
		return hasNewEndpoint(c.Before.Snapshot, n) && c.whyNotServing(n.Endpoint.Value) == ""
	}
	if slices.ContainsFunc(c.After.Nodes.FilterByNames(p.Nodes), hasMoved) {
		p.changedNodes = nil
	}
}

// hasOriginalTokens reports whether a node has the token settings that evidence shows to be the cluster's original settings. Such
// a repair necessarily rejects the tokens of the mistaken issuer. An issuer that has only followed a new endpoint is no repair.
func (c Comparison) hasOriginalTokens(n *cluster.Node) bool {
	original, isKnown := c.Before.Nodes.OriginalTokens()
	return isKnown && original.Equal(n.Tokens.Value) && !hasNewEndpoint(c.Before.Snapshot, n)
}

// checkEndpoints reports a new endpoint that does not work, and an old endpoint whose VIP is being removed.
func (c Comparison) checkEndpoints(found *diagnosis.Report) {
	before := c.Before.Snapshot
	for _, endpoint := range ChangedEndpoints(before, c.After.Snapshot) {
		reason := c.whyNotServing(endpoint)
		if reason == "" {
			continue
		}
		nodes := c.After.Nodes.NamesMatching(func(n *cluster.Node) bool { return n.Endpoint.Value == endpoint && hasNewEndpoint(before, n) })
		s := found.Add(&endpointNotServing, nodes...).With("endpoint", endpoint).With("reason", reason)
		s.With("earlier", earlierEndpoint(before, s.FirstNode()))
	}
	for _, addr := range c.RemovedVIPs {
		nodes := c.After.Nodes.NamesMatching(func(n *cluster.Node) bool {
			return hasLostVIP(before, n, addr) && slices.Contains(c.addressesOf(n.Endpoint.Value), addr)
		})
		if len(nodes) > 0 {
			found.Add(&endpointRemoved, nodes...).With("removed", addr)
		}
	}
}

func (c Comparison) addressesOf(endpoint string) []netip.Addr {
	if addr := analysis.AddrFromURL(endpoint); addr.IsValid() {
		return []netip.Addr{addr}
	}
	if resolved := c.After.Snapshot.ClusterEndpoint; resolved != nil && resolved.Name == endpoint {
		return resolved.Addresses
	}
	return c.Endpoints[endpoint].Addresses
}

// whyNotServing returns a sentence that states why an endpoint is not known to work, or "" if the endpoint works.
func (c Comparison) whyNotServing(endpoint string) string {
	const failed = "A request from this machine failed: "
	addrs, probe := c.addressesOf(endpoint), c.Endpoints[endpoint]
	if i := slices.IndexFunc(addrs, c.After.Nodes.ClientEndpoints.IsClusterAddress); i >= 0 {
		port := fmt.Sprint(cluster.APIServerPort(c.After.Snapshot.Nodes, addrs[i]))
		if u, err := url.Parse(endpoint); err != nil || cmp.Or(u.Port(), "443") != port {
			return "The kube-apiservers listen on port " + port + "."
		}
		if api := c.After.VIP(addrs[i]).API; api.State() == analysis.APIFailing {
			return failed + api.Reason
		}
		return ""
	}
	if !probe.Server.Known() {
		return failed + cmp.Or(probe.Error, "the endpoint could not be probed")
	}
	if reason := vips.DescribeEndpointFailure(c.After, probe.Server.Value, endpoint); reason != "" {
		return failed + reason
	}
	return ""
}
