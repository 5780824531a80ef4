//go:build linux && integration && timing

package invariants

import (
	"fmt"
	"testing"
)

// TestTiming checks that a roll in a healthy cluster finishes within the shortest node timeout, and thus does not wait
// needlessly.
func TestTiming(t *testing.T) {
	for _, variant := range []string{rollReboot, rollUpgrade, rollPatch, rollAPIServerFlag} {
		t.Run(variant, func(t *testing.T) {
			h := history{command: commandRoll, variant: variant, targets: []role{roleLast}, leader: roleOwner, isTimed: true}
			runHistory(t, h, true, fmt.Sprintf("go test -tags integration,timing -count=1 -v ./tests/invariants -run '%s$'", t.Name()))
		})
	}
}
