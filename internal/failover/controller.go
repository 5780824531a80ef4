// Package failover decides when to move a VIP away from its owner.
//
// Talos elects the owner in etcd. If the owner fails, the next node acquires the VIP once the owner's lease
// has expired, which takes up to a minute. Revoking the lease has the same effect immediately. An owner that
// is still running detects that it has lost the election and removes the address.
package failover

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/failover/agentlog"
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/pkg/cluster"
)

const (
	// failureThreshold is how long all probes must fail before a host is considered down, unless
	// Controller.FailureThreshold overrides it. Within one network segment, a response takes less than a
	// millisecond.
	failureThreshold = 200 * time.Millisecond
	// notServingThreshold is how long a kube-apiserver may be slow, hung or unready. A move would break the
	// connections that it still has. A kube-apiserver that refuses connections is terminating, and gets failureThreshold.
	notServingThreshold = 10 * time.Second
	// apiServerRecoveryTimeout is how long a kube-apiserver may take to serve again after its etcd member has
	// recovered. The agent evaluates a kube-apiserver by its endpoint entry in etcd, which is renewed every
	// 10s.
	apiServerRecoveryTimeout = 15 * time.Second
	// readyMaxAge is how long a successful readiness probe stays valid. After the etcd leader fails, no
	// kube-apiserver is ready until etcd has elected a new leader.
	readyMaxAge = 5 * time.Second
	// acquireTimeout is how long the election winner may take to add the address. That usually takes
	// milliseconds, but in a cloud the node first calls the provider's API several times.
	acquireTimeout = 30 * time.Second
	// reconnectGracePeriod is how long a reconnected former owner may take to detect that it has lost the
	// election and to remove the address.
	reconnectGracePeriod = 300 * time.Millisecond
	// releaseTimeout is how long a node may take to remove the address after a kubelet restart. A hung
	// machine never removes the address, although its kernel still accepts connections.
	releaseTimeout = 10 * time.Second
	// maxPartitionedOwnership is the longest that a partitioned node keeps the VIP. The node removes the
	// address when its lease expires, 60s after the last renewal.
	maxPartitionedOwnership = 62 * time.Second
	// staleOwnerWindow is how long after losing the VIP a former owner can still attract its traffic.
	staleOwnerWindow = 90 * time.Second
	// maxObservationGap is the longest gap between two reads of the election across which a change of owner
	// is still attributed to the previous owner being unreachable.
	maxObservationGap = 10 * time.Second
)

// Observation is the state of a VIP and its cluster at one point in time.
type Observation struct {
	Now  time.Duration // on the probe clock
	Time time.Time     // the same instant on the wall clock, which also advances while this machine sleeps
	// TCP holds the results of TCP probes to the VIP. A refused connection counts as a success, because it
	// proves that some host has the address. Ready holds the results of readiness probes to the
	// kube-apiserver at the VIP.
	TCP, Ready ProbeHistory
	// Listening holds the TCP probes to the VIP that were accepted, as successes, or refused, as failures.
	Listening ProbeHistory
	Nodes     []Node // all control plane nodes
	// Queue lists the election candidates: the owner, then the standby nodes in takeover order. Queue is
	// empty if etcd is unavailable because it has no quorum or no leader.
	Queue []cluster.Candidate
}

