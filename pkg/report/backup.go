package report

import (
	"fmt"
)

// EtcdBackup lists the copies of etcd's data that a backup has saved or tried to save.
type EtcdBackup struct {
	Look
	Copies []EtcdCopy `json:"copies"`
	// Warning is the reason why the copies may not have the cluster's latest data. It is omitted after a routine backup.
	Warning string `json:"warning,omitempty"`
	// Steps lists the next steps, as commands and sentences. It is empty if one snapshot is a complete backup.
	Steps []string `json:"steps"`
	// Commands are the entries of Steps that are commands. They are safe only under the conditions that Steps states.
	Commands []string `json:"commands"`
}

// EtcdCopy is the copy of one node's etcd data.
type EtcdCopy struct {
	Node  string `json:"node"`
	State string `json:"state" jsonschema:"enum=valid,enum=corrupt,enum=absent,enum=failed,enum=denied,enum=unreachable"`
	// Error is the reason why the copy is not valid.
	Error string `json:"error,omitempty"`
	// File is the absolute path of a valid or corrupt copy.
	File      string `json:"file,omitempty"`
	SizeBytes int64  `json:"sizeBytes,omitempty"`
	// Revision and RaftIndex can be compared only between copies of the same cluster.
	Revision  int64  `json:"revision,omitempty"`
	RaftIndex uint64 `json:"raftIndex,omitempty"`
}

// Names returns the paths of the valid copies for -o name.
func (b *EtcdBackup) Names() (paths []string) {
	for _, c := range b.Copies {
		if c.Error == "" {
			paths = append(paths, c.File)
		}
	}
	return paths
}

// Grids renders the copies, their files and the next steps.
func (b *EtcdBackup) Grids(wide bool) []Grid {
	copies := newGrid("NODE", "REVISION", "RAFT INDEX", "SIZE", "STATE")
	var files Grid
	for _, c := range b.Copies {
		var revision, index, size string
		state := upperFirst(c.State)
		if c.Error == "" {
			revision, index = fmt.Sprint(c.Revision), fmt.Sprint(c.RaftIndex)
		} else {
			state += ": " + c.Error
		}
		if c.File != "" {
			size = formatCopySize(c.SizeBytes)
			files.Title = "Saved, including the cluster's Secrets:"
			files.Drawing = append(files.Drawing, []stroke{{Text: "  " + c.File}})
		}
		copies.addRow(c.Node, revision, index, size, state)
	}
	if !wide {
		copies = copies.withoutColumns("RAFT INDEX")
	}
	return []Grid{copies, files, {Footer: markCommands(b.Steps, b.Commands, "  "+prompt)}}
}

func formatCopySize(bytes int64) string {
	if bytes < 100<<10 {
		return fmt.Sprintf("%.1f KiB", float64(bytes)/(1<<10))
	}
	return fmt.Sprintf("%.1f MiB", float64(bytes)/(1<<20))
}
