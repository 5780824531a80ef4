package configpatch

import "net/netip"

// AllowEtcdPeers returns the firewall rule that accepts connections to etcd's peer port from the given addresses.
func AllowEtcdPeers(addrs []netip.Addr) Patch {
	var ingress []Patch
	for _, addr := range addrs {
		ingress = append(ingress, setting("subnet", netip.PrefixFrom(addr, addr.BitLen()).String()))
	}
	ports := setting("ports", []int{2380}).with("protocol", "tcp")
	return document("NetworkRuleConfig", setting("name", "allow-etcd-peers").with("portSelector", ports).with("ingress", ingress))
}