// Node is the observed state of a control plane node.
type Node struct {
	Name string // the hostname, which identifies the node in the election
	// TCP holds the results of TCP probes from this machine to the node. Ready holds the results of readiness
	// probes to the node's kube-apiserver. See Observation for what counts as a success.
	TCP, Ready ProbeHistory
	// APIServerRefusedAt is when the kube-apiserver last refused a readiness probe at the node's own address.
	APIServerRefusedAt time.Duration
	// Indirect holds the results of probes over other paths, which are tried while TCP fails: the node's
	// kube-apiserver port, and its Talos API proxied through every other node. An agent sends no indirect
	// probes and sets TrustLocalProbes instead.
	Indirect ProbeHistory
	// TrustLocalProbes is true if this machine's probes need no confirmation, because the etcd leader runs on
	// this machine.
	TrustLocalProbes bool
	// Etcd holds the results of reads that the node's etcd member serves only while it has a leader.
	Etcd ProbeHistory
	// EtcdRefusedAt is when the node last refused a connection to etcd's client port, or 0 if the port has
	// accepted a connection since. A refusal shows that etcd has exited, because the kernel still accepts
	// connections for a hung process.
	EtcdRefusedAt time.Duration
	// Status is the node's latest self-reported state. It is queried only while a decision depends on it (see
	// Controller.NeedsAddressQuery).
	Status NodeStatus

	downAt time.Duration // when the host was last down, which clears the failures in Ready and Etcd
}

// NodeStatus is the state that a node reports about itself. The zero value means that the state is unknown.
type NodeStatus struct {
	At     time.Duration // when the node was queried, on the probe clock
	HasVIP bool
	Uptime time.Duration
	Booted time.Time // on the node's own clock, like the timestamps in its lease IDs
}

// RecordTCPProbe records the result of a TCP probe to the node.
func (n *Node) RecordTCPProbe(began time.Duration, ok bool) {
	n.TCP.Add(began, ok)
	if n.TCP.FailingFor() >= failureThreshold { // failed service probes are meaningless while the host is down
		n.downAt = n.TCP.LastFailure
		n.Ready.clearFailures()
		n.Etcd.clearFailures()
	}
}

// Decision is the action to take for a VIP. The zero value means that no action is needed.
type Decision struct {
	// Lease is the lease to revoke, or "" if there is none. Host is the hostname of the affected node.
	Lease, Host string
	// Restart requests a restart of the kubelet on Host instead of a revocation. The restart makes the node
	// release the VIP without involving its etcd member.
	Restart bool
	// Fault is the problem found on Host, or "" if there is no action to take.
	Fault Fault
	// Reason is a clause that explains the action. If there is no action, Reason explains why an unavailable
	// VIP is not being moved.
	Reason string
}

// LeasesToRevoke returns the leases to revoke, in order, given the queue on which the decision was based. A node
// holds one lease per interface with the VIP and would win again with its next lease. All of the owner's
// leading leases are therefore returned, unless only one lease is stale or the VIP only needs to be announced
// again.
func (s Decision) LeasesToRevoke(queue []cluster.Candidate) []string {
	if s.Lease != queue[0].Lease || s.Fault == LeftoverLease || s.Fault == StaleNeighbors {
		return []string{s.Lease}
	}
	var own []string
	for _, c := range queue[:len(queue)-len(standbyCandidates(queue))] {
		own = append(own, c.Lease)
	}
	return own
}

// standbyCandidates returns the rest of the queue, starting at the first candidate that is not the owner.
func standbyCandidates(queue []cluster.Candidate) []cluster.Candidate {
	i := slices.IndexFunc(queue, func(c cluster.Candidate) bool { return c.Hostname != queue[0].Hostname })
	if i < 0 {
		return nil
	}
	return queue[i:]
}

// Fault is the reason why a node's lease is revoked.
type Fault string

// The faults that lead to a revocation.
const (
	Unreachable    Fault = "silent"    // the owner was down or partitioned
	NotServing     Fault = "unfit"     // the owner was not serving the Kubernetes API
	EtcdDown       Fault = "etcd-down" // the owner's etcd member had exited, so Talos had removed the address
	LeftoverLease  Fault = "leftover"  // the node did not have the VIP, and its lease was from an earlier campaign
	StaleNeighbors Fault = "unheard"   // the owner is healthy, but clients may still send to the previous owner
)

