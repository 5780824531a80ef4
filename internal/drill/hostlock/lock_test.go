//go:build integration || slow || race

package hostlock

import (
	"context"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"testing"
)

// Release deletes the lock file and the next Acquire creates a new one. The lock must stay exclusive throughout.
func TestLockIsExclusive(t *testing.T) {
	name := fmt.Sprint(t.Name(), os.Getpid())
	var (
		holders atomic.Int32
		all     sync.WaitGroup
	)
	for range 32 {
		all.Go(func() {
			for range 2000 {
				lock, err := Acquire("", name)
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

// A dry run or a waiting drill checks the lock. That check must not cause another process to be refused.
func TestIsLockedDoesNotMakeAcquireFail(t *testing.T) {
	name := fmt.Sprint(t.Name(), os.Getpid())
	path := lockPath(name)
	defer func() { _ = os.Remove(path) }()
	ctx, stop := context.WithCancel(t.Context())
	var checker sync.WaitGroup
	defer checker.Wait()
	defer stop()
	checker.Go(func() {
		for ctx.Err() == nil {
			IsLocked(path)
		}
	})
	for range 2000 {
		if err := os.WriteFile(path, nil, 0o600); err != nil { // IsLocked does not create the file
			t.Fatal(err)
		}
		lock, err := Acquire("holder", name)
		if err != nil {
			t.Fatalf("Acquire = %v; want the lock, which has no holder", err)
		}
		lock.Release()
	}
}
