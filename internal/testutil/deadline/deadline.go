// Package deadline provides contexts that time out at an event instead of at a time. A test can then place a timeout
// after a given step, however slow the machine is. testing/synctest cannot do that for real sockets and processes,
// because its clock stops while they block.
package deadline

import (
	"context"
	"os"
	"testing"
	"time"
)

// Manual returns a context that times out when expire is called, or when the test ends.
func Manual(t testing.TB) (ctx context.Context, expire func()) {
	ctx, expire = context.WithCancel(t.Context())
	return expiring{ctx}, expire
}

// WhenFileExists returns a context that times out when a file appears.
func WhenFileExists(t testing.TB, path string) context.Context {
	ctx, expire := Manual(t)
	go func() {
		defer expire()
		for ctx.Err() == nil {
			if _, err := os.Stat(path); err == nil {
				return
			}
			time.Sleep(5 * time.Millisecond)
		}
	}()
	return ctx
}

// expiring reports the cancellation of a context as a timeout.
type expiring struct{ context.Context }

func (e expiring) Err() error {
	if e.Context.Err() == nil {
		return nil
	}
	return context.DeadlineExceeded
}

// Value hides the wrapped context, whose own error a derived context would otherwise inherit.
func (expiring) Value(any) any { return nil }
