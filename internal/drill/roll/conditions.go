package roll

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/outage"
)

// condition is a reason why a node is not done.
type condition struct {
	stage    string          // the progress message, or "" if waiting cannot help
	limit    time.Duration   // how long to wait, or 0 for the node timeout
	err      error           // the result if the condition is not met in time
	problem  *checks.Blocker // if set, its root cause is the result instead of err
	isOutage bool            // something that worked before the action is down
}

// cause returns the error to report for a condition that the given state does not meet.
func (c *condition) cause(now *state) error {
	if c.problem != nil {
		return now.explain(*c.problem)
	}
	return c.err
}

// quietPeriod returns how long the stage alone explains the wait. A diagnosis of a normal reboot would only alarm the user.
func (c *condition) quietPeriod() time.Duration {
	switch {
	case c.stage == awaitingChecks || c.stage == awaitingRecovery:
		return explainAfter
	case !c.isOutage:
		return outage.Unbounded
	case c.limit > 0: // a component is starting
		return componentStartTime
	}
	return chaos.RebootLimit
}

const (
	awaitingRecovery   = "Waiting for the cluster to recover"
	awaitingChecks     = "Waiting for the health checks to pass"
	awaitingConnection = "Waiting for the cluster to be reachable"
)

// evaluate returns the first condition that the latest state does not meet, or nil.
func (s *step) evaluate() *condition {
	n := s.latest.find(s.node)
	if n == nil {
		return &condition{stage: s.node.Name + " is rebooting", err: errors.New(s.node.Name + " is no longer in the node list"), isOutage: true}
	}
	if s.failure != nil { // only wait for the cluster to settle
		return cmp.Or(s.requireNoNewFailure(n), s.requireExit(), s.requireCurrentPods(n))
	}
	return cmp.Or(
		s.requireNoNewFailure(n),
		s.requireExit(),
		s.requireNewBoot(n),
		s.requireServing(n),
		s.requireCurrentPods(n),
		s.requireReadable(n),
		s.requireNoLoss(n),
		s.requireNoNewRisk(n),
	)
}

// requireNoNewFailure requires that everything works that worked before the action.
func (s *step) requireNoNewFailure(n *cluster.Node) *condition {
	failures := s.withoutKnown(n, s.latest.policy.Failures(s.Env.VIPs))
	failures = append(failures, s.latest.policy.CheckSameMembers(s.before.policy, s.node.Name, n.Name)...)
	if len(failures) == 0 {
		return nil
	}
	unmet := &condition{stage: awaitingChecks, problem: &failures[0], isOutage: true}
	if s.exited == nil || n.BootedSince(s.node) { // until then, the command may keep a component stopped
		unmet.limit = chaos.RebootLimit
	}
	crashing, down := s.latest.nodes.CrashLoopingComponent(n), s.latest.downComponent(n)
	switch {
	case !analysis.TalosAPIResponds(n) && s.leavesNodeDown():
		unmet.stage, unmet.limit = s.node.Name+" is down. Waiting for you to power it on or to configure it", 0
	case !analysis.TalosAPIResponds(n) && s.NoReboot:
		unmet.stage, unmet.limit = s.node.Name+" is unreachable", 0
	case !analysis.TalosAPIResponds(n):
		unmet.stage, unmet.limit = s.node.Name+" is rebooting", 0
	case analysis.IsShuttingDown(n):
		unmet.stage, unmet.limit = n.Name+" is shutting down", 0
	case crashing != "" && s.exited == nil:
		unmet.stage, unmet.limit = crashing+" is crash-looping on "+n.Name, s.startLimit(n)
	case down != "" && (s.NoReboot || n.BootedSince(s.node)):
		unmet.stage = down + " is starting on " + n.Name
	}
	return unmet
}

func (s *step) requireExit() *condition {
	if s.exited == nil {
		return nil
	}
	err := fmt.Errorf("the command did not exit within %s, and was terminated", text.ExactDuration(s.NodeTimeout))
	return &condition{stage: "Waiting for the command to exit", err: usererr.WithHint(err, "increase --node-timeout")}
}

// requireNewBoot requires that the node has rebooted into the requested image.
func (s *step) requireNewBoot(n *cluster.Node) *condition {
	// With --no-reboot, a script may skip a node that already runs the image.
	hasUpgradePending := s.bootsNewImage(s.calls()) && (s.RunsOnlyTalosctl() || s.verifyImage(n) != nil)
	if s.NoReboot && !hasUpgradePending {
		return nil
	}
	if !n.BootedSince(s.node) {
		err := usererr.WithHint(errors.New(n.Name+" has not rebooted"), "if the command is not meant to reboot the node, start a new roll with --no-reboot")
		return &condition{stage: "Waiting for " + n.Name + " to reboot", err: err}
	}
	if !n.Version.Known() || analysis.IsRequestFailure(n.Schematic) {
		err := fmt.Errorf("cannot read the image of %s: %s", n.Name, cmp.Or(n.Version.Why(), n.Schematic.Why()))
		return &condition{stage: awaitingChecks, limit: chaos.RebootLimit, err: err}
	}
	if err := s.verifyImage(n); err != nil {
		return &condition{err: err}
	}
	return nil
}

