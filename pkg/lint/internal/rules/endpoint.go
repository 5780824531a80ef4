package rules

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/configpatch"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
	"github.com/vipctl/vipctl/pkg/lint/internal/model"
	"github.com/vipctl/vipctl/pkg/lint/internal/schema"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// mostCommonEndpoint returns the endpoint that most control plane nodes use. In a tie, an endpoint that
// points to a VIP wins.
func mostCommonEndpoint(c *model.Cluster) (commonEndpoint string) {
	count := make(map[string]int)
	for _, m := range c.ControlPlanes {
		text := m.Endpoint.KnownText()
		if text == "" {
			continue
		}
		count[text] += 2
		if count[text] == 2 && hasVIP(c, model.ExtractHost(text)) {
			count[text]++
		}
		if count[text] > count[commonEndpoint] {
			commonEndpoint = text
		}
	}
	return commonEndpoint
}

func hasVIP(c *model.Cluster, host string) bool {
	addr, err := netip.ParseAddr(host)
	return err == nil && len(c.MachinesByVIP[addr]) > 0
}

// findVIPInFamily returns the first VIP in the address family of host, or "". A DNS name matches either
// family.
func findVIPInFamily(c *model.Cluster, host string) string {
	addr, err := netip.ParseAddr(host)
	for _, v := range c.VIPs {
		if err != nil || v.Is4() == addr.Is4() {
			return v.String()
		}
	}
	return ""
}

// endpointSideEffect returns the sentence that follows a finding whose fix changes a cluster endpoint that may be in use.
func endpointSideEffect(m *model.Machine) string {
	const restart = ". On a running cluster, a new endpoint restarts each kube-apiserver"
	switch {
	case m.Role == schema.Worker:
		return ""
	case m.IssuerArgument().Exists() && m.AudiencesArgument().Exists():
		return restart
	case m.Document(configpatch.ServiceAccountKind) != nil:
		return restart + ". Pin the current issuer.issuerURL of KubeServiceAccountConfig in a patch, " +
			"or generating the configuration again invalidates the existing service account tokens"
	default:
		return restart + " and invalidates the existing service account tokens"
	}
}

// hasOwnIssuer reports whether the issuer of service account tokens is independent of the endpoint. An upgrade to Talos 1.14
// does not make it so.
func hasOwnIssuer(m *model.Machine) bool {
	return m.IssuerArgument().Or(m.Document(configpatch.ServiceAccountKind)).Exists()
}

// checkEndpointsMatch reports cluster endpoints that differ between machines.
func checkEndpointsMatch(c *model.Cluster, report reportFunc) {
	commonEndpoint := mostCommonEndpoint(c)
	usual := model.Find(c.ControlPlanes, func(m *model.Machine) bool { return m.Endpoint.KnownText() == commonEndpoint })
	for _, m := range c.ControlPlanes {
		text := m.Endpoint.KnownText()
		if text == "" || text == commonEndpoint {
			continue
		}
		severity, impact := finding.Warning, ""
		if !hasOwnIssuer(m) && !sharesTokens(m, usual) {
			severity, impact = finding.Error, ", so the API servers reject each other's service account tokens"
		}
		report(m.Endpoint, severity, commonEndpoint, "%s has a different cluster endpoint than the other control plane nodes%s", m.Name, impact)
	}
	for _, m := range c.Machines {
		text := m.Endpoint.KnownText()
		host := m.EndpointHost()
		// With a VIP, checkEndpointTarget gives a more specific finding.
		differs := m.Role == schema.Worker && text != "" && text != commonEndpoint && commonEndpoint != "" && len(c.VIPs) == 0
		if differs && (host == model.ExtractHost(commonEndpoint) || c.LookupNodeName(host) == "") {
			report(m.Endpoint, finding.Warning, commonEndpoint, "%s has a different cluster endpoint than the control plane nodes", m.Name)
		}
	}
}

