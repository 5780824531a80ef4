package vips

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// UsedID is the ID of UsedCheck.
const UsedID = "vip-used"

// UsedCheck verifies that the cluster endpoint is the VIP.
var UsedCheck = diagnosis.Check{
	ID:       UsedID,
	Category: diagnosis.CategoryVIP,
	Title:    "the cluster endpoint is the VIP",
	Impact:   "Clients lose the Kubernetes API while the endpoint's node is down, even if the VIP fails over.",
	Evidence: []diagnosis.Evidence{
		diagnosis.HasVIP,
		diagnosis.Condition(requireEndpointAddress),
		diagnosis.Endpoint,
		diagnosis.Addresses,
		diagnosis.APIServerProbe,
		diagnosis.Stage.If(usesOtherHost),
		diagnosis.EtcdStatus.If(usesOtherHost),
		diagnosis.EtcdMembers.If(usesOtherHost),
		diagnosis.FromAnyNode("kube-apiserver port", func(n *cluster.Node) cluster.Fact[uint16] { return n.APIServerPort }),
		diagnosis.FromEachNode("KubePrism", func(n *cluster.Node) cluster.Fact[bool] { return n.KubePrism }),
		diagnosis.FromEachNode("token issuer", func(n *cluster.Node) cluster.Fact[cluster.TokenSettings] { return n.Tokens }).If(endpointsDiffer),
	},
	Rules: []diagnosis.Rule{checkKubePrism, checkClusterEndpoint, checkTokenIssuers, checkKubeconfigServer},
	Details: []string{
		"If the cluster endpoint is a DNS name, vipctl checks the addresses that it resolves to on this machine. " +
			"If vipctl finds no problem with them, the result is skip instead of pass, because the name can resolve " +
			"differently elsewhere.",
		"An endpoint that points at a single node causes a warning. A working endpoint on another host causes " +
			"only a note, because that host may be a load balancer. The check also covers the kubeconfig, and warns " +
			"if KubePrism is enabled on only some nodes.",
		"The check fails if the kube-apiservers reject each other's service account tokens, as after generating " +
			"one node's configuration again with another endpoint. That failure blocks no roll. Changing only the " +
			"endpoint can invalidate every token, so follow [the guide](vip.md), and then fetch a new kubeconfig.",
		"A load balancer must pass TCP through without terminating TLS. It also needs a health check for the " +
			"kube-apiservers, or it keeps sending connections to nodes that are down. In a cluster without a VIP, " +
			"vipctl still checks that the endpoint serves the Kubernetes API.",
		"*Evidence:* the server in the kubeconfig, and the cluster endpoint. vipctl reads the cluster endpoint " +
			"from a node's KubePrism endpoints, or else from the `--service-account-issuer` of its kube-apiserver.",
	},
}

