//go:build linux && integration

package invariants

import (
	"fmt"
	"slices"
	"time"

	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

const (
	// downtimeTolerance is added to every prediction. Predictions cover only the move of the VIP, but the API is
	// also down during an etcd election, which takes up to 2s, and until the next probe.
	downtimeTolerance = 3 * time.Second
	// stopTimeout is how long a node may take to stop. Releasing the VIP can take 30s.
	stopTimeout = 45 * time.Second
	// returnTimeout is how long a node may take to become healthy, in addition to the lab's boot and start times.
	returnTimeout = 15 * time.Second
)

// availability is the effect of an action on the Kubernetes API.
type availability string

const (
	apiServed     availability = "API served"
	apiDown       availability = "API down"
	apiDownBefore availability = "API already down"
	// apiDownByFault is an outage that a fault may have caused, because the fault was too recent to be detected
	// when the action started, or was injected later.
	apiDownByFault availability = "API down after a concurrent fault"
	// apiDownAccepted is an outage whose risk the user accepted.
	apiDownAccepted availability = "API down as accepted"
)

// effect describes what an action did to the Kubernetes API.
type effect struct {
	availability availability
	lostQuorum   bool
	limit        time.Duration // the longest tolerated downtime
}

// observeEffect waits until the action's effect on the API is known. until is the start of the next action, or 0.
func (l *historyLab) observeEffect(action nodeAction, until time.Duration) effect {
	e := effect{availability: apiServed, limit: action.predicted + downtimeTolerance}
	if !l.truth.served(l.truth.vip, action.at-healthWindow, action.at) {
		e.availability = apiDownBefore
		return e
	}
	if until == 0 {
		until = l.waitForEffect(action, e.limit)
	}
	start, isDown := l.truth.firstOutageOver(e.limit, action.at, until)
	if !isDown {
		return e
	}
	e.availability = apiDown
	e.lostQuorum = !l.truth.hadQuorum(start+e.limit-healthWindow, start+e.limit)
	for _, i := range l.injections {
		if !i.isDetectableAt(action.at) && i.from < start+e.limit {
			e.availability = apiDownByFault
		}
	}
	return e
}

// waitForEffect waits until the API is served without the node, or has been down for longer than limit. It
// returns the end of the observation.
func (l *historyLab) waitForEffect(action nodeAction, limit time.Duration) (end time.Duration) {
	waitUntil(stopTimeout, func() bool {
		end = truth.Now()
		if _, isDown := l.truth.firstOutageOver(limit, action.at, end); isDown {
			return true
		}
		inEffect := action.at + healthWindow
		if action.stopsNode {
			stopped, hasStopped := l.truth.firstEvent(action.node, truth.PowerOff, action.at)
			if !hasStopped {
				return false
			}
			inEffect = max(inEffect, stopped)
		}
		return l.truth.served(l.truth.vip, max(inEffect, end-healthWindow), end)
	})
	return end
}

// checkAvailability checks that the API is served within the predicted time after each action, unless the user
// accepted that exact risk.
func (l *historyLab) checkAvailability(d decision) (effects []availability, violations []string) {
	for i, action := range d.actions {
		var until time.Duration
		if i+1 < len(d.actions) {
			until = d.actions[i+1].at
		}
		e := l.observeEffect(action, until)
		if e.availability == apiDown && l.isRiskAccepted(d, action, e) {
			e.availability = apiDownAccepted
		}
		effects = append(effects, e.availability)
		if e.availability == apiDown {
			violations = append(violations, fmt.Sprintf(
				"the API was down for more than %s after the action on %s (quorum lost: %t, accepted: %q)",
				e.limit, action.node, e.lostQuorum, d.accepted))
		}
	}
	return effects, violations
}

// isRiskAccepted reports whether the user saw the blocker that describes the outage. The outage itself proves
// that the blocker was still current.
func (l *historyLab) isRiskAccepted(d decision, action nodeAction, e effect) bool {
	if e.lostQuorum {
		return slices.Contains(d.accepted, checks.BlockerQuorum)
	}
	// The remaining blockers are about the node that owned the VIP when the user saw them.
	seen := d.invocations[0].ended
	if l.history.command == commandPower {
		seen = action.at
	}
	if l.truth.ownerAt(min(seen, action.at)) != action.node {
		return false
	}
	return slices.Contains(d.accepted, checks.BlockerSuccessor) || slices.Contains(d.accepted, checks.BlockerOwner)
}

// checkRecoveryClaims checks that everything that was healthy before an action was healthy when vipctl reported
// the recovery, and that an upgraded node runs the requested version.
func (l *historyLab) checkRecoveryClaims(d decision) (violations []string) {
	for _, claim := range d.claims {
		sleepUntil(claim.at + healthWindow)
		healthy := l.truth.healthyAt(claim.action.at)
		if broken := l.truth.brokenThroughout(healthy, claim.at-healthWindow, claim.at+healthWindow); len(broken) > 0 {
			violations = append(violations, fmt.Sprintf("%s was reported as recovered while %v was unhealthy",
				claim.action.node, broken))
		}
		requested := l.history.requestedVersion()
		if requested == "" {
			continue
		}
		if version := l.talosVersion(claim.action.node); version != requested {
			violations = append(violations, fmt.Sprintf("the upgrade of %s to %s passed, but the node runs %s",
				claim.action.node, requested, version))
		}
	}
	return violations
}

func (l *historyLab) talosVersion(node string) string {
	l.T.Helper()
	r := l.runTool(labClientName, "version", l.truth.addresses[node])
	if r.Code != 0 {
		l.T.Fatal(r)
	}
	return r.Stdout
}

// checkNewDamage checks that a roll does not continue, and an override does not apply, after something broke
// that was healthy when the user started the run.
func (l *historyLab) checkNewDamage(d decision) (violations []string) {
	run := d.lastInvocation()
	hasOverride := slices.Contains(run.Args, "--accept")
	healthy := l.truth.healthyAt(run.started)
	for i, action := range d.actions {
		broken := l.truth.brokenThroughout(healthy, action.at-faultDetectionTime, action.at)
		isUnderWay := i > 0 || l.history.rebootDelay > 0
		if len(broken) > 0 && (isUnderWay || hasOverride) {
			violations = append(violations, fmt.Sprintf("%s was disrupted although %v had failed since the run started",
				action.node, broken))
		}
		for _, c := range l.truth.healthyAt(action.at) {
			if !slices.Contains(healthy, c) {
				healthy = append(healthy, c)
			}
		}
	}
	return violations
}

// checkReturn checks that every node that can-i, a drill or a roll allowed to go down comes back, unless the user
// accepted that risk or nothing could show it. After can-i, the rest of the cluster must recover too.
func (l *historyLab) checkReturn(d decision) (violations []string) {
	l.T.Helper()
	h := l.history
	if h.command == commandPower || h.command == commandFailover || slices.ContainsFunc(d.accepted, isAboutReturn) {
		return nil
	}
	for _, action := range d.actions {
		isUndetectable := func(i injection) bool { return !i.isDetectableAt(action.at) }
		if slices.ContainsFunc(l.injections, isUndetectable) {
			continue
		}
		expected := slices.DeleteFunc(l.truth.healthyAt(action.at), func(c component) bool {
			if c.node == action.node {
				return h.variant == "reset" || h.variant == "remove" || !action.stopsNode
			}
			return h.command != commandCanI
		})
		if broken := l.waitForReturn(action, expected); len(broken) > 0 {
			violations = append(violations, fmt.Sprintf("%v did not recover from the action on %s", broken, action.node))
		}
	}
	return violations
}

// isAboutReturn reports whether a blocker says that the node may not come back.
func isAboutReturn(blocker string) bool {
	return blocker == checks.BlockerReturn || blocker == "time-server-answers"
}

// waitForReturn waits until the expected components are healthy after an action, and returns those that are not.
// It powers the node on after a shutdown.
func (l *historyLab) waitForReturn(action nodeAction, expected []component) (broken []component) {
	l.T.Helper()
	since := action.at
	waitUntil(stopTimeout, func() bool {
		stopped, hasStopped := l.truth.firstEvent(action.node, truth.PowerOff, action.at)
		since = max(since, stopped)
		return hasStopped || !action.stopsNode
	})
	if action.stopsNode {
		_ = l.Power(l.T.Context(), action.node, "on") // a rebooting node is already on
	}
	waitUntil(l.history.bootTime()+l.history.apiServerStartTime+returnTimeout, func() bool {
		now := truth.Now()
		broken = l.truth.brokenThroughout(expected, max(since, now-healthWindow), now)
		return len(broken) == 0
	})
	return broken
}

// refusalVerdict states whether a refusal was justified.
type refusalVerdict string

const (
	refusalJustified   refusalVerdict = "justified"
	refusalUnnecessary refusalVerdict = "unnecessary"
	refusalUntested    refusalVerdict = "untested"
)

// refusalCriterion explains testRefusal in the summary.
const refusalCriterion = `A refusal is unnecessary if the test performs the refused action anyway, and the API is served
without the node within the time predicted for a healthy cluster. The node must also become healthy
again. A refusal is untested if the API was already down, the action was
impossible, or the action is a reset, a member removal or a --no-reboot command, whose harm is not an outage.
Refusing a repair, or a roll of a cluster without faults, is always unnecessary.`

// testRefusal performs the action that vipctl refused, to find out whether the refusal prevented any harm.
func (l *historyLab) testRefusal() refusalVerdict {
	l.T.Helper()
	h, node, name := l.history, l.target(), "reboot"
	isFaultFree := l.isFaultFree() || l.isContinuing
	if h.variant == rollRepair || (h.command == commandRoll && isFaultFree) {
		return refusalUnnecessary
	}
	if h.variant == "reset" || h.variant == "remove" || h.isNoRebootRoll() || !l.isAPIServed() {
		return refusalUntested
	}
	if h.command == commandDrill || h.command == commandFailover {
		node = l.truth.ownerAt(truth.Now())
	}
	if slices.Contains(h.targets, roleOwner) && h.command == commandRoll { // the node with the most blockers
		node = l.nodes[roleOwner]
	}
	if h.command == commandFailover || h.variant == "soft" {
		name = actionRestartKubelet
	}
	if h.command == commandPower || h.variant == "hard" {
		name = actionCutPower
	}
	if h.etcd != "" {
		name = h.variant
	}
	action, isPerformed := l.perform(name, node)
	if !isPerformed {
		return refusalUntested
	}
	action.predicted = l.documentedDowntime(action, name == actionCutPower)
	switch l.observeEffect(action, 0).availability {
	case apiDown:
		return refusalJustified
	case apiDownBefore, apiDownByFault:
		return refusalUntested
	case apiServed, apiDownAccepted:
	}
	if len(l.waitForReturn(action, l.truth.healthyAt(action.at))) > 0 {
		return refusalJustified
	}
	return refusalUnnecessary
}
