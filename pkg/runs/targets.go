package runs

import (
	"iter"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// disturbs is how long after a drill or a roll a boot of its node is attributed to it.
const disturbs = 30 * time.Minute

// Disturbed reports whether a drill or a roll on this host took that node down for the boot at that time. Nodes of several
// clusters can have the same name; an older vipctl did not record the cluster's ID.
func Disturbed(cluster, node string, booted time.Time) bool {
	const clocks = time.Minute // can differ by that much
	for e := range injected(booted.Add(-disturbs)) {
		isHere := e.Cluster == cluster || e.Cluster == "" || cluster == ""
		if isHere && e.Target == node && e.at.Before(booted.Add(clocks)) {
			return true
		}
	}
	return false
}

// injected yields the faults of the runs that were still going on after that time.
func injected(after time.Time) iter.Seq[event] {
	return func(yield func(event) bool) {
		for _, id := range All() {
			r := kept(id)
			info, err := os.Stat(filepath.Join(r.Path, journalName))
			if err != nil || info.ModTime().Before(after) {
				continue
			}
			for e := range r.events() {
				if e.Kind == "injecting" && !yield(e) {
					return
				}
			}
		}
	}
}

// Targets returns the names of the nodes that drills on this host have disturbed, in runs that were
// still going on after that time.
//
// Deprecated: use Disturbed, which tells clusters apart.
func Targets(after time.Time) (nodes []string) {
	for e := range injected(after) {
		if !slices.Contains(nodes, e.Target) {
			nodes = append(nodes, e.Target)
		}
	}
	return nodes
}
