package agent

import (
	"errors"
	"fmt"
	"time"

	"github.com/vipctl/vipctl/internal/failover/agentlog"
	"github.com/vipctl/vipctl/internal/health/quorum"
)

// troubleAfter is how long something must be in the way before the agent says so: etcd can restart, and a node boot.
const troubleAfter = 30 * time.Second

// ability is whether this agent is able to move the VIPs.
type ability struct {
	wellAt, saidAt time.Duration // when it last was, and when Changed was last called
	said           *string       // what was said, nil if nothing yet
}

// judge takes in what is in the way, nil if nothing is, and says so once it has been there for that long.
func (a *Agent) judge(obstacle error, patience time.Duration) {
	now, trouble := a.clock.Now(), ""
	if obstacle != nil {
		trouble = obstacle.Error()
	} else {
		a.ability.wellAt = now
	}
	isSame := a.ability.said != nil && *a.ability.said == trouble
	wasInTrouble := a.ability.said != nil && *a.ability.said != ""
	switch {
	case isSame, trouble != "" && now-a.ability.wellAt < patience:
		return
	case trouble != "" && wasInTrouble && now-a.ability.saidAt < time.Minute: // the words can change with each attempt
		return
	}
	a.ability.said, a.ability.saidAt = &trouble, now
	a.Changed(agentlog.State{At: time.Now(), Trouble: trouble})
}

// obstacle is what would keep this agent from moving a VIP although etcd works, nil if nothing would.
func (a *Agent) obstacle() error {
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
