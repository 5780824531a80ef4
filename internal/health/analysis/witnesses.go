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

// here is what a witness has instead of a node if this machine looked by itself.
const here = "here"

// Others is what a witness has instead of a node for control-plane nodes that may exist beside those of the snapshot.
const Others = "others"

// Observations returns what every source says of the VIP: each node of its own addresses, then the certificate, the
// segment, this machine's neighbour table, and the election. A source that was not asked is not a witness, but a node
// always is, because it may be the owner.
func Observations(s *cluster.Snapshot, v *cluster.VIP) []vip.Witness {
	var witnesses []vip.Witness
	held := false
	for i := range s.Nodes {
		w := addressWitness(&s.Nodes[i], v.Addr)
		held = held || w.Owner != ""
		witnesses = append(witnesses, w)
	}
	mayBeOthers := len(s.Nodes) > 0 && !HasAllNodes(s)
	if mayBeOthers && !held {
		witnesses = append(witnesses, vip.Witness{Source: vip.Address, From: Others, Silence: vip.NoAnswer,
			Error: "cannot list the other control plane nodes from etcd or cluster discovery"})
	}
	witnesses = slices.Concat(witnesses, certificateWitnesses(s, v), hardwareWitnesses(s, v))
	if names, link := OnServiceLink(s, v.Addr); len(names) > 0 {
		ignoreServiceLinks(s, v.Addr, link, witnesses)
	}
	if len(v.Elections) > 0 {
		witnesses = append(witnesses, electionWitnesses(s, v)...)
	}
	return witnesses
}

