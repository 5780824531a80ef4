package rules

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
	"github.com/vipctl/vipctl/pkg/lint/internal/model"
	"github.com/vipctl/vipctl/pkg/lint/internal/schema"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// kubeSpanSettings returns the machine's KubeSpanConfig document, or else its legacy KubeSpan settings.
func kubeSpanSettings(m *model.Machine) *tree.Node {
	return m.Document("KubeSpanConfig").Or(m.LegacySetting("machine", "network", "kubespan"))
}

// excludesFromKubeSpan reports whether the machine's KubeSpan filters may exclude addr. A value that is not a
// prefix, such as a template variable, may exclude any address.
func excludesFromKubeSpan(m *model.Machine, addr netip.Addr) bool {
	excluded := kubeSpanSettings(m).Get("filters", "excludeAdvertisedNetworks")
	return slices.ContainsFunc(excluded.AsList(), func(at *tree.Node) bool {
		prefix, err := netip.ParsePrefix(at.Text())
		return at.Exists() && (err != nil || prefix.Contains(addr))
	})
}

// checkKubeSpan reports a VIP that its owner would advertise to KubeSpan peers. Talos advertises all routed
// addresses of a node (controllers/cluster/local_affiliate.go). If a crashed owner and its successor both
// advertise the VIP, a peer routes it to the one that is listed first (controllers/kubespan/peer_spec.go).
func checkKubeSpan(c *model.Cluster, report reportFunc) {
	for _, addr := range c.VIPs {
		excluding := slices.DeleteFunc(slices.Clone(c.Machines), func(m *model.Machine) bool { return !excludesFromKubeSpan(m, addr) })
		isInSharedPatch := slices.ContainsFunc(c.MachinesByVIP[addr], (*model.Machine).IsSharedPatch)
		for _, m := range c.Machines {
			enabled := kubeSpanSettings(m).Get("enabled")
			mayOwnVIP := m.Role != schema.Worker && (isInSharedPatch || m.IsSharedPatch() || m.FindVIP(addr) != nil)
			mayApply := func(o *model.Machine) bool { return o == m || o.IsPatch || m.IsPatch }
			if !enabled.EqualsBool(true) || !mayOwnVIP || slices.ContainsFunc(excluding, mayApply) {
				continue
			}
			message := "KubeSpan advertises VIP %s, so other nodes may keep routing the VIP to a crashed owner for up to 30m"
			if !m.Complete {
				message += finding.UnlessSetElsewhere
			}
			report(enabled, finding.Warning, kubeSpanFix(m, addr), message, addr)
		}
	}
}

// kubeSpanFix returns the setting that excludes addr from KubeSpan, in the format that the machine uses.
func kubeSpanFix(m *model.Machine, addr netip.Addr) string {
	prefix := netip.PrefixFrom(addr, addr.BitLen())
	if m.Document("KubeSpanConfig") != nil {
		return fmt.Sprintf("Exclude the VIP:\napiVersion: v1alpha1\nkind: KubeSpanConfig\nfilters:\n  excludeAdvertisedNetworks:\n    - %s", prefix)
	}
	return fmt.Sprintf("Exclude the VIP (requires Talos 1.12.4 or later):\n"+
		"machine:\n  network:\n    kubespan:\n      filters:\n        excludeAdvertisedNetworks:\n          - %s", prefix)
}
