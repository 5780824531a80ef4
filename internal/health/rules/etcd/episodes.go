package etcd

import (
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/evidence"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

const (
	// detectionSkew is the maximum delay between two etcd members logging the loss of the same peer. etcd
	// probes its peers every 30s.
	detectionSkew = 30 * time.Second
	// electionTime is an upper bound for a leader election among members that can reach each other.
	electionTime = 5 * time.Second
	// momentary is an upper bound for the duration of a peer stream reset or a leadership transfer.
	momentary = time.Second
)

// episode is a period in which etcd members lost contact with each other, according to the logs of all nodes.
// Episodes separate unplanned disruptions from reboots and leadership transfers (see outage_reason.go).
type episode struct {
	from, to time.Time
	events   []pastEvent
}

// pastEvent is a peer or leader loss that one node logged.
type pastEvent struct {
	cluster.Event           // with times converted to this machine's clock
	by            string    // the node that logged the event
	of            string    // the node of the lost member, or "" if the member has been removed
	loggedAt      time.Time // the start of the event, by the clock of the node that logged it
}

// groupEventsIntoEpisodes groups the unplanned peer and leader losses of the last day by time.
func groupEventsIntoEpisodes(d *diagnosis.Diagnosis) (all []episode) {
	var events []pastEvent
	for _, n := range d.Nodes.Each() {
		for _, e := range n.Past.Value {
			loggedAt := e.From
			e.From, e.To = d.Nodes.Clocks.ToLocalTime(n, e.From), d.Nodes.Clocks.ToLocalTime(n, e.To)
			if of, isRelevant := nodeLostInEvent(d, n, e); isRelevant && d.Snapshot.TakenAt.Sub(e.To) < evidence.RecentPeriod {
				events = append(events, pastEvent{Event: e, by: n.Name, of: of, loggedAt: loggedAt})
			}
		}
	}
	slices.SortStableFunc(events, func(a, b pastEvent) int { return a.From.Compare(b.From) })
	for _, e := range events {
		if e.isMomentaryPeerLoss() || e.isLeadershipTransfer(d, events) {
			continue
		}
		if len(all) == 0 || !e.From.Before(all[len(all)-1].to.Add(detectionSkew)) {
			all = append(all, episode{})
		}
		all[len(all)-1].add(e)
	}
	return all
}

func (e *episode) period() diagnosis.Period { return diagnosis.Period{From: e.from, To: e.to} }

// add appends an event to the episode. Events must be added in the order of their start times.
func (e *episode) add(event pastEvent) {
	if len(e.events) == 0 {
		e.from = event.From
	}
	if event.To.After(e.to) {
		e.to = event.To
	}
	e.events = append(e.events, event)
}

func (e pastEvent) isPeerLoss() bool { return e.What == cluster.PeerLost }

// isMomentaryPeerLoss reports whether the event is a single failed probe or a stream reset. Neither shows an outage.
func (e pastEvent) isMomentaryPeerLoss() bool {
	return e.isPeerLoss() && e.Why == "" && e.duration() < momentary
}

// isLeadershipTransfer reports whether the event is part of a requested leadership transfer.
func (e pastEvent) isLeadershipTransfer(d *diagnosis.Diagnosis, all []pastEvent) bool {
	if e.What != cluster.LeaderLost || e.duration() > electionTime {
		return false
	}
	return slices.ContainsFunc(all, func(other pastEvent) bool {
		if other.What != cluster.LeaderLost || other.Of != e.Of {
			return false
		}
		if other.Transferred {
			return other.From.Sub(e.From).Abs() < electionTime
		}
		if len(d.Nodes.Node(other.by).Digests) > 0 { // every release that stores digests also sets Transferred
			return false
		}
		// Older snapshots lack Transferred. In a transfer the leader votes for its successor, so it is briefly leaderless
		// together with its followers. A leader that was stalled or isolated usually finds out later. The comparison uses
		// the nodes' own clocks, because the measured clock offsets can be wrong by a second.
		leaderVoted := other.by == other.of && other.duration() > 0 && other.duration() < momentary
		return leaderVoted && other.loggedAt.Sub(e.loggedAt).Abs() < momentary/2
	})
}

// nodeLostInEvent returns the node that an event is about, or "" if its member has been removed. An event is relevant if the
// outage is over and the observer did not merely discover it while booting.
func nodeLostInEvent(d *diagnosis.Diagnosis, observer *cluster.Node, e cluster.Event) (name string, isRelevant bool) {
	m := d.Etcd.Member(e.Of)
	if wasRemoved := m == nil && len(d.Etcd.Quorum.Voters.Votes) > 0; wasRemoved {
		return "", e.What == cluster.LeaderLost
	}
	if m == nil || m.Node == nil || analysis.IsUnreachable(m.Node) {
		return "", false
	}
	const discoveryTime = time.Minute // how long a node takes after its boot to detect members that were already down
	hadJustBooted := observer.BootTime.Known() && e.From.Sub(observer.BootTime.Value).Abs() < discoveryTime
	return m.Name(), !hadJustBooted || !m.Node.BootTime.Value.After(e.From)
}

// nodesInEveryPeerLoss returns the nodes that are involved in every peer loss, as the observer or as the lost peer.
func (e *episode) nodesInEveryPeerLoss(d *diagnosis.Diagnosis) []string {
	return slices.DeleteFunc(d.Nodes.Names(), func(name string) bool {
		return slices.ContainsFunc(e.events, func(event pastEvent) bool {
			return event.isPeerLoss() && event.by != name && event.of != name
		})
	})
}

// nodesLeaderlessFor returns the nodes that had no leader for longer than the given duration.
func (e *episode) nodesLeaderlessFor(duration time.Duration) (names []string) {
	for _, event := range e.events {
		if event.What == cluster.LeaderLost && event.duration() > duration {
			names = text.AppendUnique(names, event.by)
		}
	}
	return names
}

// withoutRestartEvents returns a copy of the episode that omits events about etcd members that were removed
// or may have restarted. The copy keeps every leader loss that lasted longer than an election, because a
// single restart cannot cause such a loss.
func (e *episode) withoutRestartEvents(d *diagnosis.Diagnosis) *episode {
	rest := &episode{}
	for _, event := range e.events {
		isLongLeaderLoss := event.What == cluster.LeaderLost && event.duration() > electionTime
		if isLongLeaderLoss || (event.of != "" && !mayHaveRestarted(d, event.of, e)) {
			rest.add(event)
		}
	}
	return rest
}

func (e pastEvent) duration() time.Duration { return e.To.Sub(e.From) }

// nodesBootedSince returns the nodes that booted between the given time and the end of the episode.
func (e *episode) nodesBootedSince(d *diagnosis.Diagnosis, at time.Time) []string {
	return d.Nodes.NamesMatching(func(n *cluster.Node) bool {
		return n.BootTime.Known() && n.BootTime.Value.After(at) && n.BootTime.Value.Before(e.to.Add(time.Minute))
	})
}

// findQuorumLossEvent returns the first leader loss of more than a minute, if all nodes that did not boot logged one. Otherwise
// it returns nil.
func (e *episode) findQuorumLossEvent(d *diagnosis.Diagnosis, booted []string) *pastEvent {
	isLeaderless := func(e pastEvent) bool { return e.What == cluster.LeaderLost && e.duration() > time.Minute }
	leaderless := e.nodesLeaderlessFor(time.Minute)
	hadLeader := func(n *cluster.Node) bool {
		return !slices.Contains(booted, n.Name) && !slices.Contains(leaderless, n.Name)
	}
	if len(booted) == 0 || len(leaderless) == 0 || d.Nodes.Any(hadLeader) {
		return nil
	}
	return &e.events[slices.IndexFunc(e.events, isLeaderless)]
}

// mayHaveRestarted reports whether the etcd of a node exited or started during the episode. It is also true if the node
// has booted since, because only the time of the last boot is known.
func mayHaveRestarted(d *diagnosis.Diagnosis, name string, e *episode) bool {
	n := d.Nodes.Node(name)
	isDuring := func(at time.Time) bool { return at.After(e.from.Add(-time.Minute)) && at.Before(e.to.Add(time.Minute)) }
	if n.BootTime.Value.After(e.to) {
		return true
	}
	started := d.Nodes.Clocks.ToLocalTime(n, analysis.Service(n, "etcd").Since)
	if started.After(e.from) && isDuring(started) {
		return true
	}
	return slices.ContainsFunc(exitsOf(d, n), func(end cluster.Event) bool { return isDuring(end.To) })
}

// wasDetectedPromptlyBy reports whether a node logged the loss of contact as early as the other nodes. A stalled node
// logs it later.
func (e *episode) wasDetectedPromptlyBy(name string) bool {
	const together = 5 * time.Second
	i := slices.IndexFunc(e.events, func(e pastEvent) bool { return e.by == name })
	return i >= 0 && e.events[i].From.Sub(e.from) < together
}