// requireServing requires that the node's core components work, even if they did not work before the action. The roll
// tolerates a kube-apiserver that only this machine cannot reach.
func (s *step) requireServing(n *cluster.Node) *condition {
	down := s.latest.downComponent(n)
	isHidden := analysis.IsPortBlocked(n.APIServer, true) && n.StaticPod.Value.Ready
	if down == "" || (down == "kube-apiserver" && isHidden) {
		return nil
	}
	err := withDoctorHint(fmt.Errorf("%s is still down on %s", down, n.Name))
	return &condition{stage: "Waiting for " + down + " on " + n.Name, limit: s.startLimit(n), err: err}
}

// requireCurrentPods requires that the static pods run from their current manifests.
func (s *step) requireCurrentPods(n *cluster.Node) *condition {
	isObservable := s.arePodsObservable(n)
	isOutdated := isObservable && slices.ContainsFunc(n.StaticPods.Value, analysis.IsPodOutdated)
	// If the command changed a manifest twice, a new container can still be from the first change.
	mayBeOutdated := (!isObservable || s.hasManifestChanged(n)) && !n.BootedSince(s.node)
	hasKubeletPolled := time.Since(s.exitedAt) >= kubeletDelay
	if !isOutdated && (!mayBeOutdated || hasKubeletPolled) {
		return nil
	}
	return &condition{
		stage: "Waiting for the kubelet on " + n.Name + " to update the static pods",
		limit: chaos.RebootLimit,
		err:   withDoctorHint(errors.New("the kubelet on " + n.Name + " has not updated the static pods")),
	}
}

// requireReadable keeps a failed query from hiding what the action did to the node.
func (s *step) requireReadable(n *cluster.Node) *condition {
	for _, fact := range unreadableFacts(n) {
		if !slices.Contains(unreadableFacts(s.node), fact) {
			subject := "the " + fact + " of " + n.Name
			return &condition{stage: "Waiting to read " + subject, limit: restartLimit, err: withDoctorHint(errors.New("cannot read " + subject))}
		}
	}
	return nil
}

// unreadableFacts names the failed queries whose results can show a mistake that takes effect at the next boot.
func unreadableFacts(n *cluster.Node) (facts []string) {
	if analysis.IsRequestFailure(n.FailingControllers) {
		facts = append(facts, "controller log")
	}
	if analysis.IsRequestFailure(n.EtcdConfig) {
		facts = append(facts, "etcd configuration")
	}
	if analysis.IsRequestFailure(n.StaticPods) {
		facts = append(facts, "static pods")
	}
	return facts
}

func (s *step) requireNoLoss(n *cluster.Node) *condition {
	if err := s.checkLoss(s.node, n); err != nil {
		return &condition{err: err}
	}
	return nil
}

// isRebootOverdue reports whether the command has succeeded, and the reboot that the roll expects has not begun.
func (s *step) isRebootOverdue() bool {
	hasSucceeded := !s.exitedAt.IsZero() && s.failure == nil
	return hasSucceeded && !s.NoReboot && time.Since(s.exitedAt) >= explainAfter && s.isUndisrupted(s.latest.find(s.node))
}

// isUndisrupted reports whether the target is running, and has neither rebooted nor begun to. n may be nil.
func (s *step) isUndisrupted(n *cluster.Node) bool {
	return n != nil && n.BootTime.Known() && !n.BootedSince(s.node) && !analysis.IsShuttingDown(n)
}

// startLimit returns how long a component of the target may take to start.
func (s *step) startLimit(n *cluster.Node) time.Duration {
	if n.BootedSince(s.node) {
		return chaos.RebootLimit
	}
	return restartLimit
}

func (s *step) arePodsObservable(n *cluster.Node) bool {
	return n.StaticPods.Known() && !s.latest.nodes.APIServers.AreAllPodsUnreported()
}

func (s *step) hasManifestChanged(n *cluster.Node) bool {
	return !slices.EqualFunc(n.StaticPods.Value, s.node.StaticPods.Value, func(a, b cluster.StaticPod) bool { return a.ChangedAt.Equal(b.ChangedAt) })
}
