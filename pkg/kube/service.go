package kube

import (
	"context"
	"net/netip"
	"slices"

	core "k8s.io/api/core/v1"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// ServiceAt returns the "namespace/name" of the Service that has addr as an external or load balancer IP, or
// "" if there is none. It queries the kube-apiservers on the nodes, because any host could be responding on
// addr. Without credentials, it returns the zero Fact.
func (c *Client) ServiceAt(ctx context.Context, nodes []netip.Addr, addr netip.Addr) cluster.Fact[string] {
	if _, err := c.nodeConfigs(nodes); err != nil {
		return cluster.Fact[string]{}
	}
	list := &core.ServiceList{}
	if err := c.listObjects(ctx, nodes, core.SchemeGroupVersion, "services", "", list); err != nil {
		return cluster.See("", err)
	}
	for _, s := range list.Items {
		//nolint:staticcheck // load balancers still honor the deprecated field
		ips := append([]string{s.Spec.LoadBalancerIP}, s.Spec.ExternalIPs...)
		for _, ingress := range s.Status.LoadBalancer.Ingress {
			ips = append(ips, ingress.IP)
		}
		if slices.ContainsFunc(ips, func(text string) bool { ip, err := netip.ParseAddr(text); return err == nil && ip.Unmap() == addr }) {
			return cluster.Got(s.Namespace + "/" + s.Name)
		}
	}
	return cluster.Got("")
}
