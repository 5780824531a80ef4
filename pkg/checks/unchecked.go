package checks

import "slices"

// Unchecked is a check or a log that applies to the cluster, but whose data could not be read. Either Check or Log is set.
type Unchecked struct {
	// Check is the ID of a skipped check.
	Check string `json:"check,omitempty"`
	// Log names an unreadable log, and Nodes lists the nodes on which it was unreadable.
	Log    string   `json:"log,omitempty"`
	Nodes  []string `json:"nodes,omitempty"`
	Reason string   `json:"reason"`
}

// Unchecked returns the checks that were skipped because their data could not be read, and then the unreadable logs. It
// omits checks that do not apply, suppressed checks, and data that was not requested.
func (a *Assessment) Unchecked(results []Result) (list []Unchecked) {
	for _, r := range results {
		if r.isUnchecked() {
			list = append(list, Unchecked{Check: r.ID, Reason: r.Message})
		}
	}
	for _, n := range a.Snapshot.Each() {
		for _, digest := range n.Digests {
			if digest.Error == "" {
				continue
			}
			i := slices.IndexFunc(list, func(u Unchecked) bool { return u.Log == digest.Log && u.Reason == digest.Error })
			if i < 0 {
				i, list = len(list), append(list, Unchecked{Log: digest.Log, Reason: digest.Error})
			}
			list[i].Nodes = append(list[i].Nodes, n.Name)
		}
	}
	return list
}

func (r Result) isUnchecked() bool { return r.isUnreadable && r.Status == Skip && r.Suppressed == "" }
