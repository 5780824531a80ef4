package report

import (
	"runtime/debug"
	"testing"
	"time"
)

// TestMain sets the time zone before any goroutine can read it.
// The zone differs from UTC, so that the golden files show where local time is used.
func TestMain(m *testing.M) {
	time.Local = time.FixedZone("", 3600)
	debug.SetGCPercent(800) // the tests create many short-lived snapshots
	m.Run()
}
