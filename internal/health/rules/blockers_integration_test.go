//go:build integration || slow

package rules_test

import (
	"fmt"
	"testing"
)

// TestOverridesOnPairsOfFaults injects each pair of faults on two different nodes. Accepting the blockers of one fault
// must not allow a reboot that the other fault blocks for a different reason.
func TestOverridesOnPairsOfFaults(t *testing.T) {
	for i := range 3 {
		j := (i + 1) % 3
		first, second := outcomesOfSingleFaults(t, i), outcomesOfSingleFaults(t, j)
		for _, one := range injectedFaults {
			for _, other := range injectedFaults {
				name := fmt.Sprintf("%s on node %d and %s on node %d", one.name, i+1, other.name, j+1)
				both := checkOverrides(t, name, withFaults(t, placedFault{one, i}, placedFault{other, j}))
				checkStillBlocked(t, name, both, first[one.name], second[other.name])
				checkStillBlocked(t, name, both, second[other.name], first[one.name])
			}
		}
	}
}
