package cli

import (
	"io"
	"os"
	"os/signal"
	"sync"
	"syscall"
)

// Detach prevents a slow or closed reader from stopping the process. It buffers writes to Err in memory and
// ignores SIGPIPE. The returned function waits until the buffer has been written.
//
// Writes to Out can still block.
func (s *Streams) Detach() (flush func()) {
	// By default, a write to a closed stdout or stderr terminates a Go program. Child processes would inherit signal.Ignore.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	q := &asyncWriter{to: s.Err, more: make(chan struct{}, 1), empty: make(chan struct{})}
	go q.run()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.write = q.write
	return sync.OnceFunc(func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		close(q.more)
		<-q.empty
		s.write = nil
	})
}

// asyncWriter buffers text and writes it in order from a separate goroutine.
type asyncWriter struct {
	to    io.Writer
	more  chan struct{} // signals new text; closed when no more text will follow
	empty chan struct{} // closed after the last write

	mu   sync.Mutex // guards text
	text []byte
}

func (q *asyncWriter) write(text string) {
	q.mu.Lock()
	q.text = append(q.text, text...)
	q.mu.Unlock()
	select {
	case q.more <- struct{}{}:
	default: // a signal is already pending
	}
}

func (q *asyncWriter) run() {
	defer close(q.empty)
	for range q.more {
		q.mu.Lock()
		text := q.text
		q.text = nil
		q.mu.Unlock()
		_, _ = q.to.Write(text) // the reader may have exited
	}
}