var (
	bypassesVIP = diagnosis.Type{
		Check: UsedID, Severity: diagnosis.Warn,
		Summary:  "{client} points at {target}, not at the VIP",
		Evidence: "The address is {endpoint}.",
	}
	endpointNotServing = diagnosis.Type{
		Check: UsedID, Severity: diagnosis.Fail,
		Summary:  "the cluster endpoint does not serve the Kubernetes API",
		Evidence: "A request to {endpoint} failed: {error}.",
		Loss:     endpointLoss,
	}
	endpointBackendDown = diagnosis.Type{
		Check: UsedID, Severity: diagnosis.Fail, Needs: diagnosis.ResponseNeeds &^ diagnosis.AllOfVIP,
		Summary:  "{endpoint} sends requests to a failed kube-apiserver",
		Evidence: "The kube-apiserver on {nodes} is not serving.",
		Loss:     endpointLoss,
	}
	staleRecord = diagnosis.Type{
		Check: UsedID, Severity: diagnosis.Warn,
		Summary:  "the cluster endpoint resolves to an unknown address",
		Evidence: "One of the addresses of {endpoint} is {stale}, which no control plane node has.",
		Impact:   "Clients that pick that address hang or fail, so kubectl works only intermittently.",
		Fix:      []string{"Unless {stale} is a load balancer, remove the address from the DNS record."},
	}
	wrongPort = diagnosis.Type{
		Check: UsedID, Severity: diagnosis.Warn,
		Summary:  "clients use the wrong kube-apiserver port",
		Evidence: "Clients connect to port {used} of {host}, but the kube-apiservers listen on port {listening}.",
		Impact:   "kubectl cannot connect unless another program forwards port {used}.",
	}
	issuersDiffer = diagnosis.Type{
		Check: UsedID, Severity: diagnosis.Fail, Harm: diagnosis.Harmless,
		Summary:  "the kube-apiservers reject each other's service account tokens",
		Evidence: "The {setting} is {values}.",
		Impact:   "Requests from pods fail with HTTP 401, depending on the kube-apiserver that they reach.",
	}
	kubeconfigRejected = diagnosis.Type{
		Check: UsedID, Severity: diagnosis.Fail,
		Summary:  "the kube-apiservers reject the kubeconfig's credentials",
		Evidence: "The kube-apiservers return HTTP 401. {expiry}",
		Impact:   "kubectl cannot authenticate with this kubeconfig.",
		Fix:      fetchKubeconfig,
	}
)

const endpointLoss = "Clients of {endpoint} fail. The Kubernetes API is still available at {working}."

var fetchKubeconfig = []string{"With the os:admin role, fetch a new kubeconfig:", "$ talosctl -n {other} kubeconfig"}

// switchToVIP returns the steps that make a client use a VIP.
type switchToVIP func(d *diagnosis.Diagnosis, found *diagnosis.Report, s *diagnosis.Symptom) []remedy.Step

// isHealthy reports whether the VIP serves this machine from its only owner, and no node is or may be kept out of the election
// by its configuration. It relies on the symptoms of the earlier checks.
func isHealthy(d *diagnosis.Diagnosis, found *diagnosis.Report, addr netip.Addr) bool {
	response := d.Snapshot.VIP(addr).APIServer.Value
	if !response.Answered || response.Status >= 500 || d.VIP(addr).Ownership != vip.Owned {
		return false
	}
	return !slices.ContainsFunc(found.Symptoms, func(s *diagnosis.Symptom) bool {
		affectsClients := slices.Contains([]string{OwnerID, SourcesID, ResponseID, ResponderID, ElectionID}, s.Check)
		return s.VIP == addr && affectsClients && (s.Severity == diagnosis.Fail || s.IsInconclusive)
	})
}

func pointEndpointAtVIP(d *diagnosis.Diagnosis, found *diagnosis.Report, s *diagnosis.Symptom) []remedy.Step {
	i := slices.IndexFunc(d.VIPs, func(v analysis.VIP) bool {
		return isHealthy(d, found, v.Addr) && len(nodesWithVIP(d, v.Addr)) == len(d.Snapshot.Nodes)
	})
	switch {
	case i < 0:
		return s.ExpandSteps("Keep the current address until the VIP works, and is configured on every control plane node.")
	case isDegraded(d, found):
		return s.ExpandSteps("Once the cluster is healthy, doctor prints the steps that make the VIP the cluster endpoint.")
	default:
		return d.MoveEndpointSteps("https://" + d.APIServerAddress(d.VIPs[i].Addr))
	}
}

// pointKubeconfigAtVIP fetches a kubeconfig, which names the cluster endpoint.
func pointKubeconfigAtVIP(d *diagnosis.Diagnosis, found *diagnosis.Report, s *diagnosis.Symptom) []remedy.Step {
	for _, addr := range ResolvedClusterEndpoint(d).Addresses {
		if d.Snapshot.VIP(addr) != nil && !isHealthy(d, found, addr) {
			return s.ExpandSteps("Keep this kubeconfig until the VIP works.")
		}
	}
	return s.ExpandSteps(fetchKubeconfig...)
}

