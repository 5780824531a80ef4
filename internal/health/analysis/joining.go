package analysis

import (
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/util/text"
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

// LacksData reports whether the node's etcd has no data, and must therefore join a cluster, or be bootstrapped or restored.
func (s *Nodes) LacksData(n *cluster.Node) bool {
	if !MayAwaitEtcdCluster(n) {
		return false
	}
	if IsEtcdDataReported(n) {
		return true
	}
	since := Service(n, "etcd").Since
	hasWaited := !since.IsZero() && s.Clocks.Since(n, since) > PreparingLimit
	return hasWaited && !s.IsPullingImages(n) && !s.IsEtcdPullFailing(n)
}

// IsKnownToLackData is like LacksData, but infers nothing from the time that the node has waited.
func (s *Nodes) IsKnownToLackData(n *cluster.Node) bool {
	return IsEtcdDataReported(n) && s.LacksData(n)
}

// IsEtcdDataReported reports whether the snapshot states if the node has etcd data, so that no inference is needed.
func IsEtcdDataReported(n *cluster.Node) bool {
	return n.EtcdDatabase.Known() || n.EtcdMembership.Known() || HasJoinTimedOut(n)
}

// HasJoinTimedOut reports whether Talos has stopped waiting for an etcd cluster, which it does after 30 minutes through
// Talos 1.14 (argsForControlPlane in system/services/etcd.go). The node still accepts a bootstrap.
func HasJoinTimedOut(n *cluster.Node) bool {
	return strings.Contains(Service(n, "etcd").Why, "failed to build initial etcd cluster")
}

var restoreFailure = text.LazyRegexp(`recover(ing| etcd) from the snapshot|error verifying snapshot`)

// RestoreError returns the error of a failed "talosctl bootstrap --recover-from", or "". That command returns before the restore.
func RestoreError(n *cluster.Node) string {
	for _, message := range []string{n.EtcdMembership.Value.Error, Service(n, "etcd").Why} {
		if restoreFailure().MatchString(message) {
			return ShortenError(message)
		}
	}
	return ""
}

// IsEtcdPullFailing reports whether Talos is preparing etcd, and has just logged that it cannot pull an image.
func (s *Nodes) IsEtcdPullFailing(n *cluster.Node) bool {
	return Service(n, "etcd").State == cluster.ServicePreparing && s.HasJustLogged(n, "failed to pull image")
}

// MayAwaitEtcdCluster reports whether the node may be waiting to join an etcd cluster or to be bootstrapped. Unless
// IsEtcdDataReported is true, the node may instead have data and be pulling the etcd image.
func MayAwaitEtcdCluster(n *cluster.Node) bool {
	if membership, isKnown := n.EtcdMembership.Get(); n.EtcdDatabase.Value || (isKnown && !membership.LacksData()) {
		return false
	}
	return Service(n, "etcd").State == cluster.ServicePreparing || HasJoinTimedOut(n) || RestoreError(n) != ""
}

// HasUnusableData reports whether etcd cannot start with the node's data.
func HasUnusableData(n *cluster.Node) bool {
	cause := EtcdFailureCause(n)
	return cause == DataCorrupt || cause == RemovedMemberData || RestoreError(n) != ""
}

// MayHaveForeignData reports whether a reachable node may have the data of another etcd cluster than the one in Members.
func (s *Etcd) MayHaveForeignData(n *cluster.Node) bool {
	if !TalosAPIResponds(n) || n.LatestEtcd().Reason == cluster.Unsupported { // only a worker rejects the request
		return false
	}
	isUnidentified := func(o NonMember) bool { return o.Node == n && (o.State == OwnCluster || o.State == Outside) }
	// A node that is bootstrapped again gets the same member ID, so the former cluster still seems to list it.
	leadsItself := len(n.Members.Value) == 1 && len(s.Members) > 1
	return slices.ContainsFunc(s.NonMembers, isUnidentified) || leadsItself || EtcdFailureCause(n) == ForeignClusterData
}

// IsInMaintenanceMode reports whether the node is waiting for a machine configuration.
func IsInMaintenanceMode(n *cluster.Node) bool { return n.Reachable.Reason == cluster.Maintenance }

// IsComplete reports whether etcd needs no further member: it has an odd number of members that tolerates a failure,
// and all of them are healthy voters. A node outside such a cluster has probably been replaced.
func (s *Etcd) IsComplete() bool {
	size := len(s.Members)
	return size >= quorum.MinVoters && !quorum.HasRedundantVoter(size) && s.Quorum.HealthyVoterCount() == size
}

// HasWaitingNode reports whether a node is known to wait for its admission to etcd.
func (s *Etcd) HasWaitingNode() bool {
	return slices.ContainsFunc(s.NonMembers, func(o NonMember) bool { return s.JoinWaitTime(o) > JoiningLimit || s.LacksData(o.Node) })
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

// IsOnlyMemberStarting reports whether the only member has elected itself, while Talos does not list its service as running
// yet. That state follows a bootstrap or a restore.
func (s *Etcd) IsOnlyMemberStarting() bool {
	if len(s.Members) != 1 || s.Members[0].Status().Leader == "" {
		return false
	}
	return Service(s.Members[0].Node, "etcd").State == cluster.ServicePreparing
}

// MissingAfterRestore returns the unreachable nodes and talosconfig endpoints of a cluster that looks as it does after a
// restore: etcd has one member, and at least two other nodes are expected. It returns nil for any other cluster.
func (s *Etcd) MissingAfterRestore() (missing []string) {
	if len(s.Members) != 1 || (s.Quorum.CurrentStatus() == quorum.Lost && !s.IsOnlyMemberStarting()) {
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

// AddressesInMaintenanceMode returns the addresses of the nodes and talosconfig endpoints that have no machine configuration.
func (s *Nodes) AddressesInMaintenanceMode() (addresses []string) {
	for _, n := range s.filter(IsInMaintenanceMode) {
		addresses = append(addresses, n.At())
	}
	for _, e := range s.Endpoints {
		if strings.HasPrefix(e.Error, "the node is in maintenance mode") { // snapshots store no reason for an endpoint
			addresses = text.AppendUnique(addresses, e.Name)
		}
	}
	return addresses
}
