//go:build linux && timing

package drill

import "testing"

func TestTiming(t *testing.T) {
	t.Run("rounds", TestDrillsInRounds)
	t.Run("soft and forced", TestSoftAndForcedDrills)
	t.Run("other modes", TestEveryMode)
	t.Run("manual", TestManualHardDrill)
	t.Run("prediction of owner", TestDowntimeMatchesPrediction)
}
