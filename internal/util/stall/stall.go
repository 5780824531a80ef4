// Package stall has timeouts and a stopwatch that exclude the time in which this process was paused or starved of CPU.
package stall

import (
	"context"
	"sync"
	"time"
)

// WithTimeout is like context.WithTimeout, but counts only the time in which this process was running. A request that
// times out has therefore had its full time, and its failure is evidence about the server.
func WithTimeout(parent context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	c := &runningContext{Context: parent, done: make(chan struct{})}
	if err := parent.Err(); err != nil {
		c.end(err)
	}
	stopTimer := AfterFunc(limit, func() { c.end(context.DeadlineExceeded) })
	stopParent := context.AfterFunc(parent, func() { c.end(parent.Err()) })
	return c, func() {
		stopTimer()
		stopParent()
		c.end(context.Canceled)
	}
}

// runningContext has its own Done channel, so that its children inherit context.DeadlineExceeded.
type runningContext struct {
	context.Context
	done chan struct{}
	once sync.Once
	err  error // set before done is closed
}

func (c *runningContext) end(err error) {
	c.once.Do(func() {
		c.err = err
		close(c.done)
	})
}

func (c *runningContext) Done() <-chan struct{} { return c.done }

func (c *runningContext) Err() error {
	select {
	case <-c.done:
		return c.err
	default:
		return nil
	}
}

// steps is the number of timers into which AfterFunc divides a delay.
const steps = 10

// AfterFunc is like time.AfterFunc, but counts only the time in which this process was running.
func AfterFunc(delay time.Duration, f func()) (stop func()) {
	c := &countdown{left: delay, step: max(delay/steps, time.Millisecond), f: f}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.schedule()
	return c.stop
}

// countdown detects a pause of the process by a timer that fires late.
type countdown struct {
	step time.Duration
	f    func()

	mu        sync.Mutex // guards the fields below
	left      time.Duration
	since     time.Time // when timer was started
	timer     *time.Timer
	isStopped bool
}

// schedule starts the timer for the next step. The caller holds mu.
func (c *countdown) schedule() {
	c.since, c.timer = time.Now(), time.AfterFunc(min(c.step, c.left), c.tick)
}

func (c *countdown) tick() {
	c.mu.Lock()
	c.left = remaining(c.left, c.step, time.Since(c.since))
	isDue := c.left <= 0 && !c.isStopped
	if !isDue && !c.isStopped {
		c.schedule()
	}
	c.mu.Unlock()
	if isDue {
		c.f()
	}
}

// remaining returns the time that is left after a timer has fired. If the timer was late, the process ran for an unknown
// part of the step. A fraction still counts, so that the countdown also ends on a host that is always overloaded.
func remaining(left, step, elapsed time.Duration) time.Duration {
	if wasPaused := elapsed > min(step, left)+step/2; wasPaused {
		return left - step/4
	}
	return left - elapsed
}

func (c *countdown) stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isStopped = true
	c.timer.Stop()
}
