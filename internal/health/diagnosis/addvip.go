package diagnosis

import (
	"net/netip"
	"slices"

	"github.com/vipctl/vipctl/internal/configpatch"
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// selectorAdvice precedes a patch that enables DHCP. Talos takes the DHCP options from the last entry of an interface.
var selectorAdvice = remedy.Instruction(`If your configuration has a deviceSelector with dhcpOptions, omit "dhcp" from the patch.`)

// AddVIPSteps returns the rolls that add a VIP to the nodes. For the zero address, they use the nodes' own subnet and the
// placeholder ADDRESS.
func (d *Diagnosis) AddVIPSteps(vip netip.Addr, nodes []*cluster.Node) []remedy.Step {
	var caveats []remedy.Step
	patches := map[*cluster.Node]configpatch.Patch{}
	for _, n := range nodes {
		address, link := placeVIP(n, vip)
		if link != "" && analysis.RunsTalosMinorAtLeast(n, configpatch.VIPDocumentSince) {
			patches[n] = configpatch.VIPDocument(address, link)
			continue
		}
		entry, isKnown := interfaceEntry(n, link)
		if !isKnown {
			return []remedy.Step{remedy.Instruction("vipctl cannot derive the patch for " + n.Name + ". See " + VIPGuide)}
		}
		if entry.DHCP && !n.ConfigLayout.Known() {
			caveats = []remedy.Step{selectorAdvice}
		}
		patches[n] = configpatch.LegacyVIP(address, entry)
	}
	rolls := d.rollPatches(nodes, func(n *cluster.Node) []configpatch.Patch { return []configpatch.Patch{patches[n]} })
	return slices.Concat(caveats, rolls, checkAgain)
}

// placeVIP returns the address and the link for a node's patch. The link is "" if no patch is known to work.
func placeVIP(n *cluster.Node, vip netip.Addr) (address, link string) {
	if !n.Version.Known() || analysis.IsInCloud(n) {
		return "", ""
	}
	if vip.IsValid() {
		_, link = analysis.SegmentOf(n, vip)
		return vip.String(), link
	}
	link, _ = n.Holds(n.Addr)
	return "ADDRESS", link
}

// interfaceEntry returns the entry of machine.network.interfaces that leaves the addressing of a link unchanged. Talos merges
// the entry into an entry with the same name, or else appends it, as after a deviceSelector.
func interfaceEntry(n *cluster.Node, name string) (entry configpatch.Interface, isKnown bool) {
	links := n.Links.Value
	i := slices.IndexFunc(links, func(l cluster.Link) bool { return l.Name == name })
	mayReplaceVIP := len(n.VIPs.Value) > 0 // an entry has only one VIP
	if i < 0 || mayReplaceVIP || !n.Layers.Known() {
		return entry, false
	}
	link := links[i]
	if link.Kind != "vlan" {
		return configpatch.Interface{Name: name, DHCP: mayUseDefaultDHCP(n, link)}, true
	}
	entry = configpatch.ParseInterface(name)
	i = slices.IndexFunc(links, func(l cluster.Link) bool { return configpatch.VLANPrefix(l.Name) == entry.Name })
	if i < 0 || entry.VLAN.ID == 0 {
		return entry, false
	}
	parent := links[i]
	entry.Name, entry.DHCP = parent.Name, mayUseDefaultDHCP(n, parent)
	if link.MTU != parent.MTU { // Talos takes the MTU from the last entry of a VLAN
		entry.VLAN.MTU = link.MTU
	}
	return entry, true
}

// mayUseDefaultDHCP reports whether a link's lease may come from the DHCP client that Talos runs on NICs without an entry.
func mayUseDefaultDHCP(n *cluster.Node, link cluster.Link) bool {
	if link.Kind == "bond" || link.Kind == "bridge" || slices.Contains(n.ConfigLayout.Value.Interfaces, link.Name) {
		return false
	}
	isLease := func(a cluster.Layered) bool {
		return a.Link == link.Name && a.Layer == "operator" && a.Prefix.Addr().Is4()
	}
	return slices.ContainsFunc(n.Layers.Value, isLease)
}
