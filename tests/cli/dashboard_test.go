//go:build linux

package cli

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/creack/pty"
	"github.com/hinshun/vt10x"
	"golang.org/x/term"

	"github.com/vipctl/vipctl/pkg/talos/talostest"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// TestDashboardRestoresTheTerminal checks the terminal state after each way of exiting the dashboard.
func TestDashboardRestoresTheTerminal(t *testing.T) {
	t.Parallel()
	file := talostest.New(t).WriteTalosconfig(time.Hour, "127.0.0.1:1") // nothing listens on this port
	tests := []struct {
		name string
		end  func(*screen)
	}{
		{"q", func(s *screen) { s.press("q") }},
		{"Ctrl-C", func(s *screen) { s.press("\x03") }},
		{"renderer is killed", func(s *screen) { s.signal(s.rendererPID(), syscall.SIGKILL) }},
		{"renderer crashes", func(s *screen) { s.signal(s.rendererPID(), syscall.SIGQUIT) }}, // like a panic
		{"parent receives SIGTERM", func(s *screen) { s.signal(s.cmd.Process.Pid, syscall.SIGTERM) }},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			s := openScreen(t, 80, 24, e2etest.Command(t, "dashboard", "--talosconfig", file))
			s.waitFor("q quit")
			if s.Mode()&vt10x.ModeAltScreen == 0 || s.CursorVisible() {
				t.Error("want the alternate screen and a hidden cursor")
			}
			tt.end(s)
			s.assertRestored()
		})
	}
}

// screen is a terminal in which a program runs.
type screen struct {
	vt10x.Terminal
	t      *testing.T
	cmd    *exec.Cmd
	pty    *os.File
	before term.State
	closed chan struct{}
}

func openScreen(t *testing.T, columns, rows int, cmd *exec.Cmd) *screen {
	t.Helper()
	// The settings of the terminal are read before the program is started.
	ours, theirs, err := pty.Open()
	if err != nil {
		t.Fatal(err)
	}
	s := &screen{t: t, cmd: cmd, pty: ours, Terminal: vt10x.New(vt10x.WithSize(columns, rows), vt10x.WithWriter(ours)), closed: make(chan struct{})}
	s.before = s.settings()
	s.resize(columns, rows)
	cmd.Env = append(cmd.Env, "TERM=xterm-256color", "NO_COLOR=")
	cmd.Stdin, cmd.Stdout, cmd.Stderr = theirs, theirs, theirs
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		defer close(s.closed)
		buffer := make([]byte, 4096)
		for {
			n, err := ours.Read(buffer)
			if err != nil {
				return
			}
			_, _ = s.Write(buffer[:n])
		}
	}()
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Wait()
		_ = theirs.Close()
		<-s.closed
		_ = ours.Close()
	})
	return s
}

func (s *screen) settings() term.State {
	s.t.Helper()
	settings, err := term.GetState(int(s.pty.Fd()))
	if err != nil {
		s.t.Fatal(err)
	}
	return *settings
}

// waitFor waits until the screen content matches pattern.
func (s *screen) waitFor(pattern string) {
	s.t.Helper()
	want := regexp.MustCompile(pattern)
	for end := time.Now().Add(30 * time.Second); !want.MatchString(s.String()); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			s.t.Fatalf("the screen never shows %s:\n%s", pattern, s)
		}
	}
}

func (s *screen) press(key string) {
	s.t.Helper()
	if _, err := s.pty.WriteString(key); err != nil {
		s.t.Fatal(err)
	}
}

func (s *screen) signal(pid int, signal syscall.Signal) {
	s.t.Helper()
	if err := syscall.Kill(pid, signal); err != nil {
		s.t.Fatal(err)
	}
}

// rendererPID returns the PID of the process that draws the screen, which is the only child of the started
// process.
func (s *screen) rendererPID() int {
	s.t.Helper()
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", s.cmd.Process.Pid)) // each thread lists its own children
	var children []byte
	for _, thread := range threads {
		its, _ := os.ReadFile(thread)
		children = append(children, its...)
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(children)))
	if err != nil {
		s.t.Fatalf("child PIDs = %q; want one", children)
	}
	return pid
}

func (s *screen) resize(columns, rows int) {
	s.t.Helper()
	s.Resize(columns, rows)
	if err := pty.Setsize(s.pty, &pty.Winsize{Cols: uint16(columns), Rows: uint16(rows)}); err != nil {
		s.t.Fatal(err)
	}
}

// assertRestored waits for the program to exit and checks that it restored the terminal.
func (s *screen) assertRestored() {
	s.t.Helper()
	_ = s.cmd.Wait()
	if s.settings() != s.before {
		s.t.Error("the terminal settings were not restored")
	}
	for end := time.Now().Add(10 * time.Second); s.Mode()&vt10x.ModeAltScreen != 0 || !s.CursorVisible(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			s.t.Fatalf("the cursor or the main screen was not restored:\n%s", s)
		}
	}
}
