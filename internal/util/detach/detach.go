// Package detach lets work that must not be left halfway continue after the user's first interrupt.
package detach

import "context"

// Until returns a context that outlives ctx, and is canceled when abandon is closed or cancel is called.
func Until(ctx context.Context, abandon <-chan struct{}) (detached context.Context, cancel context.CancelFunc) {
	detached, cancel = context.WithCancel(context.WithoutCancel(ctx))
	go func() {
		select {
		case <-abandon:
			cancel()
		case <-detached.Done():
		}
	}()
	return detached, cancel
}
