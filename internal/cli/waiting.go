package cli

import (
	"fmt"
	"sync"
	"time"
)

// Waiting shows on a terminal what a command is waiting for, and for how long. The line appears after a second, and what is
// written to Err goes above it. Call stop before writing to Out or asking a person.
func (s *Streams) Waiting(what string) (stop func()) { return s.Clock(time.Now(), what+" ", "") }

// Clock shows on a terminal how long ago something happened, between two texts, until stop is called.
func (s *Streams) Clock(since time.Time, before, after string) (stop func()) {
	if width(s.Err) == 0 {
		return func() {}
	}
	done := make(chan struct{})
	var shown sync.WaitGroup
	shown.Go(func() {
		second := time.NewTicker(time.Second)
		defer second.Stop()
		for {
			select {
			case <-done:
				return
			case <-second.C:
				s.Status(fmt.Sprintf("%s... %.0fs%s", before, time.Since(since).Seconds(), after))
			}
		}
	})
	return sync.OnceFunc(func() {
		close(done)
		shown.Wait()
		s.Clear()
	})
}
