package roll

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/drill/settle"
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
)

const (
	awaitingRecovery   = "Waiting for the cluster to recover"
	awaitingChecks     = "Waiting for the health checks to pass"
	awaitingConnection = "Waiting for the cluster to be reachable"
)

func awaitingCheck(id string) string { return "Waiting for the check " + id + " to pass" }

// findObstacle returns the reason why the action must not start yet, or nil.
func (t *turn) findObstacle(queryErr error) *condition {
	if errors.Is(queryErr, chaos.ErrSplitBrain) {
		return &condition{err: queryErr}
	}
	if queryErr != nil { // this machine's network may be down briefly
		return &condition{kind: clusterUnreachable, message: awaitingConnection, err: queryErr}
	}
	if restart := settle.Describe(t.latest.nodes); restart != "" && t.now.Sub(t.since) < t.maxWait() {
		return &condition{kind: clusterUnsettled, message: restart, err: errors.New("the cluster has not settled")}
	}
	blockers := t.accepted.Remaining(t.plannedBlockers(t.latest, t.target), t.accept)
	if len(blockers) == 0 {
		return nil
	}
	blocked := &condition{kind: actionBlocked, message: awaitingChecks, limit: statusDelay, problem: &blockers[0]}
	return cmp.Or(t.latest.requireObserved(blockers, nil), blocked)
}

// evaluate returns the first condition that the latest query does not meet, or nil.
func (t *turn) evaluate(queryErr error) *condition {
	if errors.Is(queryErr, chaos.ErrSplitBrain) && !t.isRunning() { // a former owner releases the VIP when its lease expires
		return &condition{kind: multipleOwners, message: awaitingRecovery, limit: repairLimit, err: queryErr, isOutage: true}
	}
	if queryErr != nil {
		return &condition{kind: queryFailed, message: awaitingRecovery, err: queryErr, isOutage: true}
	}
	n := t.latest.find(t.node)
	if n == nil {
		err := errors.New(t.node.Name + " is no longer in the node list")
		return &condition{kind: nodeDown, message: t.node.Name + " is rebooting", err: err, isOutage: true}
	}
	if t.failure != nil { // only wait for the cluster to settle
		unmet := cmp.Or(t.requireNoNewFailure(n), t.requireExit(), t.requireCurrentPods(n))
		if unmet != nil && t.isUndisrupted(n) { // no reboot is in progress
			unmet.limit = restartLimit
		}
		return unmet
	}
	return cmp.Or(
		t.attributeToHarm(t.requireNoNewFailure(n), n),
		t.requireExit(),
		t.unfinished.requireNoneInProgress(),
		t.requireNewBoot(n),
		t.requireServing(n),
		t.requireCurrentPods(n),
		t.requireChangesSettled(),
		t.requireReadable(n),
		t.requireNoLoss(n),
		t.requireNoUnintendedHarm(),
		t.requireNoNewRisk(n),
	)
}

// requireNoNewFailure requires that everything works that worked before the action.
func (t *turn) requireNoNewFailure(n *cluster.Node) *condition {
	failures := t.withoutKnown(n, t.latest.policy.Failures(t.vips))
	failures = append(failures, t.latest.policy.CheckSameMembers(t.before.policy, t.node.Name, n.Name)...)
	if len(failures) == 0 {
		return nil
	}
	unobserved := t.latest.requireObserved(failures, t.before)
	unmet := cmp.Or(unobserved, &condition{kind: checkFailed, message: awaitingChecks, problem: t.latest.firstWithEvidence(failures)})
	unmet.isOutage = true
	if !t.isRunning() || n.BootedSince(t.node) { // until then, the command may keep a component stopped
		unmet.limit = chaos.RebootLimit
	}
	crashing, down := t.latest.nodes.CrashLoopingComponent(n), t.latest.startingComponent(n)
	switch {
	case unobserved != nil && analysis.TalosAPIResponds(n):
	case !analysis.TalosAPIResponds(n):
		unmet.kind, unmet.limit, unmet.message = nodeDown, 0, t.describeUnreachableTarget()
	case analysis.IsShuttingDown(n):
		unmet.kind, unmet.limit, unmet.message = nodeShuttingDown, 0, n.Name+" is shutting down"
	case crashing != "" && !t.isRunning():
		unmet.kind, unmet.subject, unmet.limit = componentCrashLooping, crashing, t.startLimit(n)
		unmet.message = crashing + " is crash-looping on " + n.Name
	case down != "" && (t.noReboot || n.BootedSince(t.node)):
		unmet.kind, unmet.subject, unmet.message = componentStarting, down, down+" is starting on "+n.Name
	}
	return unmet
}

