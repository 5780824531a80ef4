package analysis

import (
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// PreparingLimit is how long an etcd that has data can stay in the state Preparing. During that time Talos
// waits for the etcd certificates and pulls the image if necessary (PreFunc in v1.14.1
// internal/app/machined/pkg/system/services/etcd.go).
const PreparingLimit = 30 * time.Second

// JoiningLimit is how long a node may take to join etcd.
const JoiningLimit = 10 * time.Minute

// MustRejoin reports whether the node's etcd has no data or was removed. Such a node can join a cluster that has
// quorum, but cannot help to restore quorum.
func (s *Etcd) MustRejoin(n *cluster.Node) bool {
	return s.LacksData(n) || EtcdFailureCause(n) == RemovedMemberData
}

// LacksData reports whether the node's etcd has no data, and is therefore waiting to join the cluster.
func (s *Etcd) LacksData(n *cluster.Node) bool {
	if membership, isKnown := n.EtcdMembership.Get(); isKnown {
		return membership.LacksData()
	}
	service := Service(n, "etcd")
	hasWaited := service.State == cluster.ServicePreparing && !service.Since.IsZero() && s.Clocks.Since(n, service.Since) > PreparingLimit
	foundNone := strings.Contains(service.Why, "failed to build initial etcd cluster") // argsForControlPlane in system/services/etcd.go
	return foundNone || (hasWaited && !s.IsPullingImages(n))
}

// MayAwaitEtcdCluster reports whether the node may be waiting to join an etcd cluster or to be bootstrapped. Before Talos 1.15,
// such a node cannot be distinguished from a node that has data and is pulling the etcd image.
func MayAwaitEtcdCluster(n *cluster.Node) bool {
	membership, isKnown := n.EtcdMembership.Get()
	return Service(n, "etcd").State == cluster.ServicePreparing && (!isKnown || membership.LacksData())
}

// IsComplete reports whether etcd needs no further member: it has an odd number of members that tolerates a failure,
// and all of them are healthy voters. A node outside such a cluster has probably been replaced.
func (s *Etcd) IsComplete() bool {
	size := len(s.Members)
	return size >= quorum.MinVoters && !quorum.HasRedundantVoter(size) && s.Quorum.HealthyVoterCount() == size
}

// HasOverdueJoin reports whether a node should have joined etcd long ago.
func (s *Etcd) HasOverdueJoin() bool {
	return slices.ContainsFunc(s.NonMembers, func(o NonMember) bool { return s.JoinWaitTime(o) > JoiningLimit })
}

// JoinWaitTime returns how long a node has been waiting to join etcd, or 0 if it is not waiting or the time is unknown.
func (s *Nodes) JoinWaitTime(o NonMember) time.Duration {
	if since := Service(o.Node, "etcd").Since; o.State == Joining && !since.IsZero() {
		return s.Clocks.Since(o.Node, since)
	}
	return 0
}

// IsEtcdVolumeUnavailable reports whether etcd on the node is waiting for its volume. The data exists, but
// Talos cannot unlock or mount the volume.
func IsEtcdVolumeUnavailable(n *cluster.Node) bool { return EtcdFailureCause(n) == NoVolume }

// BestRecoverySource returns the node with the most etcd data, or nil if no node is known to have any. It prefers the
// longest Raft log, then a node whose etcd starts, then any node with data.
func (s *Etcd) BestRecoverySource() (best *cluster.Node) {
	var most uint64
	for _, n := range s.nodes {
		worth := uint64(0)
		switch {
		case IsEtcdVolumeUnavailable(n), s.LacksData(n):
		case s.hasStartedEtcd(n):
			worth = n.LatestEtcd().Value.Index + 2
		case n.Services.Known() && !MayAwaitEtcdCluster(n):
			worth = 1
		}
		if worth > most {
			best, most = n, worth
		}
	}
	return best
}

// MissingAfterRestore returns the unreachable nodes and talosconfig endpoints of a cluster that looks as it does after a
// restore: etcd has one member, and at least two other nodes are expected. It returns nil for any other cluster.
func (s *Etcd) MissingAfterRestore() (missing []string) {
	if len(s.Members) != 1 || s.Quorum.CurrentStatus() == quorum.Lost {
		return nil
	}
	missing = s.NamesMatching(IsUnreachable)
	for _, e := range s.Endpoints {
		isNode := func(n *cluster.Node) bool { return slices.Contains(e.Addresses, n.Addr) }
		isVIP := func(v cluster.VIP) bool { return slices.Contains(e.Addresses, v.Addr) }
		if e.Error != "" && !s.Any(isNode) && !slices.ContainsFunc(s.VIPs, isVIP) {
			missing = append(missing, e.Name)
		}
	}
	if len(missing) < quorum.MinVoters-1 {
		return nil
	}
	return missing
}
