package report

import (
	"cmp"
	"slices"

	"github.com/vipctl/vipctl/internal/downtime"
	"github.com/vipctl/vipctl/pkg/chaos"
)

// finding refines the result of a drill for a reader who asks whether the result is normal. A drill can pass without
// being normal, because a pass does not depend on the prediction.
type finding int

// The findings, least severe first.
const (
	findingNotTested finding = iota
	findingNormal
	findingNoPrediction
	findingImprecise // the bounds allow for a downtime that is not normal
	findingFurtherOutages
	findingSlow
	findingFarTooSlow
	findingIncomplete
	findingLimitTooStrict // the downtime is normal, but exceeds the objective
	findingInconclusive
	findingFailed
	findingSplitBrain
	findingNotRecovered
)

func (d Drill) finding() finding {
	switch d.Result {
	case chaos.ResultPass:
		return d.downtimeFinding()
	case chaos.ResultObjectiveMissed:
		if d.hasMissedObjective() && d.downtimeFinding() == findingNormal {
			return findingLimitTooStrict
		}
		return findingFailed
	case chaos.ResultInconclusive:
		return findingInconclusive
	case chaos.ResultSplitBrain:
		return findingSplitBrain
	case chaos.ResultNotRecovered:
		return findingNotRecovered
	default:
		return findingIncomplete
	}
}

// downtimeFinding returns the finding that follows from the downtime alone.
func (d Drill) downtimeFinding() finding {
	switch rating := d.downtimeRating(); {
	case !d.faultInjected():
		return findingNotTested
	case rating == downtime.FarTooSlow:
		return findingFarTooSlow
	case rating == downtime.Slow:
		return findingSlow
	case d.hasFurtherOutages():
		return findingFurtherOutages
	case rating == downtime.Unrated:
		return findingNoPrediction
	case rating == downtime.Imprecise:
		return findingImprecise
	default:
		return findingNormal
	}
}

// finding returns the most severe finding of the run.
func (r *DrillReport) finding() finding {
	if !slices.ContainsFunc(r.Drills, Drill.faultInjected) {
		return findingNotTested
	}
	worst := mostSevere(r.Drills).finding()
	if r.Result != chaos.ResultPass { // a run can also end between two drills
		worst = max(worst, findingIncomplete)
	}
	isAbnormal := func(d Drill) bool { return d.downtimeFinding() > findingNormal }
	if worst == findingLimitTooStrict && slices.ContainsFunc(r.Drills, isAbnormal) {
		return findingFailed
	}
	return worst
}

// mostSevere returns the drill with the most severe finding, and among those the longest downtime. drills must not be empty.
func mostSevere(drills []Drill) Drill {
	return slices.MaxFunc(drills, func(a, b Drill) int {
		return cmp.Or(cmp.Compare(a.finding(), b.finding()), cmp.Compare(a.downtime().Worst(), b.downtime().Worst()))
	})
}
