package services

import (
	"net/netip"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// node converts a manifest, without places.
func node(y *yaml.Node) *tree.Node {
	n := &tree.Node{Kind: y.Kind, Tag: y.ShortTag(), Value: y.Value}
	for i, below := range y.Content {
		if y.Kind == yaml.MappingNode && i%2 == 0 {
			n.Keys = append(n.Keys, node(below))
		} else {
			n.Children = append(n.Children, node(below))
		}
	}
	return n
}

func TestFind(t *testing.T) {
	vip := netip.MustParseAddr("10.40.0.10")
	for _, tt := range []struct{ text, pool string }{
		{
			"{kind: CiliumLoadBalancerIPPool, metadata: {name: lan}, spec: {blocks: [{cidr: 10.9.0.0/24}, {cidr: 10.40.0.0/24}]}}",
			"Cilium pool lan",
		},
		{
			"{kind: CiliumLoadBalancerIPPool, metadata: {name: lan}, spec: {disabled: false, serviceSelector: {}, blocks: [{start: 10.40.0.5, stop: 10.40.0.10}]}}",
			"Cilium pool lan",
		},
		{"{kind: CiliumLoadBalancerIPPool, metadata: {name: lan}, spec: {blocks: [{start: 10.40.0.10}]}}", "Cilium pool lan"},
		{"{kind: CiliumLoadBalancerIPPool, spec: {blocks: [{start: 10.40.0.11, stop: 10.40.0.20}]}}", "none"},
		{"{kind: CiliumLoadBalancerIPPool, spec: {blocks: [{}, 1, null]}}", "none"},
		{"{kind: CiliumLoadBalancerIPPool, spec: {disabled: true, blocks: [{cidr: 10.40.0.0/24}]}}", "none"},
		{"{kind: CiliumLoadBalancerIPPool, spec: {disabled: \"${OFF}\", blocks: [{cidr: 10.40.0.0/24}]}}", "none"},
		{"{kind: CiliumLoadBalancerIPPool, spec: {serviceSelector: {matchLabels: {a: b}}, blocks: [{cidr: 10.40.0.0/24}]}}", "none"},
		{"{kind: CiliumLoadBalancerIPPool, spec: {blocks: [{cidr: \"${LAN}\"}]}}", "none"},

		{"{kind: IPAddressPool, metadata: {name: lan}, spec: {autoAssign: true, addresses: [10.40.0.0/28]}}", "MetalLB pool lan"},
		{"{kind: IPAddressPool, metadata: {name: lan}, spec: {addresses: [fd00::/64, 10.40.0.1 - 10.40.0.20]}}", "MetalLB pool lan"},
		{"{kind: IPAddressPool, spec: {autoAssign: false, addresses: [10.40.0.0/28]}}", "none"},
		{"{kind: IPAddressPool, spec: {serviceAllocation: {namespaces: [dns]}, addresses: [10.40.0.0/28]}}", "none"},

		{
			"{kind: ConfigMap, metadata: {name: kubevip}, data: {range-global: \"10.9.0.1-10.9.0.2,10.40.0.10-10.40.0.12\"}}",
			"kube-vip pool range-global",
		},
		{"{kind: ConfigMap, metadata: {name: kubevip}, data: {cidr-dns: 10.40.0.8/29}}", "kube-vip pool cidr-dns"},
		{"{kind: ConfigMap, metadata: {name: other}, data: {cidr-dns: 10.40.0.8/29}}", "none"},

		{"{kind: Service, spec: {type: LoadBalancer, loadBalancerIP: 10.40.0.10}}", ""},
		{"{kind: Service, spec: {externalIPs: [10.40.0.9, 10.40.0.10]}}", ""},
		{"{kind: HelmRelease, spec: {values: {service: {annotations: {lbipam.cilium.io/ips: \"10.40.0.9,10.40.0.10\"}}}}}", ""},
		{"{kind: Service, spec: {loadBalancerIP: 10.40.0.11}}", "none"},
		{"{kind: CustomResourceDefinition, spec: {loadBalancerIP: 10.40.0.10}}", "none"},
	} {
		var document yaml.Node
		if err := yaml.Unmarshal([]byte(tt.text), &document); err != nil {
			t.Fatal(err)
		}
		got := "none"
		for _, a := range Find(node(document.Content[0])) {
			if a.At == nil {
				t.Errorf("%s: addresses %+v without a place", tt.text, a)
			}
			if a.Contains(vip) {
				got = a.Pool
			}
		}
		if got != tt.pool {
			t.Errorf("%s gives %s from the pool %q; want %q", tt.text, vip, got, tt.pool)
		}
	}
}
