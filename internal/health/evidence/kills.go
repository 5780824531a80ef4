package evidence

import (
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Killer is what ends a process for lack of memory.
type Killer int

// These are the possible values of [Killer].
const (
	Kernel        Killer = iota // the node had no memory left
	CgroupLimit                 // the kernel enforced a memory limit
	OOMController               // Talos reacted to memory pressure, which it does since v1.12
)

// Kill is an OOM kill in the kernel log.
type Kill struct {
	By   Killer
	Line Group
}

var (
	kernelKill = text.LazyRegexp(`(?i)(memory cgroup )?out of memory.*: Kill(?:ed)? process \d+ \(([^)]+)\)`)
	// serviceCgroup matches the cgroup of a Talos service. That of a pod has only the pod's UID, and digests omit it.
	serviceCgroup = text.LazyRegexp(`/(?:podruntime|system)/([\w-]+)`)
)

const (
	// maxProcessName is the length to which the kernel truncates the name of a process.
	maxProcessName = 15
	// namedKillSkew is the maximum time between an exit and a log line that names the process.
	namedKillSkew = 2 * time.Minute
)

// FindKill returns the OOM kill that explains the exit of a process at the given time on this machine's clock, or nil.
// The OOM controller does not log the name of a pod, so its message counts only if the process is known to have
// received SIGKILL, and the times are close.
func (l *Logs) FindKill(n *cluster.Node, process string, exitedAt time.Time, receivedSIGKILL bool) *Kill {
	var byController *Kill
	for _, g := range l.groups {
		if g.Log != cluster.KernelLog || g.Nodes[0] != n.Name {
			continue
		}
		if match := kernelKill().FindStringSubmatch(g.Line); match != nil {
			if match[2] != process[:min(len(process), maxProcessName)] || !g.occurredNear(exitedAt, namedKillSkew) {
				continue
			}
			if match[1] != "" {
				return &Kill{By: CgroupLimit, Line: g}
			}
			return &Kill{By: Kernel, Line: g}
		}
		if !strings.Contains(g.Line, "SIGKILL to cgroup") {
			continue
		}
		victim := serviceCgroup().FindStringSubmatch(g.Line)
		isNamed := victim != nil && victim[1] == process && g.occurredNear(exitedAt, namedKillSkew)
		mayBeVictim := receivedSIGKILL && (victim == nil || g.Count > 1) // the line is only the last of its group
		if isNamed || (mayBeVictim && g.occurredNear(exitedAt, l.kernelClockSkew(n))) {
			byController = &Kill{By: OOMController, Line: g}
		}
	}
	return byController
}

// kernelClockSkew returns the maximum time between an event and its timestamp in the kernel log, which drifts by less
// than a minute a month.
func (l *Logs) kernelClockSkew(n *cluster.Node) time.Duration {
	const reportDelay, minutesPerMonth = 15 * time.Second, 30 * 24 * 60
	if n.BootTime.Value.IsZero() {
		return reportDelay
	}
	return reportDelay + l.snapshot.TakenAt.Sub(n.BootTime.Value)/minutesPerMonth
}

// occurredNear reports whether a message of an unmerged group was logged within skew of the given time.
func (g Group) occurredNear(at time.Time, skew time.Duration) bool {
	isNear := func(t time.Time) bool { return t.Sub(at).Abs() < skew }
	return isNear(g.First) || isNear(g.Last) || slices.ContainsFunc(g.burstLimits, isNear)
}
