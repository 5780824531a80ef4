package runs

import (
	"iter"
	"os"
	"time"

	"github.com/vipctl/vipctl/internal/util/text"
)

// bootAttributionWindow is how long after a fault a boot of the target is attributed to that fault, unless the target
// has recovered.
const bootAttributionWindow = 30 * time.Minute

// Disturbed reports whether a drill or roll started on this host explains the node's boot at the given time.
// The cluster ID distinguishes nodes that have the same name. An empty ID matches every cluster, because
// older vipctl releases did not record the ID.
func Disturbed(cluster, node string, booted time.Time) bool {
	const maxClockSkew, maxBootJitter = time.Minute, 2 * time.Second
	for f := range injectedFaults(booted.Add(-bootAttributionWindow)) {
		hadRecovered := !f.recoveredAt.IsZero() && booted.After(f.recoveredAt.Add(maxBootJitter))
		if f.targets(cluster, node) && f.at.Before(booted.Add(maxClockSkew)) && !hadRecovered {
			return true
		}
	}
	return false
}

// LastFault returns when a drill or roll started on this host last disrupted the node. It returns the zero time if no
// recent run did. The cluster ID is matched as in Disturbed.
func LastFault(cluster, node string) (last time.Time) {
	for e := range injectedFaults(time.Now().Add(-bootAttributionWindow)) {
		if e.targets(cluster, node) && e.at.After(last) {
			last = e.at
		}
	}
	return last
}

func (e event) targets(cluster, node string) bool {
	sameCluster := e.Cluster == cluster || e.Cluster == "" || cluster == ""
	return sameCluster && e.Target == node
}

// injectedFault is the event that began a fault, with the time at which the cluster had recovered, if it did.
type injectedFault struct {
	event
	recoveredAt time.Time
}

// injectedFaults yields the faults of all runs that were still active at or after the given time.
func injectedFaults(after time.Time) iter.Seq[injectedFault] {
	return func(yield func(injectedFault) bool) {
		for _, id := range All() {
			r := runByID(id)
			info, err := os.Stat(r.pathOf(journalName))
			if err != nil || info.ModTime().Before(after) {
				continue
			}
			for _, f := range r.injectedFaults() {
				if !yield(f) {
					return
				}
			}
		}
	}
}

func (r *Run) injectedFaults() (faults []injectedFault) {
	for e, err := range r.events() {
		switch last := len(faults) - 1; {
		case err != nil:
		case e.Kind == "injecting":
			faults = append(faults, injectedFault{event: e})
		case e.Kind == "phase" && e.Phase == "whole" && last >= 0 && faults[last].Target == e.Target:
			faults[last].recoveredAt = e.at
		}
	}
	return faults
}

// Targets returns the names of the nodes that drills on this host have disrupted, in runs that were still
// active at or after the given time.
//
// Deprecated: use Disturbed, which distinguishes between clusters.
func Targets(after time.Time) (nodes []string) {
	for e := range injectedFaults(after) {
		nodes = text.AppendUnique(nodes, e.Target)
	}
	return nodes
}
