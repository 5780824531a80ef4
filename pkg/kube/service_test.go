package kube

import (
	"encoding/json"
	"net/http"
	"net/netip"
	"testing"

	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestServiceAt(t *testing.T) {
	list := core.ServiceList{Kind: "ServiceList", APIVersion: "v1", Items: []core.Service{
		{Namespace: "default", Name: "kubernetes"},
		{
			Namespace: "web", Name: "ingress",
			Status: core.ServiceStatus{
				LoadBalancer: core.LoadBalancerStatus{
					Ingress: []core.LoadBalancerIngress{{Hostname: "x"}, {IP: "10.5.0.50"}},
				},
			},
		},
		{Namespace: "web", Name: "old", Spec: core.ServiceSpec{ExternalIPs: []string{"10.5.0.51"}}},
	}}
	code := http.StatusOK
	_, at := serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(code)
		if r.URL.Path != "/api/v1/services" || code != http.StatusOK {
			_ = json.NewEncoder(w).Encode(newFailureStatus(code, meta.StatusReasonForbidden))
			return
		}
		_ = json.NewEncoder(w).Encode(list)
	})
	c := newTokenClient(t, at.Port())
	nodes := []netip.Addr{netip.MustParseAddr("127.0.0.2"), at.Addr()} // the first address has no listener
	for addr, want := range map[string]string{"10.5.0.50": "web/ingress", "10.5.0.51": "web/old", "10.5.0.52": ""} {
		if got := c.ServiceAt(t.Context(), nodes, netip.MustParseAddr(addr)); got != cluster.Got(want) {
			t.Errorf("ServiceAt(%s) = %+v; want %q", addr, got, want)
		}
	}
	code = http.StatusForbidden
	if got := c.ServiceAt(t.Context(), nodes, netip.MustParseAddr("10.5.0.50")); got.Known() || got.Reason == cluster.NotAsked {
		t.Errorf("without permission to list Services, ServiceAt = %+v; want a failed query", got)
	}
	if got := newClient(t, &Config{}).ServiceAt(t.Context(), nodes, netip.MustParseAddr("10.5.0.50")); got.Reason != cluster.NotAsked {
		t.Errorf("without credentials, ServiceAt = %+v; want no query", got)
	}
}
