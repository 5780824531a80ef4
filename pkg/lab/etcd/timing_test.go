//go:build linux && timing

package etcd_test

import "testing"

func TestTiming(t *testing.T) {
	t.Run("lease expiry", TestExpiryAndResignationDiffer)
}
