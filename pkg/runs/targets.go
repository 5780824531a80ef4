package runs

import (
	"iter"
	"os"
	"time"

	"github.com/vipctl/vipctl/internal/util/text"
)

// bootAttributionWindow is how long after a drill or roll a boot of the target is attributed to that run.
const bootAttributionWindow = 30 * time.Minute

// Disturbed reports whether a drill or roll started on this host explains the node's boot at the given time.
// The cluster ID distinguishes nodes that have the same name. An empty ID matches every cluster, because
// older vipctl releases did not record the ID.
func Disturbed(cluster, node string, booted time.Time) bool {
	const maxClockSkew = time.Minute
	for e := range injectionEvents(booted.Add(-bootAttributionWindow)) {
		if e.targets(cluster, node) && e.at.Before(booted.Add(maxClockSkew)) {
			return true
		}
	}
	return false
}

// LastFault returns when a drill or roll started on this host last disrupted the node. It returns the zero time if no
// recent run did. The cluster ID is matched as in Disturbed.
func LastFault(cluster, node string) (last time.Time) {
	for e := range injectionEvents(time.Now().Add(-bootAttributionWindow)) {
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

// injectionEvents yields the fault injection events of all runs that were still active at or after the given
// time.
func injectionEvents(after time.Time) iter.Seq[event] {
	return func(yield func(event) bool) {
		for _, id := range All() {
			r := runByID(id)
			info, err := os.Stat(r.pathOf(journalName))
			if err != nil || info.ModTime().Before(after) {
				continue
			}
			for e, err := range r.events() {
				if err == nil && e.Kind == "injecting" && !yield(e) {
					return
				}
			}
		}
	}
}

// Targets returns the names of the nodes that drills on this host have disrupted, in runs that were still
// active at or after the given time.
//
// Deprecated: use Disturbed, which distinguishes between clusters.
func Targets(after time.Time) (nodes []string) {
	for e := range injectionEvents(after) {
		nodes = text.AppendUnique(nodes, e.Target)
	}
	return nodes
}
