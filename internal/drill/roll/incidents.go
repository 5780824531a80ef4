package roll

import (
	"errors"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// electionTime is how long etcd may need to elect a leader. It allows for a split vote.
const electionTime = 5 * time.Second

// incidents are what has happened to the cluster during a turn, even if the cluster has since recovered.
type incidents struct {
	splitBrain    error // the first query that showed two owners
	hasLostQuorum bool
	// leaderlessSince is when the queries began to show no etcd leader. It is zero while there is a leader.
	leaderlessSince time.Time
	wentDown        []string // the other nodes that rebooted, became unreachable or stopped their etcd member
}

// recordIncidents adds what the latest query shows.
func (t *turn) recordIncidents(queryErr error) {
	if t.splitBrain == nil && errors.Is(queryErr, chaos.ErrSplitBrain) {
		t.splitBrain = queryErr
	}
	if queryErr != nil {
		return
	}
	for _, was := range t.before.Snapshot.Each() {
		n := t.latest.find(was)
		if was != t.node && n != nil && (n.BootedSince(was) || (t.latest.isStopped(n) && !t.before.isStopped(was))) {
			t.wentDown = text.AppendUnique(slices.Clip(t.wentDown), was.Name)
		}
	}

	if t.latest.etcd.Quorum.CurrentStatus() != quorum.Lost || t.before.etcd.Quorum.CurrentStatus() == quorum.Lost {
		t.leaderlessSince = time.Time{}
		return
	}
	if t.leaderlessSince.IsZero() {
		t.leaderlessSince = t.now
	}
	running := len(t.latest.Snapshot.Nodes) - len(t.latest.nodes.NamesMatching(t.latest.isStopped))
	mayBeElecting := quorum.IsMajority(running, t.latest.etcd.Quorum.VoterCount()) && t.now.Sub(t.leaderlessSince) < electionTime
	t.hasLostQuorum = t.hasLostQuorum || !mayBeElecting
}

// isStopped reports whether there is evidence that a node or its etcd member is not running.
func (s *state) isStopped(n *cluster.Node) bool {
	if analysis.IsUnreachable(n) {
		return !s.isUnobserved(n) && !s.etcd.Liveness.IsRunningButUnreachable(n)
	}
	return analysis.IsShuttingDown(n) || analysis.IsEtcdStopped(n)
}

// failure returns the incident that fails the turn of the target, or nil.
func (i incidents) failure(task task, target string) error {
	if i.hasLostQuorum && !slices.Contains(task.accept, checks.BlockerQuorum) {
		return describeQuorumLoss(target)
	}
	return i.splitBrain
}

func describeQuorumLoss(target string) error {
	return usererr.WithCommandHint(errors.New("etcd lost quorum while "+target+" was in progress"),
		"to find out why, run", "vipctl doctor --since 1h")
}
