//go:build linux

// Package cli tests the main commands in one lab, the lab commands, and the commands in the documentation.
// It is the only package that starts a lab without a build tag.
package cli

import (
	"os"
	"testing"

	"github.com/vipctl/vipctl/tests/e2etest"
)

func TestMain(m *testing.M) {
	os.Exit(e2etest.Main(m))
}
