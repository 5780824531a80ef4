package diagnosis

import (
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/evidence"
)

// Operators run doctor between two episodes of a fault that comes and goes. An unplanned event is therefore a warning while
// it recurs, and a note once it is history. Neither blocks an action, because the cluster works now.

const (
	// RecurrencePeriod is how long an event counts as recent. A warning ends at most this long after the last event.
	RecurrencePeriod = time.Hour
	// An event recurs if it happened minRecentEvents times in RecurrencePeriod, or minDailyEvents times in a day. A single
	// incident, such as a switch reboot, can cause two events.
	minRecentEvents = 3
	minDailyEvents  = 10
	// IncidentLength is the time within which log messages, or events on several nodes, belong to one incident.
	IncidentLength = 30 * time.Second
	// An event is history once it has stopped for quietIntervals of its own intervals, and for minQuietTime.
	quietIntervals = 5
	minQuietTime   = 15 * time.Minute
)

// Recurrence describes the repetitions of an unplanned event, on this machine's clock.
type Recurrence struct {
	// Count is the number of events from First to Last, and RecentCount is the part within RecurrencePeriod.
	Count, RecentCount int
	First, Last        time.Time
}

// RecurrenceOf returns the recurrence of an event from its times, which must be sorted.
func (d *Diagnosis) RecurrenceOf(times []time.Time) (r Recurrence) {
	for _, at := range times {
		if r.Count == 0 {
			r.First = at
		}
		r.Count, r.Last = r.Count+1, at
		if d.Snapshot.TakenAt.Sub(at) < RecurrencePeriod {
			r.RecentCount++
		}
	}
	return r
}

// WorstCaseRecurrence returns the recurrence of an event of which only the count and the last time are known, as for a container's
// restarts. It assumes the worst: if the last event is recent, all are.
func (d *Diagnosis) WorstCaseRecurrence(count int, last time.Time) Recurrence {
	r := Recurrence{Count: count, Last: last}
	if d.Snapshot.TakenAt.Sub(last) < RecurrencePeriod {
		r.RecentCount = count
	}
	return r
}

// HasStopped reports whether the event has not happened for several of its own intervals, and for the given time.
func (r Recurrence) HasStopped(now time.Time, minQuiet time.Duration) bool {
	if r.First.IsZero() { // the interval is unknown
		return now.Sub(r.Last) > max(minQuiet, RecurrencePeriod)
	}
	interval := r.Last.Sub(r.First) / time.Duration(max(1, r.Count-1))
	return now.Sub(r.Last) > max(minQuiet, quietIntervals*interval)
}

// IsOngoing reports whether the event must be expected again.
func (r Recurrence) IsOngoing(now time.Time) bool {
	isFrequent := r.RecentCount >= minRecentEvents || (r.Count >= minDailyEvents && now.Sub(r.Last) < RecurrencePeriod)
	return isFrequent && !r.HasStopped(now, minQuietTime)
}

// AddRecurring reports an unplanned event as a warning while it is ongoing, and otherwise as a note without an impact. It
// sets the placeholders {count}, {period} and {age}, and {frequency}, as in "5 times in 2m, most recently 70s ago".
func (r *Report) AddRecurring(t *Type, events Recurrence, nodes ...string) *Symptom {
	now := r.d.Snapshot.TakenAt
	s := r.Add(t, nodes...).With("count", events.Count).With("period", now.Sub(events.First)).With("age", max(time.Second, now.Sub(events.Last)))
	switch frequency := s.Expand("{count} times in the last {period}, most recently {age} ago"); {
	case events.Count == 1:
		s.With("frequency", s.Expand("once, {age} ago"))
	case events.First.IsZero():
		s.With("frequency", s.Expand("{count} times, most recently {age} ago"))
	default:
		s.With("frequency", frequency)
	}
	s.Severity, s.IsLatent, s.lastEvents = Warn, true, []time.Time{events.Last}
	if !events.IsOngoing(now) {
		s.Severity, s.Impact = Note, ""
	}
	return s
}

// IsRecurring reports whether the symptom is the warning about an event that is ongoing.
func (s *Symptom) IsRecurring() bool { return len(s.lastEvents) > 0 && s.Severity == Warn }

// Quote makes the symptom quote a log message.
func (s *Symptom) Quote(message evidence.Group) { s.quoted = &message }

// Quotes reports whether one of the symptoms found so far quotes the log message.
func (r *Report) Quotes(message evidence.Group) bool {
	return slices.ContainsFunc(r.Symptoms, func(s *Symptom) bool {
		line := s.selectLogLine()
		return line != nil && line.IsSameMessage(message)
	})
}

// dropHistoryDuringFailure removes the notes about events that have stopped, which would distract from a failure.
func (all analyzedSymptoms) dropHistoryDuringFailure() analyzedSymptoms {
	if !slices.ContainsFunc(all, (*AnalyzedSymptom).isFailure) {
		return all
	}
	return slices.DeleteFunc(all, func(s *AnalyzedSymptom) bool { return len(s.lastEvents) > 0 && s.Severity == Note })
}
