// Package cli holds what every command shares and no other package needs:
// the streams, the exit codes, errors that carry a hint, and the checks and
// completions of arguments.
package cli

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"

	"golang.org/x/term"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/wrap"
)

// Streams are the three standard streams. Out gets the result of a command, and Err everything else.
type Streams struct {
	In  io.Reader
	Out io.Writer
	Err io.Writer

	// Interactive says that In and Err are a terminal, so that a person can be asked.
	Interactive bool
	// Color says that Out may carry color.
	Color bool

	write func(text string) // to Err; nil writes at once

	mu     sync.Mutex // guards status, and the order of what is written to Err
	status bool       // the last line of Err is a Status
}

// System returns the process's own streams. NO_COLOR (https://no-color.org)
// and a dumb terminal turn color off.
func System() *Streams {
	tty := func(f *os.File) bool { return term.IsTerminal(int(f.Fd())) }
	return &Streams{
		In: os.Stdin, Out: os.Stdout, Err: os.Stderr,
		Interactive: tty(os.Stdin) && tty(os.Stderr),
		Color:       os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb" && tty(os.Stdout),
	}
}

// Width returns how many columns the terminal has, 0 if Out is not a terminal. This can change at any time.
func (s *Streams) Width() int { return width(s.Out) }

func width(w io.Writer) int {
	if w, ok := w.(interface{ Columns() int }); ok { // a terminal of tests
		return w.Columns()
	}
	f, ok := w.(*os.File)
	if !ok || !term.IsTerminal(int(f.Fd())) {
		return 0
	}
	columns, _, err := term.GetSize(int(f.Fd()))
	if err != nil {
		return 0
	}
	return columns
}

// Errorf writes one line to Err, wrapped if Err is a terminal. Newlines and other control characters are made visible.
func (s *Streams) Errorf(format string, args ...any) {
	line := text.Printable(fmt.Sprintf(format, args...))
	s.toErr(wrap.Text(line, width(s.Err), 0) + "\n")
}

// WriteLines writes lines to Err in one piece, without wrapping them.
func (s *Streams) WriteLines(lines []string) {
	if len(lines) > 0 {
		s.toErr(text.PrintableLines(lines) + "\n")
	}
}

// Prompt writes a question to Err, for an answer to follow on the same line.
func (s *Streams) Prompt(question string) { s.toErr(text.Printable(question)) }

// Status shows a line that the next one replaces, such as a running time. It writes nothing if Err is not a terminal.
func (s *Streams) Status(line string) {
	if width(s.Err) > len(line) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.print(s.clear() + text.Printable(line))
		s.status = true
	}
}

// Clear removes the last Status.
func (s *Streams) Clear() { s.toErr("") }

// clear returns what removes the last Status; mu is held.
func (s *Streams) clear() string {
	if !s.status {
		return ""
	}
	s.status = false
	return "\r\x1b[K"
}

// toErr writes text in place of the last Status.
func (s *Streams) toErr(text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if text = s.clear() + text; text != "" {
		s.print(text)
	}
}

func (s *Streams) print(text string) {
	if s.write != nil {
		s.write(text)
		return
	}
	_, _ = io.WriteString(s.Err, text)
}

// Report writes err as "error: ..." and its hint, if any, as "hint: ...". It writes nothing for a CodeError without an
// inner error.
func (s *Streams) Report(err error) {
	code, ok := err.(*CodeError) //nolint:errorlint // a CodeError that somebody wrapped has words of its own
	if err == nil || ok && code.Err == nil {
		return
	}
	lines := linesOf(err)
	s.Errorf("error: %s", lines[0])
	for _, line := range lines[1:] {
		s.Errorf("%s", line)
	}
	hint := HintOf(err)
	if withCommand, ok := errors.AsType[commandHinted](err); ok && withCommand.HintCommand() != "" {
		command := withCommand.HintCommand()
		if advice, endsInCommand := strings.CutSuffix(hint, ": "+command); endsInCommand {
			s.Errorf("hint: %s:", advice)
			s.WriteLines([]string{"  $ " + command})
			return
		}
	}
	if hint != "" {
		s.Errorf("hint: %s", hint)
	}
}
