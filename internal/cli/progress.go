package cli

import (
	"fmt"
	"sync"
	"time"
)

// Waiting shows message and the elapsed time in the status line, starting after one second. Other output
// to Err appears above the status line. Call stop before writing to Out or prompting the user.
func (s *Streams) Waiting(message string) (stop func()) { return s.Clock(time.Now(), message+" ", "") }

// Clock shows the time elapsed from since in the status line, between the texts before and after. The
// line is updated every second until stop is called.
func (s *Streams) Clock(since time.Time, before, after string) (stop func()) {
	if terminalWidth(s.Err) == 0 {
		return func() {}
	}
	done := make(chan struct{})
	var shown sync.WaitGroup
	shown.Go(func() {
		second := time.Tick(time.Second)
		for {
			select {
			case <-done:
				return
			case <-second:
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
