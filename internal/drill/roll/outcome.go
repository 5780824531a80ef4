package roll

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/drill/talosctl"
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/remedy"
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
	if isPredictable && len(s.Env.VIPs) > 0 && !s.turn.expectsQuorumLoss(s.latest) {
		s.out.Predicted = chaos.Predict(chaos.Drill{Mode: reboot, Target: s.out.Target}, s.latest.State)
	}
}

// recordResult stores the result of the ended turn, with its caveats.
func (s *step) recordResult() {
	t := &s.turn
	s.caveats = t.handover.caveats
	if hasActed := s.out.Phase != chaos.Planned; hasActed || t.handover.hasStarted {
		s.out.NewOwner, s.out.SplitBrain = t.latest.Owner, t.splitBrain != nil || t.result == chaos.ResultSplitBrain
	}
	if t.handover.isOwnerUnknown() {
		s.out.NewOwner = ""
	}
	if s.out.Phase == chaos.Planned {
		s.recordRefusal()
		return
	}
	n := t.latest.find(t.node)
	if n != nil && analysis.TalosAPIResponds(n) {
		s.caveats = slices.Concat(s.caveats, t.describeSideEffects(n))
		_, isBlocked := errors.AsType[*checks.BlockedError](t.failure)
		wasRefused := isBlocked && !t.observed.does(talosctl.Upgrade)
		if t.failure != nil && s.mayReinstall() && !wasRefused {
			s.caveats = append(s.caveats, reinstallWarning+s.rebootAdvice())
		}
	}
	s.caveats = append(s.caveats, t.describeIncidents()...)
	if t.result == chaos.ResultPass {
		s.caveats = slices.Concat(t.describeUnverified(n), s.caveats, t.describeRemainingProblems(n, len(s.Left()) == 1))
	}
	s.caveats = append(s.caveats, t.describeCalls(s.Env.Calls != nil)...)
	if t.result == chaos.ResultNotRecovered || t.handover.isInProgress() {
		s.end(chaos.NotRecovered, t.result, t.failure)
		return
	}
	if n != nil {
		s.Record(t.target).Versions = versionsOf(t.node, n)
	}
	s.end(chaos.Recovered, t.result, t.failure)
}

// recordRefusal stores the result of a turn that has not disrupted its node.
func (s *step) recordRefusal() {
	switch result := s.turn.result; {
	case result == chaos.ResultInterrupted:
		s.end(chaos.Aborted, result, nil)
	case s.turn.handover.isInProgress():
		s.end(chaos.NotRecovered, result, s.turn.failure)
	case result == chaos.ResultRefused && (s.out.Round > 1 || s.turn.handover.hasStarted):
		s.end(chaos.Refused, chaos.ResultStopped, s.turn.failure)
	default:
		s.end(chaos.Refused, result, s.turn.failure)
	}
}

func (s *step) end(phase chaos.Phase, result chaos.Result, err error) {
	s.out.Phase, s.out.Result, s.out.Err, s.out.EndAt = phase, result, err, s.elapsed()
	_ = s.record(chaos.KindPhase, "")
}

// measure adds the downtime to the outcome, unless the Kubernetes API was unreachable at the VIP before the action.
func (s *step) measure() {
	s.probes.Measure(&s.out, s.Limits)
	s.out.Moments = s.turn.withoutFalseRecovery(s.out.Moments)
	if s.out.WasUpBeforeFault() {
		return
	}
	for i, p := range s.out.Probes {
		if p.Target == s.out.Probes[0].Target {
			s.out.Probes[i].Measurement = outage.Measurement{}
		}
	}
}

// withoutFalseRecovery corrects the timeline of a failed turn. The cluster has recovered only if a query has shown
// that. The target has not returned if it never left, although its probes can fail because of the other nodes.
func (t *turn) withoutFalseRecovery(timeline []chaos.Moment) []chaos.Moment {
	if t.result == chaos.ResultPass || t.node == nil {
		return timeline
	}
	n := t.latest.find(t.node)
	return slices.DeleteFunc(timeline, func(m chaos.Moment) bool {
		return (m.What == chaos.ClusterWhole && !t.hasRecovered) || (m.What == chaos.TargetAnswers && t.isUndisrupted(n))
	})
}

