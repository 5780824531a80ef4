package vips

import (
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/pkg/vip"
)

var vipIsNodeAddress = diagnosis.Type{
	Check: ConfiguredID, Severity: diagnosis.Fail,
	Summary:  "the VIP {vip} of {nodes} is the address of {member}",
	Evidence: "etcd member {member} has the peer address {vip}.",
	Impact:   "Connections to {member} can reach the VIP owner instead.",
}

// checkNodeAddress reports a VIP that is the address of another control plane node, and returns whether it did. That node is
// usually missing from the snapshot, because vipctl never queries a VIP as a node.
func checkNodeAddress(d *diagnosis.Diagnosis, found *diagnosis.Report, v *analysis.VIP) bool {
	nodes := nodesWithVIP(d, v.Addr)
	member := analysis.FindFirst(d.Etcd.Members, func(m *analysis.Member) bool {
		hasNoOtherAddress := m.Node == nil || m.Node.Addr == v.Addr
		return analysis.PeerAddr(m) == v.Addr && hasNoOtherAddress && !slices.Contains(nodes, m.Name())
	})
	// The address of a lost node can become the VIP on purpose, so that clients keep their endpoint.
	isReused := isClusterEndpoint(d, v.Addr) && len(nodes) == len(d.Snapshot.Nodes) && !hasForeignHost(v)
	if member == nil || len(nodes) == 0 || isReused {
		return false
	}
	s := found.Add(&vipIsNodeAddress, nodes...).On(v.Addr).With("member", member.Label())
	s.WrongVIP = v.Addr
	s.Steps = s.ExpandSteps("Delete the VIP {vip} from the machine configuration of {nodes}{|, one node at a time}:")
	for _, n := range d.Nodes.FilterByNames(nodes) {
		s.Steps = append(s.Steps, d.Talosctl(n, "edit", "machineconfig"))
	}
	return true
}

func hasForeignHost(v *analysis.VIP) bool {
	for _, finding := range v.Findings {
		if finding.Kind == vip.ForeignHost {
			return true
		}
	}
	return false
}
