//go:build linux && timing

package lab

import "testing"

func TestTiming(t *testing.T) {
	t.Run("power", TestPower)
	t.Run("node faults", TestNodeFaults)
}
