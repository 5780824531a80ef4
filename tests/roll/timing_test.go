//go:build linux && timing

package roll

import "testing"

func TestTiming(t *testing.T) {
	t.Run("handover", rollScenarios[0].test)
}
