package lint

import (
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// with returns the control-plane nodes that have a VIP and those that lack it. Nodes that could have it in an unread
// part or in another file are in neither list.
func (c *cluster) with(addr netip.Addr) (with, without []*machine) {
	for _, m := range c.controlPlanes {
		elsewhere := func(o *machine) bool {
			return o.vip(addr) != nil && m.canBe(o) && (o.isSingle || !m.complete) && m.insteadOf(addr, c.machines) == nil
		}
		switch {
		case m.vip(addr) != nil:
			with = append(with, m)
		case !m.hasUnread && !slices.ContainsFunc(c.machines, elsewhere) && !slices.ContainsFunc(m.vips, func(v *virtualIP) bool { return !v.addr.IsValid() }):
			without = append(without, m)
		}
	}
	return with, without
}

func names(machines []*machine) (list []string) {
	for _, m := range machines {
		list = text.Add(list, m.name)
	}
	return list
}

func judgeAlike(c *cluster, found found) {
	for _, addr := range c.vips {
		with, without := c.with(addr)
		if len(with) == 0 {
			continue
		}
		others := names(with)
		for _, m := range without {
			isOfCluster := func(other *machine) bool { // what is missing in its file can make it another cluster's
				return m.complete || path.Dir(other.at.File) == path.Dir(m.at.File) || m.endpoint.Exists() && m.endpointHost() == other.endpointHost()
			}
			if !slices.ContainsFunc(with, isOfCluster) {
				continue
			}
			if own := m.insteadOf(addr, with); own != nil {
				alike, _ := c.with(own.addr)
				isMinority := len(alike) < len(with) || len(alike) == len(with) && m != c.controlPlanes[0] // in a tie, the first machine is right
				if isMinority {
					found(own.at, Error, addr.String(), "%s uses VIP %s, but %s %s %s", m.name, own.addr, text.List(others), text.Verb(others, "uses", "use"), addr)
				}
				continue
			}
			role, caveat, severity := "the VIP", "", Error
			if m.endpointHost() == addr.String() {
				role = "the cluster endpoint"
			}
			if m.isPatch {
				caveat, severity = unlessSetElsewhere, Warning
			}
			at, instead := m.roomFor(addr, with[0])
			found(at, severity, instead, "%[3]s cannot take over %[4]s because VIP %[1]s is configured only on %[2]s%[5]s", addr, text.List(others), m.name, role, caveat)
		}
	}
}

// insteadOf returns a VIP that only this machine has, while the others have addr.
func (m *machine) insteadOf(addr netip.Addr, others []*machine) *virtualIP {
	for _, v := range m.vips {
		known := slices.ContainsFunc(others, func(o *machine) bool { return o != m && o.vip(v.addr) != nil })
		if v.addr.IsValid() && v.addr.Is4() == addr.Is4() && !known {
			return v
		}
	}
	return nil
}

// roomFor returns where a missing VIP belongs on a machine, and what to write there, in the style of a machine that
// has it. The link is the one in the VIP's subnet, or else that of the other machine. instead is "" if that has no
// name.
func (m *machine) roomFor(addr netip.Addr, like *machine) (at *tree.Node, instead string) {
	has := like.vip(addr)
	own := find(m.links, func(l *link) bool { return l.subnetWith(addr).IsValid() })
	if own == nil {
		own = find(m.links, has.link.canBeSame)
	}
	at, name := m.at, has.link.name
	if own != nil {
		at, name = own.at, own.name
	}
	switch {
	case own != nil && has.inInterface:
		return at, fmt.Sprintf("vip:\n  ip: %s", addr)
	case own == nil && has.link.alias:
		return at, ""
	case !has.inInterface:
		return at, strings.TrimSpace(Snippet(Documents, addr, name))
	case m.at.Get("ipAddress").Exists(): // talhelper's
		return at, "networkInterfaces:" + withVIP(addr, name, "\n  ")
	}
	return at, strings.TrimSpace(Snippet(Legacy, addr, name))
}

// judgeLinksAlike ignores names such as enp3s0, which depend on the hardware. The ID of a VLAN does not.
func judgeLinksAlike(c *cluster, found found) {
	first := make(map[netip.Addr]*machine)
	for _, m := range c.controlPlanes {
		for _, v := range m.vips {
			judgeVLAN(c, m, v, found)
			proven := v.link.subnetWith(v.addr).IsValid()
			numbered := strings.HasPrefix(v.link.name, "eth") || strings.HasPrefix(v.link.name, "bond")
			if proven || v.link.alias || !numbered || !v.addr.IsValid() {
				continue
			}
			other := first[v.addr]
			if other == nil {
				first[v.addr] = m
			} else if there := other.vip(v.addr).link; there.name != v.link.name {
				found(v.linkAt, Note, "", "VIP %s uses interface %s here, but %s on %s", v.addr, v.link, there, other.name)
			}
		}
	}
}

// judgeVLAN finds a VIP that is on another VLAN than on all other machines, of which there must be several.
func judgeVLAN(c *cluster, m *machine, v *virtualIP, found found) {
	here, vlans := v.link.vlan, make(map[string]int) // how many nodes have the VIP on each; "" is none
	for _, o := range c.controlPlanes {
		if other := o.vip(v.addr); other != nil {
			vlans[other.link.vlan]++
		}
	}
	if here == "" || vlans[here] != 1 || len(vlans) != 2 || m.hasUnread {
		return
	}
	for other, count := range vlans {
		if other == here || other == "" || count < 2 {
			continue
		}
		key := "vlanID"
		if v.inInterface {
			key = "vlanId"
		}
		found(v.link.at, Warning, key+": "+other, "VIP %[1]s will be unreachable while %[4]s owns it, because %[4]s uses VLAN %[2]s and the other nodes use VLAN %[3]s", v.addr, here, other, m.name)
	}
}

const removeVIP = "Remove the VIP from this worker."

// judgeWorker accepts a document in a patch for all machines, because a worker ignores it.
func judgeWorker(c *cluster, m *machine, found found) {
	for _, v := range m.vips {
		isForAll := slices.ContainsFunc(c.controlPlanes, func(o *machine) bool {
			return slices.ContainsFunc(o.vips, func(other *virtualIP) bool { return other.at.Place == v.at.Place })
		})
		switch {
		case m.kind != worker || v.isDocument && isForAll:
		case isForAll:
			found(v.at, Error, "Move the VIP to a patch that applies only to control plane nodes.", "%s is a worker, and Talos allows VIP %s only on control plane nodes", m.name, v.text)
		case v.isDocument:
			found(v.at, Warning, removeVIP, "worker %s cannot own VIP %s because workers do not run etcd", m.name, v.text)
		default:
			found(v.at, Error, removeVIP, "%s is a worker, and Talos allows VIP %s only on control plane nodes", m.name, v.text)
		}
	}
}

// judgeCount only counts if each file is for a single machine.
func judgeCount(c *cluster, found found) {
	isComplete := !c.hasBrokenFile && !c.hasLargerState && !slices.ContainsFunc(c.controlPlanes, func(m *machine) bool { return !m.isSingle || m.isPatch })
	if len(c.vips) == 0 || !isComplete {
		return
	}
	count := 0
	for _, m := range c.controlPlanes {
		count += max(len(m.reached), 1)
	}
	switch count {
	case 1:
		m := c.controlPlanes[0]
		found(m.at, Note, "", "%s is the only control plane node in these files, so the VIP cannot fail over", m.name)
	case 2:
		found(c.controlPlanes[len(c.controlPlanes)-1].at, Warning, "", "with only two control plane nodes, etcd loses quorum and the VIP goes down if either node fails")
	}
}

// claim is something that only one machine can have, such as an address.
type claim struct {
	what string
	at   *tree.Node
}

// claims returns those of a machine, without the VIP, which judgeTaken checks.
func (c *cluster) claims(m *machine) (list []claim) {
	if name := m.host.KnownText(); name != "" && len(m.reached) < 2 {
		list = append(list, claim{"hostname " + name, m.host})
	}
	for _, a := range append(m.outside(), slices.DeleteFunc(m.own(), func(a address) bool { return !c.differing[a.Masked()] })...) {
		if !slices.Contains(c.vips, a.Addr()) {
			list = append(list, claim{"address " + a.Addr().String(), a.at})
		}
	}
	for _, d := range m.documents {
		if at := hardwareIn(d.Get("selector", "match")); d.Get("kind").Text() == "LinkAliasConfig" && at != nil {
			list = append(list, claim{"MAC address " + strings.ToLower(at.Text()), at})
		}
	}
	for _, l := range m.links {
		if text := l.hardware.KnownText(); text != "" && !strings.Contains(text, "*") {
			list = append(list, claim{"MAC address " + strings.ToLower(text), l.hardware})
		}
	}
	return list
}

// findDiffering finds the subnets in which at least two of three machines have their own address. On a link that only the machine uses, all
// can have the same.
func (c *cluster) findDiffering() {
	all := map[netip.Prefix][]netip.Addr{}
	for _, m := range c.machines {
		for _, a := range m.own() {
			if !a.IsSingleIP() {
				all[a.Masked()] = append(all[a.Masked()], a.Addr())
			}
		}
	}
	c.differing = map[netip.Prefix]bool{}
	for subnet, addresses := range all {
		slices.SortFunc(addresses, netip.Addr.Compare)
		count := len(addresses)
		c.differing[subnet] = count > 2 && len(slices.Compact(addresses)) >= count-1
	}
}

// judgeApart finds claims of several machines. It ignores files that can be for several machines, or for the same.
func judgeApart(c *cluster, found found) {
	owners := make(map[string][]*machine)
	var more []claim
	for _, m := range c.machines {
		if !m.isSingle {
			continue
		}
		for _, claim := range c.claims(m) {
			others := owners[claim.what]
			if slices.ContainsFunc(others, func(o *machine) bool { return o == m || m.canBe(o) }) {
				continue
			}
			if len(others) > 0 {
				more = append(more, claim)
			}
			owners[claim.what] = append(others, m)
		}
	}
	for _, claim := range more {
		who := names(owners[claim.what])
		if len(who) < len(owners[claim.what]) { // they have the same name
			who = nil
			for _, m := range owners[claim.what] {
				who = text.Add(who, path.Base(m.at.File))
			}
			if len(who) == 1 {
				who = []string{"several nodes"}
			}
		}
		found(claim.at, Error, "", "duplicate %s on %s", claim.what, text.List(who))
	}
}

// inVLAN is an address of a machine in a VLAN.
type inVLAN struct {
	m            *machine
	vlan, subnet string
	at           *tree.Node
}

// judgeOddVLAN finds a machine on which a VLAN has another subnet, or a subnet another VLAN, than on all others.
func judgeOddVLAN(c *cluster, found found) {
	var all []inVLAN
	for _, m := range c.machines {
		for _, l := range m.links {
			hasVIP := slices.ContainsFunc(m.vips, func(v *virtualIP) bool { return v.link == l }) // judgeVLAN looks at that
			for _, a := range l.addresses {
				if l.vlan != "" && !hasVIP && a.Addr().Is4() && !a.IsSingleIP() {
					all = append(all, inVLAN{m, l.vlan, a.Masked().String(), a.at})
				}
			}
		}
	}
	vlan, subnet := func(a inVLAN) string { return a.vlan }, func(a inVLAN) string { return a.subnet }
	for _, a := range all {
		if other := a.onOthers(all, vlan, subnet); other != "" {
			found(a.at, Warning, "Choose an address in "+other+".", "VLAN %s uses subnet %s here, but %s on the other nodes", a.vlan, a.subnet, other)
		} else if other := a.onOthers(all, subnet, vlan); other != "" {
			found(a.at, Warning, "", "subnet %s is on VLAN %s here, but on VLAN %s on the other nodes", a.subnet, a.vlan, other)
		}
	}
}

// onOthers returns the value that all other machines have for the same key, of which there must be several, "" if this one has it too.
func (a inVLAN) onOthers(all []inVLAN, key, value func(inVLAN) string) string {
	var here, there, machines []string
	for _, other := range all {
		switch {
		case key(other) != key(a):
		case other.m == a.m:
			here = text.Add(here, value(other))
		default:
			there, machines = text.Add(there, value(other)), text.Add(machines, other.m.name)
		}
	}
	if len(there) != 1 || len(machines) < 2 || slices.Contains(here, there[0]) {
		return ""
	}
	return there[0]
}

// judgeTokens finds workers that cannot join the cluster, because their token is not that of the control plane.
func judgeTokens(c *cluster, found found) {
	for _, key := range []string{"machine", "cluster"} {
		token := func(m *machine) *tree.Node { return m.document("").Get(key, "token") }
		isKnown := func(m *machine) bool {
			text := token(m).KnownText()
			return text != "" && !strings.HasPrefix(text, "ENC")
		}
		first := find(c.machines, func(m *machine) bool { return m.kind == controlplane && isKnown(m) })
		if first == nil {
			continue
		}
		right := token(first)
		for _, m := range c.machines {
			if m.kind == worker && isKnown(m) && token(m).Text() != right.Text() {
				found(token(m), Warning, "", "%s cannot join the cluster because its %s.token differs from the token in %s", m.name, key, right.File)
			}
		}
	}
}
