//go:build linux && (integration || slow)

package machined

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/labtest"
)

// A node cannot boot with an empty record.
func TestBootRecordSurvivesPowerCut(t *testing.T) {
	disk := t.TempDir()
	labtest.CheckAtomicUpdate(t, filepath.Join(disk, "boots"), func() error {
		_, err := recordBoot(disk, "eth0", time.Now())
		return err
	})
}
