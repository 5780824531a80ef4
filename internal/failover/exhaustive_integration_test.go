//go:build integration || slow

package failover

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// Within 10 minutes, the VIP leaves a running node at most three times, and more than once only if kube-apiserver has stopped.
func TestMovesAreBounded(t *testing.T) {
	for seed := range uint64(60) {
		random := rand.New(rand.NewPCG(seed, 0))
		size := 3 + 2*random.IntN(2)
		// Clients overload each owner after a while. Servers also fail at random, for one period at a time.
		overloadAfter, overloaded := time.Duration(1+random.IntN(60))*time.Second, serverState(1+random.IntN(2))
		period, odds := time.Duration(1+random.IntN(40))*time.Second, 3+random.IntN(100)
		moves := simulateMoves(size, func(node int, elapsed, ownedFor time.Duration) serverState {
			if ownedFor > overloadAfter {
				return overloaded
			}
			if state := serverState(rand.New(rand.NewPCG(seed<<8+uint64(node), uint64(elapsed/period))).IntN(odds)); state <= serverStopped {
				return state
			}
			return serverReady
		})
		if len(moves) < size {
			t.Errorf("seed %d: %d moves; want at least one for each node", seed, len(moves))
		}
		for i, move := range moves {
			recent := slices.DeleteFunc(slices.Clone(moves[:i]), func(earlier simulatedMove) bool {
				return earlier.from != move.from || move.at-earlier.at >= 10*time.Minute
			})
			if len(recent) >= 3 || (len(recent) > 0 && move.state != serverStopped) {
				t.Fatalf("seed %d: %+v follows %+v", seed, move, recent)
			}
		}
	}
}
