package roll

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/internal/health/rules/kubernetes"
	"github.com/vipctl/vipctl/internal/health/rules/nodes"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// watchOtherNodes queries the cluster, and keeps the command from taking the target down while another node is down. The
// command is suspended as soon as a query is slow, fails or shows a failure. It is terminated if another query confirms the
// failure, and resumed only if a query shows that the other nodes work.
// Talos completes an installation whose client has disconnected (internal/app/lifecycle/container.go).
func (s *step) watchOtherNodes(ctx context.Context) error {
	queried := make(chan error, 1)
	mayDisrupt, usualTime := s.mayStillDisrupt(), s.before.queryTime
	go func() { queried <- s.refresh(ctx) }()
	var err error
	select {
	case err = <-queried:
	case <-time.After(usualTime + queryMargin):
		s.suspend(mayDisrupt)
		err = <-queried
	}

	var hazard error
	if err == nil {
		hazard = s.findHazard()
		s.lostQuorum = s.lostQuorum || s.latest.etcd.Quorum.CurrentStatus() == quorum.Lost
	}
	if errors.Is(err, chaos.ErrSplitBrain) {
		hazard = err
	}
	if hazard != nil && s.hadHazard && s.failure == nil {
		s.failure = hazard
		if s.mayStillDisrupt() {
			s.terminate()
			_ = s.record(chaos.KindFailed, "Terminated the command, because another node has failed")
		}
	}
	isUnknown := err != nil && len(s.before.Snapshot.Nodes) > 1 // the only node is unreachable during its own reboot
	if hazard != nil || (!isUnknown && s.areOtherNodesWorking()) {
		s.hadHazard = hazard != nil
	}
	s.suspend((s.hadHazard || isUnknown) && s.failure == nil && s.mayStillDisrupt())
	if s.isSuspended {
		s.showStage(s.describeSuspension())
	}
	return err
}

func (s *step) describeSuspension() string {
	if s.canSuspend {
		return "Paused the command until the other nodes are known to work"
	}
	return "Another node may be down, but this OS cannot pause the command"
}

// areOtherNodesWorking reports whether the core components of the other nodes are known to work as they did before the action.
func (s *step) areOtherNodesWorking() bool {
	for _, other := range s.before.Snapshot.Each() {
		now := s.latest.find(other)
		if other == s.node || now == nil {
			continue
		}
		if down := s.latest.downComponent(now); down != "" && down != s.before.downComponent(other) {
			return false
		}
	}
	return true
}

// mayStillDisrupt reports whether the command is running and has not begun to take the target down. From then on, the
// command must keep running, because it may have to uncordon the node.
func (s *step) mayStillDisrupt() bool {
	return s.exited != nil && s.isUndisrupted(s.latest.find(s.node))
}

func (s *step) suspend(isSuspended bool) {
	if isSuspended != s.isSuspended {
		s.isSuspended = isSuspended
		s.canSuspend = s.Env.SuspendCommand(isSuspended)
	}
}

// findHazard returns a split brain or a new failure of another node, or nil.
func (s *step) findHazard() error {
	for _, v := range s.latest.vips { // a query fails only for a split brain of the first VIP
		if v.Ownership == vip.SplitBrain && slices.Contains(s.Env.VIPs, v.Addr) {
			return fmt.Errorf("%w %s", chaos.ErrSplitBrain, v.Addr)
		}
	}
	for _, other := range s.before.Snapshot.Each() {
		if now := s.latest.find(other); other != s.node && now != nil && now.BootedSince(other) {
			return usererr.WithCommandHint(fmt.Errorf("%s rebooted while %s was in progress", other.Name, s.node.Name),
				"before you continue, verify that the roll's command targets only one node, and run", "vipctl doctor")
		}
	}
	n := s.latest.find(s.node)
	if !s.isUndisrupted(n) || (s.exited == nil && s.NoReboot) {
		return nil // the other nodes may only be electing a new etcd leader, and requireNoNewFailure waits for them
	}
	if s.gate.isWaitingForOwnRestarts() {
		return nil
	}
	return s.findFailureOfOtherNode(n)
}

// findFailureOfOtherNode returns a failure of a vital component that began during the action on the target n, or nil.
func (s *step) findFailureOfOtherNode(n *cluster.Node) error {
	vital := []string{nodes.ReachableID, nodes.UpID, etcd.VotersID, etcd.PeersID, kubernetes.APIServerID}
	for _, b := range s.withoutKnown(n, s.latest.policy.Failures(s.Env.VIPs)) {
		isNewOnOtherNode := func(name string) bool {
			isFailure := b.ID == etcd.PeersID || s.latest.hasFailed(name) // a drain can make the other nodes slow
			return name != n.Name && isFailure && !s.isKnownOn(name, b)
		}
		if b.Certain && slices.Contains(vital, b.ID) && slices.ContainsFunc(b.Nodes(), isNewOnOtherNode) {
			return s.latest.explain(b)
		}
	}
	return nil
}