// Controller makes the failover decisions for one VIP and keeps the history that they depend on. The zero
// value is ready to use.
type Controller struct {
	// FailureThreshold is how long all probes must fail before a host is considered down. Zero means 200ms.
	FailureThreshold time.Duration
	// CannotRestart is true if the caller cannot restart a kubelet.
	CannotRestart bool
	// Announces is true if the new owner announces the VIP repeatedly after a move, so that clients learn the
	// new owner even while the previous owner still has the address.
	Announces bool

	owner      cluster.Candidate       // the first candidate at the last read of the election
	ownerSince time.Duration           // when owner was first observed
	observedAt time.Time               // when the election was last read
	history    map[string]*nodeHistory // by hostname
	eviction   eviction                // the latest decision against an unreachable owner
	// wasOwnerFailing is true if the owner was not ready at the last read. An overloaded node recovers as soon as the VIP leaves.
	wasOwnerFailing bool
	wasPartitioned  bool // this machine has been partitioned since observedAt
}

// eviction is a decision to revoke the lease of an unreachable owner. The revocation itself may fail.
type eviction struct {
	lease                    string
	decidedAt, unreachableAt time.Duration
}

// nodeHistory records a node's recent failures and the actions taken against the node. Times are on the probe
// clock, and 0 means never.
type nodeHistory struct {
	// unreachableAt is when the node became unreachable and lost the VIP as a result. It is negative if an
	// earlier monitor process moved the VIP, and is reset once the node can no longer have the address.
	unreachableAt  time.Duration
	reconnectedAt  time.Duration // when the node became reachable again, or 0 while it is unreachable
	moves          moveHistory
	etcdHungAt     time.Duration // when the node last owned the VIP with etcd unresponsive for several seconds
	restartedLease string        // the VIP owner's lease at the time of the node's last kubelet restart
	restartedAt    time.Duration // when the kubelet was last restarted
}

// RecordLostOwner records that host lost the VIP because it became unreachable at the given time. A negative
// time precedes the start of the probe clock.
func (ctl *Controller) RecordLostOwner(host string, at time.Duration) {
	p := ctl.historyOf(host)
	p.unreachableAt, p.reconnectedAt = at, 0
}

// RecordPartition records that this machine can reach neither etcd nor any other node.
func (ctl *Controller) RecordPartition() { ctl.wasPartitioned = true }

// NeedsAddressQuery reports whether host must be queried for its addresses, because host lost the VIP while it was
// unreachable and may still have the VIP assigned.
func (ctl *Controller) NeedsAddressQuery(host string) bool {
	return ctl.history[host] != nil && ctl.history[host].unreachableAt != 0
}

func (ctl *Controller) historyOf(host string) *nodeHistory {
	if ctl.history == nil {
		ctl.history = map[string]*nodeHistory{}
	}
	if ctl.history[host] == nil {
		ctl.history[host] = &nodeHistory{}
	}
	return ctl.history[host]
}

// Decide returns the action to take for the given observation.
func (ctl *Controller) Decide(s Observation) Decision {
	reached := s.countReachable()
	isDown, isNotServing := ctl.isFailing(s.TCP), s.Ready.FailingFor() >= notServingThreshold
	isHealthy := !isDown && !isNotServing && !ctl.isFailing(s.Listening)
	switch {
	case !quorum.IsMajority(reached, len(s.Nodes)):
		return noActionWithReasonIfUnhealthy(isHealthy, "only %d of %d control plane nodes are reachable from this host", reached, len(s.Nodes))
	case len(s.Queue) == 0:
		return noActionWithReasonIfUnhealthy(isHealthy, "etcd has no quorum or has not elected a leader yet")
	}
	if old := analysis.FindLeftoverKey(s.Queue, s.Time); old != nil {
		return Decision{Lease: old.Lease, Host: old.Hostname, Fault: LeftoverLease, Reason: old.Hostname + " held a stale etcd lease from before its last boot"}
	}
	ctl.trackOwner(s)
	ctl.wasPartitioned = false
	for _, c := range s.Queue {
		ctl.historyOf(c.Hostname).moves.update(s, c)
	}
	owner := s.node(s.Queue[0].Hostname)
	ctl.wasOwnerFailing = owner != nil && owner.Ready.FailingSince > 0
	if isHealthy || (owner != nil && owner.TCP.IsUp()) { // a former owner can also make the VIP unreachable
		if decision := ctl.handleFormerOwner(s); isHealthy || decision.Fault != "" {
			return decision
		}
	}
	return ctl.decideForUnhealthyVIP(s, owner)
}

