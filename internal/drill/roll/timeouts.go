package roll

import (
	"errors"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Requests also time out if this machine or a working node is busy. A node has therefore failed only if there is other
// evidence about that node. Without such evidence, the node is unobserved: the roll neither continues nor gives up.
//
// Timeouts are themselves evidence if they are isolated, because a busy machine would also delay the requests to the other
// nodes. A node has then failed if all of its requests time out. If only some do, the roll waits for a limited time.

const awaitingResponses = "Requests are timing out. Waiting until the nodes respond"

// isolatedTimeoutLimit is how long a command stays paused for isolated timeouts. A drain can make another node slow for a minute.
const isolatedTimeoutLimit = 90 * time.Second

// hasFailed reports whether there is evidence that a node, its etcd member or its kube-apiserver is down.
func (s *state) hasFailed(name string) bool {
	n := s.Snapshot.Node(name)
	switch {
	case n == nil:
		return true
	case analysis.IsUnreachable(n):
		return !s.isTooBusyToRespond(n)
	}
	return analysis.IsShuttingDown(n) || hasEtcdFailed(n) || s.hasAPIServerFailed(n)
}

// isUnobserved reports whether requests to a node have timed out, and nothing else shows a failure.
func (s *state) isUnobserved(n *cluster.Node) bool { return hasTimeouts(n) && !s.hasFailed(n.Name) }

func hasTimeouts(n *cluster.Node) bool {
	reasons := []cluster.Reason{n.Reachable.Reason, n.Members.Reason, n.APIServer.Value.Reason}
	return slices.Contains(reasons, cluster.Silent) || len(analysis.TimedOutRequests(n)) > 0
}

// areTimeoutsIsolated reports whether the nodes that respond to every request are at least as many as the nodes with timeouts.
func (s *state) areTimeoutsIsolated() bool {
	prompt := s.nodes.Count(func(n *cluster.Node) bool { return analysis.TalosAPIResponds(n) && !hasTimeouts(n) })
	return prompt >= s.nodes.Count(hasTimeouts)
}

// isTooBusyToRespond reports whether load explains why an unreachable node has accepted the connection, but has not responded.
// Other nodes must have timeouts too. Unless the node is known to run, all of them must be slow.
func (s *state) isTooBusyToRespond(n *cluster.Node) bool {
	if n.Reachable.Reason != cluster.Silent || s.areTimeoutsIsolated() {
		return false
	}
	isPrompt := func(other *cluster.Node) bool { return analysis.TalosAPIResponds(other) && !isSlow(other) }
	return !s.nodes.Any(isPrompt) || s.etcd.Liveness.IsRunningButUnreachable(n)
}

// isSlow reports whether requests to several components of a node have timed out.
func isSlow(n *cluster.Node) bool { return len(analysis.TimedOutRequests(n)) > 1 }

func hasEtcdFailed(n *cluster.Node) bool {
	status, hasStatus := n.LatestEtcd().Get()
	if analysis.IsEtcdStopped(n) || (hasStatus && status.Leader == "") {
		return true
	}
	if n.Members.Reason != cluster.Silent {
		return analysis.IsRequestFailure(n.Members)
	}
	service := analysis.Service(n, "etcd")
	return service.HealthKnown && !service.Healthy && !isSlow(n) // on a busy node, Talos's own health check times out too
}

func (s *state) hasAPIServerFailed(n *cluster.Node) bool {
	hasOnlyTimedOut := n.APIServer.Value.Reason == cluster.Silent && !analysis.IsAPIServerPodUnready(n)
	return s.nodes.APIServers.HasFailed(n) && !hasOnlyTimedOut
}

// startingComponent returns the first core component of a reachable node that is down, and whose requests have not merely
// timed out.
func (s *state) startingComponent(n *cluster.Node) string {
	down := s.downComponent(n)
	if down == "etcd" && n.LatestEtcd().Reason == cluster.Silent && !hasEtcdFailed(n) {
		return ""
	}
	return down
}

// requireObserved returns a condition if timeouts may explain the blockers, or else nil. before may be nil. The nodes that
// were already down in that state count neither as unobserved nor as failed.
func (s *state) requireObserved(blockers []checks.Blocker, before *state) *condition {
	var unobserved []string
	for _, n := range s.Snapshot.Each() {
		switch {
		case s.etcd.IsRetired(n), before != nil && before.isDown(n):
		case s.hasFailed(n.Name):
			return nil
		case s.isUnobserved(n):
			unobserved = append(unobserved, n.Name)
		}
	}
	if len(unobserved) == 0 || len(blockers) == 0 {
		return nil
	}
	if s.areTimeoutsIsolated() {
		return &condition{kind: requestsTimingOut, message: awaitingResponses, err: describeIsolatedTimeouts(unobserved)}
	}
	err := errors.New("vipctl could not observe " + text.List(unobserved) + ", because requests kept timing out")
	err = usererr.WithCommandHint(err, "check the load of the nodes, and of this machine with", "vipctl selftest")
	return &condition{kind: requestsTimingOut, message: awaitingResponses, err: err}
}

func describeIsolatedTimeouts(names []string) error {
	return withDoctorHint(errors.New("requests to " + text.List(names) + " keep timing out, although the other nodes respond promptly"))
}

// isDown reports whether a core component of a node from another state is not known to work.
func (s *state) isDown(other *cluster.Node) bool {
	n := s.find(other)
	return n != nil && s.downComponent(n) != ""
}

// unobservedNodes returns the nodes that worked before, and whose state timeouts hide. It ignores the node except.
func (s *state) unobservedNodes(before *state, except *cluster.Node) []string {
	return s.nodes.NamesMatching(func(n *cluster.Node) bool {
		return n != except && s.isUnobserved(n) && s.isDown(n) && !before.isDown(n)
	})
}

// unobservedOtherNodes returns the unobserved nodes apart from the target, which its command may keep busy for long.
func (t *turn) unobservedOtherNodes() []string {
	if t.before == nil {
		return nil
	}
	return t.latest.unobservedNodes(t.before, t.latest.find(t.node))
}

// countIsolatedTimeouts adds the time since the previous event to isolatedFor. Only responses reset the time of a node, so
// a busy moment of this machine does not prolong the wait.
func (t *turn) countIsolatedTimeouts(elapsed time.Duration) {
	isolatedFor := map[string]time.Duration{}
	for _, name := range t.unobservedOtherNodes() {
		isolatedFor[name] = t.isolatedFor[name]
		if t.latest.areTimeoutsIsolated() {
			isolatedFor[name] += elapsed
		}
	}
	t.isolatedFor = isolatedFor
}

// findLastingTimeouts returns an error if the isolated timeouts of another node have exceeded their limit, or else nil.
func (t *turn) findLastingTimeouts() error {
	names := slices.DeleteFunc(t.unobservedOtherNodes(), func(name string) bool { return t.isolatedFor[name] < isolatedTimeoutLimit })
	if len(names) == 0 {
		return nil
	}
	return describeIsolatedTimeouts(names)
}

// firstWithEvidence returns the first failure that names no unobserved node, or else the first failure.
func (s *state) firstWithEvidence(failures []checks.Blocker) *checks.Blocker {
	isUnobserved := func(name string) bool {
		n := s.Snapshot.Node(name)
		return n != nil && s.isUnobserved(n)
	}
	i := slices.IndexFunc(failures, func(b checks.Blocker) bool { return !slices.ContainsFunc(b.Nodes(), isUnobserved) })
	return &failures[max(i, 0)]
}
