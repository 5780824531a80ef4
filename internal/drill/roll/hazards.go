package roll

import (
	"fmt"
	"slices"

	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/internal/health/rules/kubernetes"
	"github.com/vipctl/vipctl/internal/health/rules/nodes"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
)

// watchOtherNodes fails the step if another node fails, and terminates the command before it can take the target down too.
// Talos completes an installation whose client has disconnected (internal/app/lifecycle/container.go). Once the target is
// going down, the command keeps running, because it may have to uncordon the node.
func (s *step) watchOtherNodes() {
	if s.failure != nil {
		return
	}
	hazard := s.findHazard()
	isConfirmed := hazard != nil && s.hadHazard // one failed query is no reason to abort an upgrade
	s.hadHazard = hazard != nil
	if !isConfirmed {
		return
	}
	s.failure = hazard
	if s.exited != nil && s.isUndisrupted(s.latest.find(s.node)) {
		s.terminate()
		_ = s.record(chaos.KindFailed, "Terminated the command, because another node has failed")
	}
}

// findHazard returns a new failure of another node, or nil.
func (s *step) findHazard() error {
	for _, other := range s.before.Snapshot.Each() {
		if now := s.latest.find(other); other != s.node && now != nil && now.BootedSince(other) {
			return withDoctorHint(fmt.Errorf("%s rebooted while %s was in progress", other.Name, s.node.Name))
		}
	}
	n := s.latest.find(s.node)
	if !s.isUndisrupted(n) || (s.exited == nil && s.NoReboot) {
		return nil // the other nodes may only be electing a new etcd leader, and requireNoNewFailure waits for them
	}
	vital := []string{nodes.ReachableID, nodes.UpID, etcd.VotersID, etcd.PeersID, kubernetes.APIServerID}
	for _, b := range s.withoutKnown(n, s.latest.policy.Failures(s.Env.VIPs)) {
		isNewOnOtherNode := func(name string) bool {
			isFailure := b.ID == etcd.PeersID || s.latest.hasFailed(name) // a drain can make the other nodes slow
			return name != n.Name && isFailure && !slices.Contains(s.known, checks.ScopeEntry{ID: b.ID, Node: name, Certain: true})
		}
		if b.Certain && slices.Contains(vital, b.ID) && slices.ContainsFunc(b.Nodes(), isNewOnOtherNode) {
			return s.latest.explain(b)
		}
	}
	return nil
}
