package monitor

import (
	"time"

	"github.com/vipctl/vipctl/pkg/outage"
)

// EventsLeftOpen returns the events that the previous monitor left open when it stopped at mark. A zero mark
// means that there was no previous monitor.
//
// The result ongoing has one provisional event for each VIP that was still down. The event is an outage, or a
// gap if no node was reachable, and applies unless the new monitor supersedes it.
//
// The result closing has the events to record immediately: the gap during which no monitor ran, the ends of
// open gaps and split brains, and the outages whose cause was still being determined.
func EventsLeftOpen(events []Event, mark, now time.Time) (ongoing, closing []Event) {
	if mark.IsZero() {
		return nil, nil
	}
	clock := now
	if last := NowOrLatestEventTime(events, now); last.After(now) { // the clock has not been set yet
		now = latest(last, mark)
	}
	events, mark = CorrectClockJumps(events, now), earliest(mark, now) // the clock may have been ahead
	// If the clock is unset, record a gap of zero length. Its StartedAt preserves the previous monitor's mark,
	// which the new monitor overwrites.
	if missed := now.Sub(mark).Seconds(); missed > 0 || clock.Before(now) {
		closing = append(closing, Event{Type: Gap, At: now, StartedAt: &mark, Seconds: &missed, Reason: "no monitor was running"})
	}
	last := map[string]int{}
	for i, e := range events {
		last[e.ID] = i
	}
	for i, e := range events {
		if e.ID == "" || last[e.ID] != i {
			continue
		}
		lasted := max(0, mark.Sub(*e.StartedAt)).Seconds()
		switch {
		case e.Type == Down && e.Reason == AllNodesUnreachable:
			e.Type, e.Seconds, e.Reason = Gap, &lasted, "all nodes were unreachable when the monitor stopped"
			ongoing = append(ongoing, e)
		case e.Type == Down:
			e.Type, e.Seconds, e.LowerSeconds, e.Cause, e.Reason = Outage, &lasted, &lasted, Unknown, "the VIP was still down when the monitor stopped"
			ongoing = append(ongoing, e)
		case e.Seconds == nil: // a gap or a split brain, which the new monitor records anew if it continues
			e.At, e.Seconds = now, &lasted
			if e.Type == SplitBrain {
				e.Reason += ", and still did when the monitor stopped"
			}
			closing = append(closing, e)
		case e.IsUnexplained() && mark.Sub(e.At) < unpublishedWindow:
			e.At, e.Cause, e.Reason = now, Unknown, "the monitor was killed before it determined the cause of the outage"
			closing = append(closing, e)
		}
	}
	for i := range ongoing { // convert to the new monitor's clock, which may be unset
		ongoing[i].StartedAt = new(ongoing[i].StartedAt.Add(clock.Sub(now)))
	}
	return ongoing, closing
}

// unpublishedWindow is how long before being killed a monitor may have stored an outage without publishing
// it.
const unpublishedWindow = time.Minute

// SyntheticFailures returns failed samples that represent a period in which the previous monitor observed the
// VIP to be down.
func SyntheticFailures(from, to time.Duration) []outage.Sample {
	samples := make([]outage.Sample, minConsecutiveFailures)
	for i := range samples {
		at := from + (to-from)*time.Duration(i)/(minConsecutiveFailures-1)
		samples[i] = outage.Sample{Sent: at, Done: at, Result: outage.Timeout}
	}
	return samples
}
