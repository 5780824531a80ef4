//go:build linux && timing

package operator_test

import "testing"

func TestTiming(t *testing.T) {
	t.Run("killed owner", TestTakeoverAfterOwnerIsKilled)
	t.Run("disconnected owner", TestOwnerWithoutLeaseRemovesAddressFirst)
}
