package diagnosis

import (
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// This file adds the steps that stop or wipe the first node of a symptom. Each step is only suggested if it is proven to
// be necessary and etcd can tolerate it.

// FirstNode returns the first node of a symptom that has nodes.
func (s *Symptom) FirstNode() *cluster.Node { return s.d.Nodes.Node(s.Nodes[0]) }

// AddDisruptiveSteps adds step templates that take the node down, if etcd tolerates the loss of the node. Otherwise it
// adds advice on how to make the reboot safe.
func (s *Symptom) AddDisruptiveSteps(proof remedy.Proof, templates ...string) {
	var steps []remedy.Step
	switch q := s.d.Etcd.Quorum; {
	case q.ToleratesLossOf(s.FirstNode()) == quorum.Won:
		steps = remedy.GuardDisruptiveSteps(proof, quorum.Won, s.ExpandSteps(templates...)...)
	case len(s.d.Snapshot.Nodes) == 1 && q.Voters.QuorumSize() < 2:
		steps = s.ExpandSteps("The fix requires a reboot of {node}, the only control plane node. Choose a time when the Kubernetes API can be down.")
	case len(s.d.Snapshot.Nodes) < quorum.MinVoters && q.VoterCount() == 2: // both members are always needed
		steps = s.ExpandSteps("The fix requires a reboot of {node}, which etcd needs for quorum. Choose a time when the Kubernetes API can be down.")
	default:
		steps = s.ExpandSteps(
			"The fix requires a reboot of {node}, but etcd may need that node for quorum. First fix what makes the reboot unsafe:",
			"$ vipctl can-i reboot {node}",
		)
	}
	s.Steps = append(s.Steps, steps...)
}

// AddReboot adds a reboot of the node, subject to the conditions of AddDisruptiveSteps. The explanation introduces the command.
func (s *Symptom) AddReboot(proof remedy.Proof, explanation string) {
	s.AddDisruptiveSteps(proof, explanation, "$ talosctl -n {address} reboot")
}

// AddRollback adds the return of the node to its previous Talos release, subject to the conditions of AddDisruptiveSteps.
func (s *Symptom) AddRollback(proof remedy.Proof) {
	s.AddDisruptiveSteps(proof,
		"Do not upgrade any other node. Roll this node back to its previous Talos release, which reboots the node:", "$ talosctl -n {address} rollback")
}

// AddRebootIfItHelps adds a reboot if that removes the cause of a service's failure, and reports whether it does.
func (s *Symptom) AddRebootIfItHelps() bool {
	switch s.Cause {
	case analysis.KernelLimit:
		s.AddReboot(remedy.ConfirmedBySnapshot(), "Reboot the node to free those kernel resources:")
	case analysis.NoContainer:
		s.AddReboot(remedy.OnlyIf("no container can start on the node"), "Reboot the node to reinitialize the container runtime:")
	default:
		return false
	}
	return true
}

// AddRejoin adds the steps that make the node rejoin etcd with an empty data directory, and reports whether it did. The
// other members must have quorum, and therefore the data, and no second cluster may exist.
func (s *Symptom) AddRejoin(proof remedy.Proof) bool {
	n := s.FirstNode()
	if !n.Services.Known() || analysis.IsRequestFailure(n.Stage) { // the node may still be starting
		return false
	}
	if s.d.Nodes.Any(s.d.Etcd.MayHaveForeignData) {
		s.AddDataComparison()
		return false
	}
	steps, isWipe := s.d.WipeSteps(Wipe{Node: n})
	if isWipe {
		steps = slices.Concat(s.learnerRemovalSteps(), steps, []remedy.Step{remedy.Instruction("The node then rejoins etcd.")})
	} else {
		steps = append(steps, s.ExpandSteps("Then get the next step:", "$ vipctl doctor")...)
	}
	steps = remedy.GuardDisruptiveSteps(proof, s.d.Etcd.Quorum.SurvivesWithout(n.Name), steps...)
	s.Steps, s.isFixWithheld = append(s.Steps, steps...), len(steps) == 0
	return len(steps) > 0
}

// learnerRemovalSteps removes the node's member if it is a learner, which keeps all other nodes out of etcd until then.
func (s *Symptom) learnerRemovalSteps() []remedy.Step {
	m, leader := s.d.Etcd.MemberOn(s.FirstNode()), s.d.Etcd.Leader
	if m == nil || !m.Learner || leader == nil || leader.Node == nil {
		return nil
	}
	return []remedy.Step{remedy.Instruction("Remove the learner from etcd:"), s.d.Talosctl(leader.Node, "etcd", "remove-member", m.ID)}
}

// AddDataComparison adds the next step for nodes that may have the data of different etcd clusters.
func (s *Symptom) AddDataComparison() {
	s.Steps = append(s.Steps, s.ExpandSteps("Do not wipe any node yet. Save and compare the etcd data of all nodes, and get the next steps:", BackUpEtcd)...)
}

// AddMemberRemoval adds the step that permanently removes an etcd member, unless the member may still be running.
func (s *Symptom) AddMemberRemoval(m *analysis.Member, proof remedy.Proof) {
	hasNode := m.State != analysis.Replaced && m.State != analysis.NeverStarted && m.Node != nil
	mayRun := hasNode && !s.d.Etcd.Liveness.IsDown(m.Node) && !analysis.IsInMaintenanceMode(m.Node)
	if mayRun && !s.d.Etcd.IsKnownToLackData(m.Node) {
		return
	}
	if s.d.Nodes.Any(s.d.Etcd.MayHaveForeignData) { // the request could reach the other cluster
		s.AddDataComparison()
		return
	}
	s.With("memberID", m.ID).With("voter", s.values("{other}"))
	if voter := analysis.FindFirst(s.d.Nodes.Each(), s.d.Etcd.HasHealthyMember); voter != nil { // only a member serves the request
		s.With("voter", voter.At())
	}
	remove := s.ExpandSteps("Remove the member from etcd:", "$ talosctl -n {voter} etcd remove-member {memberID}")
	steps := remedy.GuardDisruptiveSteps(proof, s.d.Etcd.Quorum.CurrentStatus(), remove...)
	s.Steps, s.isFixWithheld = append(s.Steps, steps...), len(steps) == 0
}
