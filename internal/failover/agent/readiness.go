package agent

import (
	"errors"
	"fmt"
	"time"

	"github.com/vipctl/vipctl/internal/failover/agentlog"
	"github.com/vipctl/vipctl/internal/health/quorum"
)

// unreadyThreshold is how long a problem must persist before the agent reports it. The delay covers an etcd
// restart or a node boot.
const unreadyThreshold = 30 * time.Second

// readiness tracks whether the agent is able to move the VIPs.
type readiness struct {
	readyAt, reportedAt time.Duration // when the agent was last ready, and when Changed was last called
	reported            *string       // the last reported problem: "" for none, nil before the first report
}

// updateReadiness records the current problem, or nil if there is none, and calls Changed if the state has
// changed. A problem is reported only after the agent has been unready for gracePeriod.
func (a *Agent) updateReadiness(err error, gracePeriod time.Duration) {
	now, problem := a.clock.Now(), ""
	if err != nil {
		problem = err.Error()
	} else {
		a.readiness.readyAt = now
	}
	isSame := a.readiness.reported != nil && *a.readiness.reported == problem
	wasUnready := a.readiness.reported != nil && *a.readiness.reported != ""
	switch {
	case isSame, problem != "" && now-a.readiness.readyAt < gracePeriod:
		return
	case problem != "" && wasUnready && now-a.readiness.reportedAt < time.Minute: // rate-limited because the error text can differ on every attempt
		return
	}
	a.readiness.reported, a.readiness.reportedAt = &problem, now
	a.Changed(agentlog.State{At: time.Now(), Problem: problem})
}

// checkPrerequisites returns an error if the agent could not move a VIP even though the local etcd member is
// healthy.
func (a *Agent) checkPrerequisites() error {
	reached := 0
	for id, n := range a.nodes {
		if id == a.leadership.Member || n.etcd.IsConnected() {
			reached++
		}
	}
	switch {
	case len(a.vips) == 0:
		return errors.New("no VIP election found in etcd (check that a Talos VIP is configured)")
	case !quorum.IsMajority(reached, len(a.nodes)):
		return fmt.Errorf("etcd port 2379 is reachable on only %d of %d control plane nodes (check the firewall)", reached, len(a.nodes))
	}
	return nil
}
