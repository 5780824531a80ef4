package rules

import (
	"fmt"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Notes about past events. Each note states what the nodes recorded. An inference follows the label "Likely cause", and
// only if the logs of several nodes support it.
var (
	membersLostContact = &symptomType{Check: EtcdPeers, Grade: Note,
		what: "several etcd members lost contact with each other. Likely cause: the network between the nodes"}
	pairLostContact = &symptomType{Check: EtcdPeers, Grade: Note,
		what: "the etcd members on {nodes} lost contact with each other"}
	wasCutOff = &symptomType{Check: EtcdPeers, Grade: Note,
		what: "etcd on {nodes} kept running but lost contact with other members. Likely cause: the network connection of {nodes}"}
	wasStalled = &symptomType{Check: EtcdPeers, Grade: Note,
		what: "other etcd members could not reach {nodes}, which did not reboot. Likely cause: the node or its etcd was stalled"}
	hadExpired = &symptomType{Check: EtcdPeers, Grade: Note,
		what: "etcd peer connections of {nodes} failed certificate validation. Likely cause: an expired certificate or a wrong clock"}
	wasMissed = &symptomType{Check: EtcdPeers, Grade: Note,
		what: "other etcd members could not reach {nodes}, which has rebooted since"}
	hadNoLeader = &symptomType{Check: EtcdOneLeader, Grade: Note,
		what: "etcd had no leader, and no node rebooted"}
	leaderReplaced = &symptomType{Check: EtcdOneLeader, Grade: Note,
		what: "etcd members lost contact with their leader on {nodes}{| in turn} and held an election"}
	lostLeader = &symptomType{Check: EtcdOneLeader, Grade: Note,
		what: "etcd on {nodes} temporarily had no leader"}
	hadNoQuorum = &symptomType{Check: EtcdQuorum, Grade: Note,
		what: "etcd had no quorum until {nodes} booted, so the Kubernetes API was unavailable"}
	wasAway = &symptomType{Check: NodesUp, Grade: Note, supersedes: []*symptomType{crashedOnce},
		what: "other etcd members could not reach {nodes} until it booted{1}"}
	serversRestarted = &symptomType{Check: APIServerReady, Grade: Note,
		what: "the kube-apiserver on {nodes} restarted without a reboot{1}"}
	hadNoSpace = &symptomType{Check: EtcdAlarms, Grade: Note,
		what: "the etcd database on {nodes} reached its quota, which blocked writes until the alarm was disarmed"}
	etcdHasEnded = &symptomType{Check: EtcdVoters, Grade: Note,
		what: "etcd on {nodes} exited and was restarted: {1}"}
)

// pastDay is the age of the oldest events that doctor reports.
const pastDay = 24 * time.Hour

// findPast reports the events of the last day that are over, the oldest first.
func findPast(d *Diagnosis, found *Symptoms) {
	before := len(*found)
	for _, e := range episodes(d) {
		reportEpisode(d, found, &e)
	}
	findEnded(d, found)
	findSpaceAlarms(d, found)
	findRestartedServers(d, found)
	slices.SortStableFunc((*found)[before:], func(a, b *Symptom) int { return a.past[0].from.Compare(b.past[0].from) })
}

// findEnded finds etcds that exited without their nodes, and run again.
func findEnded(d *Diagnosis, found *Symptoms) {
	for _, n := range d.Snapshot.Each() {
		for _, e := range d.etcdEnds(n) {
			found.joinPast(e.To, e.To, etcdHasEnded, n.Name, exitReason(analysis.Short(e.Of)))
		}
	}
}

// findSpaceAlarms finds alarms of etcd that have been disarmed.
func findSpaceAlarms(d *Diagnosis, found *Symptoms) {
	for _, n := range d.Snapshot.Each() {
		for _, e := range n.Past.Value {
			if at := d.Nodes.ByOurClock(n, e.From); e.What == cluster.SpaceAlarm && len(alarms(d)) == 0 && d.Snapshot.TakenAt.Sub(at) < pastDay {
				found.addPast(at, at, hadNoSpace, []string{n.Name})
			}
		}
	}
}

// exitReason describes why a process exited, given its last error or exit code.
func exitReason(lastError string) string {
	if lastError == "" {
		return "the reason is unknown"
	}
	if analysis.TroubleIn(lastError) == analysis.DiskFull {
		return "its disk was full"
	}
	if analysis.TroubleIn(lastError) == analysis.Killed {
		return "it was killed (" + lastError + ")"
	}
	return lastError
}

// findRestartedServers finds kube-apiservers that restarted without their nodes, and not because etcd was gone.
func findRestartedServers(d *Diagnosis, found *Symptoms) {
	for _, n := range d.Snapshot.Each() {
		at := d.serverRestarted(n)
		together := d.Nodes.NamesOf(func(other *cluster.Node) bool {
			return !at.IsZero() && d.serverRestarted(other).Sub(at).Abs() < time.Minute
		})
		why := ". Likely cause: a Kubernetes upgrade, a configuration change or a renewed certificate"
		if code := n.StaticPod.Value.Ended.ExitCode; code != 0 {
			why = ": " + exitReason(fmt.Sprintf("exit code %d", code))
		}
		lackedEtcd := slices.ContainsFunc(*found, func(f *Symptom) bool {
			return slices.ContainsFunc(f.past, func(s span) bool { return s.covers(at) })
		})
		if len(together) > 0 && together[0] == n.Name && !lackedEtcd {
			found.addPast(at, at, serversRestarted, together, why)
		}
	}
}

// serverRestarted returns when the kube-apiserver of a node last restarted, or the zero time if it did not within the
// last day. A start soon after the boot or after the start of etcd, which waits for the bootstrap, is not a restart.
func (d *Diagnosis) serverRestarted(n *cluster.Node) time.Time {
	pod := n.StaticPod.Value
	if !pod.Ready || pod.Ended.Reason == "OOMKilled" || d.Nodes.Ago(n, pod.StartedAt) >= pastDay {
		return time.Time{}
	}
	at := d.Nodes.ByOurClock(n, pod.StartedAt)
	if !n.BootTime.Known() || at.Sub(n.BootTime.Value) <= analysis.QuietAfterFailure {
		return time.Time{}
	}
	sinceEtcdStart := pod.StartedAt.Sub(analysis.Service(n, "etcd").Since)
	if pod.Restarts == 0 && sinceEtcdStart.Abs() <= analysis.QuietAfterFailure {
		return time.Time{}
	}
	return at
}

// reportEpisode adds the notes for an episode.
func reportEpisode(d *Diagnosis, found *Symptoms, e *episode) {
	hasCertificateError := slices.ContainsFunc(e.events, func(event pastEvent) bool { return event.Why != "" })
	if common := e.commonNodes(d); hasCertificateError && len(common) == 1 {
		found.addPast(e.from, e.to, hadExpired, common)
		return
	}
	if len(e.bootedSince(d, e.from.Add(-apart))) > 0 {
		reportReboots(d, found, e)
		return
	}
	for _, n := range d.Snapshot.Each() {
		since, wasLost := e.lostSince(n.Name)
		if wasLost && n.BootTime.Value.After(e.to) && e.to.Sub(since) > analysis.QuietAfterFailure {
			found.addPast(since, e.to, wasMissed, []string{n.Name})
		}
	}
	e = e.withoutRestarts(d)
	if slices.ContainsFunc(e.events, pastEvent.isPeerLoss) {
		reportLostPeers(d, found, e)
	} else if len(e.events) > 0 {
		reportLostLeader(d, found, e)
	}
}

// reportLostPeers reports an episode in which running members could not reach each other.
func reportLostPeers(d *Diagnosis, found *Symptoms, e *episode) {
	common, leaderless := e.commonNodes(d), e.leaderlessFor(electionTime)
	allLeaderless := len(d.Snapshot.Nodes) > 2 && len(leaderless) == len(d.Snapshot.Nodes)
	if len(common) == 0 || allLeaderless {
		found.addPast(e.from, e.to, membersLostContact, nil)
		return
	}
	// In a short outage, only one pair of members may fail a probe. The isolated member is the one without a leader.
	if len(common) == 2 && len(leaderless) == 1 && slices.Contains(common, leaderless[0]) {
		common = leaderless
	}
	switch {
	case len(common) == 2:
		found.addPast(e.from, e.to, pairLostContact, common)
	case e.noticed(common[0]):
		found.addPast(e.from, e.to, wasCutOff, common)
	case d.Snapshot.Node(common[0]).Past.Known(): // without its log, a stall cannot be told from a network failure
		found.addPast(e.from, e.to, wasStalled, common)
	}
}

// reportLostLeader reports an episode that consists of leader losses. The logs do not show their cause.
func reportLostLeader(d *Diagnosis, found *Symptoms, e *episode) {
	leaderless, first := e.leaderlessFor(electionTime), e.events[0]
	hasOneObserver := !slices.ContainsFunc(e.events, func(event pastEvent) bool { return event.by != first.by })
	switch {
	case len(leaderless) == len(d.Snapshot.Nodes):
		found.addPast(e.from, e.to, hadNoLeader, nil)
	case len(leaderless) > 0:
		found.addPast(e.from, e.to, lostLeader, leaderless)
	case hasOneObserver:
		found.addPast(e.from, e.to, lostLeader, []string{first.by})
	default:
		found.joinPast(e.from, e.to, leaderReplaced, first.of)
	}
}

// reportReboots reports an episode in which nodes booted: a loss of quorum, and nodes that crashed or were unreachable
// for long. A planned reboot or shutdown that kept the quorum is not reported.
func reportReboots(d *Diagnosis, found *Symptoms, e *episode) {
	booted := e.bootedSince(d, e.from)
	noQuorum := e.withoutMajority(d, booted)
	if noQuorum != nil {
		found.addPast(noQuorum.From, noQuorum.To, hadNoQuorum, booted)
	}
	for _, name := range booted {
		n := d.Snapshot.Node(name)
		since, wasLost := e.lostSince(name)
		if !wasLost || since.After(n.BootTime.Value) {
			continue
		}
		if noQuorum != nil && since.After(noQuorum.From.Add(-apart)) { // the note about the quorum covers this node
			continue
		}
		if _, crashed := d.Nodes.HasCrashed(n); crashed {
			found.addPast(since, n.BootTime.Value, wasAway, []string{name}, " after a crash or power loss")
			continue
		}
		unexplainedUntil := n.BootTime.Value
		if ago, wasShutDown := d.Nodes.WasShutDown(n); wasShutDown {
			unexplainedUntil = d.Snapshot.TakenAt.Add(-ago)
		}
		if unexplainedUntil.Sub(since) > analysis.QuietAfterFailure {
			found.addPast(since, n.BootTime.Value, wasAway, []string{name}, "")
		}
	}
}
