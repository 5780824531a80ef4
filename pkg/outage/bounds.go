package outage

import (
	"cmp"
	"math"
	"slices"
	"sort"
	"time"
)

// never is a sentinel time that is later than any sample.
const never = time.Duration(math.MaxInt64)

// sampleIndex holds the successful (good) and the failed samples of a run, each sorted by Sent. Suspect
// samples are omitted.
//
// A good sample proves that the service was up at some instant in [Sent, Done]. A failed sample proves that
// the service was down at some instant in [Sent, Done]: the probe may have been in flight when the outage
// began, and a response that is delayed beyond the timeout also counts as a failure. Neither kind of sample
// identifies the instant.
//
// A good sample that overlaps a failed sample may therefore belong before or after the outage. For example,
// the probe may have been sent during the outage, queued behind an unresolved ARP entry, and answered in a
// burst when the outage ended.
type sampleIndex struct {
	good, failed []Sample
	// earliestDone[i] is the earliest Done in good[i:]. earliestDone[len(good)] is never.
	earliestDone []time.Duration
}

// indexSamples partitions the samples into good and failed samples, ignoring suspect samples.
func indexSamples(samples []Sample) sampleIndex {
	var e sampleIndex
	for _, s := range sortedBySent(samples) {
		switch {
		case s.Suspect:
		case s.Result == OK:
			e.good = append(e.good, s)
		default:
			e.failed = append(e.failed, s)
		}
	}
	e.earliestDone = make([]time.Duration, len(e.good)+1)
	e.earliestDone[len(e.good)] = never
	for i, s := range slices.Backward(e.good) {
		e.earliestDone[i] = min(s.Done, e.earliestDone[i+1])
	}
	return e
}

// sortedBySent returns the samples sorted by Sent. It does not modify its argument, and makes a copy only if
// the samples are not already sorted.
func sortedBySent(samples []Sample) []Sample {
	bySent := func(a, b Sample) int { return cmp.Compare(a.Sent, b.Sent) }
	if slices.IsSortedFunc(samples, bySent) {
		return samples
	}
	sorted := slices.Clone(samples)
	slices.SortStableFunc(sorted, bySent)
	return sorted
}

// firstGoodAfter returns the index of the first good sample sent after t, or len(e.good) if there is no such
// sample.
func (e sampleIndex) firstGoodAfter(t time.Duration) int {
	return sort.Search(len(e.good), func(i int) bool { return e.good[i].Sent > t })
}

// firstResponseAfter returns the earliest Done of the good samples sent after t, or never if there are no
// such samples.
func (e sampleIndex) firstResponseAfter(t time.Duration) time.Duration {
	return e.earliestDone[e.firstGoodAfter(t)]
}

// lastGoodBefore returns the last good sample that completed at or before t.
func (e sampleIndex) lastGoodBefore(t time.Duration) (Sample, bool) {
	for _, s := range slices.Backward(e.good[:e.firstGoodAfter(t)]) {
		if s.Done <= t {
			return s, true
		}
	}
	return Sample{}, false
}

// outageWindow returns the outage that spans the given failed samples. failed must not be empty.
func (e sampleIndex) outageWindow(failed []Sample) Window {
	first, last := failed[0], failed[len(failed)-1]
	ended := first.Done
	for _, s := range failed {
		ended = min(ended, s.Done)
	}
	w := Window{
		Start: first.Sent,
		End:   e.firstResponseAfter(last.Sent),
		Lower: max(0, last.Sent-ended),
		Upper: Unbounded,
		Lost:  len(failed),
	}
	if w.End == never {
		w.Open = true
		w.End = last.Done
	}
	w.Value = w.End - w.Start
	if before, ok := e.lastGoodBefore(first.Sent); ok && !w.Open {
		w.Upper = max(w.End-before.Sent, e.longestPossibleOutage(ended, last.Sent))
	}
	return w
}

// longestPossibleOutage returns the length of the longest outage that is consistent with the good samples.
// The argument began is the latest time at which the outage can have started, and lasted is a time at which
// the outage had not yet ended. An outage is consistent if it contains no good sample entirely.
//
// For an outage [b, e), consider the last good sample sent at or before b. Every later good sample was sent
// after b and must therefore have completed at or after e. Hence e - b is at most the earliest Done of the
// later samples minus the Sent of that last sample. The function maximizes this difference subject to b <=
// began and e > lasted.
//
// This bound matters for outages shorter than the probe timeout, because a failed sample does not show where
// between its Sent and Done the outage lies.
func (e sampleIndex) longestPossibleOutage(began, lasted time.Duration) time.Duration {
	var longest time.Duration
	i := sort.Search(len(e.earliestDone), func(i int) bool { return e.earliestDone[i] > lasted })
	for i = max(i, 1); i < len(e.good) && e.good[i-1].Sent <= began; i++ {
		longest = max(longest, e.gapBefore(i))
	}
	return longest
}

// gapBefore returns the length of the longest outage that fits between good[i-1] and good[i] without failing
// a sample. It returns 0 if Thin dropped samples between the two, because Thin always retains a wider gap.
func (e sampleIndex) gapBefore(i int) time.Duration {
	if e.good[i].Skipped > 0 {
		return 0
	}
	return e.earliestDone[i] - e.good[i-1].Sent
}
