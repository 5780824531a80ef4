package report

import (
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/downtime"
	"github.com/vipctl/vipctl/pkg/outage"
)

// describeProbes returns one line about what the probes may have missed, or no lines.
func describeProbes(drills []Drill) []string {
	const paused = "machine that ran vipctl paused its probes or was offline"
	pauses, failover := findPauses(drills), formatByMode(drills, formatHiddenFailover)
	if failover == "" {
		return describeSpans("The "+paused, pauses)
	}
	lead := "The failover took " + failover + ", but the "
	if len(drills) > 1 {
		lead = "The longest failover took " + failover + ", but the "
	}
	if len(pauses) == 0 {
		return []string{lead + "probes may have missed a longer outage."}
	}
	return describeSpans(lead+paused, pauses)
}

// findPauses returns the times in which the VIP was not observed for a second or more, unless Doubt reports them.
func findPauses(drills []Drill) (pauses outage.Spans) {
	for _, d := range drills {
		if d.Downtime != nil && !d.Downtime.lacksBaseline() && !strings.Contains(d.Doubt, "not observed") {
			pauses = append(pauses, toSpans(d.Downtime.Unobserved)...)
		}
	}
	return slices.DeleteFunc(pauses, func(s outage.Span) bool { return s.Length() < outage.Apart })
}

// lacksBaseline reports whether the API was not seen up at any time since the fault. If no request succeeded before the
// fault, the whole drill counts as unobserved, although the probes ran.
func (d *Downtime) lacksBaseline() bool {
	notUp := outage.Union(toSpans(d.Down), toSpans(d.Unobserved)).Outages()
	return d.UpperSeconds == nil && len(notUp) == 1 && notUp[0].From <= 0
}

// formatHiddenFailover formats the longest failover of some rounds, if the bounds of a downtime hide it. Otherwise it returns "".
func formatHiddenFailover(rounds []Drill) string {
	if !slices.ContainsFunc(rounds, Drill.hasHiddenFailover) {
		return ""
	}
	moves := slices.DeleteFunc(slices.Clone(rounds), func(d Drill) bool { return d.NewOwner == d.OldOwner })
	return formatLongestStall(moves, func(d Drill) downtime.Duration { return d.Outage.duration() })
}

// hasHiddenFailover reports whether only the bounds of the downtime are known, although no longer outage than the failover was seen.
func (d Drill) hasHiddenFailover() bool {
	return d.hasMeasuredFailover() && d.downtimeRecord().Seconds == nil && !d.outlastsFailover()
}
