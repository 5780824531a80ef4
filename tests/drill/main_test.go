//go:build linux && (integration || slow)

// Package drill tests failover-test: its modes, its refusals, and recovery after an interruption.
package drill

import (
	"os"
	"testing"

	"github.com/vipctl/vipctl/tests/e2etest"
)

func TestMain(m *testing.M) {
	os.Exit(e2etest.Main(m))
}
