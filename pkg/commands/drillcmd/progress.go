package drillcmd

import (
	"sync"
	"time"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/wrap"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/report"
)

// clockIndent aligns the live timer with the messages above it.
const clockIndent = "          "

// progressPrinter prints a line for each event of a drill. On a terminal, it also shows a live timer until
// the next event.
type progressPrinter struct {
	streams *cli.Streams
	start   time.Time // the start of the run

	mu     sync.Mutex // guards the fields below
	stop   func()     // stops the timer
	isDown bool       // the VIP is down, and the timer shows the downtime
}

// print writes a progress message. On a terminal, wrapped lines are aligned with the start of the message.
func (s *progressPrinter) print(at time.Time, message string) {
	lines := wrap.Lines(text.Printable(message), s.streams.Width(), len(clockIndent))
	lines[0] = at.Format(time.TimeOnly) + "  " + lines[0]
	s.streams.WriteLines(lines)
}

func (s *progressPrinter) printEvent(e chaos.Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e.Detail == "" {
		return
	}
	at := s.start.Round(0).Add(time.Duration(e.RunSeconds * float64(time.Second)))
	label, expected := "", ""
	if e.Kind == chaos.KindDown {
		label, expected = e.Detail+" ", " (expected "+report.Span(e.Predicted)+")"
	}
	s.print(at, e.Detail+expected)
	if s.isDown && e.Kind == chaos.KindMoved { // the timer keeps measuring the downtime
		return
	}
	s.isDown = e.Kind == chaos.KindDown
	s.stop()
	s.stop = s.streams.Clock(at, clockIndent+label, expected)
}

// stopTimer stops the live timer.
func (s *progressPrinter) stopTimer() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stop()
}
