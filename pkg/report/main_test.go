package report

import (
	"os"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
)

// TestMain sets the time zone before any goroutine can read it.
// The zone differs from UTC, so that the golden files show where local time is used.
func TestMain(m *testing.M) {
	os.Exit(testenv.Run(func() int {
		time.Local = time.FixedZone("", 3600)
		return m.Run()
	}))
}
