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
	return m.Document("KubeSpanConfig").Or(m.Document("").Get("machine", "network", "kubespan"))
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

// listMachinesExcludingFromKubeSpan returns machines whose KubeSpan filters may exclude addr.
func listMachinesExcludingFromKubeSpan(c *model.Cluster, addr netip.Addr) []*model.Machine {
	filtering := model.Memoize(c, "KubeSpan filters", func() (list []*model.Machine) {
		for _, m := range c.Machines {
			if kubeSpanSettings(m).Get("filters", "excludeAdvertisedNetworks").Exists() {
				list = append(list, m)
			}
		}
		return list
	})
	return model.Memoize(c, model.IndexKey{Kind: "KubeSpan exclusions", Value: addr}, func() []*model.Machine {
		return slices.DeleteFunc(slices.Clone(filtering), func(m *model.Machine) bool { return !excludesFromKubeSpan(m, addr) })
	})
}

// checkKubeSpan reports a VIP that its owner would advertise to KubeSpan peers. Talos advertises all routed
// addresses of a node (controllers/cluster/local_affiliate.go). If a crashed owner and its successor both
// advertise the VIP, a peer routes it to the one that is listed first (controllers/kubespan/peer_spec.go).
func checkKubeSpan(c *model.Cluster, m *model.Machine, report reportFunc) {
	enabled := kubeSpanSettings(m).Get("enabled")
	if !enabled.EqualsBool(true) || m.Role == schema.Worker {
		return
	}
	vips := slices.Clone(m.VIPs)
	for _, addr := range c.VIPs {
		inSharedPatch := c.HasMachine(model.IndexKey{Kind: "shared VIP", Value: addr}, func(other *model.Machine) bool {
			return other.IsSharedPatch() && other.FindVIP(addr) != nil
		})
		if m.IsSharedPatch() || inSharedPatch {
			vips = append(vips, &model.VIP{Addr: addr})
		}
	}
	handled := map[netip.Addr]bool{}
	for _, v := range vips {
		if !v.Addr.IsValid() || handled[v.Addr] {
			continue
		}
		handled[v.Addr] = true
		excludes := func(other *model.Machine) bool { return other.IsPatch || m.IsPatch }
		if excludesFromKubeSpan(m, v.Addr) || slices.ContainsFunc(listMachinesExcludingFromKubeSpan(c, v.Addr), excludes) {
			continue
		}
		message := "KubeSpan advertises VIP %s, so other nodes may keep routing the VIP to a crashed owner for up to 30m"
		if !m.Complete {
			message += finding.UnlessSetElsewhere
		}
		report(enabled, finding.Warning, kubeSpanFix(m, v.Addr), message, v.Addr)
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
