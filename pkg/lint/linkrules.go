package lint

import (
	"net/netip"
	"slices"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/typo"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// references has the keys with which documents name a link that another one makes.
var references = map[string]string{"LinkConfig": "name", "DHCPv4Config": "name", "DHCPv6Config": "name", "VLANConfig": "parent", "Layer2VIPConfig": "link", "HCloudVIPConfig": "link"}

// made returns the names of the links that the documents of a machine make, and of those in other files of the cluster: if the names of
// files differ in a number, they can still be about one machine.
func (c *cluster) made(m *machine) (names, elsewhere []string) {
	for _, o := range c.machines {
		list := &elsewhere
		if o == m || m.canBe(o) {
			list = &names
		}
		for _, l := range o.links {
			if l.at.Get("kind").Text() == "" { // an interface of the document without a kind
				*list = text.Add(*list, l.name)
			}
		}
		for _, d := range o.documents { // not o.links: the first document about a link may be that of its DHCP
			kind := d.Get("kind").Text()
			if kind == "LinkAliasConfig" || kind != "LinkConfig" && purposes[kind] == ofLink {
				*list = text.Add(*list, d.Get("name").Text())
			}
		}
	}
	return names, elsewhere
}

// judgeLinkExists finds documents for a link that nothing makes. The names of network cards are not known here.
func judgeLinkExists(c *cluster, m *machine, found found) {
	isReference := func(d *tree.Node) bool { return references[d.Get("kind").Text()] != "" }
	if m.hasUnread || !slices.ContainsFunc(m.documents, isReference) {
		return
	}
	made, elsewhere := c.made(m)
	for _, d := range m.documents {
		at := d.Get(references[d.Get("kind").Text()])
		name := at.KnownText()
		isMade := slices.ContainsFunc(slices.Concat(made, elsewhere), func(other string) bool { return (&link{name: name}).isAlias(other) })
		isReported := slices.ContainsFunc(m.vips, func(v *virtualIP) bool { return v.linkAt == at && m.otherLinkFor(v) != nil })
		if name == "" || isMade || isReported || fromHardware().MatchString(name) {
			continue
		}
		right := typo.Meant(name, made)
		if i := slices.IndexFunc(made, func(other string) bool { return numberless.Replace(other) == numberless.Replace(name) }); i >= 0 {
			right = made[i]
		}
		if right != "" {
			found(at, Error, right, "interface %s is not defined by any document", name)
		}
	}
}

// judgeLayerLink finds a VIP in a file for all machines whose link has its subnet on none of them.
func judgeLayerLink(c *cluster, found found) {
	for _, m := range c.machines {
		for _, v := range m.vips {
			if m.isSingle || v.cloud || v.link.subnetWith(v.addr).IsValid() {
				continue
			}
			right := c.linksFor(v.addr)
			if len(right) > 0 && !slices.ContainsFunc(right, v.link.canBeSame) {
				v.reportWrongLink(right[0], found)
			}
		}
	}
}

// linksFor returns the links of single machines that have the subnet of a VIP.
func (c *cluster) linksFor(addr netip.Addr) (links []*link) {
	for _, m := range c.machines {
		for _, l := range m.links {
			if m.isSingle && l.subnetWith(addr).IsValid() {
				links = append(links, l)
			}
		}
	}
	return links
}

// judgeTwice finds an address that two links of a machine have.
func judgeTwice(_ *cluster, m *machine, found found) {
	for i, l := range m.links {
		for _, other := range m.links[:i] {
			for _, a := range l.addresses {
				isTwice := slices.ContainsFunc(other.addresses, func(b address) bool { return a.Addr() == b.Addr() })
				isRing := a.IsSingleIP() || a.Bits() == a.Addr().BitLen()-1 // links to one neighbour each can share it
				if isTwice && !isRing && m.isSingle && !slices.Contains(l.sameLink, other) {
					found(a.at, Error, "", "%s has address %s on both %s and %s", m.name, a.Addr(), other, l)
				}
			}
		}
	}
}