// isFailing reports whether probes have failed for at least the failure threshold.
func (ctl *Controller) isFailing(p ProbeHistory) bool {
	return p.FailingFor() >= cmp.Or(ctl.FailureThreshold, failureThreshold)
}

// decideForUnhealthyVIP returns the action for a VIP that is down or does not serve the Kubernetes API. owner is nil
// if the election winner is not a known node.
func (ctl *Controller) decideForUnhealthyVIP(s Observation, owner *Node) Decision {
	isDown := ctl.isFailing(s.TCP)
	switch {
	case owner == nil:
		return noAction("%s won the VIP election but is not a known control plane node", s.Queue[0].Hostname)
	case !s.isAnyReady(standbyCandidates(s.Queue)):
		return noAction("no standby node is serving the Kubernetes API")
	case isDown && ctl.isFailing(owner.TCP):
		return ctl.decideForUnreachableOwner(s, owner)
	case isDown && ctl.hasEtcdExited(s, owner):
		return s.revocationDecision(EtcdDown, "etcd on %s was not running", owner.Name)
	case isDown && owner.Status.At > ctl.ownerSince && !owner.Status.HasVIP:
		return ctl.decideForOwnerWithoutAddress(s, owner)
	default:
		return ctl.decideForNotServingOwner(s, owner, isDown)
	}
}

// trackOwner records the current election winner. If the owner has changed, trackOwner also records why the
// previous owner lost the VIP, even if another monitor moved it.
func (ctl *Controller) trackOwner(s Observation) {
	missedUpdates := s.Time.Sub(ctl.observedAt) > maxObservationGap // this machine was disconnected or asleep
	ctl.observedAt = s.Time
	if s.Queue[0].Lease == ctl.owner.Lease {
		return
	}
	switch last := s.node(ctl.owner.Hostname); {
	case last == nil:
	case s.Queue[0].Hostname == last.Name: // a node has one key per interface with the VIP
		ctl.forgetReconnectedOwners(s)
	default:
		ctl.recordMoveFrom(s, last, missedUpdates)
	}
	ctl.owner, ctl.ownerSince = s.Queue[0], s.Now
}

// recordMoveFrom records why a node has lost the VIP. Probes that have failed for less than the failure threshold are
// ambiguous: the node may be partitioned, or its response may be late. Both causes can therefore be recorded.
func (ctl *Controller) recordMoveFrom(s Observation, last *Node, missedUpdates bool) {
	wasEvicted := ctl.eviction.lease == ctl.owner.Lease && s.Now-ctl.eviction.decidedAt <= maxObservationGap
	wasDown := !missedUpdates && (wasEvicted || ctl.isFailing(last.TCP))
	// An agent can move the VIP before a monitor has probed the owner's readiness.
	wasRefusing := s.Listening.LastFailure > 0 && s.Now-s.Listening.LastFailure < time.Second
	isUnready := last.Ready.FailingSince > 0 && !ctl.wasPartitioned // a partition of this machine also fails the probes
	wasNotServing := isUnready || wasRefusing || ctl.wasOwnerFailing
	if wasNotServing && !wasDown {
		ctl.historyOf(last.Name).moves.record(s.Now)
	}
	switch {
	case last.TCP.FailingFor() > 0 && !missedUpdates:
		ctl.RecordLostOwner(last.Name, last.TCP.FailingSince)
	case wasDown: // the node reconnected between the revocation and this read
		ctl.RecordLostOwner(last.Name, ctl.eviction.unreachableAt)
	case !wasNotServing:
		ctl.forgetReconnectedOwners(s)
	}
}