func (t *turn) describeUnreachableTarget() string {
	switch {
	case t.leavesNodeDown():
		return t.node.Name + " is down. Waiting for you to power it on or to configure it"
	case t.noReboot:
		return t.node.Name + " is unreachable"
	default:
		return t.node.Name + " is rebooting"
	}
}

func (t *turn) requireExit() *condition {
	if !t.isRunning() {
		return nil
	}
	err := fmt.Errorf("the command did not exit within %s, and was terminated", text.ExactDuration(t.timeout))
	return &condition{kind: commandRunning, message: "Waiting for the command to exit", err: withTimeoutHint(err)}
}

func withTimeoutHint(err error) error { return usererr.WithHint(err, "increase --node-timeout") }

// requireNewBoot requires that the node has rebooted into the requested image.
func (t *turn) requireNewBoot(n *cluster.Node) *condition {
	// With --no-reboot, a script may skip a node that already runs the image.
	hasUpgradePending := t.bootsNewImage(t.calls()) && (t.runsOnlyTalosctl() || t.verifyImage(n) != nil)
	if t.noReboot && !hasUpgradePending {
		return nil
	}
	if !n.BootedSince(t.node) {
		return t.awaitReboot(n)
	}
	if !n.Version.Known() || analysis.IsRequestFailure(n.Schematic) {
		err := fmt.Errorf("cannot read the image of %s: %s", n.Name, cmp.Or(n.Version.Why(), n.Schematic.Why()))
		return &condition{kind: imageUnreadable, message: awaitingChecks, limit: chaos.RebootLimit, err: err}
	}
	if err := t.verifyImage(n); err != nil {
		return &condition{err: err}
	}
	return nil
}

// requireServing requires that the node's core components work, even if they did not work before the action. The roll
// tolerates a kube-apiserver that only this machine cannot reach.
func (t *turn) requireServing(n *cluster.Node) *condition {
	down := t.latest.downComponent(n)
	isHidden := analysis.IsPortBlocked(n.APIServer, true) && n.StaticPod.Value.Ready
	if down == "" || (down == "kube-apiserver" && isHidden) {
		return nil
	}
	err := withDoctorHint(fmt.Errorf("%s is still down on %s", down, n.Name))
	return &condition{kind: componentDown, subject: down, message: "Waiting for " + down + " on " + n.Name, limit: t.startLimit(n), err: err}
}

// requireCurrentPods requires that the static pods run from their current manifests.
func (t *turn) requireCurrentPods(n *cluster.Node) *condition {
	isObservable := t.arePodsObservable(n)
	isOutdated := isObservable && slices.ContainsFunc(n.StaticPods.Value, analysis.IsPodOutdated)
	// If the command changed a manifest twice, a new container can still be from the first change.
	mayBeOutdated := (!isObservable || t.hasManifestChanged(n)) && !n.BootedSince(t.node)
	hasKubeletPolled := t.now.Sub(t.exitedAt) >= kubeletDelay
	if !isOutdated && (!mayBeOutdated || hasKubeletPolled) {
		return nil
	}
	return &condition{
		kind:    podsOutdated,
		message: "Waiting for the kubelet on " + n.Name + " to update the static pods",
		limit:   chaos.RebootLimit,
		err:     withDoctorHint(errors.New("the kubelet on " + n.Name + " has not updated the static pods")),
	}
}

