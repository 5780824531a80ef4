package diagnosis

import (
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// This file holds the advice on changing the etcd configuration. Before Talos 1.15, a change takes effect at the next boot.
// Since then, a change restarts etcd immediately, so editing all nodes together can lose quorum.

// AddFixIfEtcdNeedsReboot appends step templates to the fix, unless every node applies etcd changes without a reboot.
func (s *Symptom) AddFixIfEtcdNeedsReboot(steps ...string) {
	if s.d.Nodes.Any(needsRebootForEtcdChange) || !s.d.Nodes.Any(analysis.RestartsEtcdOnChange) {
		s.AddFix(steps...)
	}
}

func needsRebootForEtcdChange(n *cluster.Node) bool {
	return n.Version.Known() && !analysis.RestartsEtcdOnChange(n)
}

// AddEtcdRestart adds the step that restarts a failed etcd service once the cause of its failure is fixed.
func (s *Symptom) AddEtcdRestart() {
	switch {
	case !analysis.RestartsEtcdOnChange(s.FirstNode()):
		s.AddReboot(remedy.ConfirmedBySnapshot(), "After the fix, reboot {node}, because only a reboot restarts etcd:")
	case s.Cause == analysis.BrokenImage: // removing an image does not change the configuration
		s.AddReboot(remedy.OnlyIf("etcd still fails after the fix"), "Reboot {node} to pull the image again:")
	default:
		s.Steps = append(s.Steps, s.ExpandSteps("After the fix, Talos restarts etcd on {node} automatically.")...)
	}
}

// mayRestartEtcd reports whether the edit that the step templates advise can restart etcd on a node with one of the
// addresses. A node with an unknown release is assumed to restart etcd if any other node does.
func (s *Symptom) mayRestartEtcd(templates, addresses []string) bool {
	mayRestart := func(n *cluster.Node) bool { return slices.Contains(addresses, n.At()) && !needsRebootForEtcdChange(n) }
	if !s.d.Nodes.Any(analysis.RestartsEtcdOnChange) || !s.d.Nodes.Any(mayRestart) {
		return false
	}
	isEtcdFault := s.d.Check(s.Check).Category == CategoryEtcd || s.ConcernsEtcd
	return isEtcdFault || slices.ContainsFunc(templates, namesEtcdSetting)
}

// appendEtcdEdit appends the steps that edit the nodes with the given addresses one at a time. Only the first node gets an
// edit command, so that pasting the steps cannot restart several members.
func (s *Symptom) appendEtcdEdit(steps []remedy.Step, addresses []string) []remedy.Step {
	nodes := s.inRestartOrder(addresses)
	if len(nodes) == 0 {
		return steps
	}
	if last := len(steps) - 1; last >= 0 && strings.HasSuffix(steps[last].Text(), ":") {
		steps[last] = remedy.Instruction(strings.TrimSuffix(steps[last].Text(), ":") + ".")
	}
	var names []string
	for _, n := range nodes {
		names = append(names, n.Name)
	}
	const restarts = "Since Talos 1.15, a change to the etcd configuration restarts etcd immediately. "
	edit := remedy.Command("talosctl -n %s edit machineconfig", nodes[0].At())
	isTooSmall := len(s.d.Snapshot.Nodes) < quorum.MinVoters
	switch {
	case s.d.canRestartEtcdOn(nodes[0]):
		steps = append(steps, remedy.Instruction(restarts+"Change only "+names[0]+" now:"), edit)
	case isTooSmall:
		steps = append(steps, remedy.Instruction(restarts+"Change "+names[0]+" at a time when the Kubernetes API can be down:"), edit)
	default:
		return append(steps, s.ExpandSteps(RecoverOtherMembers(restarts+"That could lose quorum now.")...)...)
	}
	if len(names) == 1 {
		return steps
	}
	if isTooSmall {
		return append(steps, remedy.Instruction("Change "+names[1]+" only after etcd on "+names[0]+" has restarted."))
	}
	then := "Then change " + text.List(names[1:]) + text.SingularOrPlural(names[1:], "", ", one at a time") +
		". Before you change a healthy member, check that etcd keeps quorum without it:"
	return append(steps, remedy.Instruction(then), remedy.Command("vipctl etcd --without %s", names[1]))
}

// canRestartEtcdOn reports whether a restart of the node's etcd member cannot cause a loss of quorum.
func (d *Diagnosis) canRestartEtcdOn(n *cluster.Node) bool {
	return d.Etcd.Quorum.ToleratesLossOf(n) == quorum.Won || d.Etcd.Quorum.CurrentStatus() == quorum.Lost
}

// inRestartOrder returns the nodes with the given addresses in the order in which to restart their etcd members. Members
// with the symptom precede the others, which may be unable to reconnect to them. A restart makes an owner release its VIP.
func (s *Symptom) inRestartOrder(addresses []string) (nodes []*cluster.Node) {
	for _, n := range s.d.Nodes.Each() {
		if slices.Contains(addresses, n.At()) {
			nodes = append(nodes, n)
		}
	}
	hasSymptom := func(n *cluster.Node) bool { return slices.Contains(s.Nodes, n.Name) }
	ownsNoVIP := func(n *cluster.Node) bool {
		return !slices.ContainsFunc(s.d.VIPs, func(v analysis.VIP) bool { return v.SoleOwner() == n.Name })
	}
	preferences := []func(*cluster.Node) bool{analysis.IsEtcdStopped, s.d.canRestartEtcdOn, hasSymptom, ownsNoVIP}
	slices.SortStableFunc(nodes, func(a, b *cluster.Node) int {
		for _, isPreferred := range preferences {
			if isPreferred(a) == isPreferred(b) {
				continue
			}
			if isPreferred(a) {
				return -1
			}
			return 1
		}
		return 0
	})
	return nodes
}
