//go:build linux && timing

package failover

import "testing"

func TestTiming(t *testing.T) {
	t.Run("live owner", TestFastFailoverOfALiveOwner)
}
