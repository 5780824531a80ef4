package roll

import (
	"fmt"
	"slices"
	"time"

	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/outage"
)

// condition is a reason why a node is not done.
type condition struct {
	kind    conditionKind
	subject string // distinguishes the conditions of one kind, such as a component or a check ID
	message string // shown while the turn waits

	limit    time.Duration   // how long to wait, or 0 for the node timeout
	err      error           // the result if the condition is not met in time
	problem  *checks.Blocker // if set, its root cause is the result instead of err
	isOutage bool            // something that worked before the action is down
}

type conditionKind int

// A condition is permanent unless it has one of the other kinds.
const (
	permanent conditionKind = iota // waiting cannot help

	// Before the action:
	clusterUnreachable
	clusterUnsettled
	actionBlocked
	leaseNotRenewed

	// Before or after the action:
	requestsTimingOut
	vipMoving

	// After the action has started:
	commandRunning
	callRunning
	queryFailed
	multipleOwners
	checkFailed
	rebootPending
	nodeShuttingDown
	nodeDown
	componentStarting
	componentCrashLooping
	componentDown
	podsOutdated
	otherNodeUnsettled
	imageUnreadable
	factUnreadable
	harmFound
	harmCausedOutage
	riskFound
	retryPending
)

// kindsWithGeneralMessage lists the kinds whose message does not name the cause of the wait.
var kindsWithGeneralMessage = []conditionKind{actionBlocked, queryFailed, multipleOwners, checkFailed, imageUnreadable, harmCausedOutage}

// timerKey identifies the time that a turn has spent waiting for a condition.
type timerKey struct {
	kind    conditionKind
	subject string
}

func (c *condition) timer() timerKey { return timerKey{c.kind, c.subject} }

// cause returns the error to report for a condition that the given state does not meet.
func (c *condition) cause(now *state) error {
	switch {
	case c.problem == nil:
		return c.err
	case c.kind == actionBlocked:
		return fmt.Errorf("blocker %s: %w", c.problem.ID, now.explain(*c.problem))
	}
	return now.explain(*c.problem)
}

// quietPeriod returns how long the message alone explains the wait. A diagnosis of a normal reboot would only alarm the user.
func (c *condition) quietPeriod() time.Duration {
	switch {
	case slices.Contains(kindsWithGeneralMessage, c.kind):
		return explainAfter
	case !c.isOutage:
		return outage.Unbounded
	case c.limit > 0: // a component is starting
		return componentStartTime
	}
	return chaos.RebootLimit
}
