//go:build linux

package truth

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"
)

// lineLimit is PIPE_BUF (see pipe(7)). Writes up to this size are atomic, so lines from different processes
// are never interleaved.
const lineLimit = 4096

// Writer is a Recorder that writes each event as a line of JSON. It never blocks, and drops events if the
// pipe is full. When the pipe has room again, an EventsDropped event reports the number of dropped events.
type Writer struct {
	node string

	mu      sync.Mutex // guards the following fields and keeps this process's lines in order
	fd      int
	dropped int
}

// NewWriter returns a Writer for a pipe. node is the default for Event.Node. The pipe is reopened because
// O_NONBLOCK applies to the open file description, which all lab processes share.
func NewWriter(node string, pipe *os.File) *Writer {
	fd, err := unix.Open(fmt.Sprintf("/proc/self/fd/%d", pipe.Fd()), unix.O_WRONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		fd = int(pipe.Fd())
	}
	return &Writer{node: node, fd: fd}
}

// Record writes the event. If At is zero, it is set to Now. Write errors are not reported.
func (l *Writer) Record(e Event) {
	if e.At == 0 {
		e.At = Now()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.dropped > 0 {
		missed := Event{At: e.At, Kind: EventsDropped, Detail: strconv.Itoa(l.dropped)}
		if !l.write(missed) {
			l.dropped++
			return
		}
		l.dropped = 0
	}
	if !l.write(e) {
		l.dropped++
	}
}

// write writes the event and reports whether it succeeded. The caller must hold mu.
func (l *Writer) write(e Event) bool {
	if e.Node == "" {
		e.Node = l.node
	}
	line, err := json.Marshal(e)
	if err == nil && len(line) >= lineLimit {
		e.Detail = "too long"
		line, err = json.Marshal(e)
	}
	if err != nil {
		return false // unreachable, because an Event can always be marshaled
	}
	for line = append(line, '\n'); ; {
		if _, err := unix.Write(l.fd, line); !errors.Is(err, unix.EINTR) {
			return err == nil
		}
	}
}

// Close closes the pipe. Later events are discarded.
func (l *Writer) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	fd := l.fd
	l.fd = -1
	return unix.Close(fd)
}
