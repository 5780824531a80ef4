package l2

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

// Way is a traffic direction relative to a host.
type Way int

// Traffic directions.
const (
	In  Way = iota // toward the host
	Out            // from the host
)

// Impairment describes the delay and loss in one direction of a cable. The zero value is a perfect cable.
type Impairment struct {
	// Delay is added to every frame, plus a random delay of up to Jitter. Frames are never reordered, so a
	// delayed frame also delays the frames behind it.
	Delay, Jitter time.Duration
	// Loss is the fraction of frames to drop, from 0 to 1.
	Loss float64
	// Seed makes the sequence of losses and of jitter reproducible.
	Seed uint64
}

func (i Impairment) isZero() bool { return i.Delay <= 0 && i.Jitter <= 0 && i.Loss <= 0 }

// maxQueue limits the number of delayed frames per line. Additional frames are dropped.
const maxQueue = 10_000

// line is one direction of a cable.
type line struct {
	// impaired is true if the line may delay or drop frames. If it is false, frames are forwarded immediately
	// without taking the lock.
	impaired atomic.Bool

	mu         sync.Mutex // guards the following fields
	impairment Impairment
	rand       *rand.Rand
	queue      []delayedFrame // in delivery order
}

// delayedFrame is a frame that is queued for later delivery.
type delayedFrame struct {
	due     time.Time
	deliver func()
}

// frameAction specifies whether a frame is forwarded, delayed or dropped.
type frameAction int

const (
	actionForward frameAction = iota
	actionDelay
	actionDrop
)

func (l *line) setImpairment(i Impairment) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.impairment, l.rand = i, rand.New(rand.NewPCG(i.Seed, 0))
	l.impaired.Store(!i.isZero() || len(l.queue) > 0)
}

// decideFrameAction decides whether an arriving frame is forwarded, delayed or dropped. The caller must pass
// a delayed frame to enqueue.
func (l *line) decideFrameAction() (wait time.Duration, f frameAction) {
	if !l.impaired.Load() {
		return 0, actionForward
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	lost := l.impairment.Loss > 0 && l.rand.Float64() < l.impairment.Loss
	if lost || len(l.queue) >= maxQueue {
		return 0, actionDrop
	}
	wait = max(0, l.impairment.Delay)
	if l.impairment.Jitter > 0 {
		wait += time.Duration(l.rand.Int64N(int64(l.impairment.Jitter) + 1))
	}
	if wait == 0 && len(l.queue) == 0 {
		return 0, actionForward
	}
	return wait, actionDelay
}

// enqueue schedules a frame for delivery after wait, but not before the frames that are already queued.
func (l *line) enqueue(wait time.Duration, deliver func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	due := time.Now().Add(wait)
	if n := len(l.queue); n > 0 && due.Before(l.queue[n-1].due) {
		due = l.queue[n-1].due
	}
	l.queue = append(l.queue, delayedFrame{due, deliver})
	if len(l.queue) == 1 {
		go l.run()
	}
}

// run delivers the frames when they are due, until the queue is empty.
func (l *line) run() {
	for first := l.nextFrame(false); first != nil; first = l.nextFrame(true) {
		time.Sleep(time.Until(first.due))
		first.deliver()
	}
}

// nextFrame returns the first frame in the queue, or nil if there is none. If delivered is true, it first removes
// the frame that was delivered.
func (l *line) nextFrame(delivered bool) *delayedFrame {
	l.mu.Lock()
	defer l.mu.Unlock()
	if delivered {
		l.queue[0] = delayedFrame{} // lets the garbage collector free the frame
		l.queue = l.queue[1:]
	}
	if len(l.queue) == 0 {
		l.queue = nil
		l.impaired.Store(!l.impairment.isZero())
		return nil
	}
	return &l.queue[0]
}
