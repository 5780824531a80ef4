package outage

import "time"

// Thin compacts samples so that memory use does not grow with the length of a run. It drops most good samples
// that were sent before until and are surrounded by other good samples. Sample.Skipped counts the dropped
// samples. Given the same cfg, Measure and NewRecord return the same result before and after compaction, even if later
// samples are appended. All probes sent before until must have completed.
//
// Thin retains:
//   - the samples sent up to the fault, and those sent at or after until
//   - the failed samples, the samples on both sides of the widest gap and of unobserved time, and the last sample
//   - the good samples near any of the above
//   - the suspect samples, and the samples that completed out of order
func Thin(samples []Sample, until time.Duration, cfg Config) []Sample {
	samples = sortedBySent(samples)
	radius := int(2 * (cfg.Timeout + cfg.Interval) / cfg.Interval) // the number of neighbors that can overlap a sample, with a margin
	before, after := indexSamples(samples).widestGap(cfg.Fault, until)
	var anchors []int // indexes of the samples to retain, not counting suspect samples
	n, previous := 0, cfg.Fault
	for _, s := range samples {
		if s.Suspect {
			continue
		}
		endsUnobserved := s.Skipped == 0 && s.Sent-previous > cfg.maxGap()
		isAtGap := endsUnobserved || s.Sent == before || s.Sent == after
		if s.Result != OK || isAtGap || s.Sent <= cfg.Fault || s.Sent >= until {
			anchors = append(anchors, n)
		}
		n, previous = n+1, s.Sent
	}
	anchors = append(anchors, n)

	var retained []Sample
	var latestDone time.Duration // the latest Done of the good samples so far
	n = 0
	skipped := 0
	for _, s := range samples {
		if s.Suspect {
			retained = append(retained, s)
			continue
		}
		for anchors[0] < n-radius {
			anchors = anchors[1:]
		}
		isNearAnchor, isOutOfOrder := anchors[0] <= n+radius, s.Done < latestDone
		if isNearAnchor || isOutOfOrder {
			s.Skipped, skipped = s.Skipped+skipped, 0
			retained = append(retained, s)
		} else {
			skipped += 1 + s.Skipped
		}
		if s.Result == OK {
			latestDone = max(latestDone, s.Done)
		}
		n++
	}
	return retained
}

// widestGap returns the Sent times of the two consecutive good samples with the largest gap between them.
// Only gaps after the fault and before until are considered.
func (e sampleIndex) widestGap(fault, until time.Duration) (before, after time.Duration) {
	var gap time.Duration
	for i := 1; i < len(e.good) && e.good[i].Sent < until; i++ {
		if e.earliestDone[i] > fault && e.gapBefore(i) > gap {
			before, after, gap = e.good[i-1].Sent, e.good[i].Sent, e.gapBefore(i)
		}
	}
	return before, after
}