// forgetReconnectedOwners cancels the announcements that a move away from a healthy owner has made unnecessary. Another
// monitor makes such a move, and may have seen a former owner reconnect before this one's probes do.
func (ctl *Controller) forgetReconnectedOwners(s Observation) {
	for name, p := range ctl.history {
		hasRejoined := slices.ContainsFunc(s.Queue, func(c cluster.Candidate) bool { return c.Hostname == name })
		if n := s.node(name); hasRejoined || (n != nil && n.TCP.IsUp()) {
			p.unreachableAt = 0
		}
	}
}

// hasEtcdExited reports whether the VIP is down because the owner's etcd member has exited. Talos then removes
// the address immediately, but cannot resign from the election without etcd.
//
// A firewall can also refuse connections, so a machine whose probes need confirmation waits until the owner
// reports that it does not have the address.
func (ctl *Controller) hasEtcdExited(s Observation, owner *Node) bool {
	since := max(s.TCP.FailingSince, ctl.ownerSince)
	hasReleased := owner.Status.At >= since && !owner.Status.HasVIP
	return owner.EtcdRefusedAt >= since && (owner.TrustLocalProbes || hasReleased)
}

// decideForUnreachableOwner decides whether to move the VIP away from an owner that is down or partitioned.
// The failure must be confirmed first.
func (ctl *Controller) decideForUnreachableOwner(s Observation, owner *Node) Decision {
	since := owner.TCP.FailingSince
	switch {
	case owner.Indirect.LastSuccess >= since && owner.Indirect.FailingFor() < failureThreshold:
		// An owner that responded to an indirect probe can still fail later.
		return noAction("%s is still reachable from other nodes", owner.Name)
	case owner.Indirect.LastFailure < since && !owner.TrustLocalProbes:
		return noAction("no other node has confirmed yet that %s is unreachable", owner.Name)
	}
	ctl.eviction = eviction{lease: s.Queue[0].Lease, decidedAt: s.Now, unreachableAt: since}
	return s.revocationDecision(Unreachable, "%s was unreachable", owner.Name)
}

// decideForNotServingOwner decides whether to move the VIP away from an owner that is reachable but does not
// serve the Kubernetes API.
func (ctl *Controller) decideForNotServingOwner(s Observation, owner *Node, isDown bool) Decision {
	lease, p := s.Queue[0].Lease, ctl.historyOf(owner.Name)
	hasReleased := isDown || s.Now-p.restartedAt >= releaseTimeout
	if owner.Etcd.FailingFor() >= notServingThreshold/2 { // an occasional failure does not count
		p.etcdHungAt = s.Now
	}
	hasJustRecovered := p.etcdHungAt > 0 && owner.Etcd.IsUp() && s.Now-p.etcdHungAt < apiServerRecoveryTimeout
	hasResponded := s.Now-max(owner.TCP.LastSuccess, owner.APIServerRefusedAt) <= readyMaxAge
	switch {
	case owner.Ready.FailingFor() < notServingThreshold && !ctl.hasAPIServerStopped(s, owner):
		return noAction("kube-apiserver on %s recently responded on the node's own IP address", owner.Name)
	case !hasResponded && !owner.TrustLocalProbes: // an overloaded monitor discards its late TCP probes
		return noAction("%s may only be unreachable from this host", owner.Name)
	case !p.moves.allowsMove(s, ctl.hasAPIServerStopped(s, owner)):
		return noAction("the VIP was already moved away from %s in the last 10m", owner.Name)
	case hasJustRecovered && p.restartedLease != lease:
		return noAction("etcd on %s has just recovered, and kube-apiserver may need a few more seconds", owner.Name)
	case owner.Etcd.IsUp(), p.restartedLease == lease && hasReleased:
		return s.revocationDecision(NotServing, "%s "+agentlog.NotServing, owner.Name)
	case p.restartedLease == lease:
		return noAction("%s has not released the VIP yet", owner.Name)
	case owner.Etcd.FailingFor() < notServingThreshold:
		return noAction("the state of etcd on %s is not known yet", owner.Name)
	case ctl.CannotRestart:
		return noAction("%s cannot release the VIP while its etcd member is unresponsive", owner.Name)
	}
	// A node whose etcd member hangs cannot detect that it has lost the election. After a revocation, both
	// that node and the new owner would have the address.
	p.restartedLease, p.restartedAt = lease, s.Now
	return Decision{
		Host:    owner.Name,
		Restart: true,
		Fault:   NotServing,
		Reason:  owner.Name + " was not serving the Kubernetes API, and its etcd member was unresponsive",
	}
}

