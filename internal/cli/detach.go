package cli

import (
	"fmt"
	"os/signal"
	"sync"
	"syscall"
)

// Detach prevents a slow or closed reader from stopping the process. It buffers writes to Err in memory and
// ignores SIGPIPE. The returned function waits until the buffer has been written, and must be called only once.
//
// Writes to Out can still block.
func (s *Streams) Detach() (flush func()) {
	signal.Ignore(syscall.SIGPIPE) // by default, a write to a closed stdout or stderr terminates a Go program
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastWrite = &sync.WaitGroup{}
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.lastWrite.Wait()
		s.lastWrite = nil
	}
}

// print writes text to Err. After Detach, each write waits in the background for the previous write, which preserves the
// order. The caller must hold mu.
func (s *Streams) print(text string) {
	previous := s.lastWrite
	if previous == nil {
		fmt.Fprint(s.Err, text)
		return
	}
	s.lastWrite = &sync.WaitGroup{}
	s.lastWrite.Go(func() {
		previous.Wait()
		fmt.Fprint(s.Err, text)
	})
}
