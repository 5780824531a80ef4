package hostlock

import (
	"sync"
	"sync/atomic"
	"testing"
)

// Whoever unlocks takes the file away, and the next makes another.
func TestLockIsExclusive(t *testing.T) {
	var (
		holders atomic.Int32
		all     sync.WaitGroup
	)
	for range 32 {
		all.Go(func() {
			for range 2000 {
				lock, err := Acquire("", "test-of-many")
				if err != nil {
					continue
				}
				if n := holders.Add(1); n > 1 {
					t.Errorf("%d have the lock", n)
				}
				holders.Add(-1)
				lock.Release()
			}
		})
	}
	all.Wait()
}