// requireEndpointAddress skips the check if the cluster endpoint is a DNS name, which can resolve to any address.
func requireEndpointAddress(d *diagnosis.Diagnosis) diagnosis.Outcome {
	if analysis.AddrFromURL(d.Nodes.ClientEndpoints.ClusterEndpoint()).IsValid() {
		return diagnosis.Met
	}
	return diagnosis.Skipped("the IP address of the cluster endpoint is unknown")
}

// usesOtherHost reports whether the cluster endpoint may be a load balancer or a DNS name in front of the nodes.
func usesOtherHost(d *diagnosis.Diagnosis) bool {
	return len(d.VIPs) == 0 || bypassesVIPs(d, ResolvedClusterEndpoint(d))
}

// checkClusterEndpoint checks the endpoint that kubelets and worker nodes use.
func checkClusterEndpoint(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	endpoint := ResolvedClusterEndpoint(d)
	if !checkClientPath(d, found, endpoint, pointEndpointAtVIP) && bypassesVIPs(d, endpoint) && len(endpoint.Addresses) > 0 {
		node := d.Nodes.ClientEndpoints.SoleNodeWithAddress(endpoint.Addresses)
		target := cmp.Or(node, "another host")
		if node == "" && len(endpoint.Addresses) > 1 {
			target = "several addresses"
		}
		s := found.Add(&bypassesVIP).With("client", "the cluster endpoint").With("target", target).With("endpoint", endpoint.Name)
		if groups := d.Nodes.FormatGroupedBy(func(n *cluster.Node) string { return n.Endpoint.Value }); len(groups) > 1 {
			s.With("endpoint", groups)
		}
		if s.Steps = pointEndpointAtVIP(d, found, s); node == "" { // the host may be a load balancer
			s.Severity, s.IsExemption, s.Steps = diagnosis.Note, true, nil
		}
	}
	mayBeOurs := func(addr netip.Addr) bool { return mayBeClusterAddress(d, addr) }
	if !slices.ContainsFunc(endpoint.Addresses, mayBeOurs) {
		return
	}
	for _, addr := range slices.DeleteFunc(slices.Clone(endpoint.Addresses), mayBeOurs) {
		found.Add(&staleRecord).With("endpoint", endpoint.Name).With("stale", addr)
	}
}

func checkTokenIssuers(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	isRejected := func(g analysis.TokenGroup) bool {
		return d.Nodes.Any(func(n *cluster.Node) bool { return n.Tokens.Value.RejectsTokensOf(g.Tokens) })
	}
	if !slices.ContainsFunc(d.Nodes.TokenGroups(), isRejected) {
		return
	}
	setting, values := "issuer", d.Nodes.FormatGroupedBy(func(n *cluster.Node) string { return strings.Join(n.Tokens.Value.Issuers, ",") })
	if len(values) == 1 {
		setting, values = "audience", d.Nodes.FormatGroupedBy(func(n *cluster.Node) string { return strings.Join(n.Tokens.Value.Audiences, ",") })
	}
	s := found.Add(&issuersDiffer).With("setting", setting).With("values", values)
	originals := d.Nodes.OriginalTokenGroups()
	for _, original := range originals {
		others := d.Nodes.NamesMatching(func(n *cluster.Node) bool { return n.Tokens.Known() && !slices.Contains(original.Nodes, n.Name) })
		instruction := fmt.Sprintf("Give %s the %s of %s.", text.List(others), setting, text.List(original.Nodes))
		repair := d.SetTokensSteps(original.Tokens, others)
		if len(originals) > 1 {
			repair = remedy.AsAlternatives(repair)
			instruction = fmt.Sprintf("Only if the cluster's original %s is that of %s, patch %s.", setting, text.List(original.Nodes), text.List(others))
		}
		s.Steps = append(s.Steps, remedy.Instruction(instruction))
		s.Steps = append(s.Steps, repair...)
	}
	s.Steps = append(s.Steps, remedy.Instruction("Then restart the pods that get HTTP 401, and add the patch to your configuration files."))
}

