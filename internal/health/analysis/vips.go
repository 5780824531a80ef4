package analysis

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// VIP is the analysis of one virtual IP.
type VIP struct {
	Addr netip.Addr
	// Verdict combines both snapshots if there are two.
	vip.Verdict
	// Verdicts holds the separate verdict of each snapshot. It is nil if there is only one snapshot.
	Verdicts     []vip.Verdict
	Observations []vip.Witness
	// LastOwner is the last known owner. It is "" if the VIP has an owner now, or if no previous owner is
	// known.
	LastOwner string
	// Reachable is whether a host presented a certificate on any port of the VIP. It is nil if the VIP could not be
	// probed. Only API shows whether clients are served.
	Reachable *bool
	API       API
	// NeedsConfirmation is true if the snapshot may have been taken during a handover.
	NeedsConfirmation bool
	// Queue is the VIP election in etcd, with the owner's key first. It is empty if the election was not
	// queried.
	Queue []Key
}

// NewVIP determines the ownership of a VIP and the state of its API. It combines both snapshots if there are two.
func NewVIP(nodes *Nodes, facts *cluster.VIP) VIP {
	s := nodes.Snapshot
	v := VIP{Addr: facts.Addr, Observations: Observations(s, facts)}
	v.Verdict = vip.Evaluate(v.Observations)
	if s.Earlier != nil {
		before := s.Earlier.VIP(facts.Addr)
		if before == nil { // the VIP was not known then, but the nodes still reported their addresses
			before = &cluster.VIP{Addr: facts.Addr}
		}
		v.Verdicts = []vip.Verdict{vip.Evaluate(Observations(s.Earlier, before)), v.Verdict}
		v.Verdict = vip.Confirm(v.Verdicts[0], v.Verdicts[1])
	}
	v.NeedsConfirmation = vip.NeedsConfirmation(v.Verdict)
	if !v.NeedsConfirmation && v.Ownership == vip.Unknown { // the responding node may have just acquired the VIP
		by := s.Node(v.RespondingNode())
		v.NeedsConfirmation = by != nil && by.Addresses.Known()
	}
	if slices.Equal(v.Silent, []string{Others}) { // there may be no other nodes
		v.Reason = "no node reports owning the VIP, but the list of control plane nodes may be incomplete"
	}
	if len(v.Owners) == 0 {
		v.LastOwner = lastOwner(s, v.Addr, v.Observations)
	}
	if (facts.APIServer.Known() || facts.Apid.Known()) && !IsTunneled(s) {
		v.Reachable = new(PresentsCertificate(facts.APIServer, facts.Apid))
	}
	v.API = nodes.evaluateAPI(&v, facts)
	return v
}

// SoleOwner returns the node that has the address, even if other sources disagree. It returns "" unless
// exactly one node has the address.
func (v *VIP) SoleOwner() string {
	if len(v.Owners) == 1 {
		return v.Owners[0]
	}
	return ""
}

// SoleOwnerAsList returns a list with SoleOwner, or nil if there is no single owner.
func (v *VIP) SoleOwnerAsList() []string {
	if len(v.Owners) == 1 {
		return v.Owners
	}
	return nil
}

// MayBeOwner reports whether an ambiguous observation may refer to the owner, in which case it is not a
// contradiction.
func (v *VIP) MayBeOwner(w vip.Witness) bool {
	return w.Silence == vip.Unclear && slices.Contains(w.Perhaps, v.SoleOwner())
}

// RespondingNode returns the node whose certificate the VIP presents, or "" if it is unknown.
func (v *VIP) RespondingNode() string {
	for _, w := range v.Observations {
		if w.Source == vip.Certificate {
			return w.Owner
		}
	}
	return ""
}

// AddFinding records a problem with the VIP.
func (v *VIP) AddFinding(trouble vip.Trouble, node, format string, args ...any) {
	v.Findings = append(v.Findings, vip.Finding{Kind: trouble, Node: node, Text: fmt.Sprintf(format, args...)})
}

// lastOwner returns the most likely previous owner, or "". It prefers the node that responds on the VIP, then
// an unreachable node that another source names, then the only failed node if its discovery entry includes the
// VIP.
func lastOwner(s *cluster.Snapshot, addr netip.Addr, observations []vip.Witness) string {
	isUnreachable := func(name string) bool { return s.Node(name) != nil && IsUnreachable(s.Node(name)) }
	for _, w := range observations {
		if w.Source == vip.Certificate && w.Owner != "" {
			return w.Owner
		}
	}
	for _, w := range slices.Backward(observations) { // the election is more recent than a neighbor entry
		if isUnreachable(w.Owner) {
			return w.Owner
		}
		if w.Owner != "" {
			return ""
		}
	}
	// The discovery entry of a failed node keeps the VIP after a failover. With a second failure, the entry may
	// therefore name an earlier owner.
	var failed []*cluster.Node
	for _, n := range s.Each() {
		if etcd := Service(n, "etcd"); IsUnreachable(n) || (etcd.ID != "" && !etcd.Healthy) {
			failed = append(failed, n)
		}
	}
	if len(failed) == 1 && IsUnreachable(failed[0]) && isDiscoveredWith(s, failed[0], addr) {
		return failed[0].Name
	}
	return ""
}

// isDiscoveredWith reports whether a discovery entry of the node includes the address.
func isDiscoveredWith(s *cluster.Snapshot, node *cluster.Node, addr netip.Addr) bool {
	for _, n := range s.Nodes {
		for _, p := range n.Discovery.Value {
			if slices.Contains(p.Addresses, addr) && matchesDiscoveryEntry(node, p) {
				return true
			}
		}
	}
	return false
}

// PresentsCertificate reports whether a kube-apiserver or apid presented a certificate.
func PresentsCertificate(server cluster.Fact[cluster.APIServer], apid cluster.Fact[cluster.Certificate]) bool {
	return server.Value.Certificate.Fingerprint != "" || apid.Value.Fingerprint != ""
}

// IsTunneled reports whether this machine reaches the cluster only through a proxy or a forwarded port. Failed probes
// from this machine then prove nothing about the cluster.
func IsTunneled(s *cluster.Snapshot) bool {
	isForwarded := func(n cluster.Node) bool { return n.Via != "" || (s.TalosProxy && TalosAPIResponds(&n)) }
	isDirect := func(n cluster.Node) bool {
		return (TalosAPIResponds(&n) && !isForwarded(n)) || PresentsCertificate(n.APIServer, n.Apid)
	}
	responds := func(v cluster.VIP) bool { return PresentsCertificate(v.APIServer, v.Apid) }
	hasDirectPath := slices.ContainsFunc(s.Nodes, isDirect) || slices.ContainsFunc(s.VIPs, responds)
	return s.Forwarded || (slices.ContainsFunc(s.Nodes, isForwarded) && !hasDirectPath)
}

// IsExternallyManaged reports whether something other than Talos manages a VIP: one node has the address, and no node
// has it configured as a VIP.
func (s *Nodes) IsExternallyManaged(v *VIP) bool {
	isLeftover := func(f vip.Finding) bool { return f.Kind == vip.LeftoverAddress }
	mayHaveIt := func(n *cluster.Node) bool { return !n.VIPs.Known() || slices.Contains(n.VIPs.Value, v.Addr) }
	return v.SoleOwner() != "" && slices.ContainsFunc(v.Findings, isLeftover) && s.Count(mayHaveIt) == 0
}
