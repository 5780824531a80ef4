package checks

import (
	"fmt"
	"time"

	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/internal/util/text"
)

// Recent lists the notable errors and restarts of the last 24 hours, except those that coincide with a reboot or a
// requested restart. They never affect the verdict.
type Recent struct {
	// LogLines lists the grave messages and the errors that are still being logged, the latter first.
	LogLines []LogLine `json:"logLines,omitempty"`
	// Restarts lists the components that exited unexpectedly, the most frequent first.
	Restarts []Restarts `json:"restarts,omitempty"`
	// EtcdDisruption describes the last unplanned election or loss of contact between etcd members, with its age.
	EtcdDisruption string `json:"etcdDisruption,omitempty"`
}

// IsOngoing reports whether one of the messages is still being logged.
func (r *Recent) IsOngoing() bool { return len(r.LogLines) > 0 && r.LogLines[0].Ongoing }

// Restarts counts the restarts of a Talos service or a static pod on one node.
type Restarts struct {
	Node      string `json:"node"`
	Component string `json:"component"`
	// Count covers the last 24 hours for a service, and the lifetime of a static pod.
	Count int `json:"count"`
	// Last is the time of the last exit on this machine's clock, and AgeSeconds the time from Last to the snapshot.
	Last       time.Time `json:"last"`
	AgeSeconds float64   `json:"ageSeconds"`
}

// String returns a text such as "kube-apiserver on cp-1 restarted (770 times, last 35m ago)".
func (r Restarts) String() string {
	return fmt.Sprintf("%s on %s restarted (%s)", r.Component, r.Node, describeFrequency(r.Count, r.Last, r.AgeSeconds))
}

// Recent returns the notable errors and restarts of the last 24 hours, or nil if there were none.
func (a *Assessment) Recent() *Recent {
	recent := &Recent{LogLines: a.newLogLines(a.diagnosis.Logs().NotableGroups())}
	for _, r := range a.diagnosis.Logs().NotableRestarts() {
		recent.Restarts = append(recent.Restarts, Restarts{
			Node: r.Node, Component: r.Component, Count: r.Count, Last: r.Last, AgeSeconds: a.ageSeconds(r.Last),
		})
	}
	if summary, ended := etcd.LastDisruption(a.diagnosis); summary != "" {
		recent.EtcdDisruption = fmt.Sprintf("%s (%s ago)", summary, text.ApproximateDuration(max(0, a.Snapshot.TakenAt.Sub(ended)).Round(time.Second)))
	}
	if len(recent.LogLines)+len(recent.Restarts) == 0 && recent.EtcdDisruption == "" {
		return nil
	}
	return recent
}
