package etcd

import (
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/evidence"
	"github.com/vipctl/vipctl/internal/logs/logline"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// slowSyncSkew is the maximum time between an election and the log line of the disk sync that caused it. etcd logs a sync
// when it completes.
const slowSyncSkew = 30 * time.Second

// pastEvents is the etcd log of each member, which is the only record of past elections.
var pastEvents = diagnosis.FromEachEtcd("etcd log", func(n *cluster.Node) cluster.Fact[[]cluster.Event] { return n.Past }).
	Confirms("the etcd leader is stable")

var (
	unstableLeader = diagnosis.Type{
		Check:    LeaderID,
		Summary:  "etcd held at least {count} unplanned leader elections in the last {period}",
		Evidence: "The last election was {age} ago.",
		Impact:   "Kubernetes writes stall during each election, and controllers can lose their Leases. An election also delays a VIP failover.",
	}
	losesContact = diagnosis.Type{
		Check:    LeaderID,
		Summary:  "etcd on {nodes} keeps losing contact with the other members",
		Evidence: "On {node}, this happened {frequency}.",
		Impact:   "Each time, {nodes} cannot vote or serve the Kubernetes API, and a VIP on {nodes} can be down.",
		Fix: []string{
			"Check the NIC, cable, switch port and load of {nodes}. Compare the times with the kernel log:",
			showTimeline,
			"$ talosctl -n {addresses} dmesg",
		},
	}
	wasDisrupted = diagnosis.Type{
		Check:    LeaderID,
		Summary:  "{event}",
		Evidence: "etcd was disrupted {frequency}.",
		Impact:   "Kubernetes writes can stall during each disruption.",
		Fix:      []string{"Compare the times with backups, CPU load and network faults:", showTimeline},
	}
)

const showTimeline = "$ vipctl doctor --since 24h"

var slowSyncMessage = text.LazyRegexp(logline.SlowDiskPattern)

// UnstableLeader returns the warning about repeated unplanned elections, or nil if there is none.
func UnstableLeader(d *diagnosis.Diagnosis) *diagnosis.AnalyzedSymptom {
	return analysis.FindFirst(d.Symptoms(), func(s *diagnosis.AnalyzedSymptom) bool { return s.Is(&unstableLeader) && s.IsRecurring() })
}

// DescribeUncheckedElections returns the reason why the etcd logs may omit recent elections, or "" if they omit none.
func DescribeUncheckedElections(d *diagnosis.Diagnosis) string {
	if gaps := pastEvents.Gaps(d); len(gaps) > 0 {
		return gaps[0].Node + gaps[0].Description()
	}
	var longest time.Duration
	for _, n := range d.Nodes.Each() {
		digest := etcdDigest(n)
		if digest.From.IsZero() {
			continue
		}
		covered := d.Nodes.Clocks.Since(n, digest.From)
		if !digest.Truncated || covered >= diagnosis.RecurrencePeriod {
			return ""
		}
		longest = max(longest, covered)
	}
	if longest == 0 {
		return ""
	}
	return "the etcd log lines that were read cover only the last " + text.ApproximateDuration(longest.Round(time.Second))
}

// reportUnstableLeader reports repeated unplanned elections, and returns whether it found any.
func reportUnstableLeader(d *diagnosis.Diagnosis, found *diagnosis.Report, episodes []episode) bool {
	// Each member logs an election once, but at its own time. Counting within one log avoids matching the entries.
	var longest []pastEvent
	byNode := unplannedElectionsByNode(d, episodes)
	for _, name := range d.Nodes.Names() {
		if logged := byNode[name]; len(logged) > len(longest) && recurrenceOf(d, logged).IsOngoing(d.Snapshot.TakenAt) {
			longest = logged
		}
	}
	if len(longest) == 0 {
		return false
	}
	s := found.AddRecurring(&unstableLeader, recurrenceOf(d, longest))
	if !adviseOnSlowDisks(d, s, longest) && !adviseOnTunnel(d, s) {
		s.AddFix("Compare the times of the elections with backups, CPU load and network faults:", showTimeline)
	}
	return true
}

// unplannedElectionsByNode returns the leader losses in each node's log that were unplanned elections, oldest first.
func unplannedElectionsByNode(d *diagnosis.Diagnosis, episodes []episode) map[string][]pastEvent {
	byNode := map[string][]pastEvent{}
	for _, e := range episodes {
		for _, event := range e.events {
			if event.What == cluster.LeaderLost && endedTerm(d, event) && !mayFollowRestart(d, event) {
				byNode[event.by] = append(byNode[event.by], event)
			}
		}
	}
	return byNode
}

// endedTerm reports whether a leader loss ended the leader's term. Followers can also lose a leader and find it again,
// which Raft's pre-vote prevents from causing an election.
func endedTerm(d *diagnosis.Diagnosis, loss pastEvent) bool {
	isLeaderChange := loss.duration() == 0 // the member went directly from one leader to the next
	if isLeaderChange || loss.by == loss.of {
		return true
	}
	observer := d.Nodes.Node(loss.by)
	for _, later := range observer.Past.Value {
		if later.What == cluster.LeaderLost && later.From.After(loss.loggedAt) {
			return later.Of != loss.Of
		}
	}
	current := observer.LatestEtcd().Value.Leader
	return current != "" && current != loss.Of
}

// mayFollowRestart reports whether a reboot, a drill or the removal of a member may explain a leader loss. The restart
// of a follower explains a loss only if it cost etcd its quorum.
func mayFollowRestart(d *diagnosis.Diagnosis, loss pastEvent) bool {
	if loss.of == "" {
		return true
	}
	suspects := []string{loss.of}
	if loss.duration() > electionTime || len(d.Etcd.Quorum.Voters.Votes) < 3 {
		suspects = d.Nodes.Names()
	}
	during := &episode{from: loss.From, to: loss.To}
	return slices.ContainsFunc(suspects, func(name string) bool { return mayHaveRestarted(d, name, during) })
}

// recurrenceOf returns the recurrence of events that are sorted by their start.
func recurrenceOf(d *diagnosis.Diagnosis, events []pastEvent) diagnosis.Recurrence {
	var times []time.Time
	for _, e := range events {
		times = append(times, e.To)
	}
	slices.SortFunc(times, time.Time.Compare)
	return d.RecurrenceOf(times)
}

// reportLostContact reports the members that keep losing the leader without an election, or their peers. It returns whether
// it found any.
func reportLostContact(d *diagnosis.Diagnosis, found *diagnosis.Report, episodes []episode) (isFound bool) {
	for _, n := range d.Nodes.Each() {
		var leaderLosses, peerLosses []pastEvent
		for _, e := range episodes {
			unplanned := e.withoutRestartEvents(d)
			for _, event := range unplanned.events {
				if event.What == cluster.LeaderLost && event.by == n.Name && !endedTerm(d, event) && !mayFollowRestart(d, event) {
					leaderLosses = append(leaderLosses, event)
				}
			}
			if slices.Equal(unplanned.nodesInEveryPeerLoss(d), []string{n.Name}) && describeEpisode(d, &e).summary != "" {
				peerLosses = append(peerLosses, pastEvent{To: unplanned.to})
			}
		}
		if len(peerLosses) > len(leaderLosses) {
			leaderLosses = peerLosses
		}
		if events := recurrenceOf(d, leaderLosses); events.IsOngoing(d.Snapshot.TakenAt) {
			adviseOnTunnel(d, found.AddRecurring(&losesContact, events, n.Name))
			isFound = true
		}
	}
	return isFound
}

// reportDisruptions reports the unplanned episodes, and describes the last of them.
func reportDisruptions(d *diagnosis.Diagnosis, found *diagnosis.Report, episodes []episode) (isFound bool) {
	var times []time.Time
	summary := ""
	for _, e := range episodes {
		if i := describeEpisode(d, &e); i.summary != "" {
			times, summary = append(times, i.To), i.summary
		}
	}
	if len(times) == 0 {
		return false
	}
	s := found.AddRecurring(&wasDisrupted, d.RecurrenceOf(times)).With("event", summary)
	if s.IsRecurring() && adviseOnTunnel(d, s) {
		s.Fix = s.Fix[len(wasDisrupted.Fix):]
	}
	return true
}

// adviseOnSlowDisks names slow disks as the cause, if a slow sync of the former leader coincides with several elections,
// and with at least a third of them. It reports whether it did.
func adviseOnSlowDisks(d *diagnosis.Diagnosis, s *diagnosis.Symptom, unplanned []pastEvent) bool {
	var slow []string
	explained := 0
	for _, n := range d.Nodes.Each() {
		if count := countElectionsAtSlowSyncs(d, n, unplanned); count > 0 {
			slow, explained = append(slow, n.Name), explained+count
		}
	}
	if explained < max(2, len(unplanned)/3) {
		return false
	}
	s.Nodes = slow
	messages := d.Logs().NotableGroups()
	if i := slices.IndexFunc(messages, func(g evidence.Group) bool { return g.Fault() == evidence.SlowSync }); i >= 0 {
		s.Quote(messages[i])
	}
	s.Summary += ", because the {disk|disks} on {nodes} {is|are} slow"
	s.With("explained", explained).Evidence += " At {explained} of the elections, the leader logged a disk sync that took more than a second."
	s.AddFix(checkDiskLoad, "If the {disk stays|disks stay} slow, move etcd to faster storage, such as SSDs with power-loss protection.")
	return true
}

// countElectionsAtSlowSyncs counts the elections in which a node lost the leadership while it logged a slow disk sync.
// Each sync explains at most one election.
func countElectionsAtSlowSyncs(d *diagnosis.Diagnosis, n *cluster.Node, unplanned []pastEvent) (count int) {
	var bursts []cluster.LogBurst
	for _, g := range etcdDigest(n).Groups {
		if slowSyncMessage().MatchString(g.Line) {
			bursts = append(bursts, g.Bursts...)
		}
	}
	for _, election := range unplanned {
		i := slices.IndexFunc(bursts, func(b cluster.LogBurst) bool {
			from, to := d.Nodes.Clocks.ToLocalTime(n, b.From), d.Nodes.Clocks.ToLocalTime(n, b.To)
			return b.Count > 0 && election.From.After(from.Add(-slowSyncSkew)) && election.From.Before(to.Add(slowSyncSkew))
		})
		if election.of == n.Name && i >= 0 {
			bursts[i].Count--
			count++
		}
	}
	return count
}

// etcdDigest returns the digest of a node's etcd log, which is empty if the log was not read.
func etcdDigest(n *cluster.Node) cluster.LogDigest {
	if i := slices.IndexFunc(n.Digests, func(digest cluster.LogDigest) bool { return digest.Log == "etcd" }); i >= 0 {
		return n.Digests[i]
	}
	return cluster.LogDigest{}
}
