package etcd

import (
	"fmt"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/util/text"
)

// incident is a past event that can explain an outage.
type incident struct {
	diagnosis.Period
	summary string
}

// DescribeEventAt describes the past event that can have caused an outage of a VIP owner at the given time, or returns "" if
// there is none. The owner is "" if it is unknown. If several events match, the event that began last wins.
func DescribeEventAt(d *diagnosis.Diagnosis, owner string, at time.Time) string {
	var incidents []incident
	for _, e := range groupEventsIntoEpisodes(d) {
		incidents = append(incidents, describeEpisode(d, &e))
	}
	for _, s := range d.Symptoms() {
		incidents = append(incidents, incidentAt(d, *s.Symptom, at))
	}
	var last incident
	for _, i := range incidents {
		affectsOwner := owner == "" || len(i.Nodes) == 0 || slices.Contains(i.Nodes, owner)
		if i.summary != "" && affectsOwner && i.MayExplain(at) && i.From.After(last.From) {
			last = i
		}
	}
	return last.summary
}

// incidentAt returns the part of a symptom's past that was in effect at the given time. Its summary is empty if no part was.
func incidentAt(d *diagnosis.Diagnosis, s diagnosis.Symptom, at time.Time) (i incident) {
	s.Nodes = nil
	for _, period := range s.Past {
		if period.MayExplain(at) {
			s.Nodes = text.AppendUnique(s.Nodes, period.Nodes...)
			i = incident{Period: period, summary: s.Expand(s.Summary)}
		}
	}
	i.Nodes = s.Nodes
	if costsQuorum := 2*len(s.Nodes) >= len(d.Snapshot.Nodes); costsQuorum {
		i.Nodes = nil
	}
	return i
}

// impact returns the period of an episode, with the nodes that were isolated or had no leader.
func (e *episode) impact(d *diagnosis.Diagnosis) diagnosis.Period {
	period := e.period()
	period.Nodes = e.nodesLeaderlessFor(electionTime)
	if slices.ContainsFunc(e.events, pastEvent.isPeerLoss) {
		period.Nodes = text.AppendUnique(period.Nodes, e.nodesInEveryPeerLoss(d)...)
	}
	return period
}

// LastDisruption describes the last unplanned election or loss of contact between etcd members within the last day.
// The summary is "" if there was none.
func LastDisruption(d *diagnosis.Diagnosis) (summary string, ended time.Time) {
	for _, e := range slices.Backward(groupEventsIntoEpisodes(d)) {
		if i := describeEpisode(d, &e); i.summary != "" {
			return i.summary, i.To
		}
	}
	return "", time.Time{}
}

// describeEpisode summarizes an episode. The summary is empty if restarts or reboots that kept the quorum explain the episode.
func describeEpisode(d *diagnosis.Diagnosis, e *episode) incident {
	hasCertificateError := slices.ContainsFunc(e.events, func(event pastEvent) bool { return event.Why != "" })
	if common := e.nodesInEveryPeerLoss(d); hasCertificateError && len(common) == 1 {
		return incident{Period: e.impact(d), summary: fmt.Sprintf("etcd peer connections of %s failed certificate validation", common[0])}
	}
	if len(e.nodesBootedSince(d, e.from.Add(-detectionSkew))) > 0 {
		booted := e.nodesBootedSince(d, e.from)
		loss := e.findQuorumLossEvent(d, booted)
		if loss == nil {
			return incident{}
		}
		return incident{From: loss.From, To: loss.To, summary: fmt.Sprintf("etcd had no quorum until %s booted", text.List(booted))}
	}
	e = e.withoutRestartEvents(d)
	switch {
	case slices.ContainsFunc(e.events, pastEvent.isPeerLoss):
		return incident{Period: e.impact(d), summary: describeLostPeers(d, e)}
	case len(e.events) > 0:
		return incident{Period: e.impact(d), summary: describeLostLeader(d, e)}
	default:
		return incident{}
	}
}

// describeLostPeers summarizes an episode in which running members could not reach each other.
func describeLostPeers(d *diagnosis.Diagnosis, e *episode) string {
	common, leaderless := e.nodesInEveryPeerLoss(d), e.nodesLeaderlessFor(electionTime)
	// In a short outage, only one pair of members may fail a probe. The isolated member is the one without a leader.
	if len(common) == 2 && len(leaderless) == 1 && slices.Contains(common, leaderless[0]) {
		common = leaderless
	}
	switch allLeaderless := len(d.Snapshot.Nodes) > 2 && len(leaderless) == len(d.Snapshot.Nodes); {
	case len(common) == 0 || allLeaderless:
		return "several etcd members lost contact with each other"
	case len(common) == 2:
		return fmt.Sprintf("the etcd members on %s lost contact with each other", text.List(common))
	case e.wasDetectedPromptlyBy(common[0]):
		return fmt.Sprintf("etcd on %s lost contact with other members while running", common[0])
	default:
		return fmt.Sprintf("other etcd members could not reach %s, which did not reboot", common[0])
	}
}

// describeLostLeader summarizes an episode that consists of leader losses.
func describeLostLeader(d *diagnosis.Diagnosis, e *episode) string {
	leaderless, first := e.nodesLeaderlessFor(electionTime), e.events[0]
	if len(leaderless) == 0 && !slices.ContainsFunc(e.events, func(event pastEvent) bool { return event.by != first.by }) {
		leaderless = []string{first.by}
	}
	switch len(leaderless) {
	case 0:
		return "etcd held an election after losing contact with its leader on " + first.of
	case len(d.Snapshot.Nodes):
		return "etcd had no leader, although no node rebooted"
	default:
		return fmt.Sprintf("etcd on %s temporarily had no leader", text.List(leaderless))
	}
}
