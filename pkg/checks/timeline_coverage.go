package checks

import (
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// LogCoverage states which period one log of one node covers.
type LogCoverage struct {
	Node string `json:"node"`
	// Log is the name of a log, as in cluster.LogDigest. "VIP moves" stands for the logs that show the moves of the VIPs,
	// and "etcd events" for the elections and peer losses in the etcd log. It is omitted if the node is unreachable.
	Log string `json:"log,omitempty"`
	// From is the time of the oldest line that was read. It is omitted if it is unknown.
	From time.Time `json:"from,omitzero"`
	// Complete is true if the log covers the whole period of the timeline.
	Complete bool `json:"complete"`
	// Truncated is true if the log had older lines that were not read or that the node has discarded.
	Truncated bool `json:"truncated,omitempty"`
	// Omitted is the number of distinct messages that were dropped to limit the size of the snapshot.
	Omitted int `json:"omitted,omitempty"`
	// Error is the reason why the log is missing.
	Error string `json:"error,omitempty"`
}

const notCollected = "not in this snapshot"

func (a *Assessment) logCoverage(since time.Time) []LogCoverage {
	all := []LogCoverage{}
	for _, n := range a.Snapshot.Each() {
		for _, c := range logCoverageOf(n, len(a.Snapshot.VIPs) > 0) {
			c.Node = n.Name
			if !c.From.IsZero() {
				c.From = a.diagnosis.Nodes.Clocks.ToLocalTime(n, c.From).UTC()
				c.Complete = c.Error == "" && !c.From.After(since)
			}
			all = append(all, c)
		}
	}
	return all
}

// logCoverageOf lists the logs that were read from a node, and the missing logs. Times are from the node's clock.
func logCoverageOf(n *cluster.Node, hasVIP bool) (logs []LogCoverage) {
	if !n.Reachable.Known() {
		return []LogCoverage{{Error: "the node is unreachable: " + n.Reachable.Why()}}
	}
	for _, d := range n.Digests {
		logs = append(logs, LogCoverage{Log: d.Log, From: d.From, Truncated: d.Truncated, Omitted: d.Omitted, Error: d.Error})
	}
	for _, name := range []string{cluster.KernelLog, "etcd"} {
		if !slices.ContainsFunc(logs, func(c LogCoverage) bool { return c.Log == name }) {
			logs = append(logs, LogCoverage{Log: name, Error: missingDigestReason(n, name)})
		}
	}
	// The events come from the etcd log, so they need their own row only if just one of the two is missing.
	etcd := logs[slices.IndexFunc(logs, func(c LogCoverage) bool { return c.Log == "etcd" })]
	if n.Past.Known() != (etcd.Error == "") {
		logs = append(logs, LogCoverage{Log: "etcd events", Error: missingFactReason(n.Past)})
	}
	if hasVIP {
		logs = append(logs, LogCoverage{Log: "VIP moves", From: n.VIPLogSince.Value, Error: missingFactReason(n.VIPLogSince)})
	}
	return logs
}

// missingDigestReason returns the reason why a node has no digest of a log. A service has no log until its first start.
func missingDigestReason(n *cluster.Node, log string) string {
	wasRequested := len(n.Digests) > 0 && !n.Past.Known() && n.Past.Reason != cluster.NotAsked
	if log == "etcd" && wasRequested && n.Services.Known() && analysis.Service(n, log).State != cluster.ServiceRunning {
		return "etcd has not started"
	}
	return notCollected
}

// missingFactReason returns the reason why a fact is unknown, or "" if the fact is known.
func missingFactReason[T any](fact cluster.Fact[T]) string {
	if fact.Reason == cluster.NotAsked {
		return notCollected
	}
	return fact.Why()
}
