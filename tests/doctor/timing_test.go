//go:build linux && timing

package doctor

import "testing"

func TestTiming(t *testing.T) {
	t.Run("new VIP", TestClientKeepsTheAPIWhileDoctorAddsAVIP)
}
