package analysis

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// fromThisMachine is the From value of an observation that this machine made directly.
const fromThisMachine = "here"

// Others is the From value of the observation that stands for control plane nodes that may be missing from
// the snapshot.
const Others = "others"

// Observations returns what each source reports about the VIP, in this order: the nodes' address lists, the
// certificate, ARP, this machine's neighbor table, and the election. A source that was not queried is
// omitted. Every node is included, because any node may be the owner.
func Observations(s *cluster.Snapshot, v *cluster.VIP) []vip.Witness {
	var observations []vip.Witness
	held := false
	for i := range s.Nodes {
		w := observeAddress(&s.Nodes[i], v.Addr)
		held = held || w.Owner != ""
		observations = append(observations, w)
	}
	mayBeOthers := len(s.Nodes) > 0 && !HasAllControlPlaneNodes(s)
	if mayBeOthers && !held {
		observations = append(observations, vip.Witness{Source: vip.Address, From: Others, Silence: vip.NoAnswer,
			Error: "cannot list the other control plane nodes from etcd or cluster discovery"})
	}
	observations = slices.Concat(observations, observeOwnerByCertificate(s, v), observeMACAddresses(s, v))
	if !held {
		ignoreOutdatedAddresses(s, v, observations)
	}
	if names, link := NodesWithServiceAddress(s, v.Addr); len(names) > 0 {
		ignoreServiceLinks(s, v.Addr, link, observations)
	}
	if len(v.Elections) > 0 {
		observations = append(observations, observeElection(s, v)...)
	}
	return observations
}

// ignoreOutdatedAddresses discards the address list of a node that announced the VIP while it was being queried.
func ignoreOutdatedAddresses(s *cluster.Snapshot, v *cluster.VIP, observations []vip.Witness) {
	for i, n := range s.Each() {
		for _, reply := range v.ARP.Value {
			if reply.Announced && HasMACAddress(n, reply.HardwareAddr) {
				observations[i].Silence, observations[i].Error = vip.NoAnswer, "the node announced the VIP after it had listed its addresses"
			}
		}
	}
}

// ignoreServiceLinks marks the observations that name a host other than the owner as ambiguous. Every node
// responds for an address that Kubernetes has assigned to the Service interface.
func ignoreServiceLinks(s *cluster.Snapshot, addr netip.Addr, link string, observations []vip.Witness) {
	for i := range observations {
		w, isOwners := &observations[i], false
		if n := s.Node(w.Owner); n != nil {
			_, isOwners = n.Holds(addr)
		}
		if !isOwners && (w.Owner != "" || w.Stranger != "") {
			*w = vip.Witness{Source: w.Source, From: w.From, Silence: vip.Unclear, Error: "every node responds because the VIP is assigned to " + link}
			for _, n := range s.Nodes {
				w.Perhaps = append(w.Perhaps, n.Name)
			}
		}
	}
}

// NodesWithServiceAddress returns the nodes on which Kubernetes has assigned the address for a Service, and the
// interface name.
func NodesWithServiceAddress(s *cluster.Snapshot, addr netip.Addr) (names []string, link string) {
	for _, n := range s.Nodes {
		for _, a := range n.Addresses.Value {
			if a.Prefix.Addr() == addr && cluster.IsServiceLink(a.Link) {
				names, link = append(names, n.Name), a.Link
			}
		}
	}
	return names, link
}

func observeAddress(n *cluster.Node, addr netip.Addr) vip.Witness {
	w := vip.Witness{Source: vip.Address, From: n.Name}
	_, holds := n.Holds(addr)
	switch {
	case !n.Reachable.Known():
		w.Silence, w.Error = vip.NoAnswer, n.Reachable.Why()
	case !n.Addresses.Known():
		w.Silence, w.Error = vip.NoAnswer, n.Addresses.Why()
	case holds:
		w.Owner, w.By = n.Name, addressOrigin(n, addr)
	}
	return w
}

