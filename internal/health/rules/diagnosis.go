// Package rules defines the checks of "vipctl doctor". Each subject has a file with its checks, the
// rules that find their symptoms, and the messages. registry.go lists the checks.
//
// The engine merges equal symptoms from several nodes (merge.go), and links each consequence to its
// root cause (causes.go).
package rules

import (
	"sync"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Diagnosis is everything that is wrong in a snapshot, and what proves it. It never changes once it is made.
type Diagnosis struct {
	Snapshot *cluster.Snapshot
	Nodes    *analysis.Nodes // what the snapshot shows of each node by itself
	Etcd     *analysis.Etcd
	VIPs     []analysis.VIP // in the order of the snapshot
	// Symptoms are found on the first call.
	Symptoms func() Symptoms
}

// Grade says how bad something is, or whether something works.
type Grade string

// The grades.
const (
	Pass    Grade = "pass"
	Skip    Grade = "skip" // does not apply
	Note    Grade = "note" // worth knowing, but not wrong
	Unknown Grade = "unknown"
	Warn    Grade = "warn" // works, but needs fixing
	Fail    Grade = "fail"
)

// Diagnose analyzes a snapshot. The rules run on the first call of Symptoms.
func Diagnose(s *cluster.Snapshot) *Diagnosis {
	etcd := analysis.Of(s)
	d := &Diagnosis{Snapshot: s, Nodes: etcd.Nodes, Etcd: etcd}
	d.Symptoms = sync.OnceValue(func() Symptoms { return runRules(d) })
	for i := range s.VIPs {
		d.VIPs = append(d.VIPs, analysis.NewVIP(s, &s.VIPs[i]))
	}
	for i := range s.VIPs {
		addFindings(d, &d.VIPs[i], &s.VIPs[i])
	}
	return d
}
