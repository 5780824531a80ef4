package chaos

import (
	"context"
	"fmt"
	"time"

	"github.com/vipctl/vipctl/internal/util/text"
)

// Messages that a drill sends to its PowerRestorer. Any other message is a heartbeat.
const (
	MessageDone        = "done"         // nothing is left to undo
	MessageCutPending  = "cut is late"  // the cluster has recovered, but a power-off request is still pending
	MessageCutComplete = "power is cut" // the power-off request has taken effect
)

const (
	// SignOfLife is the interval at which a drill sends heartbeats.
	SignOfLife = time.Second
	// heartbeatTimeout is how long a drill may go without a heartbeat before it is considered hung, for
	// example because the process was suspended or the host is overloaded.
	heartbeatTimeout = 10 * time.Second
	// restoreTimeout is how long the PowerRestorer keeps trying to power on the node.
	restoreTimeout = 30 * time.Minute
)

// PowerRestorer powers a node back on if a drill exits or hangs, or if a power cut takes effect late. It runs
// in a separate process alongside the drill. All fields are required.
type PowerRestorer struct {
	Mode   string // the name of the drill's mode
	Target string
	Power  *TrackedSwitch
	// Note writes an event to the drill's journal, if the journal exists yet.
	Note func(kind Kind, text string)
}

// Run monitors a drill and restores power if necessary. It returns when nothing is left to undo. The
// caller must forward the drill's messages, and close the channel when the drill exits. recovered reports
// whether the drill saw the cluster recover.
func (r PowerRestorer) Run(messages <-chan string) (recovered bool, err error) {
	last, reason := r.awaitFinalMessage(messages)
	if last == MessageDone {
		return true, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), restoreTimeout)
	defer cancel()
	if last == MessageCutPending {
		return true, r.restorePowerAfterDelayedCut(ctx)
	}
	if !r.Power.cutRequestTime().IsZero() {
		r.Power.setCutRequestTime(time.Now()) // the drill may have requested the cut just before it stopped
	}
	r.Note(KindOrphaned, reason+". Powering on "+r.Target)
	if err := SwitchOn(ctx, r.Mode, r.Power); err != nil {
		return false, r.recordFailure(err)
	}
	r.Note(KindRecovered, r.Target+" is powered on")
	return false, r.restorePowerAfterDelayedCut(ctx)
}

// awaitFinalMessage waits for the drill to send MessageDone or MessageCutPending, and returns that message. If the
// drill exits or hangs instead, reason describes the failure.
func (r PowerRestorer) awaitFinalMessage(messages <-chan string) (last, reason string) {
	// The timeout is accumulated from short waits, because this process may be suspended too. On resuming,
	// only one wait expires, and the next iteration reads the heartbeats that have queued up.
	for quiet := time.Duration(0); quiet < heartbeatTimeout; {
		select {
		case line, alive := <-messages:
			switch {
			case !alive:
				return "", "vipctl exited"
			case line == MessageDone, line == MessageCutPending:
				return line, ""
			case line == MessageCutComplete:
				r.Power.MarkCutComplete()
			}
			quiet = 0
		case <-time.After(SignOfLife):
			quiet += SignOfLife
		}
	}
	return "", "vipctl sent no heartbeat for " + text.ExactDuration(heartbeatTimeout)
}

// restorePowerAfterDelayedCut waits for a pending power-off request to take effect or expire, and restores power.
func (r PowerRestorer) restorePowerAfterDelayedCut(ctx context.Context) error {
	cutOccurred := false
	err := r.Power.Settle(ctx, func() {
		cutOccurred = true
		r.Note(KindOrphaned, "A delayed power cut took effect. Powering on "+r.Target)
	})
	if err == nil && cutOccurred {
		r.Note(KindRecovered, r.Target+" is powered on")
	}
	return r.recordFailure(err)
}

// recordFailure journals err if it is not nil, and returns err.
func (r PowerRestorer) recordFailure(err error) error {
	if err != nil {
		r.Note(KindFailed, fmt.Sprintf("Cannot power on %s: %v. Power on the node manually.", r.Target, err))
	}
	return err
}
