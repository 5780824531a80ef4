package rules

import (
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

const (
	// apart is how much later than another member an etcd member can log the same loss. etcd probes its peers every 30s.
	apart = 30 * time.Second
	// electionTime is longer than an election takes among members that can reach each other.
	electionTime = 5 * time.Second
	// momentary is longer than a stream reset or a leadership transfer takes.
	momentary = time.Second
)

// episode is a time in which members of etcd missed each other, as the logs of all nodes have it.
type episode struct {
	from, to time.Time
	events   []pastEvent
}

type pastEvent struct {
	cluster.Event           // with times by our clock
	by            string    // the node that noticed it
	of            string    // the node whose member it is about, "" if that is not a member any more
	loggedAt      time.Time // From by the clock of the node that noticed it
}

// episodes groups the unplanned peer and leader losses of the last day by time.
func episodes(d *Diagnosis) (all []episode) {
	var events []pastEvent
	for _, n := range d.Snapshot.Each() {
		for _, e := range n.Past.Value {
			loggedAt := e.From
			e.From, e.To = d.Nodes.ByOurClock(n, e.From), d.Nodes.ByOurClock(n, e.To)
			if of, isOver := d.subjectOf(n, e); isOver && d.Snapshot.TakenAt.Sub(e.To) < pastDay {
				events = append(events, pastEvent{Event: e, by: n.Name, of: of, loggedAt: loggedAt})
			}
		}
	}
	slices.SortStableFunc(events, func(a, b pastEvent) int { return a.From.Compare(b.From) })
	for _, e := range events {
		if e.isMomentaryPeerLoss() || e.isTransfer(events) {
			continue
		}
		if len(all) == 0 || !e.From.Before(all[len(all)-1].to.Add(apart)) {
			all = append(all, episode{})
		}
		all[len(all)-1].add(e)
	}
	return all
}

// add appends an event, which must not start before the previous one.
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
	return e.isPeerLoss() && e.Why == "" && e.lasted() < momentary
}

// isTransfer reports whether the event is part of a requested leadership transfer.
func (e pastEvent) isTransfer(all []pastEvent) bool {
	if e.What != cluster.LeaderLost || e.lasted() > electionTime {
		return false
	}
	return slices.ContainsFunc(all, func(other pastEvent) bool {
		if other.What != cluster.LeaderLost || other.Of != e.Of {
			return false
		}
		if other.Transferred {
			return other.From.Sub(e.From).Abs() < electionTime
		}
		// Older snapshots lack Transferred. In a transfer the leader votes for its successor, so it is briefly leaderless
		// together with its followers. A leader that was stalled or isolated finds out later. The comparison uses the
		// nodes' own clocks, because the measured clock offsets can be wrong by a second.
		leaderVoted := other.by == other.of && other.lasted() > 0 && other.lasted() < momentary
		return leaderVoted && other.loggedAt.Sub(e.loggedAt).Abs() < momentary/2
	})
}

// subjectOf is the node that an event is about, "" if its member has been removed, and whether the event is over and tells something.
func (d *Diagnosis) subjectOf(by *cluster.Node, e cluster.Event) (name string, isOver bool) {
	m := d.Etcd.Member(e.Of)
	if m == nil && len(d.Etcd.Voters.Votes) > 0 { // if any are listed
		former := d.formerly(e)
		return former, former != "" || e.What == cluster.LeaderLost
	}
	if m == nil || m.Node == nil || analysis.Silent(m.Node) {
		return "", false
	}
	const looks = time.Minute // how long after its own boot a node notices who was gone before
	hadJustBooted := by.BootTime.Known() && e.From.Sub(by.BootTime.Value).Abs() < looks
	return m.Name(), !hadJustBooted || !m.Node.BootTime.Value.After(e.From)
}

// formerly is the node of a former member, "" if that is unclear: the only one that has booted since, and whose own log does not name that
// member.
func (d *Diagnosis) formerly(e cluster.Event) string {
	names := d.Nodes.NamesOf(func(n *cluster.Node) bool {
		hasKnown := func(other cluster.Event) bool { return other.Of == e.Of }
		return n.BootTime.Value.After(e.To) && !slices.ContainsFunc(n.Past.Value, hasKnown)
	})
	if len(names) != 1 || e.What != cluster.PeerLost {
		return ""
	}
	return names[0]
}

// commonNodes returns the nodes that are involved in every peer loss, as the observer or as the lost peer.
func (e *episode) commonNodes(d *Diagnosis) []string {
	return slices.DeleteFunc(d.Nodes.Names(), func(name string) bool {
		return slices.ContainsFunc(e.events, func(event pastEvent) bool {
			return event.isPeerLoss() && event.by != name && event.of != name
		})
	})
}

