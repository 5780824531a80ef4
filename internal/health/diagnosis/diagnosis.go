// Package diagnosis is the engine of "vipctl doctor". It runs the rules of the checks, merges equal symptoms from several
// nodes, links each consequence to its root cause, and builds the messages. The checks are in internal/health/rules.
package diagnosis

import (
	"net/netip"
	"slices"
	"sync"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/evidence"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Diagnosis holds the analysis of a snapshot and the symptoms found in it. It is immutable.
type Diagnosis struct {
	Snapshot *cluster.Snapshot
	Nodes    *analysis.Nodes // the analysis that does not depend on the etcd member list
	Etcd     *analysis.Etcd
	VIPs     []analysis.VIP // in the order of the snapshot
	Checks   []*Check       // in display order

	// Symptoms returns the symptoms. The rules run on the first call.
	Symptoms func() []*AnalyzedSymptom
	// Logs returns the log messages of the nodes.
	Logs func() *evidence.Logs
}

// Status is the severity of a symptom, or the outcome of a check or prediction.
type Status string

// These are the possible values of [Status].
const (
	Pass    Status = "pass"
	Skip    Status = "skip" // the check does not apply
	Note    Status = "note" // informational
	Unknown Status = "unknown"
	Warn    Status = "warn" // the cluster works, but needs fixing
	Fail    Status = "fail"

	// Unreadable is a Skip of a check that applies, but whose facts vipctl cannot read for a reason other than a
	// cluster fault.
	Unreadable Status = "unreadable"
)

// New analyzes a snapshot for the given checks. The final rules belong to no single check, and can read all other symptoms.
func New(s *cluster.Snapshot, checks []*Check, finalRules ...Rule) *Diagnosis {
	etcd := analysis.Analyze(s)
	d := &Diagnosis{Snapshot: s, Nodes: etcd.Nodes, Etcd: etcd, Checks: checks}
	d.Symptoms = sync.OnceValue(func() []*AnalyzedSymptom { return analyze(d.runRules(finalRules)) })
	d.Logs = sync.OnceValue(func() *evidence.Logs { return evidence.NewLogs(s) })
	for i := range s.VIPs {
		d.VIPs = append(d.VIPs, analysis.NewVIP(d.Nodes, &s.VIPs[i]))
	}
	return d
}

// runRules evaluates each component before those that depend on it. Of two symptoms that could explain each other, the
// first one found is reported as the cause.
func (d *Diagnosis) runRules(finalRules []Rule) Symptoms {
	var first, last []Rule
	for _, category := range []Category{CategoryNodes, CategoryEtcd, CategoryKubernetes, CategoryVIP} {
		for _, check := range d.Checks {
			switch {
			case check.Category != category:
			case check.RunsLast:
				last = append(last, check.Rules...)
			default:
				first = append(first, check.Rules...)
			}
		}
	}
	found := NewReport(d)
	for _, rule := range slices.Concat(first, last, finalRules) {
		rule(d, found)
	}
	return found.Symptoms
}

// APIServerAddress returns the address and port of the kube-apiserver on a VIP or a node.
func (d *Diagnosis) APIServerAddress(addr netip.Addr) string {
	return netip.AddrPortFrom(addr, cluster.APIServerPort(d.Snapshot.Nodes, addr)).String()
}

// VIP returns the analysis of a VIP. An address that is not a VIP has no owner, and was not probed.
func (d *Diagnosis) VIP(addr netip.Addr) *analysis.VIP {
	for i := range d.VIPs {
		if d.VIPs[i].Addr == addr {
			return &d.VIPs[i]
		}
	}
	return &analysis.VIP{Addr: addr}
}
