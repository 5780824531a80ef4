//go:build linux && integration

package invariants

import (
	"fmt"
	"slices"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// checkRoll checks the invariants that apply only to rolls.
func (l *historyLab) checkRoll(d decision) (violations []string) {
	h := l.history
	if h.command != commandRoll {
		return nil
	}
	for _, claim := range d.claims {
		if reason := l.findOutstandingWork(claim); reason != "" {
			violations = append(violations, fmt.Sprintf("%s passed although %s", claim.action.node, reason))
		}
	}
	if h.isBadChange() && len(d.actions) > 1 {
		violations = append(violations, fmt.Sprintf("the bad change reached %d nodes", len(d.actions)))
	}
	run := d.lastInvocation()
	if run.timedOut {
		violations = append(violations, "the roll exceeded its node timeouts")
	}
	if l.mustRollPass() && run.Code != 0 && len(d.refusedBy) == 0 {
		violations = append(violations, "the roll stopped although nothing failed")
	}
	if h.profile != "" && l.isFaultFree() && len(d.refusedBy) > 0 {
		violations = append(violations, "the profile alone blocked the roll")
	}
	if run.Code == 0 {
		violations = append(violations, l.checkEveryTargetChanged(run.ended)...)
	}
	return append(violations, l.checkOneServerDown(d)...)
}

// checkEveryTargetChanged checks a complete roll, including the nodes that --continue skipped.
func (l *historyLab) checkEveryTargetChanged(ended time.Duration) (violations []string) {
	for _, target := range l.history.targets {
		action := nodeAction{node: l.nodes[target], at: l.healthySince}
		for _, start := range l.commandStarts {
			if start.node == action.node {
				action = start
			}
		}
		reason := l.findOutstandingWork(recoveryClaim{action: action, at: ended})
		hasScript := l.history.variant != rollReboot && l.history.etcd == ""
		if hasScript && !hasActionOn(l.commandStarts, action.node) {
			reason = "the command did not run"
		}
		if reason != "" {
			violations = append(violations, fmt.Sprintf("the roll passed although on %s %s", action.node, reason))
		}
	}
	return violations
}

// findOutstandingWork returns the reason why a node was not done at the time of the claim, or "".
func (l *historyLab) findOutstandingWork(claim recoveryClaim) string {
	h, node := l.history, claim.action.node
	happened := func(kind truth.Kind) bool {
		at, found := l.truth.firstEvent(node, kind, claim.action.at)
		return found && at < claim.at
	}
	if h.isBadChange() {
		return "the change was harmful"
	}
	if !h.isNoRebootRoll() && !happened(truth.PowerOn) {
		return "the node had not rebooted"
	}
	if l.truth.isFaultActive(node, upgradeRollback.fault, claim.action.at) {
		return "the upgrade was rolled back"
	}
	hasNewServer := happened(truth.PodReplaced) && happened(truth.APIServerReady)
	if h.variant == rollAPIServerFlag && !hasNewServer {
		return "the new kube-apiserver was not ready"
	}
	if h.variant == rollRepair {
		services := []component{{service: serviceAPI, node: node}, {service: serviceEtcd, node: node}}
		if broken := l.truth.brokenThroughout(services, claim.at-healthWindow, claim.at+healthWindow); len(broken) > 0 {
			return fmt.Sprintf("%v had not recovered from the repair", broken)
		}
	}
	return ""
}

// checkOneServerDown checks that the kube-apiservers of two rolled nodes were never down together for longer than an
// etcd election. The check ends at the first fault after an action, which vipctl cannot prevent.
func (l *historyLab) checkOneServerDown(d decision) []string {
	if len(d.actions) < 2 {
		return nil
	}
	from, until := d.actions[0].at, truth.Now()
	for _, i := range l.injections {
		if i.to > from {
			until = min(until, i.from)
		}
	}
	servers := slices.DeleteFunc(l.truth.healthyAt(from), func(c component) bool {
		return c.service != serviceAPI || !hasActionOn(d.actions, c.node)
	})
	for at := from; at+downtimeTolerance < until; at += labProbeInterval {
		if down := l.truth.brokenThroughout(servers, at, at+downtimeTolerance); len(down) > 1 {
			return []string{fmt.Sprintf("%v were down at the same time", down)}
		}
	}
	return nil
}
