package evidence

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/logs/logline"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// RecentPeriod is how long an error or a restart is worth mentioning.
const RecentPeriod = 24 * time.Hour

// The numbers of messages within RecentPeriod that count as repeated.
const (
	repeatedErrors   = 3
	repeatedWarnings = 5
)

var (
	// controlPlaneOOMKill matches the kills of the kernel and of Talos that end a control plane process.
	controlPlaneOOMKill = text.LazyRegexp(`(?i)(out of memory|oom-kill|SIGKILL to cgroup).*\b(etcd|kubelet|containerd|kube-(apiserver|controller|scheduler))`)
	runtimeCrash        = text.LazyRegexp(runtimeCrashPattern)
	pullFailure         = text.LazyRegexp(pullFailurePattern)
	networkFault        = text.LazyRegexp(networkFaultPattern)
	fullTable           = text.LazyRegexp(`nf_conntrack.*table full|neighbor table overflow`)
	// failedRequest matches the messages of a kube-apiserver that each stand for a request which it did not serve.
	failedRequest = text.LazyRegexp(`Unable to authenticate the request|failing closed|Timeout or abort while handling|Handler timeout|failed to decrypt`)
	// routineDelay matches the warning about a request that took less than a second, which every etcd logs now and then.
	routineDelay = text.LazyRegexp(`(took too long|took=|time spent=).*\dms\b`)
)

// isCritical reports whether a single occurrence of the message matters. The level does not identify a kernel fault,
// because the kernel also logs harmless firmware bugs as errors.
func (g Group) isCritical() bool {
	if (g.Level == cluster.LogFatal && !g.Secondary) || SlowDisk.rank(g) >= 0 {
		return true
	}
	if g.Log != cluster.KernelLog {
		return false
	}
	return controlPlaneOOMKill().MatchString(g.Line) || runtimeCrash().MatchString(g.Line) || logline.IsDiskError(g.Line)
}

// isRoutine reports whether the message says nothing about the control plane: a brief delay, a repetition of a service
// event, or a kernel message about anything but a disk, a NIC or the memory of a control plane process.
func (g Group) isRoutine() bool {
	if g.Log != cluster.KernelLog {
		return g.Log == "etcd" && routineDelay().MatchString(g.Line) && !g.isCritical()
	}
	if logline.IsFromTalos(g.Line) {
		return strings.HasPrefix(g.Line, "[talos] service[") && !g.isCritical()
	}
	return !g.isCritical() && !networkFault().MatchString(g.Line) && !pullFailure().MatchString(g.Line)
}

// isFromKubernetes reports whether the kubelet or a static pod logged the message. Both log many errors while healthy.
func (g Group) isFromKubernetes() bool { return strings.HasPrefix(g.Log, "kube") }

// isRepeated reports whether the message recurs within RecentPeriod, and not just once on each node.
func (g Group) isRepeated() bool {
	threshold := repeatedErrors
	if g.Level == cluster.LogWarning {
		threshold = repeatedWarnings
	}
	return g.recentCount >= max(threshold, len(g.Nodes)+1)
}

// ongoingAge is the age up to which a repeated message counts as still being logged.
const ongoingAge = 2 * time.Minute

// IsOngoing reports whether the message repeats, and was logged just before the given time.
func (g Group) IsOngoing(now time.Time) bool { return g.isRepeated() && now.Sub(g.Last) < ongoingAge }

// isNotable reports whether an operator should know of a message, even if the cluster is healthy now. An ordinary
// error matters only until it stops. A check reports the controllers that keep failing.
func (l *Logs) isNotable(g Group) bool {
	switch {
	case g.isRoutine() || strings.Contains(g.Line, "controller failed"):
		return false
	case SlowDisk.rank(g) >= 0: // a start writes a lot
		return g.isRepeated() || !l.noise.IsDuringRestart(g.Last)
	case g.isCritical():
		return true
	case networkFault().MatchString(g.Line):
		return g.isRepeated()
	case g.Log == "kube-apiserver":
		return g.Level != cluster.LogWarning && g.recentCount >= logline.ManyErrors*len(g.Nodes) && g.IsOngoing(l.snapshot.TakenAt)
	default:
		isCommon := g.isFromKubernetes() || strings.Contains(g.Line, "fetch failed")
		return !isCommon && g.Level != cluster.LogWarning && g.IsOngoing(l.snapshot.TakenAt)
	}
}

// NotableGroups returns the notable messages of RecentPeriod, the worst first. It omits secondary messages.
func (l *Logs) NotableGroups() []Group {
	recent := slices.DeleteFunc(slices.Clone(l.groups), func(g Group) bool {
		return g.Secondary || g.Last.Before(l.snapshot.TakenAt.Add(-RecentPeriod)) // a message without a time is not known to be recent
	})
	notable := slices.DeleteFunc(merge(recent), func(g Group) bool { return !l.isNotable(g) })
	slices.SortStableFunc(notable, func(a, b Group) int {
		return cmp.Or(
			compareTrueFirst(a.IsOngoing(l.snapshot.TakenAt), b.IsOngoing(l.snapshot.TakenAt)),
			compareTrueFirst(a.isCritical(), b.isCritical()),
			cmp.Compare(severity(b.Level), severity(a.Level)),
			cmp.Compare(b.recentCount, a.recentCount),
		)
	})
	return notable
}

// HasRepeatedSlowSyncs reports whether etcd on a node logged several slow disk syncs in the last hour.
func (l *Logs) HasRepeatedSlowSyncs(node string) bool {
	return slices.ContainsFunc(l.groups, func(g Group) bool {
		return g.Nodes[0] == node && SlowDisk.rank(g) >= 0 && g.lastHourCount >= repeatedWarnings
	})
}

// LastHourCount returns the number of messages in the last hour on all of the group's nodes.
func (g Group) LastHourCount() int { return g.lastHourCount }

// Fault describes a fault that a log message shows on its own, as in "logged a disk error".
type Fault string

// The faults of the control plane, its disks and its network.
const (
	SlowSync       Fault = "slow disk syncs"
	DiskFault      Fault = "a disk error"
	NetworkFault   Fault = "a network fault"
	FullTable      Fault = "a full network table"
	OOMKill        Fault = "an OOM kill"
	FatalError     Fault = "a fatal error"
	FailedRequests Fault = "failed client requests"
)

// Fault returns the fault that the message shows, or "" if a healthy cluster could also log the message.
func (g Group) Fault() Fault {
	switch {
	case fullTable().MatchString(g.Line):
		return FullTable
	case networkFault().MatchString(g.Line):
		return NetworkFault
	case g.Log == "kube-apiserver" && g.lastHourCount >= logline.ManyErrors && failedRequest().MatchString(g.Line):
		return FailedRequests
	case !g.isCritical():
		return ""
	case SlowDisk.rank(g) >= 0:
		return SlowSync
	case logline.IsDiskError(g.Line):
		return DiskFault
	case controlPlaneOOMKill().MatchString(g.Line):
		return OOMKill
	default:
		return FatalError
	}
}

// Shares returns the part of a merged group that each node has logged.
func (l *Logs) Shares(merged Group) []Group {
	return slices.DeleteFunc(slices.Clone(l.groups), func(g Group) bool {
		return g.identity() != merged.identity() || !slices.Contains(merged.Nodes, g.Nodes[0])
	})
}
