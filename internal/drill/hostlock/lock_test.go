package hostlock

import (
	"sync"
	"sync/atomic"
	"testing"
)

// Release deletes the lock file and the next Acquire creates a new one. The lock must stay exclusive throughout.
func TestLockIsExclusive(t *testing.T) {
	if testing.Short() {
		t.Skip("makes 64,000 attempts to acquire the lock")
	}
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
					t.Errorf("the lock has %d holders; want 1", n)
				}
				holders.Add(-1)
				lock.Release()
			}
		})
	}
	all.Wait()
}
