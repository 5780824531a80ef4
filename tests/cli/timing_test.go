//go:build linux && timing

package cli

import "testing"

func TestTiming(t *testing.T) {
	t.Run("hard drill", TestLab)
	t.Run("short demo", TestDemoComparesThreeFailovers)
	t.Run("documented demo", TestDemoAsDocumented)
}
