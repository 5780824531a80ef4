package monitor

import (
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/outage"
)

// Cause classifies why a VIP was down or moved.
type Cause string

// These are the possible values of [Cause].
const (
	Rebooted     Cause = "rebooted"     // the owner released the VIP and rebooted
	ShutDown     Cause = "shutDown"     // the owner released the VIP and then became unreachable
	Crashed      Cause = "crashed"      // the owner restarted without releasing the VIP, after a crash or power loss
	CutOff       Cause = "cutOff"       // the owner was temporarily unreachable from this machine and has not rebooted
	Silent       Cause = "silent"       // the owner is still unreachable, after a crash, power loss or network partition
	SessionLost  Cause = "sessionLost"  // the owner lost its etcd session
	Released     Cause = "released"     // the running owner released the VIP after an etcd or kubelet restart or a configuration change
	NotServing   Cause = "notServing"   // the old or a new owner's kube-apiserver also failed on the node's own address
	ForeignHost  Cause = "foreignHost"  // a host other than a control plane node responded on the VIP
	StaleARP     Cause = "staleARP"     // the owner had the VIP, but packets were still sent to another MAC address
	Revoked      Cause = "revoked"      // the running owner's lease was revoked, by vipctl failover or to announce the VIP again
	NotAnnounced Cause = "notAnnounced" // the owner had the VIP but was reachable only on its own address
	Unknown      Cause = "unknown"
)

// Owner holds the observations about the node that owned the VIP when an outage began.
type Owner struct {
	Name string // "" if the owner is unknown
	// ReleasedVIP is true if the node reported releasing the VIP. Watched is true if the monitor would have
	// received such a report.
	ReleasedVIP, Watched bool
	// Reachable is true if the node's Talos API responds now, or if the node is known to have been running after the
	// outage. WasUnreachable is true if the API was unreachable around the time of the outage.
	Reachable, WasUnreachable bool
	// Stage is the node's Talos machine stage just after the outage, such as rebooting, or "".
	Stage string
	// Booted is true if the node has booted since the outage began. If the node had been running again before its last
	// boot, BootedLater is true instead, and an earlier boot cannot be detected.
	Booted, BootedLater bool
	// AllNodesDown is true if the other control plane nodes were down at the same time.
	AllNodesDown bool
	// SessionLost is true if the node's log shows that it released the VIP because its etcd session ended.
	SessionLost bool
	// ConfirmedDown is true if the node was also unreachable from the other nodes when a monitor revoked its
	// lease. ReachedByPeers is true if other nodes reached the node while this machine did not.
	ConfirmedDown, ReachedByPeers bool
	// Replaced is true if the node's log shows that it lost the election while it was running and had the
	// VIP.
	Replaced bool
	// AgentReason is the reason that an agent logged for moving the VIP, or "" if no agent is known to have
	// moved it.
	AgentReason string
	// Restarted is the service that was restarted on the node: "etcd", "kubelet" or "". Restarting either
	// service makes a node release the VIP.
	Restarted string
	// NodesReachable is true if nodes responded while the VIP did not.
	NodesReachable bool
	// NotServing is true if the node's kube-apiserver failed on the node's own address during the outage.
	NotServing bool
	// RevokedAsNotServing is true if a monitor moved the VIP because the node was not serving the Kubernetes
	// API. StaleNeighbors is the reason for which a monitor moved the VIP again to update neighbor caches, or
	// "".
	RevokedAsNotServing bool
	StaleNeighbors      string
	// Found is ForeignHost or StaleARP if a poll detected that problem during the outage. FoundReason
	// describes the problem.
	Found       Cause
	FoundReason string
	// FailedSuccessors lists the nodes that acquired the VIP during the outage, but whose kube-apiserver did not serve.
	FailedSuccessors []string
}

// LostVIPWhileUnreachable reports whether the VIP moved away from an unreachable node that had not released it.
func (o Owner) LostVIPWhileUnreachable(moved bool) bool {
	return moved && o.WasUnreachable && !o.ReleasedVIP
}

// APIServerFailed reports whether at least half of the probes of a kube-apiserver on its node's own address failed
// during the outage. Half is enough, because a short outage may contain only one failed probe and the first
// successful one. Probes without any response are ignored, because the whole node may have been down.
func (g Downtime) APIServerFailed(own []outage.Sample) bool {
	bad, good := 0, 0
	for _, s := range own {
		switch {
		case s.Suspect || s.Done < g.Start || s.Sent > g.End:
		case s.Result == outage.OK:
			good++
		case wasRefused(s) || failedAfterConnecting(s):
			bad++
		}
	}
	return bad > 0 && bad >= good
}

// DetermineCause returns the cause of an outage and a description of the cause. The moved argument is true if
// the VIP moved to another node.
func DetermineCause(g Downtime, moved bool, o Owner) (Cause, string) {
	cause, reason := determineCauseOnOwner(g, moved, o)
	if len(o.FailedSuccessors) == 0 || o.AllNodesDown { // after a power failure, every kube-apiserver has to start
		return cause, reason
	}
	if cause == Released || cause == Revoked { // the move alone would have caused no downtime
		cause = NotServing
	}
	return cause, reason + ", and then kube-apiserver on " + text.List(o.FailedSuccessors) + " was not serving requests"
}