// checkKubeconfigServer checks the server that kubectl uses on this machine.
func checkKubeconfigServer(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	if d.Snapshot.Kubeconfig == nil || d.Snapshot.Forwarded {
		return
	}
	server, endpoint := *d.Snapshot.Kubeconfig, ResolvedClusterEndpoint(d)
	if slices.ContainsFunc(server.Addresses, netip.Addr.IsLoopback) { // a loopback address indicates a tunnel
		return
	}
	addBypass := func(target string) *diagnosis.Symptom {
		s := found.Add(&bypassesVIP).With("client", "the kubeconfig").With("target", target).With("endpoint", server.Name)
		s.Steps = pointKubeconfigAtVIP(d, found, s)
		return s
	}
	isKnown := func(addr netip.Addr) bool {
		return mayBeClusterAddress(d, addr) || slices.Contains(endpoint.Addresses, addr)
	}
	if len(endpoint.Addresses) > 0 && len(server.Addresses) > 0 && !slices.ContainsFunc(server.Addresses, isKnown) {
		// A server that presents the certificate of one of the kube-apiservers is a load balancer in front of them.
		presented := server.Certificate.Fingerprint
		isLoadBalancer := presented != "" && d.Nodes.Any(func(n *cluster.Node) bool { return n.APIServer.Value.Certificate.Fingerprint == presented })
		if !isLoadBalancer || !checkCertificateName(d, found, server, server.ServerName) {
			addBypass("an unknown host").Severity = diagnosis.Note
		}
		return
	}
	if checkClientPath(d, found, server, pointKubeconfigAtVIP) || !bypassesVIPs(d, server) {
		return
	}
	// A new kubeconfig only helps if the cluster endpoint is a VIP.
	if node := d.Nodes.ClientEndpoints.SoleNodeWithAddress(server.Addresses); node != "" && !bypassesVIPs(d, endpoint) {
		addBypass(node)
	}
}

// ResolvedClusterEndpoint returns the cluster endpoint with the addresses that it resolves to on this
// machine. It has no addresses if they are unknown.
func ResolvedClusterEndpoint(d *diagnosis.Diagnosis) cluster.Endpoint {
	return resolveEndpoint(d, d.Nodes.ClientEndpoints.ClusterEndpoint())
}

func resolveEndpoint(d *diagnosis.Diagnosis, name string) cluster.Endpoint {
	for _, resolved := range []*cluster.Endpoint{d.Snapshot.ClusterEndpoint, d.Snapshot.Kubeconfig} {
		if resolved != nil && resolved.Name == name {
			return *resolved
		}
	}
	endpoint := cluster.Endpoint{Name: name}
	if addr := analysis.AddrFromURL(name); addr.IsValid() {
		endpoint.Addresses = []netip.Addr{addr}
	}
	return endpoint
}

// bypassesVIPs reports whether the cluster has VIPs, but the endpoint resolves to none of them.
func bypassesVIPs(d *diagnosis.Diagnosis, endpoint cluster.Endpoint) bool {
	isVIP := func(addr netip.Addr) bool { return d.Snapshot.VIP(addr) != nil }
	return len(d.VIPs) > 0 && !slices.ContainsFunc(endpoint.Addresses, isVIP)
}

// mayBeClusterAddress reports whether an address is a VIP or may belong to a control plane node.
func mayBeClusterAddress(d *diagnosis.Diagnosis, addr netip.Addr) bool {
	mayHaveAddress := func(n *cluster.Node) bool { return !n.Addresses.Known() || analysis.HasAddress(n, addr) }
	return d.Snapshot.VIP(addr) != nil || d.Nodes.Any(mayHaveAddress)
}

// endpointsDiffer reports whether the nodes have several cluster endpoints, and thus by default several token issuers.
func endpointsDiffer(d *diagnosis.Diagnosis) bool {
	common := d.Nodes.ClientEndpoints.ClusterEndpoint()
	return d.Nodes.Any(func(n *cluster.Node) bool { return n.Endpoint.Known() && n.Endpoint.Value != common })
}
