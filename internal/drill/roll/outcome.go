package roll

import (
	"cmp"
	"context"
	"errors"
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

// refuse ends a step that has not disrupted its node.
func (s *step) refuse(err error) {
	switch {
	case errors.Is(err, context.Canceled):
		s.end(chaos.Aborted, chaos.ResultInterrupted, err)
	case errors.Is(err, chaos.ErrSplitBrain):
		s.end(chaos.Refused, chaos.ResultSplitBrain, err)
	case s.out.Round > 1:
		s.end(chaos.Refused, chaos.ResultStopped, err)
	default:
		s.end(chaos.Refused, chaos.ResultRefused, err)
	}
}

// finish ends a step after the action. unmet is nil if the cluster has settled.
func (s *step) finish(unmet *condition) {
	s.terminate()
	if s.exited != nil {
		<-s.exited //nolint:errcheck // unmet has the reason
	}
	s.out.NewOwner = s.latest.Owner
	if unmet != nil {
		s.failure = cmp.Or(s.failure, unmet.cause(s.latest))
	}
	n := s.latest.find(s.node)
	if n != nil && analysis.TalosAPIResponds(n) {
		s.caveats = s.describeSideEffects(n)
	}
	if s.ExpectsQuorumLoss(s.before.Snapshot) {
		s.caveats = append(s.caveats, "Downtime was expected, because etcd needs this node (--accept quorum).")
	} else if s.lostQuorum {
		s.caveats = append(s.caveats, "etcd lost quorum while this node was in progress.")
	}
	if unmet != nil && unmet.isOutage {
		s.end(chaos.NotRecovered, chaos.ResultNotRecovered, s.failure)
		return
	}
	s.recordVersions(s.node, n)
	switch {
	case s.out.SplitBrain:
		s.end(chaos.Recovered, chaos.ResultSplitBrain, s.failure)
	case s.failure != nil:
		s.end(chaos.Recovered, chaos.ResultStopped, s.failure)
	default:
		s.caveats = slices.Concat(s.describeUnverified(n), s.caveats, s.describeRemainingProblems(n))
		s.end(chaos.Recovered, chaos.ResultPass, nil)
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
func (s *step) describeSideEffects(n *cluster.Node) (caveats []string) {
	if n.Name != s.node.Name {
		caveats = append(caveats, "The node was renamed to "+n.Name+".")
	}
	if s.node.Etcd.Known() && n.Etcd.Known() && n.Etcd.Value.MemberID != s.node.Etcd.Value.MemberID {
		caveats = append(caveats, "The node rejoined etcd as a new member.")
	}
	if loss := describeLoss(s.node, n); loss != "" && s.failure == nil {
		caveats = append(caveats, "The node "+loss+".")
	}
	if facts := unreadableFacts(n); len(facts) > 0 && s.failure == nil {
		caveats = append(caveats, "Not verified: cannot read the "+text.List(facts)+".")
	}
	if n.Cordoned.Value {
		caveats = append(caveats, "The node is still cordoned. To uncordon it, run: kubectl uncordon "+text.ShellQuote(n.InKubernetes()))
	}
	if s.failure != nil && s.mayReinstall() {
		caveats = append(caveats, reinstallWarning)
	}
	return caveats
}

// describeUnverified lists the intended effects of the command for which there is no evidence.
func (s *step) describeUnverified(n *cluster.Node) []string {
	if len(s.Command) == 0 {
		return nil
	}
	if n.BootedSince(s.node) {
		return s.describeUnverifiedImage(s.node, n)
	}
	hasKubeletRestarted := analysis.Service(n, "kubelet").Since.After(analysis.Service(s.node, "kubelet").Since)
	switch {
	case !maps.Equal(n.EtcdConfig.Value.ExtraArgs, s.node.EtcdConfig.Value.ExtraArgs):
		return []string{"The new etcd arguments take effect only after a reboot."}
	case !s.arePodsObservable(n):
		return []string{"Static pods not verified: Talos does not report their status."}
	case !s.hasManifestChanged(n) && !hasKubeletRestarted:
		return []string{"Change not verified: neither the kubelet nor a control plane pod restarted."}
	}
	return nil
}

// describeRemainingProblems lists the tolerated problems of a node, and after the last node those of the whole cluster.
func (s *step) describeRemainingProblems(n *cluster.Node) (caveats []string) {
	if s.latest.nodes.APIServers.Probe(n).Status == 0 { // Env.DescribeUnmeasured of drillenv reports missing credentials
		caveats = append(caveats, "Readiness not verified: this host cannot query the node's kube-apiserver.")
	}
	causes := slices.DeleteFunc(s.latest.policy.Failures(s.Env.VIPs), func(b checks.Blocker) bool { return b.Restates() != "" })
	for _, b := range append(causes, s.latest.policy.Risks(n.Name, s.Env.VIPs)...) {
		if len(s.Left) == 1 || slices.Contains(b.Nodes(), n.Name) {
			caveats = text.AppendUnique(caveats, "Still not resolved: "+b.Reason+".")
		}
	}
	return caveats
}
