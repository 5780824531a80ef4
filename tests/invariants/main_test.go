//go:build linux && integration

// Package invariants tests the safety invariants under random faults.
package invariants

import (
	"os"
	"testing"

	"github.com/vipctl/vipctl/tests/e2etest"
)

func TestMain(m *testing.M) {
	os.Exit(e2etest.Main(m))
}
