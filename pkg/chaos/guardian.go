package chaos

import (
	"context"
	"fmt"
	"time"

	"github.com/vipctl/vipctl/internal/util/text"
)

// Lines that a drill sends to its guardian. Any other line is a sign of life.
const (
	SaysDone = "done"         // nothing is left to undo
	SaysLate = "cut is late"  // all is well, but the power switch may still cut the power
	SaysCut  = "power is cut" // the power was cut, and is not back yet
)

const (
	// SignOfLife is how often a drill gives one.
	SignOfLife = time.Second
	// hangsAfter is how long a drill may be silent before it counts as hanging, because it was stopped or
	// its machine is too busy.
	hangsAfter = 10 * time.Second
	// guardianLimit is how long the guardian tries to switch the node on.
	guardianLimit = 30 * time.Minute
)

// Guardian is a separate process that runs beside a drill. It switches the node on again if the drill dies
// or hangs, or if the power is cut late. Every field is required.
type Guardian struct {
	Mode   string // the drill's mode
	Target string
	Power  *Outlet
	// Note writes to the drill's journal, if there is one yet.
	Note func(kind Kind, text string)
}

// StandBy returns when nothing is left to do. said has the lines of the drill, and is closed when the
// drill has ended. whole says that the drill saw the cluster recover.
func (g Guardian) StandBy(said <-chan string) (whole bool, err error) {
	last, silent := g.awaitEnd(said)
	if last == SaysDone {
		return true, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), guardianLimit)
	defer cancel()
	if last == SaysLate {
		return true, g.awaitLateCut(ctx)
	}
	if !g.Power.cutAsked().IsZero() {
		g.Power.remember(time.Now()) // it may have asked for the cut at the last moment
	}
	g.Note(KindOrphaned, silent+". Powering on "+g.Target)
	if err := SwitchOn(ctx, g.Mode, g.Power); err != nil {
		return false, g.noteFailure(err)
	}
	g.Note(KindRecovered, g.Target+" is powered on")
	return false, g.awaitLateCut(ctx)
}

// awaitEnd waits for the last line of the drill, SaysDone or SaysLate. If there is none, silent says why.
func (g Guardian) awaitEnd(said <-chan string) (last, silent string) {
	// The silence is measured in short waits, because this process may have been stopped itself: then one
	// wait ends at once, and the next reads the lines that came meanwhile.
	for quiet := time.Duration(0); quiet < hangsAfter; {
		select {
		case line, alive := <-said:
			switch {
			case !alive:
				return "", "vipctl exited"
			case line == SaysDone, line == SaysLate:
				return line, ""
			case line == SaysCut:
				g.Power.CutCame()
			}
			quiet = 0
		case <-time.After(SignOfLife):
			quiet += SignOfLife
		}
	}
	return "", "vipctl sent no heartbeat for " + text.Setting(hangsAfter)
}

// awaitLateCut waits for a cut that may still come, and undoes it.
func (g Guardian) awaitLateCut(ctx context.Context) error {
	came := false
	err := g.Power.Settle(ctx, func() {
		came = true
		g.Note(KindOrphaned, "A delayed power cut took effect. Powering on "+g.Target)
	})
	if err == nil && came {
		g.Note(KindRecovered, g.Target+" is powered on")
	}
	return g.noteFailure(err)
}

// noteFailure records err, if not nil, and returns it.
func (g Guardian) noteFailure(err error) error {
	if err != nil {
		g.Note(KindFailed, fmt.Sprintf("Cannot power on %s: %v. Power on the node manually.", g.Target, err))
	}
	return err
}