// hasAPIServerStopped reports whether the owner's kube-apiserver refuses connections while a standby node serves.
// Only probes since the refusals began count, because all kube-apiservers may have stopped together.
func (ctl *Controller) hasAPIServerStopped(s Observation, owner *Node) bool {
	refusals := s.Listening
	if refusals.LastSuccess == 0 || refusals.FailingSince == 0 { // a port that was never open may be the wrong one
		return false
	}
	refusals.FailingSince = max(refusals.FailingSince, ctl.ownerSince) // earlier refusals came from the previous owner
	hasOwnerRefused := owner.APIServerRefusedAt >= s.Listening.FailingSince && !owner.Ready.IsUp()
	isServing := func(c cluster.Candidate) bool {
		n := s.node(c.Hostname)
		return n != nil && n.TCP.IsUp() && n.Ready.IsUp() && n.Ready.LastSuccess >= refusals.FailingSince
	}
	return ctl.isFailing(refusals) && hasOwnerRefused && slices.ContainsFunc(standbyCandidates(s.Queue), isServing)
}

// decideForOwnerWithoutAddress decides whether to move the VIP away from a node that has won the election but
// does not have the address.
func (ctl *Controller) decideForOwnerWithoutAddress(s Observation, owner *Node) Decision {
	switch {
	case ctl.historyOf(owner.Name).restartedLease == s.Queue[0].Lease: // the kubelet restart has released the address
		return s.revocationDecision(NotServing, "%s "+agentlog.NotServing, owner.Name)
	case analysis.EtcdUptimeFromLease(s.Queue[0].Lease, owner.Status.Booted) > 0:
		return s.revocationDecision(LeftoverLease, "%s held a stale etcd lease from before its last boot", owner.Name)
	case s.Now-ctl.ownerSince < acquireTimeout:
		return noAction("%s won the VIP election but has not acquired the VIP yet", owner.Name)
	}
	return s.revocationDecision(LeftoverLease, "%s won the VIP election but did not acquire the VIP", owner.Name)
}

// handleFormerOwner handles a node that lost the VIP during a network partition and has reconnected.
//
// Such a node keeps the address until its etcd member catches up. Until then it sends packets from the VIP,
// which point other hosts' neighbor caches at the wrong node. A node with the VIP on several interfaces even
// announces the VIP again. handleFormerOwner first makes the node release the VIP. It then revokes the
// current owner's lease, so that the owner's next interface or the next node wins and announces the VIP to
// all hosts.
func (ctl *Controller) handleFormerOwner(s Observation) Decision {
	if ctl.Announces {
		return Decision{}
	}
	next := standbyCandidates(s.Queue)
	hasAnotherInterface := len(s.Queue) > 1 && s.Queue[1].Hostname == s.Queue[0].Hostname
	for _, n := range s.Nodes {
		p := ctl.history[n.Name]
		if p == nil || p.unreachableAt == 0 || !ctl.hasReconnected(s, n, p) {
			continue
		}
		switch {
		case n.Status.HasVIP && !ctl.CannotRestart && p.restartedLease != ctl.owner.Lease && s.Now-p.reconnectedAt >= reconnectGracePeriod:
			p.restartedLease, p.restartedAt = ctl.owner.Lease, s.Now
			return Decision{Host: n.Name, Restart: true, Fault: StaleNeighbors, Reason: n.Name + " still had the VIP assigned after a network partition"}
		case n.Status.HasVIP:
		case hasAnotherInterface, len(next) > 0 && s.isAnyReady(next[:1]): // repeated until the VIP moves, because a revocation can fail
			return s.revocationDecision(StaleNeighbors,
				"the VIP had to be announced again after former owner %s reconnected with the VIP still assigned", n.Name)
		}
	}
	return Decision{}
}

