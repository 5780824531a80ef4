package report

import "fmt"

// EtcdVerification reports whether existing etcd snapshots and database files can be restored.
type EtcdVerification struct {
	Meta
	// Files has one entry for each argument, in the same order.
	Files []EtcdFile `json:"files"`
}

// EtcdFile is the result for one file.
type EtcdFile struct {
	File  string `json:"file"`
	State string `json:"state" jsonschema:"enum=valid,enum=corrupt,enum=empty,enum=unsupported,enum=unreadable"`
	// Error is the reason why the file is not valid.
	Error     string `json:"error,omitempty"`
	SizeBytes int64  `json:"sizeBytes,omitempty"`
	// Revision and RaftIndex can be compared only between copies of the same cluster.
	Revision  int64  `json:"revision,omitempty"`
	RaftIndex uint64 `json:"raftIndex,omitempty"`
	// HasChecksum reports whether the file ends with a matching checksum. A database file has none.
	HasChecksum bool `json:"hasChecksum"`
}

// Names returns the paths of the valid files for -o name.
func (v *EtcdVerification) Names() (paths []string) {
	for _, f := range v.Files {
		if f.Error == "" {
			paths = append(paths, f.File)
		}
	}
	return paths
}

// Grids renders one row for each file. The path comes last, because it can be longer than a line.
func (v *EtcdVerification) Grids(wide bool) []Grid {
	files := newGrid("STATE", "REVISION", "RAFT INDEX", "SIZE", "FILE")
	for _, f := range v.Files {
		var revision, index, size string
		if f.Error == "" {
			revision, index = fmt.Sprint(f.Revision), fmt.Sprint(f.RaftIndex)
		}
		if f.SizeBytes > 0 {
			size = formatCopySize(f.SizeBytes)
		}
		files.addRow(upperFirst(f.State), revision, index, size, f.File)
	}
	if !wide {
		files = files.withoutColumns("RAFT INDEX")
	}
	return []Grid{files}
}
