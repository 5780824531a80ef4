package stall

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestTimeoutExpiresOnTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		ctx, cancel := WithTimeout(t.Context(), 2500*time.Millisecond)
		defer cancel()
		child, cancelChild := context.WithCancel(ctx)
		defer cancelChild()
		<-child.Done()
		if cause := context.Cause(child); time.Since(start) != 2500*time.Millisecond || !errors.Is(cause, context.DeadlineExceeded) {
			t.Errorf("the context ended after %s with %v; want an exceeded deadline after 2.5s", time.Since(start), cause)
		}
	})
}

func TestWithTimeoutEndsWithItsParent(t *testing.T) {
	reason := errors.New("no longer needed")
	parent, cancelParent := context.WithCancelCause(t.Context())
	ctx, cancel := WithTimeout(parent, time.Hour)
	defer cancel()
	cancelParent(reason)
	<-ctx.Done()
	if !errors.Is(ctx.Err(), context.Canceled) || !errors.Is(context.Cause(ctx), reason) {
		t.Errorf("Err() = %v, cause %v; want those of the parent", ctx.Err(), context.Cause(ctx))
	}
}

func TestPauseDoesNotUseUpTheTimeout(t *testing.T) {
	const step = 20 * time.Millisecond
	if left := remaining(step, step, time.Second); left <= 0 || left >= step {
		t.Errorf("after a pause in the last step, %s is left; want a part of the step", left)
	}
}

func TestStopwatchExcludesAStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := NewStopwatch()
		defer w.Stop()
		time.Sleep(time.Second)
		synctest.Wait()            // a tick that is due now would restart the timer
		w.timer.Reset(time.Minute) // the next tick is late
		time.Sleep(time.Minute + time.Second)
		if got := w.Elapsed(); (got - 2*time.Second).Abs() > 2*resolution {
			t.Errorf("Elapsed() = %s; want about 2s", got)
		}
	})
}