// hasReconnected reports whether a node that lost the VIP while unreachable has reconnected early enough to
// still have the address, and has reported its status since. It also updates the node's history.
func (ctl *Controller) hasReconnected(s Observation, n Node, p *nodeHistory) bool {
	hasReported := n.Status.At > max(0, p.unreachableAt)
	switch {
	case s.Now-p.unreachableAt > staleOwnerWindow, s.Queue[0].Hostname == n.Name:
		p.unreachableAt = 0
	case !n.TCP.IsUp():
		p.reconnectedAt = 0
	case n.TCP.LastFailure >= p.unreachableAt && n.TCP.LastFailure-p.unreachableAt < failureThreshold: // the probes were only late
		p.unreachableAt = 0
	case hasReported && n.Status.At-n.Status.Uptime > p.unreachableAt: // the node has rebooted
		p.unreachableAt = 0
	case p.reconnectedAt == 0 && s.Now-p.unreachableAt > maxPartitionedOwnership: // the node removed the address before it reconnected
		p.unreachableAt = 0
	case p.reconnectedAt == 0:
		p.reconnectedAt = s.Now
	case ctl.ownerSince > p.reconnectedAt: // the VIP has already been announced again
		p.unreachableAt = 0
	default:
		return hasReported
	}
	return false
}

// countReachable returns the number of nodes that are reachable from this machine.
func (s *Observation) countReachable() (count int) {
	for _, n := range s.Nodes {
		if n.TCP.IsUp() {
			count++
		}
	}
	return count
}

// node returns the node with the given hostname, or nil if there is none.
func (s *Observation) node(host string) *Node {
	i := slices.IndexFunc(s.Nodes, func(n Node) bool { return n.Name == host })
	if i < 0 {
		return nil
	}
	return &s.Nodes[i]
}

// isAnyReady reports whether any of the candidates is reachable and has served the Kubernetes API within
// readyMaxAge.
func (s *Observation) isAnyReady(waiting []cluster.Candidate) bool {
	return slices.ContainsFunc(waiting, func(c cluster.Candidate) bool {
		n := s.node(c.Hostname)
		return n != nil && n.TCP.IsUp() && n.Ready.LastSuccess > 0 && s.Now-n.Ready.LastSuccess <= readyMaxAge
	})
}

// revocationDecision returns a decision to revoke the owner's lease.
func (s *Observation) revocationDecision(fault Fault, format string, args ...any) Decision {
	return Decision{Lease: s.Queue[0].Lease, Host: s.Queue[0].Hostname, Fault: fault, Reason: fmt.Sprintf(format, args...)}
}

// noAction returns a decision that takes no action and gives the reason.
func noAction(format string, args ...any) Decision {
	return Decision{Reason: fmt.Sprintf(format, args...)}
}

// noActionWithReasonIfUnhealthy is like noAction, but omits the reason if the VIP is healthy.
func noActionWithReasonIfUnhealthy(isHealthy bool, format string, args ...any) Decision {
	if isHealthy {
		return Decision{}
	}
	return noAction(format, args...)
}
