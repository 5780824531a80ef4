package checks

import (
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/health/safety"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestUpgradeWarnsIfTalosctlCannotDrain(t *testing.T) {
	refused := cluster.APIServer{Reason: cluster.Refused, Error: "connection refused"}
	timedOut := cluster.APIServer{Reason: cluster.NoConnection, Error: "connection timed out"}
	loadBalancer := func(server cluster.APIServer) []snap.Change {
		return []snap.Change{snap.EndpointResolvesTo("198.51.100.9"), func(s *cluster.Snapshot) { s.EndpointServer = cluster.Got(server) }}
	}
	withNames := func(names ...string) cluster.APIServer {
		server := snap.APIServerResponse(1, 200)
		server.Certificate.DNSNames = names
		return server
	}
	working := withNames("kubernetes", "k8s.example")
	nameOfVIP, roundRobin := snap.EndpointResolvesTo(snap.TestVIP.String()), snap.EndpointResolvesTo("192.0.2.2", "192.0.2.1")
	usesPrivateVIP := snap.SetClusterEndpoint("https://" + snap.PrivateVIP.String() + ":6443")
	isFiltered := func(i int) snap.Change { return snap.SetNodeResponse(i, timedOut) }
	hasCredentials := func(s *cluster.Snapshot) { s.Selection.HasClientCertificate = true }
	for name, tt := range map[string]struct {
		changes []snap.Change
		want    string // a part of the warning, or "" for none
	}{
		"the VIP works":                  {},
		"the name does not resolve":      {[]snap.Change{snap.EndpointResolvesTo()}, "cannot resolve k8s.example"},
		"the node drains itself":         {[]snap.Change{snap.EndpointResolvesTo(), snap.SetTalosRelease(2, "v1.12.11")}, ""},
		"the load balancer works":        {loadBalancer(working), ""},
		"the load balancer refuses":      {loadBalancer(refused), "connection refused"},
		"the load balancer times out":    {loadBalancer(timedOut), "timed out"},
		"the load balancer ends TLS":     {loadBalancer(snap.EndpointResponse(200, "k8s.example")), "not that of a kube-apiserver"},
		"another cluster responds":       {loadBalancer(snap.EndpointResponse(200, "kubernetes")), "another cluster"},
		"the certificate has the name":   {[]snap.Change{nameOfVIP, snap.SetVIPResponse(withNames("kubernetes", "*.example"))}, ""},
		"the certificate lacks it":       {[]snap.Change{nameOfVIP, snap.SetVIPResponse(withNames("kubernetes"))}, "not valid for k8s.example"},
		"the VIP is unreachable":         {[]snap.Change{snap.VIPUnreachable}, "no route to host"},
		"the VIP has no path":            {[]snap.Change{snap.PrivateSecondVIP, usesPrivateVIP}, "no path"},
		"only another VIP has no path":   {[]snap.Change{snap.PrivateSecondVIP}, ""},
		"the port is wrong":              {[]snap.Change{snap.SetClusterEndpoint("https://192.0.2.50")}, "port 443"},
		"the endpoint's node refuses":    {[]snap.Change{snap.EndpointResolvesTo("192.0.2.2"), snap.SetNodeResponse(2, refused)}, "refused"},
		"another address works":          {[]snap.Change{roundRobin, snap.SetNodeResponse(1, working), snap.SetNodeResponse(2, refused)}, ""},
		"the endpoint was not probed":    {[]snap.Change{snap.EndpointResolvesTo("198.51.100.9")}, ""},
		"a tunnel to the Talos API":      {[]snap.Change{snap.AccessedThroughProxy, hasCredentials}, "tunnel"},
		"no kube-apiserver is reachable": {[]snap.Change{snap.VIPUnreachable, snap.ForEachNode(isFiltered)}, "on a machine that reaches"},
		"Omni upgrades the nodes":        {[]snap.Change{snap.AccessedThroughProxy}, ""},
	} {
		a := Assess(snap.Healthy(3, tt.changes...))
		upgrade, _ := a.CanI(safety.Upgrade, "cp-2")
		reboot, _ := a.CanI(Reboot, "cp-2")
		got := strings.Join(upgrade.Warnings, "\n")
		if !strings.Contains(got, tt.want) || strings.Contains(got, "--drain=false") != (tt.want != "") {
			t.Errorf("%s: warnings = %q; want %q", name, got, tt.want)
		}
		if upgrade.Answer == Yes && !strings.Contains(upgrade.Reason, tt.want) {
			t.Errorf("%s: reason = %q; want %q", name, upgrade.Reason, tt.want)
		}
		if upgrade.Answer != reboot.Answer || strings.Contains(reboot.Reason, "drain") {
			t.Errorf("%s: upgrade = %+v, reboot = %+v; want the same answer, and no drain for a reboot", name, upgrade, reboot)
		}
	}
}
