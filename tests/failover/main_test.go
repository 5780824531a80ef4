//go:build linux && (integration || slow)

// Package failover tests the failover command, and fast failover by monitors and agents.
package failover

import (
	"os"
	"testing"

	"github.com/vipctl/vipctl/tests/e2etest"
)

func TestMain(m *testing.M) {
	e2etest.Programs["hold-connections"] = holdConnections
	os.Exit(e2etest.Main(m))
}
