// Package services finds the addresses that manifests of Kubernetes give to Services.
package services

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// Addresses are a single address, a subnet or a range.
type Addresses struct {
	At *tree.Node
	// Pool names the pool from which any Service can get them; "" if a certain Service has them.
	Pool string
	text string
}

// requests are the keys by which a Service, or the values of its chart, ask for an address.
var requests = strings.Fields(`loadBalancerIP externalIPs lbipam.cilium.io/ips io.cilium/lb-ipam-ips metallb.io/loadBalancerIPs
	metallb.universe.tf/loadBalancerIPs kube-vip.io/loadbalancerIPs`)

// Words has a word of each manifest in which Find can find something.
var Words = append([]string{"CiliumLoadBalancerIPPool", "IPAddressPool", "kubevip"}, requests...)

// Find returns the addresses in a manifest. It leaves out pools that are off, or only for some Services.
func Find(d *tree.Node) []Addresses {
	spec, name := d.Get("spec"), d.Get("metadata", "name").Text()
	switch d.Get("kind").Text() {
	case "CustomResourceDefinition":
		return nil
	case "CiliumLoadBalancerIPPool":
		return ofCilium(spec, "Cilium pool "+name)
	case "IPAddressPool":
		if auto := spec.Get("autoAssign"); auto.Exists() && !auto.Is(true) || spec.Get("serviceAllocation").Exists() {
			return nil
		}
		return read("MetalLB pool "+name, spec.Get("addresses"))
	case "ConfigMap":
		if name == "kubevip" {
			return ofKubeVIP(d.Get("data"))
		}
	}
	return requested(d)
}

// read reads an address, or several in a list or between commas.
func read(pool string, value *tree.Node) (list []Addresses) {
	for _, at := range value.All() {
		for text := range strings.SplitSeq(at.Text(), ",") {
			list = append(list, Addresses{at, pool, strings.TrimSpace(text)})
		}
	}
	return list
}

func ofCilium(spec *tree.Node, pool string) (list []Addresses) {
	if off := spec.Get("disabled"); off.Exists() && !off.Is(false) || len(spec.Get("serviceSelector").Values()) > 0 {
		return nil
	}
	for _, block := range spec.Get("blocks").Or(spec.Get("cidrs")).Items() {
		list = append(list, read(pool, block.Get("cidr"))...)
		if start := block.Get("start"); start.Exists() {
			list = append(list, Addresses{start, pool, start.Text() + "-" + block.Get("stop").Or(start).Text()})
		}
	}
	return list
}

func ofKubeVIP(data *tree.Node) (list []Addresses) {
	for i, value := range data.Values() {
		if key := data.Keys[i].Value; strings.HasPrefix(key, "cidr-") || strings.HasPrefix(key, "range-") {
			list = append(list, read("kube-vip pool "+key, value)...)
		}
	}
	return list
}

// requested returns the addresses for which Services ask.
func requested(d *tree.Node) (list []Addresses) {
	d.Each(func(n *tree.Node) {
		for key, value := range n.Pairs() {
			if key != nil && slices.Contains(requests, key.Value) {
				list = append(list, read("", value)...)
			}
		}
	})
	return list
}

// Contain reports whether an address is one of these. It is not if they are unknown, such as a variable.
func (a Addresses) Contain(addr netip.Addr) bool {
	if subnet, err := netip.ParsePrefix(a.text); err == nil {
		return subnet.Contains(addr)
	}
	from, to, isRange := strings.Cut(a.text, "-")
	if !isRange {
		to = from
	}
	first, err := netip.ParseAddr(strings.TrimSpace(from))
	last, lastErr := netip.ParseAddr(strings.TrimSpace(to))
	return err == nil && lastErr == nil && first.Compare(addr) <= 0 && addr.Compare(last) <= 0
}
