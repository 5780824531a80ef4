// Package cli provides the streams and exit codes that all commands share.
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
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/internal/util/wrap"
)

// Streams holds the three standard streams. Out receives the result of a command, and Err receives all other
// output.
type Streams struct {
	In  io.Reader
	Out io.Writer
	Err io.Writer

	// Interactive is true if In and Err are terminals, so that the user can be prompted.
	Interactive bool
	// Color is true if Out may contain color escape sequences.
	Color bool

	write func(text string) // replaces direct writes to Err after Detach; otherwise nil

	mu        sync.Mutex // guards hasStatus and serializes writes to Err
	hasStatus bool       // whether the last line on Err is a status line
}

// StandardStreams returns the standard streams of the process. Color is disabled by NO_COLOR (https://no-color.org),
// by TERM=dumb, or if stdout is not a terminal.
func StandardStreams() *Streams {
	tty := func(f *os.File) bool { return term.IsTerminal(int(f.Fd())) }
	return &Streams{
		In: os.Stdin, Out: os.Stdout, Err: os.Stderr,
		Interactive: tty(os.Stdin) && tty(os.Stderr),
		Color:       os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb" && tty(os.Stdout),
	}
}

// Width returns the current terminal width in columns, or 0 if Out is not a terminal.
func (s *Streams) Width() int { return terminalWidth(s.Out) }

func terminalWidth(w io.Writer) int {
	if w, ok := w.(interface{ Columns() int }); ok { // a fake terminal in tests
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
	s.writeErr(wrap.Text(line, terminalWidth(s.Err), 0) + "\n")
}

// WriteLines writes lines to Err in a single write, without wrapping them.
func (s *Streams) WriteLines(lines []string) {
	if len(lines) > 0 {
		s.writeErr(text.PrintableLines(lines) + "\n")
	}
}

// Prompt writes a question to Err without a trailing newline.
func (s *Streams) Prompt(question string) { s.writeErr(text.Printable(question)) }

// Status shows a temporary status line, which the next write to Err replaces. It writes nothing unless Err is
// a terminal that is wide enough for the line.
func (s *Streams) Status(line string) {
	if terminalWidth(s.Err) > len(line) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.print(s.clearStatus() + text.Printable(line))
		s.hasStatus = true
	}
}

// Clear erases the status line.
func (s *Streams) Clear() { s.writeErr("") }

// clearStatus marks the status line as erased and returns the escape sequence that erases it. The caller must
// hold mu.
func (s *Streams) clearStatus() string {
	if !s.hasStatus {
		return ""
	}
	s.hasStatus = false
	return "\r\x1b[K"
}

// writeErr erases the status line and writes text to Err.
func (s *Streams) writeErr(text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if text = s.clearStatus() + text; text != "" {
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
	code, ok := err.(*CodeError) //nolint:errorlint // the wrapper of a CodeError has its own message
	if err == nil || (ok && code.Err == nil) {
		return
	}
	lines, override := errorLines(err), ""
	if refusal, ok := errors.AsType[overridableError](err); ok && len(lines) > 1 && lines[len(lines)-1] == refusal.Override() {
		lines, override = lines[:len(lines)-1], refusal.Override()
	}
	s.Errorf("error: %s", lines[0])
	for _, line := range lines[1:] {
		s.Errorf("%s", line)
	}
	s.reportHint(err)
	if override != "" { // the fix comes before the override
		s.Errorf("%s", override)
	}
}

func (s *Streams) reportHint(err error) {
	hint := usererr.HintOf(err)
	if withCommand, ok := errors.AsType[usererr.CommandHinted](err); ok && withCommand.HintCommand() != "" {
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
