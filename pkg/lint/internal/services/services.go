// Package services finds the IP addresses that Kubernetes manifests assign to Services.
package services

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// Addresses is a single IP address, a subnet or an address range.
type Addresses struct {
	At *tree.Node
	// Pool names the load balancer pool that contains the addresses. It is "" if a specific Service requests
	// them.
	Pool string
	// IsAPIServer is true if the Service forwards to the kube-apiserver.
	IsAPIServer bool
	text        string
}

// requestKeys lists the keys with which a Service or its Helm values request an address.
var requestKeys = strings.Fields(`loadBalancerIP externalIPs lbipam.cilium.io/ips io.cilium/lb-ipam-ips metallb.io/loadBalancerIPs
	metallb.universe.tf/loadBalancerIPs kube-vip.io/loadbalancerIPs`)

// Keywords is used to filter files before parsing. Find returns nothing for a manifest that contains none of
// these strings.
var Keywords = append([]string{"CiliumLoadBalancerIPPool", "IPAddressPool", "kubevip"}, requestKeys...)

// Find returns the Service addresses in a manifest. It omits pools that are disabled or restricted to
// selected Services.
func Find(d *tree.Node) []Addresses {
	spec, name := d.Get("spec"), d.TextAt("metadata", "name")
	switch d.DocumentKind() {
	case "CustomResourceDefinition":
		return nil
	case "CiliumLoadBalancerIPPool":
		return readCiliumPool(spec, "Cilium pool "+name)
	case "IPAddressPool":
		auto := spec.Get("autoAssign")
		isManual := auto.Exists() && !auto.EqualsBool(true)
		if isManual || spec.Has("serviceAllocation") {
			return nil
		}
		return readAddresses("MetalLB pool "+name, spec.Get("addresses"))
	case "ConfigMap":
		if name == "kubevip" {
			return readKubeVIPPools(d.Get("data"))
		}
	}
	return findRequestedAddresses(d)
}

// readAddresses reads a single value, a YAML list or a comma-separated list of addresses.
func readAddresses(pool string, value *tree.Node) (list []Addresses) {
	for _, at := range value.AsList() {
		for text := range strings.SplitSeq(at.Text(), ",") {
			list = append(list, Addresses{At: at, Pool: pool, text: strings.TrimSpace(text)})
		}
	}
	return list
}

func readCiliumPool(spec *tree.Node, pool string) (list []Addresses) {
	disabled := spec.Get("disabled")
	mayBeDisabled := disabled.Exists() && !disabled.EqualsBool(false)
	if mayBeDisabled || len(spec.Get("serviceSelector").Values()) > 0 {
		return nil
	}
	for _, block := range spec.Get("blocks").Or(spec.Get("cidrs")).Items() {
		list = append(list, readAddresses(pool, block.Get("cidr"))...)
		if start := block.Get("start"); start.Exists() {
			stop := block.Get("stop").Or(start)
			list = append(list, Addresses{At: start, Pool: pool, text: start.Text() + "-" + stop.Text()})
		}
	}
	return list
}

func readKubeVIPPools(data *tree.Node) (list []Addresses) {
	for key, value := range data.Pairs() {
		if name := key.Text(); strings.HasPrefix(name, "cidr-") || strings.HasPrefix(name, "range-") {
			list = append(list, readAddresses("kube-vip pool "+name, value)...)
		}
	}
	return list
}

// findRequestedAddresses returns the addresses that Services request explicitly.
func findRequestedAddresses(d *tree.Node) (list []Addresses) {
	d.Walk(func(n *tree.Node) {
		for key, value := range n.Pairs() {
			if slices.Contains(requestKeys, key.Text()) {
				list = append(list, readAddresses("", value)...)
			}
		}
	})
	isAPIServer := slices.ContainsFunc(d.Get("spec", "ports").Items(), func(port *tree.Node) bool {
		return port.Get("targetPort").Or(port.Get("port")).Text() == "6443"
	})
	for i := range list {
		list[i].IsAPIServer = isAPIServer
	}
	return list
}

// IsWholeSubnet reports whether a is a subnet of at least 256 addresses.
func (a Addresses) IsWholeSubnet() bool {
	const hostBits = 8
	subnet, err := netip.ParsePrefix(a.text)
	return err == nil && subnet.Addr().BitLen()-subnet.Bits() >= hostBits
}

// Addr returns the address that a Service requests. The result is invalid for a pool and for a variable.
func (a Addresses) Addr() (addr netip.Addr) {
	if a.Pool == "" {
		addr, _ = netip.ParseAddr(a.text)
	}
	return addr
}

// Contains reports whether a includes addr. It returns false if a cannot be parsed, for example because it is
// a variable.
func (a Addresses) Contains(addr netip.Addr) bool {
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
