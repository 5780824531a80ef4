package roll

import (
	"maps"
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/outage"
)

// describeCluster records the state of the cluster before the action.
func (s *step) describeCluster() {
	reboot, _ := chaos.ModeNamed("graceful")
	s.out.SetInitialState(s.latest.State)
	isPredictable := !s.NoReboot || s.out.Target != s.out.Owner // the downtime of a reconfigured owner depends on the change
	if isPredictable && len(s.Env.VIPs) > 0 && !s.ExpectsQuorumLoss(s.latest.Snapshot) {
		s.out.Predicted = chaos.Predict(chaos.Drill{Mode: reboot, Target: s.out.Target}, s.latest.State)
	}
}

// recordResult stores the result of the ended turn, with its caveats.
func (s *step) recordResult() {
	t := &s.turn
	if s.out.Phase == chaos.Planned {
		s.recordRefusal()
		return
	}
	s.out.NewOwner, s.out.SplitBrain = t.latest.Owner, t.hadSplitBrain
	n := t.latest.find(t.node)
	if n != nil && analysis.TalosAPIResponds(n) {
		s.caveats = t.describeSideEffects(n)
		if t.failure != nil && s.mayReinstall() {
			s.caveats = append(s.caveats, reinstallWarning)
		}
	}
	if t.expectsQuorumLoss(t.before.Snapshot) {
		s.caveats = append(s.caveats, "Downtime was expected, because etcd needs this node (--accept quorum).")
	} else if t.lostQuorum {
		s.caveats = append(s.caveats, "etcd lost quorum while this node was in progress.")
	}
	if t.result == chaos.ResultPass {
		s.caveats = slices.Concat(t.describeUnverified(n), s.caveats, t.describeRemainingProblems(n, len(s.Left) == 1))
	}
	s.caveats = append(s.caveats, t.describeCalls(s.Env.Calls != nil)...)
	if t.result == chaos.ResultNotRecovered {
		s.end(chaos.NotRecovered, t.result, t.failure)
		return
	}
	if n != nil {
		s.recordVersions(t.node, n)
	}
	s.end(chaos.Recovered, t.result, t.failure)
}

// recordRefusal stores the result of a turn that has not disrupted its node.
func (s *step) recordRefusal() {
	switch result := s.turn.result; {
	case result == chaos.ResultInterrupted:
		s.end(chaos.Aborted, result, s.turn.failure)
	case result == chaos.ResultRefused && s.out.Round > 1:
		s.end(chaos.Refused, chaos.ResultStopped, s.turn.failure)
	default:
		s.end(chaos.Refused, result, s.turn.failure)
	}
}

func (s *step) end(phase chaos.Phase, result chaos.Result, err error) {
	s.out.Phase, s.out.Result, s.out.Err, s.out.EndAt = phase, result, err, s.elapsed()
	_ = s.record(chaos.KindPhase, "")
}

// measure adds the downtime to the outcome, unless the VIP was unreachable before the action.
func (s *step) measure() {
	s.probes.Measure(&s.out, s.Limits)
	isUpBefore := func(sample outage.Sample) bool { return sample.Result == outage.OK && sample.Sent < s.out.FaultAt }
	if len(s.out.Probes) == 0 || slices.ContainsFunc(s.out.Probes[0].Samples, isUpBefore) {
		return
	}
	for i, p := range s.out.Probes {
		if p.Target == s.out.Probes[0].Target {
			s.out.Probes[i].Measurement = outage.Measurement{}
		}
	}
}

// describeSideEffects lists the changes to a node that the user may not expect.
func (t *turn) describeSideEffects(n *cluster.Node) (caveats []string) {
	if n.Name != t.node.Name {
		caveats = append(caveats, "The node was renamed to "+n.Name+".")
	}
	if t.node.Etcd.Known() && n.Etcd.Known() && n.Etcd.Value.MemberID != t.node.Etcd.Value.MemberID {
		caveats = append(caveats, "The node rejoined etcd as a new member.")
	}
	if loss := describeLoss(t.node, n); loss != "" && t.failure == nil {
		caveats = append(caveats, "The node "+loss+".")
	}
	if facts := unreadableFacts(n); len(facts) > 0 && t.failure == nil {
		caveats = append(caveats, "Not verified: cannot read the "+text.List(facts)+".")
	}
	if n.Cordoned.Value {
		caveats = append(caveats, "The node is still cordoned. To uncordon it, run: kubectl uncordon "+text.ShellQuote(n.InKubernetes()))
	}
	return caveats
}

// describeUnverified lists the intended effects of the command for which there is no evidence.
func (t *turn) describeUnverified(n *cluster.Node) []string {
	if len(t.command) == 0 {
		return nil
	}
	if n.BootedSince(t.node) {
		return t.describeUnverifiedImage(t.node, n)
	}
	hasKubeletRestarted := analysis.Service(n, "kubelet").Since.After(analysis.Service(t.node, "kubelet").Since)
	switch {
	case !maps.Equal(n.EtcdConfig.Value.ExtraArgs, t.node.EtcdConfig.Value.ExtraArgs):
		return []string{"The new etcd arguments take effect only after a reboot."}
	case !t.arePodsObservable(n):
		return []string{"Static pods not verified: Talos does not report their status."}
	case !t.hasManifestChanged(n) && !hasKubeletRestarted:
		return []string{"Change not verified: neither the kubelet nor a control plane pod restarted."}
	}
	return nil
}

// describeRemainingProblems lists the tolerated problems of a node, and after the last node those of the whole cluster.
func (t *turn) describeRemainingProblems(n *cluster.Node, isLast bool) (caveats []string) {
	if t.latest.nodes.APIServers.Probe(n).Status == 0 { // Env.DescribeUnmeasured of drillenv reports missing credentials
		caveats = append(caveats, "Readiness not verified: this host cannot query the node's kube-apiserver.")
	}
	causes := slices.DeleteFunc(t.latest.policy.Failures(t.vips), func(b checks.Blocker) bool { return b.Restates() != "" })
	for _, b := range append(causes, t.latest.policy.Risks(n.Name, t.vips)...) {
		if isLast || slices.Contains(b.Nodes(), n.Name) {
			caveats = text.AppendUnique(caveats, "Still not resolved: "+b.Reason+".")
		}
	}
	return caveats
}
