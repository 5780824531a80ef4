//go:build linux && slow

// Package deploy tests the Helm chart, and vipctl in a pod or behind an Omni proxy.
package deploy

import (
	"os"
	"testing"

	"github.com/vipctl/vipctl/tests/e2etest"
)

func TestMain(m *testing.M) {
	os.Exit(e2etest.Main(m))
}
