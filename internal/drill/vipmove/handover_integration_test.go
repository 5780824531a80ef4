//go:build linux && (integration || slow || race)

package vipmove

import (
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/netnstest"
)

func TestHandOver(t *testing.T) {
	netnstest.Run(t, testHandOver)
}
