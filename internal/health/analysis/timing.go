package analysis

import (
	"net/netip"
	"strconv"
	"time"

	"github.com/vipctl/vipctl/pkg/vip"
)

// Timing is what the length of an outage depends on: the lease, how etcd is set, and whether agents move the VIPs.
func (s *Nodes) Timing() vip.Timing {
	t := vip.Timing{Lease: Seconds(s.LeaseTTL), Agents: len(s.Nodes) > 0 && s.Count(HasAbleAgent) == len(s.Nodes)}
	for _, n := range s.nodes {
		args := n.EtcdConfig.Value.ExtraArgs
		t.Heartbeat = max(t.Heartbeat, milliseconds(args["heartbeat-interval"]))
		t.Election = max(t.Election, milliseconds(args["election-timeout"]))
	}
	return t
}

// TimingOf is Timing for one VIP, whose neighbours may not be told when it moves.
func (s *Nodes) TimingOf(addr netip.Addr) vip.Timing {
	t := s.Timing()
	t.Untold = s.IsUnannounced(addr)
	return t
}

// milliseconds reads a time as in the flags of etcd, 0 if it is not one.
func milliseconds(text string) time.Duration {
	n, _ := strconv.Atoi(text)
	return time.Duration(max(0, n)) * time.Millisecond
}

// Leadership says whether the node leads etcd.
func (s *Etcd) Leadership(node string) vip.Leadership {
	leader := s.Leader
	switch {
	case leader == nil, leader.Node == nil, node == "":
		return vip.LeadershipUnknown
	case leader.Node.Name == node:
		return vip.OwnerLeads
	default:
		return vip.OwnerFollows
	}
}