// requireChangesSettled requires that the other nodes have finished the restarts that the command has caused.
func (t *turn) requireChangesSettled() *condition {
	for _, change := range t.changesExcept(t.target) {
		if err := t.checkChange(change); err != nil {
			message := "Waiting for " + change.Node + " to settle"
			return &condition{kind: otherNodeUnsettled, subject: change.Node, message: message, limit: chaos.RebootLimit, err: err}
		}
	}
	return nil
}

// requireReadable keeps a failed query from hiding what the action did to the node.
func (t *turn) requireReadable(n *cluster.Node) *condition {
	for _, fact := range unreadableFacts(n) {
		if !slices.Contains(unreadableFacts(t.node), fact) {
			subject := "the " + fact + " of " + n.Name
			err := withDoctorHint(errors.New("cannot read " + subject))
			return &condition{kind: factUnreadable, subject: fact, message: "Waiting to read " + subject, limit: restartLimit, err: err}
		}
	}
	return nil
}

// unreadableFacts names the failed queries whose results can show a mistake, although the node works.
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
	if analysis.IsRequestFailure(n.VIPs) {
		facts = append(facts, "VIPs")
	}
	if analysis.IsRequestFailure(n.Endpoint) {
		facts = append(facts, "cluster endpoint")
	}
	if analysis.IsRequestFailure(n.Tokens) {
		facts = append(facts, "token issuer")
	}
	return facts
}

func (t *turn) requireNoLoss(n *cluster.Node) *condition {
	if err := t.checkLoss(t.node, n); err != nil {
		return &condition{err: err}
	}
	return nil
}

// awaitReboot returns the condition of a target that has not rebooted. If the command has succeeded a while ago, the user has
// probably forgotten --no-reboot, and one Ctrl-C ends the wait.
func (t *turn) awaitReboot(n *cluster.Node) *condition {
	log := runstate.CommandLogPath(t.runDirectory, t.node.Name)
	err := errors.New(n.Name + " has not rebooted")
	if len(t.command) > 0 {
		err = usererr.WithHint(err, "if the command is not meant to reboot the node, start a new roll with --no-reboot. Otherwise, read its output in %s", log)
	}
	hasExitedLongAgo := len(t.command) > 0 && !t.exitedAt.IsZero() && t.now.Sub(t.exitedAt) >= explainAfter
	switch {
	case !hasExitedLongAgo || t.noReboot || !t.isUndisrupted(n):
		return &condition{kind: rebootPending, message: "Waiting for " + n.Name + " to reboot", err: err}
	case t.isInterrupted:
		return &condition{err: err}
	}
	message := "The command has exited, but " + n.Name + " is not rebooting. " +
		"If no reboot is intended, press Ctrl-C and start a new roll with --no-reboot. Otherwise, read the command's output in " + log
	return &condition{kind: rebootPending, message: message, err: err}
}

// isUndisrupted reports whether the target is running, and has neither rebooted nor begun to. n may be nil.
func (t *turn) isUndisrupted(n *cluster.Node) bool {
	return n != nil && n.BootTime.Known() && !n.BootedSince(t.node) && !analysis.IsShuttingDown(n)
}

// startLimit returns how long a component of the target may take to start.
func (t *turn) startLimit(n *cluster.Node) time.Duration {
	if n.BootedSince(t.node) {
		return chaos.RebootLimit
	}
	return restartLimit
}

func (t *turn) arePodsObservable(n *cluster.Node) bool {
	return n.StaticPods.Known() && !t.latest.nodes.APIServers.AreAllPodsUnreported()
}

func (t *turn) hasManifestChanged(n *cluster.Node) bool {
	return !slices.EqualFunc(n.StaticPods.Value, t.node.StaticPods.Value, func(a, b cluster.StaticPod) bool { return a.ChangedAt.Equal(b.ChangedAt) })
}

// describeTimeout returns the condition of a turn that waits for nothing else at its deadline. Before the phase verifying,
// no query has shown that the target works after the action.
func (t *turn) describeTimeout() *condition {
	err := fmt.Errorf("%s was not verified within %s", t.target, text.ExactDuration(t.timeout))
	return &condition{err: withTimeoutHint(err), isOutage: t.phase != verifying}
}