// addressOrigin returns how the node got the address. If the node has the address with several prefixes, the
// most problematic origin counts, because a static address remains after the node loses the election.
//
// Talos keeps one spec per link and prefix, from the highest layer: default, cmdline, platform, operator,
// configuration (v1.13.9 internal/app/machined/pkg/controllers/network/address_merge.go). DHCP also uses the
// operator layer, but only the VIP operator assigns a single-address prefix (operator/vip.go). A spec can
// name the link differently than its status does, for example by MAC address.
func addressOrigin(n *cluster.Node, addr netip.Addr) vip.Origin {
	worst := vip.Origin("")
	if !n.Layers.Known() {
		return worst
	}
	weight := []vip.Origin{"", vip.ByElection, vip.ByConfig, vip.ByNobody}
	for _, a := range n.Addresses.Value {
		if a.Prefix.Addr() != addr || cluster.IsServiceLink(a.Link) {
			continue
		}
		by := vip.ByNobody
		for _, l := range n.Layers.Value {
			another := l.Link != a.Link && slices.ContainsFunc(n.Links.Value, func(link cluster.Link) bool { return link.Name == l.Link })
			switch {
			case l.Prefix != a.Prefix || another:
			case l.Layer == cluster.LayerOperator && l.Prefix.IsSingleIP():
				by = vip.ByElection
			case by != vip.ByElection:
				by = vip.ByConfig
			}
		}
		if slices.Index(weight, by) > slices.Index(weight, worst) {
			worst = by
		}
	}
	return worst
}

// observeOwnerByCertificate identifies the node whose certificate the VIP presents. It compares kube-apiserver
// certificates, or apid certificates if the kube-apiserver presented none.
func observeOwnerByCertificate(s *cluster.Snapshot, v *cluster.VIP) []vip.Witness {
	w := vip.Witness{Source: vip.Certificate, From: fromThisMachine}
	served := v.APIServer.Value.Certificate
	isNamed := func(n *cluster.Node) bool {
		return slices.Contains(slices.Concat(served.Addresses, v.Apid.Value.Addresses), n.Addr)
	}
	isOnlyNamed := func(n *cluster.Node) bool { return isNamed(n) && newNodes(s).Count(isNamed) == 1 }
	switch {
	case v.APIServer.Reason == cluster.NotAsked && v.Apid.Reason == cluster.NotAsked:
		return nil
	case served.Fingerprint != "":
		w = identifyHost(s, v, w, served.Fingerprint, func(n *cluster.Node) string {
			if IsAPIServerBlocked(n) && isOnlyNamed(n) { // the node's own certificate is unavailable
				return served.Fingerprint
			}
			return n.APIServer.Value.Certificate.Fingerprint
		})
	case v.Apid.Value.Fingerprint != "":
		w = identifyHost(s, v, w, v.Apid.Value.Fingerprint, func(n *cluster.Node) string {
			// Talos issues a new certificate when the node acquires the VIP.
			mayBeOutdated := !slices.Contains(n.Apid.Value.Addresses, v.Addr)
			if mayBeOutdated && isOnlyNamed(n) {
				return v.Apid.Value.Fingerprint
			}
			return n.Apid.Value.Fingerprint
		})
	default:
		w.Silence = vip.NoAnswer
		w.Error = cmp.Or(v.APIServer.Detail, v.APIServer.Value.Error, v.Apid.Detail, "no certificate presented")
	}
	return []vip.Witness{w}
}

// observeMACAddresses returns an observation for each MAC address that replied to ARP or NDP for the VIP, and
// one for this machine's neighbor entry. A missing reply is inconclusive, because frames can be lost. A
// missing neighbor entry yields no observation.
func observeMACAddresses(s *cluster.Snapshot, v *cluster.VIP) []vip.Witness {
	identifyHardware := func(source vip.Source, hw string) vip.Witness {
		return identifyHost(s, v, vip.Witness{Source: source, From: fromThisMachine}, hw, func(n *cluster.Node) string {
			if HasMACAddress(n, hw) {
				return hw
			}
			if n.Links.Known() {
				return "another"
			}
			return n.Neighbour.Value.HardwareAddr
		})
	}
	var observations []vip.Witness
	switch {
	case v.ARP.Reason == cluster.NotAsked:
	case v.ARP.Reason == cluster.Unauthorized || v.ARP.Reason == cluster.Unsupported:
		observations = append(observations, vip.Witness{Source: vip.ARP, From: fromThisMachine, Silence: vip.NotAsked, Error: v.ARP.Why()})
	case len(v.ARP.Value) == 0:
		observations = append(observations, vip.Witness{
			Source:  vip.ARP,
			From:    fromThisMachine,
			Silence: vip.NoAnswer,
			Error:   cmp.Or(v.ARP.Why(), "no ARP or NDP reply"),
		})
	}
	for _, r := range v.ARP.Value {
		observations = append(observations, identifyHardware(vip.ARP, r.HardwareAddr))
	}
	if v.Neighbour.Value.InUse() {
		observations = append(observations, identifyHardware(vip.Neighbour, v.Neighbour.Value.HardwareAddr))
	}
	return observations
}