// leaderlessFor returns the nodes that had no leader for longer than the given duration.
func (e *episode) leaderlessFor(duration time.Duration) (names []string) {
	for _, event := range e.events {
		if event.What == cluster.LeaderLost && event.lasted() > duration {
			names = text.Add(names, event.by)
		}
	}
	return names
}

// lostSince returns when another node first lost the named node as a peer or as its leader.
func (e *episode) lostSince(name string) (since time.Time, wasLost bool) {
	for _, event := range e.events {
		if event.of == name && event.by != name {
			return event.From, true
		}
	}
	return time.Time{}, false
}

// withoutRestarts returns the episode without the events that a restart or a removal of the lost member can explain. A
// long time without a leader is kept, because no single restart causes it.
func (e *episode) withoutRestarts(d *Diagnosis) *episode {
	rest := &episode{}
	for _, event := range e.events {
		isLongLeaderLoss := event.What == cluster.LeaderLost && event.lasted() > electionTime
		if isLongLeaderLoss || (event.of != "" && !d.mayHaveRestarted(event.of, e)) {
			rest.add(event)
		}
	}
	return rest
}

func (e pastEvent) lasted() time.Duration { return e.To.Sub(e.From) }

// bootedSince are the nodes that booted between that time and the end of the episode.
func (e *episode) bootedSince(d *Diagnosis, at time.Time) []string {
	return d.Nodes.NamesOf(func(n *cluster.Node) bool {
		return n.BootTime.Known() && n.BootTime.Value.After(at) && n.BootTime.Value.Before(e.to.Add(time.Minute))
	})
}

// withoutMajority is when the nodes that did not boot had no leader for more than a minute, nil if one of them had.
func (e *episode) withoutMajority(d *Diagnosis, booted []string) *pastEvent {
	isLeaderless := func(e pastEvent) bool { return e.What == cluster.LeaderLost && e.lasted() > time.Minute }
	leaderless := e.leaderlessFor(time.Minute)
	hadLeader := func(n *cluster.Node) bool {
		return !slices.Contains(booted, n.Name) && !slices.Contains(leaderless, n.Name)
	}
	if len(booted) == 0 || len(leaderless) == 0 || d.Nodes.Count(hadLeader) > 0 {
		return nil
	}
	return &e.events[slices.IndexFunc(e.events, isLeaderless)]
}

// etcdEnds are the times in the last day at which the etcd of a node exited and was restarted, by our clock. Talos notices all of them.
// Etcd logs the reason, unless it was killed.
func (d *Diagnosis) etcdEnds(n *cluster.Node) (ends []cluster.Event) {
	if analysis.StoppedEtcd(n) {
		return nil
	}
	add := func(at time.Time, why string) {
		at = d.Nodes.ByOurClock(n, at)
		isSame := func(other cluster.Event) bool { return other.To.Sub(at).Abs() < apart }
		if d.Snapshot.TakenAt.Sub(at) < pastDay && (why != "" || !slices.ContainsFunc(ends, isSame)) {
			ends = append(ends, cluster.Event{What: cluster.EtcdEnded, From: at, To: at, Of: why})
		}
	}
	for _, e := range n.Past.Value {
		if e.What == cluster.EtcdEnded {
			add(e.To, e.Of)
		}
	}
	for _, at := range analysis.Service(n, "etcd").EndedAt.List() {
		add(at, "")
	}
	return ends
}

// mayHaveRestarted reports whether the etcd of a node exited or started during the episode. It is also true if the node
// has booted since, because only the time of the last boot is known.
func (d *Diagnosis) mayHaveRestarted(name string, e *episode) bool {
	n := d.Snapshot.Node(name)
	isDuring := func(at time.Time) bool { return at.After(e.from.Add(-time.Minute)) && at.Before(e.to.Add(time.Minute)) }
	if n.BootTime.Value.After(e.to) {
		return true
	}
	started := d.Nodes.ByOurClock(n, analysis.Service(n, "etcd").Since)
	if started.After(e.from) && isDuring(started) {
		return true
	}
	return slices.ContainsFunc(d.etcdEnds(n), func(end cluster.Event) bool { return isDuring(end.To) })
}

// noticed reports whether the node was as quick as the others to notice that they missed each other. One that hangs notices it only later.
func (e *episode) noticed(name string) bool {
	const together = 5 * time.Second
	i := slices.IndexFunc(e.events, func(e pastEvent) bool { return e.by == name })
	return i >= 0 && e.events[i].From.Sub(e.from) < together
}
