package drillcmd

import (
	"slices"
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
	isRoll  bool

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

// isTransient reports whether an event is shown only next to the live timer. On a terminal, a roll keeps only
// the actions and failures of each node. In a pipe there is no timer, so every event is printed.
func (s *progressPrinter) isTransient(kind chaos.Kind) bool {
	permanent := []chaos.Kind{chaos.KindInjecting, chaos.KindFailed, chaos.KindInterrupted}
	return s.isRoll && s.streams.Interactive && !slices.Contains(permanent, kind)
}

func (s *progressPrinter) printEvent(e chaos.Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isRoll && e.Kind == chaos.KindInterrupted {
		e.Detail = "Interrupted. Stopping after this node (press Ctrl-C again to exit now)"
	}
	at := s.start.Add(time.Duration(e.RunSeconds * float64(time.Second)))
	label, expected := "", ""
	if e.Kind == chaos.KindDown {
		label, expected = e.Detail+" ", " (expected "+report.Span(e.Predicted)+")"
	}
	switch {
	case e.Detail == "":
		return
	case s.isTransient(e.Kind):
		label = e.Detail + " "
	default:
		s.print(at, e.Detail+expected)
		if s.isDown && e.Kind == chaos.KindMoved { // the timer keeps measuring the downtime
			return
		}
		s.isDown = e.Kind == chaos.KindDown
	}
	s.stop()
	s.stop = s.streams.Clock(at, clockIndent+label, expected)
}

// stopTimer stops the live timer.
func (s *progressPrinter) stopTimer() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stop()
}
