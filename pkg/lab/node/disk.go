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

// MarkerFileExists reports whether a marker file exists. See SetMarkerFile.
func MarkerFileExists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// SetMarkerFile creates an empty marker file if exists is true, and removes the file otherwise.
func SetMarkerFile(path string, exists bool) error {
	if exists {
		return os.WriteFile(path, nil, 0o600)
	}
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
