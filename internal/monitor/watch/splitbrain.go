package watch

import (
	"slices"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/vip"
)

// splitBrainDelay is how long the start or the end of a split brain must last to be recorded, unless a poll has confirmed
// the split brain. A crashed owner appears to have the VIP for up to unreachableDelay.
const splitBrainDelay = unreachableDelay + time.Second

// splitBrain tracks whether several nodes have a VIP. Probes cannot detect that, because either node responds.
type splitBrain struct {
	open *monitor.Event // nil unless a split brain is recorded as in progress
	// confirmedAt is when the reports of the nodes last agreed with open.
	confirmedAt time.Duration
}

// trackSplitBrain records the start and the end of a split brain.
func (s *trackerState) trackSplitBrain(v *watchedVIP) {
	var owners []string
	isConnected := false
	for name, n := range s.nodes {
		isConnected = isConnected || n.last.Gap == nil
		if n.last.Holds(v.addr) {
			owners = append(owners, name)
		}
	}
	slices.Sort(owners)
	isSplit, isRecorded := len(owners) > 1, v.splitBrain.open != nil
	isProven := isSplit && v.polledVerdict == vip.SplitBrain
	switch {
	case isSplit == isRecorded, !isConnected:
		v.splitBrain.confirmedAt = s.now
	case s.now-v.splitBrain.confirmedAt < splitBrainDelay && !isProven:
	case isSplit:
		e := monitor.Event{
			ID: ulid.Make().String(), Type: monitor.SplitBrain, VIP: v.addr.String(),
			StartedAt: new(s.toWallTime(v.splitBrain.confirmedAt)), Reason: text.List(owners) + " had the VIP at the same time",
		}
		s.record(e)
		v.splitBrain = splitBrain{open: &e, confirmedAt: s.now}
	default:
		s.endSplitBrain(v)
	}
}

// endSplitBrain records the end of the split brain that is in progress, if there is one.
func (s *trackerState) endSplitBrain(v *watchedVIP) {
	if e := v.splitBrain.open; e != nil {
		e.Seconds = new(max(0, s.toWallTime(v.splitBrain.confirmedAt).Sub(*e.StartedAt)).Seconds())
		s.record(*e)
	}
	v.splitBrain = splitBrain{confirmedAt: s.now}
}
