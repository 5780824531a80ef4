package journal

import (
	"os"
	"path/filepath"
	"strings"
)

// ListArchives returns the subdirectories to which older releases moved a large journal. Read can read each of them.
func ListArchives(dir string) (archives []string) {
	entries, _ := os.ReadDir(dir) // Read reports an unreadable directory
	for _, e := range entries {
		if e.IsDir() && strings.HasPrefix(e.Name(), "archive-") {
			archives = append(archives, filepath.Join(dir, e.Name()))
		}
	}
	return archives
}