// ignoreServiceLinks makes an answer for the VIP count only if it is the owner's: every node of the cluster answers,
// because Kubernetes has put the address on that link.
func ignoreServiceLinks(s *cluster.Snapshot, addr netip.Addr, link string, witnesses []vip.Witness) {
	for i := range witnesses {
		w, isOwners := &witnesses[i], false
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

// OnServiceLink are the nodes on which Kubernetes has put the address because a Service has it, and the link.
func OnServiceLink(s *cluster.Snapshot, addr netip.Addr) (names []string, link string) {
	for _, n := range s.Nodes {
		for _, a := range n.Addresses.Value {
			if a.Prefix.Addr() == addr && cluster.IsServiceLink(a.Link) {
				names, link = append(names, n.Name), a.Link
			}
		}
	}
	return names, link
}

func addressWitness(n *cluster.Node, addr netip.Addr) vip.Witness {
	w := vip.Witness{Source: vip.Address, From: n.Name}
	_, holds := n.Holds(addr)
	switch {
	case !n.Reachable.Known():
		w.Silence, w.Error = vip.NoAnswer, n.Reachable.Why()
	case !n.Addresses.Known():
		w.Silence, w.Error = vip.NoAnswer, n.Addresses.Why()
	case holds:
		w.Owner, w.By = n.Name, origin(n, addr)
	}
	return w
}

// origin is how the address got onto the node. If the node has it with several prefixes, the most doubtful one counts: a
// static address that the VIP operator also assigns stays when the election is lost.
//
// Talos keeps one spec per link and prefix, that of the highest layer: default, cmdline, platform, operator,
// configuration (v1.13.9 internal/app/machined/pkg/controllers/network/address_merge.go). DHCP is in the layer operator
// too, but only the VIP operator assigns an address without a network (operator/vip.go there). A spec can name the link
// differently from its status, such as by its hardware address.
func origin(n *cluster.Node, addr netip.Addr) vip.Origin {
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
			case l.Layer == "operator" && l.Prefix.IsSingleIP():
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

// certificateWitnesses compare the certificate that answers on the VIP with each node's own: that of the kube-apiserver
// or, if that shows none, of apid.
func certificateWitnesses(s *cluster.Snapshot, v *cluster.VIP) []vip.Witness {
	w := vip.Witness{Source: vip.Certificate, From: here}
	isNamed := func(n *cluster.Node) bool { return slices.Contains(v.Apid.Value.Addresses, n.Addr) }
	switch {
	case v.APIServer.Reason == cluster.NotAsked && v.Apid.Reason == cluster.NotAsked:
		return nil
	case v.APIServer.Value.Certificate.Fingerprint != "":
		w = identify(s, v, w, v.APIServer.Value.Certificate.Fingerprint, func(n *cluster.Node) string { return n.APIServer.Value.Certificate.Fingerprint })
	case v.Apid.Value.Fingerprint != "":
		w = identify(s, v, w, v.Apid.Value.Fingerprint, func(n *cluster.Node) string {
			if n.Apid.Value.Fingerprint == "" && isNamed(n) && newNodes(s).Count(isNamed) == 1 {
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

// hardwareWitnesses are one for each hardware address that answered for the VIP on the segment, and one for the address
// to which this machine sends. No answer counts as silence, because a frame can get lost; no entry in the neighbour
// table counts as nothing.
func hardwareWitnesses(s *cluster.Snapshot, v *cluster.VIP) []vip.Witness {
	identifyHardware := func(source vip.Source, hw string) vip.Witness {
		return identify(s, v, vip.Witness{Source: source, From: here}, hw, func(n *cluster.Node) string {
			if HasMACAddress(n, hw) {
				return hw
			}
			if n.Links.Known() {
				return "another"
			}
			return n.Neighbour.Value.HardwareAddr
		})
	}
	var witnesses []vip.Witness
	switch {
	case v.ARP.Reason == cluster.NotAsked:
	case v.ARP.Reason == cluster.Unauthorized || v.ARP.Reason == cluster.Unsupported:
		witnesses = append(witnesses, vip.Witness{Source: vip.ARP, From: here, Silence: vip.NotAsked, Error: v.ARP.Why()})
	case len(v.ARP.Value) == 0:
		witnesses = append(witnesses, vip.Witness{Source: vip.ARP, From: here, Silence: vip.NoAnswer, Error: cmp.Or(v.ARP.Why(), "no ARP or NDP reply")})
	}
	for _, r := range v.ARP.Value {
		witnesses = append(witnesses, identifyHardware(vip.ARP, r.HardwareAddr))
	}
	if v.Neighbour.Value.InUse() {
		witnesses = append(witnesses, identifyHardware(vip.Neighbour, v.Neighbour.Value.HardwareAddr))
	}
	return witnesses
}

// electionWitnesses are what each node's etcd says of the queue: the first in it was elected. The members answer one
// after the other, so the newest answer counts, and an older one that names another node is unclear.
func electionWitnesses(s *cluster.Snapshot, v *cluster.VIP) []vip.Witness {
	newest := NewestElection(v)
	var witnesses []vip.Witness
	for _, view := range v.Elections {
		w := vip.Witness{Source: vip.Election, From: view.Node}
		e := view.Election.Value
		switch {
		case view.Election.Reason == cluster.Unauthorized || view.Election.Reason == cluster.NotAsked:
			w.Silence, w.Error = vip.NotAsked, view.Election.Why()
		case !view.Election.Known():
			w.Silence, w.Error = vip.NoAnswer, view.Election.Why()
		case e.Revision < newest.Revision && elected(e) != elected(newest):
			w.Silence, w.Error = vip.Unclear, fmt.Sprintf("another etcd member returned a newer revision (%d)", newest.Revision)
		case elected(e) != "":
			w = identify(s, v, w, elected(e), hostname)
		}
		witnesses = append(witnesses, w)
	}
	return witnesses
}

// hostname is the name that a node writes into its key, "" if unknown: then the node is called by its address.
func hostname(n *cluster.Node) string {
	if n.Name == n.Addr.String() {
		return n.Hostname.Value
	}
	return cmp.Or(n.Hostname.Value, n.Name)
}

// NewestElection is the answer of the highest revision, the zero value if there is none.
func NewestElection(v *cluster.VIP) (newest cluster.Election) {
	for _, view := range v.Elections {
		if view.Election.Known() && view.Election.Value.Revision > newest.Revision {
			newest = view.Election.Value
		}
	}
	return newest
}

// elected is the host name of the first in the queue, "" if that is empty.
func elected(e cluster.Election) string {
	if len(e.Candidates) == 0 {
		return ""
	}
	return e.Candidates[0].Hostname
}

// identify completes what a source says if it saw something that identifies a machine, such as a hardware address. of
// returns what each node has, "" if unknown. What no node has belongs to a stranger. If it may belong to a node that did
// not report its own, it is unclear, unless another node holds the VIP: then two machines have it.
func identify(s *cluster.Snapshot, v *cluster.VIP, w vip.Witness, seen string, of func(*cluster.Node) string) vip.Witness {
	var having, unsure []string
	elsewhere := false // a node holds the VIP, and has something else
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
	case !elsewhere && len(unsure) == 0 && !HasAllNodes(s):
		w.Silence, w.Error = vip.Unclear, seen+" may belong to an undiscovered control plane node"
	case len(unsure) > 0 && !elsewhere, len(s.Nodes) == 0:
		w.Silence, w.Error, w.Perhaps = vip.Unclear, seen+" may belong to "+strings.Join(unsure, " or "), unsure
	default:
		w.Stranger, w.Perhaps = seen, unsure
	}
	return w
}
