//go:build integration || slow

package restore_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

func TestObedientOperatorLosesNoData(t *testing.T) {
	for seed := range *seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(uint64(seed), 0))
			followAdvice(t, randomWorld(random), random)
		})
	}
}
