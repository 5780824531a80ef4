//go:build linux && (integration || slow)

// Package roll tests rolling reboots, upgrades and configuration changes.
package roll

import (
	"os"
	"testing"

	"github.com/vipctl/vipctl/tests/e2etest"
)

func TestMain(m *testing.M) {
	os.Exit(e2etest.Main(m))
}
