package analysis

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// VIP is what the sources show of a virtual IP.
type VIP struct {
	Addr netip.Addr
	// Verdict is on what was seen both times, if there were two looks.
	vip.Verdict
	// Verdicts are the verdicts on both looks, each by itself; none if there was only one.
	Verdicts     []vip.Verdict
	Observations []vip.Witness
	// LastOwner is the node that had it when it was last seen, "" if a node has it now or if that is unknown.
	LastOwner string
	// Reachable says whether anything answers on it from here, nil if that was not tried.
	Reachable *bool
	// NeedsConfirmation means that what was seen may be a handover.
	NeedsConfirmation bool
	// Queue is the election in etcd, the owner's key first; none if it was not asked.
	Queue []Key
}

// NewVIP judges what was seen of the VIP, or what was seen both times if there were two looks.
func NewVIP(s *cluster.Snapshot, facts *cluster.VIP) VIP {
	v := VIP{Addr: facts.Addr, Observations: Observations(s, facts)}
	v.Verdict = vip.Evaluate(v.Observations)
	if s.Earlier != nil {
		before := s.Earlier.VIP(facts.Addr)
		if before == nil { // it was not known then, but the nodes reported their addresses anyway
			before = &cluster.VIP{Addr: facts.Addr}
		}
		v.Verdicts = []vip.Verdict{vip.Evaluate(Observations(s.Earlier, before)), v.Verdict}
		v.Verdict = vip.Confirm(v.Verdicts[0], v.Verdicts[1])
	}
	v.NeedsConfirmation = vip.NeedsConfirmation(v.Verdict)
	if !v.NeedsConfirmation && v.Ownership == vip.Unknown { // a node that answers there may just have taken it over
		by := s.Node(v.RespondingNode())
		v.NeedsConfirmation = by != nil && by.Addresses.Known()
	}
	if slices.Equal(v.Silent, []string{Others}) { // there may be none
		v.Reason = "no node reports owning the VIP, but the list of control plane nodes may be incomplete"
	}
	if len(v.Owners) == 0 {
		v.LastOwner = lastOwner(s, v.Addr, v.Observations)
	}
	if facts.APIServer.Known() || facts.Apid.Known() {
		v.Reachable = new(PresentsCertificate(facts.APIServer, facts.Apid))
	}
	return v
}

// SoleOwner is the one node that has the address, whatever other sources say; "" if there is none or more than one.
func (v *VIP) SoleOwner() string {
	if len(v.Owners) == 1 {
		return v.Owners[0]
	}
	return ""
}

// MayBeOwner reports whether what a source saw may well belong to the owner, which does not report it: nothing
// contradicts that.
func (v *VIP) MayBeOwner(w vip.Witness) bool {
	return w.Silence == vip.Unclear && slices.Contains(w.Perhaps, v.SoleOwner())
}

// RespondingNode is the node whose certificate answers on the VIP, "" if unknown.
func (v *VIP) RespondingNode() string {
	for _, w := range v.Observations {
		if w.Source == vip.Certificate {
			return w.Owner
		}
	}
	return ""
}

// AddFinding adds something that is wrong with the VIP.
func (v *VIP) AddFinding(trouble vip.Trouble, node, format string, args ...any) {
	v.Findings = append(v.Findings, vip.Finding{Kind: trouble, Node: node, Text: fmt.Sprintf(format, args...)})
}

// lastOwner is the node that answers on the VIP, or a silent node that another source names, or one whose addresses
// included the VIP when it last updated discovery.
func lastOwner(s *cluster.Snapshot, addr netip.Addr, witnesses []vip.Witness) string {
	quiet := func(name string) bool { return s.Node(name) != nil && IsUnreachable(s.Node(name)) }
	for _, w := range witnesses {
		if w.Source == vip.Certificate && w.Owner != "" { // it answers there now
			return w.Owner
		}
	}
	for _, w := range witnesses {
		if quiet(w.Owner) {
			return w.Owner
		}
	}
	for _, n := range s.Nodes {
		for _, p := range n.Discovery.Value {
			for _, other := range s.Nodes {
				if slices.Contains(p.Addresses, addr) && isCalled(&other, p) && quiet(other.Name) {
					return other.Name
				}
			}
		}
	}
	return ""
}

// PresentsCertificate reports whether a kube-apiserver or apid showed a certificate.
func PresentsCertificate(server cluster.Fact[cluster.APIServer], apid cluster.Fact[cluster.Certificate]) bool {
	return server.Value.Certificate.Fingerprint != "" || apid.Value.Fingerprint != ""
}

// IsExternallyManaged reports whether something other than Talos manages a VIP: one node has the address, and no node
// has it configured as a VIP.
func (s *Nodes) IsExternallyManaged(v *VIP) bool {
	isLeftover := func(f vip.Finding) bool { return f.Kind == vip.LeftoverAddress }
	mayHaveIt := func(n *cluster.Node) bool { return !n.VIPs.Known() || slices.Contains(n.VIPs.Value, v.Addr) }
	return v.SoleOwner() != "" && slices.ContainsFunc(v.Findings, isLeftover) && s.Count(mayHaveIt) == 0
}