// observeElection returns the election winner according to each node's etcd. The members respond at different
// times, so the newest revision counts. An older response that names another node is ambiguous.
func observeElection(s *cluster.Snapshot, v *cluster.VIP) []vip.Witness {
	newest := NewestElection(v)
	var observations []vip.Witness
	for _, view := range v.Elections {
		w := vip.Witness{Source: vip.Election, From: view.Node}
		e := view.Election.Value
		switch {
		case view.Election.Reason == cluster.Unauthorized || view.Election.Reason == cluster.NotAsked:
			w.Silence, w.Error = vip.NotAsked, view.Election.Why()
		case !view.Election.Known():
			w.Silence, w.Error = vip.NoAnswer, view.Election.Why()
		case e.Revision < newest.Revision && electedHostname(e) != electedHostname(newest):
			w.Silence, w.Error = vip.Unclear, fmt.Sprintf("another etcd member returned a newer revision (%d)", newest.Revision)
		case electedHostname(e) != "":
			w = identifyHost(s, v, w, electedHostname(e), electionHostname)
		}
		observations = append(observations, w)
	}
	return observations
}

// electionHostname returns the hostname that the node writes into its election key. It returns "" if the
// electionHostname is unknown, in which case the node is named after its address.
func electionHostname(n *cluster.Node) string {
	if n.Name == n.Addr.String() {
		return n.Hostname.Value
	}
	return cmp.Or(n.Hostname.Value, n.Name)
}

// NewestElection returns the election with the highest revision, or the zero value if no member returned one.
func NewestElection(v *cluster.VIP) (newest cluster.Election) {
	for _, view := range v.Elections {
		if view.Election.Known() && view.Election.Value.Revision > newest.Revision {
			newest = view.Election.Value
		}
	}
	return newest
}

// electedHostname returns the hostname of the first candidate, or "" if there are no candidates.
func electedHostname(e cluster.Election) string {
	if len(e.Candidates) == 0 {
		return ""
	}
	return e.Candidates[0].Hostname
}

// identifyHost completes an observation with the node that owns the identifier seen, such as a MAC address.
// The callback returns a node's own identifier, or "" if it is unknown.
//
// An identifier that no node has belongs to a foreign host. If some node did not report its identifier, the
// observation is ambiguous, unless a different node owns the VIP. In that case two machines have the VIP.
func identifyHost(s *cluster.Snapshot, v *cluster.VIP, w vip.Witness, seen string, of func(*cluster.Node) string) vip.Witness {
	var having, unsure []string
	elsewhere := false // a node with a different identifier owns the VIP
	for _, n := range s.Each() {
		_, holds := n.Holds(v.Addr)
		switch its := of(n); {
		case strings.EqualFold(its, seen):
			having = append(having, n.Name)
		case its == "":
			unsure = append(unsure, n.Name)
		case holds:
			elsewhere = true
		}
	}
	switch {
	case len(having) == 1:
		w.Owner = having[0]
	case len(having) > 1:
		w.Silence, w.Error = vip.Unclear, seen+" belongs to "+strings.Join(having, " and ")
	case !elsewhere && len(unsure) == 0 && !HasAllControlPlaneNodes(s):
		w.Silence, w.Error = vip.Unclear, seen+" may belong to an undiscovered control plane node"
	case len(unsure) > 0 && !elsewhere, len(s.Nodes) == 0:
		w.Silence, w.Error, w.Perhaps = vip.Unclear, seen+" may belong to "+strings.Join(unsure, " or "), unsure
	default:
		w.Stranger, w.Perhaps = seen, unsure
	}
	return w
}
