package backup

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/vipctl/vipctl/internal/health/restore"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// corruptExtension marks a copy that must not be restored.
const corruptExtension = ".corrupt"

var (
	unsafeInFileName = text.LazyRegexp(`[^\w.-]+`)
	snapshotName     = text.LazyRegexp(`^etcd-(.*)-\d{8}T\d{6}Z-.*-rev(\d+)[.\d]*\.snapshot$`)
)

// fileName returns a name that sorts the copies of a cluster by time.
func fileName(s *cluster.Snapshot, n *cluster.Node) string {
	return fmt.Sprintf("etcd-%s-%s-%s", sanitize(s.Context), s.TakenAt.UTC().Format("20060102T150405Z"), sanitize(n.Name))
}

func sanitize(name string) string {
	const maxLength = 64 // in bytes
	return unsafeInFileName().ReplaceAllString(text.Truncate(name, maxLength), "_")
}

// findEarlierCopy returns the copy of this context that has the highest revision, according to the file names.
func findEarlierCopy(directory string, s *cluster.Snapshot) (best restore.Copy) {
	entries, _ := os.ReadDir(directory) // a backup needs no permission to list the directory
	for _, entry := range entries {
		match := snapshotName().FindStringSubmatch(entry.Name())
		if match == nil || match[1] != sanitize(s.Context) {
			continue
		}
		if revision, _ := strconv.ParseInt(match[2], 10, 64); revision > best.Revision {
			best.File, best.Revision = filepath.Join(directory, entry.Name()), revision
		}
	}
	return best
}
