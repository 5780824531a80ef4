package cli

import (
	"io"
	"sync"
	"testing"
)

// A stalled reader does not block the process, and later receives all output.
func TestDetachDoesNotBlockOnStalledReader(t *testing.T) {
	r, w := io.Pipe()
	s := &Streams{Err: w}
	flush := s.Detach()
	for range 1000 {
		s.Errorf("a line")
	}
	go func() {
		flush()
		_ = w.Close()
	}()
	if all, err := io.ReadAll(r); err != nil || len(all) != 1000*len("a line\n") {
		t.Errorf("%d bytes, %v; want a thousand lines", len(all), err)
	}
}

// A line that is written while flush waits is not lost.
func TestWriteDuringFlush(t *testing.T) {
	r, w := io.Pipe()
	s := &Streams{Err: w}
	flush := s.Detach()
	var writing sync.WaitGroup
	writing.Go(func() {
		for range 1000 {
			s.Errorf("a line")
		}
	})
	go func() {
		flush()
		writing.Wait()
		_ = w.Close()
	}()
	if all, err := io.ReadAll(r); err != nil || len(all) != 1000*len("a line\n") {
		t.Errorf("%d bytes, %v; want a thousand lines", len(all), err)
	}
}

func TestDetachWithClosedReader(t *testing.T) {
	r, w := io.Pipe()
	s := &Streams{Err: w}
	flush := s.Detach()
	_ = r.Close()
	s.Errorf("a line")
	flush()
}
