//go:build linux && (integration || slow)

// Package doctor tests the diagnoses and fixes of doctor, and the decisions of can-i.
package doctor

import (
	"os"
	"testing"

	"github.com/vipctl/vipctl/tests/e2etest"
)

func TestMain(m *testing.M) {
	os.Exit(e2etest.Main(m))
}
