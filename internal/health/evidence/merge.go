// Package evidence merges the log digests of the nodes and selects the log lines that doctor shows. It does not
// interpret the lines, so a selected line is never a diagnosis.
//
// A problem quotes a line that meets these conditions:
//
//   - It comes from the failing component, or from the kernel or Talos about that component.
//   - It occurred in the last six minutes or just before the component exited. On a node that is not ready, older disk
//     errors, OOM kills and errors of a stuck boot also count.
//   - If the kubelet or a static pod logged it, it is fatal, repeats or ends the log. It does not predate the last
//     change of the pod.
//   - The nodes without the problem do not log it too. Fatal errors, disk errors, OOM kills and errors about the VIP are
//     exempt.
//
// A problem without a known cause also shows up to two other messages of its nodes. See RecentEvents.
//
// A line makes a fault the cause of other failures only if it is at most a minute old, or was repeated.
//
// On its own, a message is notable if it is a fatal error, a disk error, a slow etcd disk sync or an OOM kill of a control
// plane process. Other messages require 3 similar errors or 5 similar warnings outside the Kubernetes logs. So is any
// unexpected exit of etcd or the kubelet, 3 exits of another service, and 10 restarts of a kube-apiserver.
package evidence

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/logs/logline"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Group is a set of equal log messages from one or more nodes.
type Group struct {
	// Log names the log, as in cluster.LogDigest.
	Log string
	// Line is the most recent message, or that of the slowest operation.
	Line string
	// Level is the highest level of the messages.
	Level cluster.LogLevel
	// Count is the number of messages on all of Nodes.
	Count int
	// First and Last are on this machine's clock. They are zero if the log has no timestamps.
	First, Last time.Time
	// Nodes lists the nodes that logged the message, in the order of the snapshot.
	Nodes []string
	// LineAt is the time of Line, which is before Last if Line is the slowest operation.
	LineAt time.Time
	// Secondary is true if the message only reports an unreachable dependency.
	Secondary bool

	key string
	// isCurrent is true if the message still occurs, or may have been logged when the failure began.
	isCurrent bool
	// recentCount is the part of Count within RecentPeriod, and lastHourCount the part within the last hour.
	recentCount, lastHourCount int
	// finalCount is the part of Count within analysis.CrashLoopWindow of the last message.
	finalCount int
	// burstLimits holds the start and end of each burst of an unmerged group.
	burstLimits []time.Time
}

// Logs holds the log messages of a snapshot, without the noise.
type Logs struct {
	snapshot *cluster.Snapshot
	noise    *logline.NoiseFilter
	groups   []Group // unmerged
}

// NewLogs returns the log messages of a snapshot. It filters the noise again, because older releases kept more of it.
func NewLogs(s *cluster.Snapshot) *Logs {
	l := &Logs{snapshot: s, noise: logline.NewNoiseFilter(s)}
	for _, n := range s.Each() {
		for _, digest := range n.Digests {
			l.addDigest(n, digest)
		}
		for _, line := range n.Logs {
			hasDigest := slices.ContainsFunc(n.Digests, func(d cluster.LogDigest) bool { return d.Log == line.Of })
			if line.Line != "" && !hasDigest {
				l.addLine(n, line)
			}
		}
	}
	return l
}

func (l *Logs) addDigest(n *cluster.Node, digest cluster.LogDigest) {
	for _, g := range l.noise.Groups(n, digest) {
		group := Group{
			Log: digest.Log, Line: unquoteMessage(g.Line), Level: g.Level, Count: g.Count, Nodes: []string{n.Name}, Secondary: g.Secondary,
			First: localTime(n, g.First), Last: localTime(n, g.Last), key: cmp.Or(g.Key, g.Line),
			LineAt:        localTime(n, cmp.Or(g.LineAt, g.Last)),
			recentCount:   countSince(n, g, l.snapshot.TakenAt.Add(-RecentPeriod)),
			lastHourCount: countSince(n, g, l.snapshot.TakenAt.Add(-time.Hour)),
			finalCount:    countSince(n, g, localTime(n, g.Last).Add(-analysis.CrashLoopWindow)),
		}
		for _, burst := range g.Bursts {
			group.burstLimits = append(group.burstLimits, localTime(n, burst.From), localTime(n, burst.To))
		}
		group.isCurrent = l.isCurrent(n, group, digest.To.Sub(g.Last))
		l.groups = append(l.groups, group)
	}
}

