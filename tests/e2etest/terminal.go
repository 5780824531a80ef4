//go:build linux

package e2etest

import (
	"os"
	"strings"
	"sync"
	"time"

	"github.com/creack/pty"
)

// Terminal is a pseudoterminal that records its output.
type Terminal struct {
	User, ProgramPath *os.File
	drained           chan struct{}

	mu     sync.Mutex // guards output
	output strings.Builder
}

// OpenTerminal opens a pseudoterminal, which the caller must close.
func OpenTerminal() (*Terminal, error) {
	user, program, err := pty.Open()
	if err != nil {
		return nil, err
	}
	terminal := &Terminal{User: user, ProgramPath: program, drained: make(chan struct{})}
	go func() {
		defer close(terminal.drained)
		for buffer := make([]byte, 4096); ; {
			n, err := user.Read(buffer)
			if err != nil {
				return
			}
			terminal.mu.Lock()
			terminal.output.Write(buffer[:n])
			terminal.mu.Unlock()
		}
	}()
	return terminal, nil
}

// Text returns the output so far, without carriage returns.
func (u *Terminal) Text() string {
	u.mu.Lock()
	defer u.mu.Unlock()
	return strings.ReplaceAll(u.output.String(), "\r", "")
}

// Close closes the terminal after its output has been read.
func (u *Terminal) Close() {
	_ = u.ProgramPath.Close()
	select {
	case <-u.drained:
	case <-time.After(time.Second): // a background process of vipctl still has the terminal open
	}
	_ = u.User.Close()
}
