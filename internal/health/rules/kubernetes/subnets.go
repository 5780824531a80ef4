package kubernetes

import (
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/rules/etcd"
)

var noAddressInSubnets = diagnosis.Type{
	Check: KubeletID, Severity: diagnosis.Warn, Needs: diagnosis.VPNAddress, Blocks: diagnosis.WithBoot,
	Summary:     "no address of {nodes} is in the subnets for {service}",
	Evidence:    "The machine configuration allows only {subnets}.",
	Impact:      "Talos cannot start {service} after a boot.",
	BlockReason: "{service} would not start again, because the node has no address in {subnets}",
	Fix:         []string{"Check whether the node has lost an address:", "$ talosctl -n {addresses} get addresses"},
}

// checkSubnetFilters reports subnets that match no address. No controller fails in that case: Talos keeps the previous
// address until the next boot.
func checkSubnetFilters(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	for _, n := range d.Nodes.Each() {
		if d.Nodes.Boots.IsInTransition(n) { // an interface may still be waiting for DHCP
			continue
		}
		if subnets := analysis.UnmatchedSubnets(n, n.NodeIPSubnets.Value); len(subnets) > 0 {
			s := found.Add(&noAddressInSubnets, n.Name).With("service", "the kubelet").With("subnets", subnets)
			s.AddFix("Otherwise, correct {nodeIPSetting}:", diagnosis.EditConfig)
			if analysis.IsServiceUnlisted(n, "kubelet") {
				s.Severity, s.Breaks = diagnosis.Fail, diagnosis.LocalKubelet
			}
		}
		// The etcd checks explain a member that has already stopped.
		if subnets := analysis.UnmatchedSubnets(n, n.EtcdConfig.Value.AdvertisedSubnets); len(subnets) > 0 && !analysis.IsEtcdStopped(n) {
			s := found.Add(&noAddressInSubnets, n.Name).With("service", "etcd").With("subnets", subnets)
			s.Check = etcd.PeerAddressesID
			s.AddFix("Otherwise, correct {etcdSubnetsSetting}{andNoVIP}:", diagnosis.EditConfig)
		}
	}
}
