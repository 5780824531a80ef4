//go:build integration || slow

package labtest_test

import (
	"testing"

	"github.com/vipctl/vipctl/pkg/lab/labtest"
)

func TestFreePortsAreDistinctAndNotEphemeral(t *testing.T) {
	const firstEphemeralPort = 32768
	seen := map[uint16]bool{}
	for range 20 {
		port := labtest.FreePort(t)
		if seen[port] || port >= firstEphemeralPort {
			t.Fatalf("FreePort() = %d after %v; want a new port below %d", port, seen, firstEphemeralPort)
		}
		seen[port] = true
	}
}
