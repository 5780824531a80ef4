package analysis

import (
	"slices"

	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Runs reports whether a node runs although its Talos API does not answer: its kube-apiserver answers, or other members
// of etcd are connected with its own. If all its ports accept connections but say nothing, that may be the kernel of a
// node that hangs.
func (s *Etcd) Runs(n *cluster.Node) bool {
	switch {
	case !Silent(n):
		return false
	case KubeAPI(n.APIServer) >= Packet:
		return true
	case TalosAPI(n) == Port && KubeAPI(n.APIServer) == Port && !s.endsConnections(n):
		return false
	case !s.hasLeader():
		return s.mayFollow(n)
	case TalosAPI(n) == Nothing: // connections that others have open may be left from before
		return s.confirms(n)
	default:
		return s.Connected(n) == quorum.Won
	}
}

// MayJustHaveGone reports whether a node seems to run although nothing responds there. A second look shows whether its
// connections were only left over.
func (s *Etcd) MayJustHaveGone(n *cluster.Node) bool {
	return s.Earlier == nil && Silent(n) && TalosAPI(n) == Nothing && KubeAPI(n.APIServer) < Packet && s.confirms(n)
}

// IsGone reports whether a node does not answer and other members of etcd try in vain to reach its own. The network may have
// split if one that runs did not report its connections, or any if the machine accepts connections from here; but the leader
// knows.
func (s *Etcd) IsGone(n *cluster.Node) bool {
	mayReach := func(other *cluster.Node) bool {
		mayRun := TalosAPI(n) > Nothing || Responds(other) || s.Runs(other)
		return other != n && !other.Peers.Known() && !StoppedEtcd(other) && mayRun
	}
	isLeaderHeard := s.Leader != nil && s.Leader.Node != nil && s.Leader.Node.Peers.Known()
	return Silent(n) && s.Connected(n) == quorum.Lost && !s.Runs(n) && (isLeaderHeard || s.Count(mayReach) == 0)
}

// IsCutOff reports whether there was no answer at all from any node. They hardly ever fail together, so it is more
// likely the connection from here.
func (s *Etcd) IsCutOff() bool {
	isReached := func(n *cluster.Node) bool {
		return TalosAPI(n) != Nothing && TalosAPI(n) != Port || s.Runs(n)
	}
	return len(s.nodes) > 1 && !slices.ContainsFunc(s.nodes, isReached)
}

// MayBeOn are the nodes that may still have a VIP that does not answer from here: they run, but do not respond from here either.
func (s *Etcd) MayBeOn(v *VIP) (names []string) {
	for _, name := range v.Silent {
		if n := s.Node(name); n != nil && (s.Runs(n) || TalosAPI(n) == Port) {
			names = append(names, name)
		}
	}
	return names
}
