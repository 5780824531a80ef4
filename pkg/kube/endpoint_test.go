package kube

import (
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// The endpoint is probed unless its address belongs to a VIP or node.
func TestAskEndpoint(t *testing.T) {
	c, at, server, _ := startControlPlane(t, nil)
	endpoint := "https://" + netip.AddrPortFrom(at, c.port).String()
	for name, tt := range map[string]struct {
		snap cluster.Snapshot
		want string // the expected certificate
	}{
		"a load balancer": {cluster.Snapshot{}, server},
		"the VIP":         {cluster.Snapshot{VIPs: []cluster.VIP{{Addr: at}}}, ""},
		"through a proxy": {cluster.Snapshot{Forwarded: true}, ""},
	} {
		tt.snap.Nodes = []cluster.Node{{Name: "cp-1"}, {Name: "cp-2", Endpoint: cluster.Got(endpoint)}}
		tt.snap.Nodes[0].Reachable = cluster.Got(true)
		c.AskEndpoint(t.Context(), &tt.snap)
		if got := tt.snap.EndpointServer.Value; got.Certificate.Fingerprint != tt.want {
			t.Errorf("%s: %+v; want the certificate %q", name, got, tt.want)
		}
	}
}

// The kubeconfig's server is probed instead of the endpoint if no node responds.
func TestAskEndpointWithUnreachableNodes(t *testing.T) {
	c, at, server, _ := startControlPlane(t, nil)
	kubeconfig := &cluster.Endpoint{Name: "https://" + netip.AddrPortFrom(at, c.port).String()}
	for responds, want := range map[bool]string{false: server, true: ""} {
		snap := cluster.Snapshot{Kubeconfig: kubeconfig, Nodes: []cluster.Node{{Name: "cp-1"}}}
		if responds {
			snap.Nodes[0].Reachable = cluster.Got(true)
		}
		c.AskEndpoint(t.Context(), &snap)
		if got := snap.EndpointServer.Value.Certificate.Fingerprint; got != want {
			t.Errorf("the node responds: %t; the certificate is %q, want %q", responds, got, want)
		}
	}
}

// A DNS name is resolved on this machine.
func TestAskEndpointByName(t *testing.T) {
	c, _, _, _ := startControlPlane(t, nil)
	for name, want := range map[string]cluster.Endpoint{
		"localhost":    {Addresses: []netip.Addr{netip.MustParseAddr("127.0.0.1")}},
		"k8s..example": {Error: "cannot resolve k8s..example"}, // an invalid name causes no DNS query
	} {
		snap := cluster.Snapshot{Nodes: []cluster.Node{{Endpoint: cluster.Got("https://" + name + ":1")}}}
		c.AskEndpoint(t.Context(), &snap)
		got, wasProbed := snap.ClusterEndpoint, snap.EndpointServer.Known()
		if got == nil || got.Error != want.Error || wasProbed != (want.Error == "") || wasProbed && !slices.Contains(got.Addresses, want.Addresses[0]) {
			t.Errorf("%s resolves to %+v, probed: %t; want %+v", name, got, wasProbed, want)
		}
	}
}

// A server can select its certificate by name, and a proxy can route by name. The kubeconfig's server is
// probed only if it differs from the endpoint.
func TestAskEndpointSendsServerName(t *testing.T) {
	named := newCertificate(t)
	s := httptest.NewUnstartedServer(http.NotFoundHandler())
	s.TLS = &tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return &named, nil }} // used if the client sends SNI
	s.StartTLS()
	t.Cleanup(s.Close)
	byAddress, byName := s.URL, strings.Replace(s.URL, "127.0.0.1", "localhost", 1)
	at := []netip.Addr{netip.MustParseAddr("127.0.0.1")}
	c := newClient(t, &Config{})
	for endpoint, want := range map[string][2]string{ // the certificates of the endpoint and of the kubeconfig
		byAddress: {Fingerprint(s.Certificate()), Fingerprint(named.Leaf)},
		byName:    {Fingerprint(named.Leaf), ""},
	} {
		snap := cluster.Snapshot{
			Nodes:      []cluster.Node{{Endpoint: cluster.Got(endpoint)}},
			Kubeconfig: &cluster.Endpoint{Name: byName, ServerName: "localhost", Addresses: at},
		}
		c.AskEndpoint(t.Context(), &snap)
		if got := [2]string{snap.EndpointServer.Value.Certificate.Fingerprint, snap.Kubeconfig.Certificate.Fingerprint}; got != want {
			t.Errorf("endpoint %s: the certificates are %q; want %q", endpoint, got, want)
		}
	}
}