// describeIncidents lists what has happened to the rest of the cluster, unless the failure of the turn already does.
func (t *turn) describeIncidents() (caveats []string) {
	if len(t.wentDown) > 0 && t.result != chaos.ResultPass {
		caveats = append(caveats, text.List(slices.Sorted(slices.Values(t.wentDown)))+" went down while this node was in progress.")
	}
	isFailure := t.failure != nil && t.failure.Error() == describeQuorumLoss(t.target).Error()
	if t.expectsQuorumLoss(t.before) {
		caveats = append(caveats, "Downtime was expected, because etcd needs this node (--accept quorum).")
	} else if t.hasLostQuorum && !isFailure {
		caveats = append(caveats, "etcd lost quorum while this node was in progress.")
	}
	return caveats
}

// describeCalls returns what the report must state about the command's calls.
func (t *turn) describeCalls(hasShim bool) (caveats []string) {
	if len(t.reconfigured) > 0 {
		caveats = append(caveats, "The command also changed the configuration of "+text.List(slices.Sorted(slices.Values(t.reconfigured)))+".")
	}
	if n := t.latest.find(t.node); hasShim && n != nil && n.BootedSince(t.node) && !t.observed.has(talosctl.Call.TakesNodeDown) {
		caveats = append(caveats, "The command was not checked in advance: vipctl saw no talosctl call that reboots the node.")
	}
	return caveats
}

// describeSideEffects lists the changes to a node that the user may not expect.
func (t *turn) describeSideEffects(n *cluster.Node) (caveats []string) {
	if n.Name != t.node.Name {
		caveats = append(caveats, "The node was renamed to "+n.Name+".")
	}
	if t.node.Etcd.Known() && n.Etcd.Known() && n.Etcd.Value.MemberID != t.node.Etcd.Value.MemberID {
		caveats = append(caveats, "The node rejoined etcd as a new member.")
	}
	for _, addr := range t.latest.findVIPsRemovedFrom(t.node, n) {
		caveats = append(caveats, "The VIP "+addr.String()+" was removed.")
	}
	if loss := describeLoss(t.node, n); loss != "" && !strings.Contains(fmt.Sprint(t.failure), loss) {
		caveats = append(caveats, "The node "+loss+".")
	}
	if facts := unreadableFacts(n); len(facts) > 0 && t.failure == nil {
		caveats = append(caveats, "Not verified: cannot read the "+text.List(facts)+".")
	}
	if n.Cordoned.Value {
		uncordon := remedy.For(t.latest.Snapshot).Command("kubectl uncordon %s", n.InKubernetes())
		caveats = append(caveats, "The node is still cordoned. To uncordon it, run: "+uncordon)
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
	hasRestarted := func(service string) bool {
		return analysis.Service(n, service).Since.After(analysis.Service(t.node, service).Since)
	}
	switch {
	case !maps.Equal(n.EtcdConfig.Value.ExtraArgs, t.node.EtcdConfig.Value.ExtraArgs) && !analysis.RestartsEtcdOnChange(n):
		return []string{"The new etcd arguments take effect only after a reboot."}
	case !t.arePodsObservable(n):
		return []string{"Static pods not verified: Talos does not report their status."}
	case !slices.Equal(n.VIPs.Value, t.node.VIPs.Value):
		return nil
	case !t.hasManifestChanged(n) && !hasRestarted("kubelet") && !hasRestarted("etcd"):
		return []string{"Change not verified: no control plane component restarted."}
	}
	return nil
}

// describeRemainingProblems lists the tolerated problems of a node, and after the last node those of the whole cluster.
func (t *turn) describeRemainingProblems(n *cluster.Node, isLast bool) (caveats []string) {
	if t.latest.nodes.APIServers.Probe(n).Status == 0 { // Env.DescribeUnmeasured of drillenv reports missing credentials
		caveats = append(caveats, "Readiness not verified: this host cannot query the node's kube-apiserver.")
	}
	causes := slices.DeleteFunc(t.latest.policy.ForTarget(n.Name).Failures(t.vips), func(b checks.Blocker) bool { return b.Restates() != "" })
	for _, b := range append(causes, t.latest.policy.Risks(n.Name, t.vips)...) {
		if isLast || slices.Contains(b.Nodes(), n.Name) {
			caveats = text.AppendUnique(caveats, "Still not resolved: "+b.Reason+".")
		}
	}
	return caveats
}
