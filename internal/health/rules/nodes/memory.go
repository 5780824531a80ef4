package nodes

import (
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/evidence"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// MemoryID is the ID of MemoryCheck.
const MemoryID = "memory-available"

// MemoryCheck verifies that every control plane node has memory available.
var MemoryCheck = diagnosis.Check{
	ID:       MemoryID,
	Category: diagnosis.CategoryNodes,
	Title:    "every control plane node has memory available",
	Impact:   "etcd slows down without page cache, and the kube-apiserver may be OOM-killed.",
	Evidence: []diagnosis.Evidence{
		diagnosis.FromEachNode("memory", func(n *cluster.Node) cluster.Fact[cluster.Capacity] { return n.Memory }).RequiredIfReadable(),
	},
	Rules: []diagnosis.Rule{checkMemory},
	Details: []string{
		"The check uses `MemAvailable` in `/proc/meminfo`, which includes reclaimable caches. It fails below 100 " +
			"MiB, and warns below 200 MiB. The kubelet's eviction signal, `memory.available`, is computed " +
			"differently.",
		"The check also warns if a node ran out of memory in the last ten minutes and has not recovered yet.",
	},
}

// The amounts of available memory below which the check warns and fails.
const (
	lowMemoryBytes       = 200 << 20
	exhaustedMemoryBytes = 100 << 20
)

var lowMemory = diagnosis.Type{
	Check: MemoryID, Severity: diagnosis.Warn, IsLatent: true,
	Logs:     evidence.OutOfMemory,
	Summary:  "{nodes} {is|are} low on memory",
	Evidence: "{node} has {available} of {total} available.",
	Fix:      []string{"Find the largest processes, then move workloads off the control plane or add memory:", diagnosis.ListProcesses},
}

func checkMemory(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	for _, n := range d.Nodes.Each() {
		memory, known := n.Memory.Get()
		if !known || memory.Available >= lowMemoryBytes {
			checkOOMKills(d, found, n)
			continue
		}
		s := found.Add(&lowMemory, n.Name).With("available", text.ByteSize(memory.Available)).With("total", text.ByteSize(memory.Total))
		s.Impair(diagnosis.Memory, n.Name)
		if memory.Available < exhaustedMemoryBytes {
			s.Severity, s.IsLatent = diagnosis.Fail, false
		}
	}
}

var controlPlaneComponents = []string{"etcd", "kubelet", "kube-apiserver", "kube-controller-manager", "kube-scheduler"}

// checkOOMKills reports a node that has not recovered from running out of memory. The kill itself frees memory.
func checkOOMKills(d *diagnosis.Diagnosis, found *diagnosis.Report, n *cluster.Node) {
	kill := d.Logs().Select(evidence.OutOfMemory, []string{n.Name})
	hasRecovered := analysis.IsReady(n) && len(analysis.FailingServices(n)) == 0
	if kill == nil || hasRecovered || d.Snapshot.TakenAt.Sub(kill.Last) > analysis.CrashLoopWindow {
		return
	}
	isVictim := func(component string) bool {
		last := d.LastKill(n, component)
		return last != nil && last.IsCurrent && last.By == evidence.Kernel
	}
	s := found.Add(&lowMemory, n.Name)
	s.Summary, s.Evidence, s.Fix = "{nodes} ran out of memory", "", nil
	s.ShowMemory()
	if d.Logs().IsConclusive(evidence.OutOfMemory, n.Name) || slices.ContainsFunc(controlPlaneComponents, isVictim) {
		s.Impair(diagnosis.Memory, n.Name)
	}
}
