package stall

import (
	"sync"
	"time"
)

// resolution is how often a Stopwatch checks that this process is running.
const resolution = 20 * time.Millisecond

// Stopwatch measures the response time of a server, without the time in which this process was stalled. It is safe for
// concurrent use.
type Stopwatch struct {
	mu      sync.Mutex // guards the fields below
	last    time.Time  // when the process was last seen running
	running time.Duration
	timer   *time.Timer // nil after Stop
}

// NewStopwatch returns a running stopwatch. The caller must call Stop.
func NewStopwatch() *Stopwatch {
	w := &Stopwatch{last: time.Now()}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer = time.AfterFunc(resolution, w.tick)
	return w
}

// Elapsed returns for how long this process has run since the stopwatch was started.
func (w *Stopwatch) Elapsed() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	w.running += min(now.Sub(w.last), 2*resolution) // a longer time means that a tick was late
	w.last = now
	return w.running
}

func (w *Stopwatch) tick() {
	w.Elapsed()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer != nil {
		w.timer.Reset(resolution)
	}
}

// Stop releases the timer of the stopwatch.
func (w *Stopwatch) Stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer.Stop()
	w.timer = nil
}
