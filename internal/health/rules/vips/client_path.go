package vips

import (
	"cmp"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/health/rules/kubernetes"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// checkClientPath reports the first failure on the path from a client to the Kubernetes API, provided
// that another path works. useVIP returns the steps that switch the client to the VIP.
func checkClientPath(d *diagnosis.Diagnosis, found *diagnosis.Report, endpoint cluster.Endpoint, useVIP switchToVIP) (failed bool) {
	working := d.WorkingServer(netip.Addr{})
	if working == "" {
		return false
	}
	s, prevention := diagnoseEndpoint(d, found, endpoint, useVIP)
	if s == nil {
		return checkPortAndCertificates(d, found, endpoint)
	}
	addWorkaround(s.With("endpoint", endpoint.Name), working)
	s.Fallback = append(s.Fallback, prevention...)
	return true
}

// diagnoseEndpoint reports an endpoint that does not reach a working kube-apiserver, and returns the symptom with the
// steps that prevent it. It returns nil for any other endpoint.
func diagnoseEndpoint(
	d *diagnosis.Diagnosis, found *diagnosis.Report, endpoint cluster.Endpoint, useVIP switchToVIP,
) (s *diagnosis.Symptom, prevention []remedy.Step) {
	if node := d.Nodes.ClientEndpoints.SoleNodeWithAddress(endpoint.Addresses); d.Nodes.APIServers.HasFailed(d.Nodes.Node(node)) {
		s = found.Add(&endpointBackendDown, node)
		if len(d.VIPs) == 0 {
			return s, s.ExpandSteps("To survive a node failure, point clients at a VIP, a load balancer, or a DNS name that resolves to all control plane nodes.")
		}
		return s, useVIP(d, found, s)
	}
	failure := endpointFailure(d, endpoint)
	if failure == "" {
		return nil, nil
	}
	down := d.Nodes.NamesMatching(func(n *cluster.Node) bool { return !n.APIServer.Value.Answered })
	if len(down) > 0 && analysis.KubeAPILayerReached(d.Snapshot.EndpointServer) == analysis.PortOpen {
		s = found.Add(&endpointBackendDown, down...)
		return s, s.ExpandSteps("Add a health check for port {port} to the load balancer. Until then, remove {nodes} from its backends.")
	}
	s = found.Add(&endpointNotServing).With("error", failure)
	adviseOnEndpoint(d, s, endpoint)
	kubeconfig := d.Snapshot.Kubeconfig
	isShared := func(addr netip.Addr) bool { return slices.Contains(endpoint.Addresses, addr) }
	if kubeconfig == nil || (kubeconfig.Name != endpoint.Name && !slices.ContainsFunc(kubeconfig.Addresses, isShared)) {
		s.Severity = diagnosis.Unknown // the endpoint may not be meant for this machine
	}
	return s, nil
}

// adviseOnEndpoint adds a step for each part of the path that a failing endpoint has.
func adviseOnEndpoint(d *diagnosis.Diagnosis, s *diagnosis.Symptom, endpoint cluster.Endpoint) {
	if !analysis.AddrFromURL(endpoint.Name).IsValid() {
		s.AddFix("Check the DNS record of the endpoint.")
	}
	if len(endpoint.Addresses) == 0 {
		return
	}
	subnet, _ := analysis.SegmentOf(d.Nodes.Each()[0], endpoint.Addresses[0])
	s.With("target", endpoint.Addresses[0])
	hasNoVIP := len(d.VIPs) == 0 && configuredVIPs.Required().Evaluate(d).Status == diagnosis.Pass
	if hasNoVIP && subnet.IsValid() && d.Snapshot.EndpointServer.Value.Reason == cluster.NoConnection {
		s.Evidence += " {target} is in the nodes' subnet, but no node has a VIP configured."
		s.AddFix("If a load balancer should have {target}, check that host. Otherwise, add the VIP to each control plane node.")
		s.Steps = remedy.AsAlternatives(d.AddVIPSteps(endpoint.Addresses[0], d.Nodes.Each()))
		return
	}
	s.AddFix("Check the host at {target}. A load balancer must pass TCP through to the kube-apiservers without terminating TLS.")
}

// endpointFailure returns the error of a request to the endpoint, or "" if it succeeded or was not made.
func endpointFailure(d *diagnosis.Diagnosis, endpoint cluster.Endpoint) string {
	server, wasProbed := d.Snapshot.EndpointServer.Get()
	if endpoint.Error != "" || !wasProbed || endpoint.Name != d.Nodes.ClientEndpoints.ClusterEndpoint() {
		return endpoint.Error
	}
	return DescribeEndpointFailure(d, server, endpoint.Name)
}

// DescribeEndpointFailure returns what is wrong with the response of an endpoint, or "" if nothing is known to be.
func DescribeEndpointFailure(d *diagnosis.Diagnosis, server cluster.APIServer, endpoint string) string {
	if foreign := describeForeignServer(d, server, endpoint); foreign != "" {
		return "the server is not a kube-apiserver of this cluster; " + foreign
	}
	if server.Reason == cluster.Silent && d.Nodes.IsOverloaded() {
		return ""
	}
	return analysis.EvaluateResponse(server, d.Nodes.Clocks.Now()).Reason
}

// checkPortAndCertificates reports an endpoint that reaches the kube-apiservers but fails because of its
// port or, for kubectl, because of the server certificate or the client certificate.
func checkPortAndCertificates(d *diagnosis.Diagnosis, found *diagnosis.Report, endpoint cluster.Endpoint) (failed bool) {
	isDirect := slices.ContainsFunc(endpoint.Addresses, d.Nodes.ClientEndpoints.IsClusterAddress)
	isPassedThrough := slices.Contains(d.Snapshot.EndpointServer.Value.Certificate.DNSNames, "kubernetes")
	u, err := url.Parse(endpoint.Name)
	if err != nil || (!isDirect && !isPassedThrough) {
		return false
	}
	port := cmp.Or(u.Port(), "443")
	for _, n := range d.Nodes.Each() {
		if listening := fmt.Sprint(n.APIServerPort.Value); isDirect && n.APIServerPort.Known() && listening != port {
			s := found.Add(&wrongPort).With("host", u.Hostname()).With("used", port).With("listening", listening)
			s.Steps = s.ExpandSteps(fetchKubeconfig...)
			if endpoint.Name == d.Nodes.ClientEndpoints.ClusterEndpoint() {
				s.Steps = d.MoveEndpointSteps("https://" + strings.TrimSuffix(u.Host, ":"+u.Port()) + ":" + listening)
			}
			addWorkaround(s, d.WorkingServer(netip.Addr{}))
			return true
		}
	}
	kubeconfig := d.Snapshot.Kubeconfig
	if kubeconfig == nil || kubeconfig.Name != endpoint.Name {
		return false
	}
	host := cmp.Or(endpoint.ServerName, u.Hostname())
	isAddedByTalos := host == "*" || endpoint.Name == d.Nodes.ClientEndpoints.ClusterEndpoint() || analysis.AddrFromURL(endpoint.Name).IsValid()
	return (!isAddedByTalos && checkCertificateName(d, found, endpoint, host)) || checkCredentials(d, found, kubeconfig)
}

// checkCertificateName reports the kube-apiservers behind an endpoint whose certificate is not valid for the host.
func checkCertificateName(d *diagnosis.Diagnosis, found *diagnosis.Report, endpoint cluster.Endpoint, host string) (failed bool) {
	nodes := d.Nodes.ClientEndpoints.NodesWithoutSAN(host, endpoint)
	if len(nodes) == 0 || analysis.IsValidForHost(endpoint.Certificate, host) { // --tls-sni-cert-key adds a second certificate
		return false
	}
	addWorkaround(found.Add(&kubernetes.CertificateLacksName, nodes...).With("host", host), d.WorkingServer(netip.Addr{}))
	return true
}

// checkCredentials reports a client certificate that all responding kube-apiservers reject.
func checkCredentials(d *diagnosis.Diagnosis, found *diagnosis.Report, kubeconfig *cluster.Endpoint) (failed bool) {
	const statusUnauthorized = 401
	rejecting := d.Nodes.Count(func(n *cluster.Node) bool { return n.APIServer.Value.Status == statusUnauthorized })
	responding := d.Nodes.Count(func(n *cluster.Node) bool { return n.APIServer.Value.Answered })
	mayUseToken := kubeconfig.ServerName != "" && kubeconfig.ClientExpires.IsZero()
	if rejecting == 0 || rejecting < responding || mayUseToken {
		return false
	}
	s := found.Add(&kubeconfigRejected)
	if kubeconfig.ServerName == "" { // older snapshots do not show whether a client certificate was presented
		s.With("expiry", "If kubectl also fails with Unauthorized, fetch a new kubeconfig with talosctl kubeconfig.")
		s.Severity, s.Summary, s.Impact = diagnosis.Note, "the kube-apiservers may reject the kubeconfig's credentials", ""
		return true
	}
	s.With("expiry", "The expiry date of the client certificate is "+kubeconfig.ClientExpires.UTC().Format(time.DateOnly))
	return true
}

// describeForeignServer describes a server that is not a kube-apiserver of this cluster, and returns ""
// for any other. A proxy that terminates TLS is not foreign if its certificate covers the endpoint.
func describeForeignServer(d *diagnosis.Diagnosis, server cluster.APIServer, endpoint string) string {
	certificate := server.Certificate
	if certificate.Fingerprint == "" {
		return ""
	}
	if !slices.Contains(certificate.DNSNames, "kubernetes") {
		names := analysis.CertificateNames(certificate)
		coversEndpoint := func(name string) bool { return strings.Contains(endpoint, strings.TrimPrefix(name, "*")) }
		if slices.ContainsFunc(names, coversEndpoint) {
			return ""
		}
		return "its certificate is for " + cmp.Or(text.List(names), "no name")
	}
	mayBeServer := func(n *cluster.Node) bool {
		fingerprint := n.APIServer.Value.Certificate.Fingerprint
		return fingerprint == "" || fingerprint == certificate.Fingerprint
	}
	if d.Nodes.Any(mayBeServer) {
		return ""
	}
	identity := "its kube-apiserver certificate belongs to another cluster or a former node"
	isGeneric := func(name string) bool { return name == "localhost" || strings.HasPrefix(name, "kubernetes") }
	if names := slices.DeleteFunc(slices.Clone(certificate.DNSNames), isGeneric); len(names) > 0 {
		identity += " (" + text.List(names) + ")"
	}
	return identity
}
