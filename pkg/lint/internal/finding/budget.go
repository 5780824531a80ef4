package finding

import (
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// These limits keep a run within 1 GB of memory. Small files can describe large configurations, because one patch
// applies to many machines, so the limits apply to the expanded input.
const (
	// maxTotalSize limits the estimated memory for all files, machines and findings.
	maxTotalSize = 512 << 20
	// MaxMachineSize limits one configuration with its patches, which the Talos loader copies several times.
	MaxMachineSize = 32 << 20
	// ValueSize is the approximate memory for one YAML value or one finding, without its text.
	ValueSize = 200
	// PointerSize is the memory for one reference to a machine or a link.
	PointerSize = 8
)

// LimitExceeded is the panic value that aborts a run. The caller of the run recovers it and returns only its finding.
type LimitExceeded Finding

func abortRun(at *tree.Node, fix, message string, values ...any) {
	panic(LimitExceeded(New(Syntax, at, Error, fix, message, values)))
}

// ReserveMemory adds size bytes to the memory estimate of the run, and aborts the run above maxTotalSize.
func (log *Log) ReserveMemory(at *tree.Node, size int) {
	log.Reserved += size
	if log.Reserved > maxTotalSize {
		abortRun(at, "Check fewer clusters at a time, or leave out large patches.",
			"nothing was checked, because the files and their patched configurations exceed the total limit of %d MiB", maxTotalSize>>20)
	}
}

// ReserveFindingMemory reserves the memory for a finding, which is copied for sorting and for output, and returns the finding.
func (log *Log) ReserveFindingMemory(at *tree.Node, f Finding) Finding {
	const copies = 8
	log.ReserveMemory(at, copies*(ValueSize+len(f.What)+len(f.Instead)))
	return f
}

// EnforceMachineSizeLimit aborts the run if the estimated size of one configuration exceeds MaxMachineSize.
func EnforceMachineSizeLimit(at *tree.Node, size int) {
	if size > MaxMachineSize {
		abortRun(at, "Leave out large patches.",
			"nothing was checked, because this configuration and its patches exceed the limit of %d MiB", MaxMachineSize>>20)
	}
}

// EstimateSize returns the memory for the nodes with all aliases expanded. It stops counting above MaxMachineSize,
// because shared nodes can make the expanded size exponential.
func EstimateSize(nodes ...*tree.Node) int { return addSizes(0, nodes) }

func addSizes(size int, nodes []*tree.Node) int {
	for _, n := range nodes {
		if size > MaxMachineSize {
			break
		}
		if n != nil {
			size = addSizes(addSizes(size+ValueSize+len(n.Value), n.Keys), n.Children)
		}
	}
	return size
}

// StartOfFile returns a node at the first position of a file.
func StartOfFile(name string) *tree.Node {
	return &tree.Node{File: name, Line: 1, Column: 1}
}
