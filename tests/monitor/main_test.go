//go:build linux && (integration || slow)

// Package monitor tests the monitor, its alerts, and the ownership history.
package monitor

import (
	"os"
	"testing"

	"github.com/vipctl/vipctl/tests/e2etest"
)

func TestMain(m *testing.M) {
	os.Exit(e2etest.Main(m))
}
