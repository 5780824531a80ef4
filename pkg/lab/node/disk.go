package node

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// Path returns a path on the node's disk.
func (c Config) Path(elem ...string) string {
	return filepath.Join(append([]string{c.Dir}, elem...)...)
}

// WriteFile replaces a file on a node's disk atomically, so that a power cut leaves either the old or the new content.
// Writes to the same path must not run concurrently. The disk is in memory and needs no sync.
func WriteFile(path string, data []byte) error {
	temporary := path + ".new"
	if err := os.WriteFile(temporary, data, 0o600); err != nil { //nolint:forbidigo // nothing reads the temporary file
		return err
	}
	return os.Rename(temporary, path)
}

// MarkerFileExists reports whether a marker file exists. See SetMarkerFile.
func MarkerFileExists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// SetMarkerFile creates an empty marker file if exists is true, and removes the file otherwise.
func SetMarkerFile(path string, exists bool) error {
	if exists {
		return os.WriteFile(path, nil, 0o600) //nolint:forbidigo // an empty file cannot be partial
	}
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