// checkEndpointTarget reports cluster endpoints with a scheme, host or port that does not reach the API
// servers.
func checkEndpointTarget(c *model.Cluster, report reportFunc) {
	commonEndpoint, apiPort := mostCommonEndpoint(c), apiPort(c)
	hasUnreadParts := slices.ContainsFunc(c.Machines, func(m *model.Machine) bool { return m.HasUnreadParts }) // such a machine may have unknown addresses
	for _, m := range c.Machines {
		text := m.Endpoint.Text()
		host, port := model.SplitEndpoint(text)
		if strings.HasPrefix(text, "http://") && !m.Endpoint.HasPlaceholder() {
			report(m.Endpoint, finding.Error, model.NormalizeEndpoint(text), "the cluster endpoint uses http://, but the API server only accepts https://")
			continue
		}
		if text != commonEndpoint && m.Role != schema.Worker { // checkEndpointsMatch reports this endpoint
			continue
		}
		addr, err := netip.ParseAddr(host)
		if err != nil || len(c.VIPs) == 0 || c.IsBaseConfig[m] {
			continue
		}
		if hasVIP(c, host) && port != apiPort {
			report(m.Endpoint, finding.Error, model.HTTPSURL(host, apiPort),
				"the cluster endpoint uses port %s, but the API server listens on port %s", port, apiPort)
		}
		other, known := findVIPInFamily(c, host), hasVIP(c, host) || c.LookupNodeName(host) != "" || c.ServiceAddresses[addr]
		if other != "" && !known && !hasUnreadParts {
			report(m.Endpoint, finding.Warning, model.HTTPSURL(other, apiPort),
				"cluster endpoint %s is neither the VIP (%s) nor a known node address (ignore this if the endpoint is a load balancer)%s",
				host, other, endpointSideEffect(m))
		}
	}
}

func checkEndpointsWithoutVIP(inv *model.Inventory, report reportFunc) {
	for _, c := range inv.Clusters {
		checkEndpointWithoutVIP(inv, c, report)
	}
}

// checkEndpointWithoutVIP reports an endpoint in the nodes' subnet that nothing in the files provides, such as the
// former address of a node.
func checkEndpointWithoutVIP(inv *model.Inventory, c *model.Cluster, report reportFunc) {
	endpoint := mostCommonEndpoint(c)
	host := model.ExtractHost(endpoint)
	addr, _ := netip.ParseAddr(host)
	if !addr.Is4() || c.LookupNodeName(host) != "" || c.ServiceAddresses[addr] || c.HasUnreadableFile {
		return
	}
	if other, _, _ := inv.FindClusterByHost(host); other != nil { // c may be an older copy
		return
	}
	mayProvideEndpoint := func(m *model.Machine) bool {
		hasUnknownAddress := len(m.KnownAddresses()) == 0 || m.FindLinkWithUnknownAddress() != nil
		return len(m.VIPs) > 0 || m.HasUnreadParts || m.Cloud || (m.Role == schema.ControlPlane && hasUnknownAddress) || mentionsLoadBalancer(m)
	}
	if slices.ContainsFunc(c.Machines, mayProvideEndpoint) {
		return
	}
	subnet := netip.PrefixFrom(addr, usualBits)
	for _, m := range c.ControlPlanes {
		isNearby := func(a model.Address) bool { return a.Contains(addr) || subnet.Contains(a.Addr()) }
		if m.Endpoint.Text() == endpoint && slices.ContainsFunc(m.KnownAddresses(), isNearby) {
			report(m.Endpoint, finding.Warning, "Use the address of a control plane node, or configure "+host+" as a VIP.",
				"cluster endpoint %s is not a known node address, and no VIP is configured (ignore this if the endpoint is a load balancer)%s",
				host, endpointSideEffect(m))
			return
		}
	}
}

var loadBalancerPattern = text.LazyRegexp(`(?i)kube-?vip|haproxy|keepalived`)

// mentionsLoadBalancer reports whether the configuration deploys a load balancer, for example as a static pod.
func mentionsLoadBalancer(m *model.Machine) bool {
	return slices.ContainsFunc(tree.AllScalars(m.Documents), func(n *tree.Node) bool { return loadBalancerPattern().MatchString(n.Value) })
}

// apiPort returns the kube-apiserver port. It searches all machines, because worker configurations do not
// include the port.
func apiPort(c *model.Cluster) string {
	for _, m := range c.Machines {
		if m.APIPort.Exists() {
			return m.APIPort.Text()
		}
	}
	return "6443"
}

// replaceHostWithVIP returns the endpoint as a URL with the VIP as its host.
func replaceHostWithVIP(c *model.Cluster, endpoint string) string {
	host, port := model.SplitEndpoint(endpoint)
	return model.HTTPSURL(cmp.Or(findVIPInFamily(c, host), c.VIPs[0].String()), cmp.Or(port, "6443"))
}

// checkSingleNodeEndpoint reports a cluster endpoint that points to one node although the cluster has a VIP.
func checkSingleNodeEndpoint(c *model.Cluster, report reportFunc) {
	commonEndpoint := mostCommonEndpoint(c)
	host := model.ExtractHost(commonEndpoint)
	name := c.LookupNodeName(host)
	if name == "" || len(c.VIPs) == 0 || hasVIP(c, host) {
		return
	}
	for _, m := range c.Machines {
		if m.Endpoint.Text() == commonEndpoint {
			report(m.Endpoint, finding.Note, replaceHostWithVIP(c, commonEndpoint),
				"the cluster endpoint points to %s instead of the VIP, so clients fail when that node is down%s", name, endpointSideEffect(m))
		}
	}
}
