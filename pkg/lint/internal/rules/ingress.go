package rules

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/vipctl/vipctl/pkg/lint/internal/model"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// checkLinkIngress reports a NetworkLinkIngressConfig whose explicit destinations omit a VIP of its link. Talos drops
// the packets to all other destinations, even to the node's own addresses.
func checkLinkIngress(c *model.Cluster, m *model.Machine, report reportFunc) {
	sources := c.Peers[m]
	if m.GeneratesConfig {
		sources = []*model.Machine{m}
	}
	for _, v := range m.VIPs {
		if !v.Addr.IsValid() || v.Link.Name == "" {
			continue
		}
		lists := listIngressDestinations(sources, v.Link.Name)
		mayAcceptVIP := func(at *tree.Node) bool { return at.HasPlaceholder() || model.ParseSubnet(at.Text()).Contains(v.Addr) }
		if len(lists) == 0 || slices.ContainsFunc(tree.AllScalars(lists), mayAcceptVIP) {
			continue
		}
		fix := fmt.Sprintf("Add %s to destinationAddresses.", netip.PrefixFrom(v.Addr, v.Addr.BitLen()))
		message := fmt.Sprintf("%s drops all packets to VIP %s, because destinationAddresses does not include the VIP", v.Link, v.Addr)
		reportMissingSetting(m, report, lists[0], fix, message)
	}
}

// listIngressDestinations returns the destinationAddresses lists that the machines set for a link.
func listIngressDestinations(machines []*model.Machine, link string) (lists []*tree.Node) {
	for _, m := range machines {
		for _, d := range m.Documents {
			if d.DocumentKind() == "NetworkLinkIngressConfig" && d.TextAt("name") == link && d.Has("destinationAddresses") {
				lists = append(lists, d.Get("destinationAddresses"))
			}
		}
	}
	return lists
}