// determineCauseOnOwner is DetermineCause for the node that owned the VIP when the outage began.
func determineCauseOnOwner(g Downtime, moved bool, o Owner) (Cause, string) { //nolint:gocyclo // one case for each cause
	// A monitor with fast failover revokes the lease or restarts the kubelet of an owner that is not serving.
	movedByOtherMonitor := o.Reachable && (o.Replaced || o.Restarted == "kubelet")
	keptVIP := !moved && !o.ReleasedVIP
	switch {
	case o.Found != "":
		return o.Found, o.FoundReason
	case o.Name == "":
		return Unknown, "the previous VIP owner is unknown"
	case o.AllNodesDown && o.ReleasedVIP:
		return Rebooted, "all control plane nodes were down at the same time"
	case o.AllNodesDown:
		return Crashed, "all control plane nodes went down, as in a power failure"
	case o.StaleNeighbors != "":
		return Revoked, o.StaleNeighbors
	case o.RevokedAsNotServing:
		return NotServing, "kube-apiserver on " + o.Name + " was not serving requests"
	case o.Booted && !o.ReleasedVIP:
		if !o.Watched && !o.ConfirmedDown {
			return Unknown, o.Name + " rebooted or crashed (the monitor could not tell which)"
		}
		return Crashed, o.Name + " crashed or lost power"
	case o.Stage == cluster.StageUpgrading:
		return Rebooted, o.Name + " was upgraded"
	case o.Booted || o.Stage == cluster.StageRebooting:
		return Rebooted, o.Name + " rebooted"
	case o.NotServing && (keptVIP || movedByOtherMonitor):
		return NotServing, "kube-apiserver on " + o.Name + " " + describeServerFailure(g)
	case o.ReleasedVIP && (o.Stage == cluster.StageShuttingDown || !o.Reachable):
		return ShutDown, o.Name + " was shut down or is rebooting"
	case !o.Reachable:
		return Silent, o.Name + " became unreachable"
	case o.LostVIPWhileUnreachable(moved) && o.BootedLater:
		return Unknown, o.Name + " crashed or was temporarily unreachable (a later reboot hides which)"
	default:
		return determineCauseOnRunningOwner(moved, o)
	}
}

// determineCauseOnRunningOwner is DetermineCause for an owner that is reachable and has not rebooted.
func determineCauseOnRunningOwner(moved bool, o Owner) (Cause, string) {
	switch {
	case o.WasUnreachable && !o.ReachedByPeers && (!o.ReleasedVIP || o.ConfirmedDown || o.SessionLost):
		return CutOff, o.Name + " was temporarily unreachable from this host"
	case o.WasUnreachable && o.ReachedByPeers && !moved:
		return CutOff, o.Name + " was unreachable from this host but reachable from other nodes"
	case o.AgentReason != "":
		return Revoked, "the agent reported that " + o.AgentReason
	case o.SessionLost:
		return SessionLost, o.Name + " lost its etcd session"
	case o.Replaced:
		return Revoked, o.Name + " lost the VIP election while still running, for example after \"vipctl failover\""
	case o.Restarted != "" && (moved || o.ReleasedVIP):
		return Released, o.Name + " released the VIP because " + o.Restarted + " was restarted"
	case moved || o.ReleasedVIP:
		return Released, o.Name + " released the VIP and is still running"
	case o.NodesReachable:
		return NotAnnounced, o.Name + " owned the VIP but was reachable only on its own IP address"
	default:
		return Unknown, "the cause is unknown"
	}
}

// describeServerFailure returns how the kube-apiserver failed during the downtime, as a predicate.
func describeServerFailure(downtime Downtime) string {
	switch {
	case downtime.Refused:
		return "refused connections"
	case downtime.RequestsFailed:
		return "accepted connections but did not respond"
	default:
		return "was not serving requests"
	}
}

// SameCauseWindow is how long after an outage a node that becomes unreachable is attributed to the same
// cause.
const SameCauseWindow = 15 * time.Second

// IsCertain reports whether the observations of the owner fully explain the outage. For other causes, the
// combined logs of all nodes may give a more specific reason.
func (c Cause) IsCertain() bool {
	return slices.Contains([]Cause{Rebooted, ShutDown, Crashed, Silent, ForeignHost, StaleARP}, c)
}

// LearnsFor returns how long after an outage the cause may still be revised, or 0 if the cause is final. An
// owner that released the VIP may be about to reboot, and an unreachable owner may reconnect.
func (c Cause) LearnsFor() time.Duration {
	switch c {
	case Released:
		return SameCauseWindow
	case Silent, ShutDown:
		return 24 * time.Hour
	default:
		return 0
	}
}