// addLine adds a line of an older snapshot, which has no digests. Its line for etcd summarizes the slow disk writes,
// and its Talos messages have no prefix.
func (l *Logs) addLine(n *cluster.Node, line cluster.LogLine) {
	g := Group{Log: line.Of, Line: line.Line, Level: cluster.LogError, Count: max(1, line.Times), Nodes: []string{n.Name}, key: line.Line, isCurrent: true}
	if g.Log == "etcd" {
		g.Line, g.lastHourCount = "slow fdatasync: "+g.Line, repeatedWarnings
	} else if g.isRoutine() {
		g.Line = "[talos] " + g.Line
	}
	l.groups = append(l.groups, g)
}

// Since merges the groups with equal log and key across nodes, in the order of their first occurrence. Groups without
// timestamps come last. Since omits a node's group if its last message is older than since. Otherwise the whole group
// counts, so First can be before since.
func (l *Logs) Since(since time.Time) []Group {
	return merge(slices.DeleteFunc(slices.Clone(l.groups), func(g Group) bool { return g.endedBefore(since) }))
}

// endedBefore reports whether the last message is known to be older than t.
func (g Group) endedBefore(t time.Time) bool { return !g.Last.IsZero() && g.Last.Before(t) }

// identity is equal for the groups that are merged.
type identity struct{ log, key string }

func (g Group) identity() identity { return identity{log: g.Log, key: g.key} }

// IsSameMessage reports whether two groups have the same message, on any nodes.
func (g Group) IsSameMessage(other Group) bool { return g.identity() == other.identity() }

// unquoteMessage removes the quotation marks that klog puts around a structured message, because reports quote the whole line.
func unquoteMessage(line string) string {
	quoted, err := strconv.QuotedPrefix(line)
	if err != nil || !strings.HasPrefix(quoted, `"`) || quoted == `""` {
		return line
	}
	return quoted[1:len(quoted)-1] + line[len(quoted):]
}

// countSince returns the number of messages without the bursts that ended before since.
func countSince(n *cluster.Node, g cluster.LogGroup, since time.Time) int {
	if localTime(n, g.Last).Before(since) {
		return 0
	}
	count := g.Count
	for _, burst := range g.Bursts {
		if localTime(n, burst.To).Before(since) {
			count -= burst.Count
		}
	}
	return count
}

// localTime converts a time on the node's clock to this machine's clock. The zero time stays zero.
func localTime(n *cluster.Node, t time.Time) time.Time {
	if t.IsZero() {
		return t
	}
	return t.Add(-analysis.SecondsToDuration(analysis.ClockOf(n).Ahead))
}

func merge(groups []Group) (merged []Group) {
	index := map[identity]int{}
	for _, g := range groups {
		if i, ok := index[g.identity()]; ok {
			merged[i].add(g)
			continue
		}
		index[g.identity()] = len(merged)
		g.Nodes = slices.Clone(g.Nodes)
		merged = append(merged, g)
	}
	slices.SortStableFunc(merged, func(a, b Group) int {
		return cmp.Or(compareTrueFirst(!a.First.IsZero(), !b.First.IsZero()), a.First.Compare(b.First))
	})
	return merged
}

func (g *Group) add(other Group) {
	g.Count += other.Count
	g.recentCount += other.recentCount
	g.Secondary = g.Secondary && other.Secondary
	if severity(other.Level) > severity(g.Level) {
		g.Level = other.Level
	}
	if g.First.IsZero() || (!other.First.IsZero() && other.First.Before(g.First)) {
		g.First = other.First
	}
	if took, otherTook := logline.Took(g.Line), logline.Took(other.Line); otherTook > took || (otherTook == took && other.Last.After(g.Last)) {
		g.Line, g.LineAt = other.Line, other.LineAt
	}
	if other.Last.After(g.Last) {
		g.Last = other.Last
	}
	for _, node := range other.Nodes {
		if !slices.Contains(g.Nodes, node) {
			g.Nodes = append(g.Nodes, node)
		}
	}
}

func severity(level cluster.LogLevel) int {
	return slices.Index([]cluster.LogLevel{cluster.LogWarning, cluster.LogError, cluster.LogFatal}, level)
}

// compareTrueFirst is a comparison that sorts true before false.
func compareTrueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	default:
		return 1
	}
}
