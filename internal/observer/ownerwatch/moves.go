package ownerwatch

import (
	"slices"
	"time"

	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/vip"
)

// moveFilter turns a move into one event. The reports of the old and the new owner arrive separately, so every move passes
// through a state with no owner or with two. The filter withholds that state for vip.ResampleAfter.
type moveFilter struct {
	withheld []report.OwnershipEvent // oldest first
}

// apply returns the events to show now.
func (f *moveFilter) apply(events []report.OwnershipEvent, now time.Time) (shown []report.OwnershipEvent) {
	for _, e := range events {
		if e.Type == report.EventChange && e.PreviousOwner != "" && e.Owner == "" {
			f.withheld = append(f.withheld, e)
			continue
		}
		f.withheld = slices.DeleteFunc(f.withheld, func(w report.OwnershipEvent) bool { return supersedes(e, w) })
		shown = append(shown, f.release(func(w report.OwnershipEvent) bool { return mustPrecede(w, e) })...)
		shown = append(shown, e)
	}
	return append(shown, f.release(func(w report.OwnershipEvent) bool { return now.Sub(w.At) >= vip.ResampleAfter })...)
}

// supersedes reports whether e shows how a withheld state has turned out: as a move, or as a split brain.
func supersedes(e, withheld report.OwnershipEvent) bool {
	hasMoved := e.Owner != "" && e.Owner != withheld.PreviousOwner
	return e.VIP == withheld.VIP && (hasMoved || e.Verdict == string(vip.SplitBrain))
}

// mustPrecede reports whether a withheld state must be shown before e. Two owners remain withheld while a node becomes
// unreachable, because a crashed owner appears to have the VIP until then.
func mustPrecede(withheld, e report.OwnershipEvent) bool {
	if e.VIP == "" {
		return len(withheld.Owners) < 2
	}
	return e.VIP == withheld.VIP
}

// release removes and returns the withheld events that are due.
func (f *moveFilter) release(isDue func(report.OwnershipEvent) bool) (due []report.OwnershipEvent) {
	for _, w := range f.withheld {
		if isDue(w) {
			due = append(due, w)
		}
	}
	f.withheld = slices.DeleteFunc(f.withheld, isDue)
	return due
}

// due returns when the oldest withheld event must be shown, or the zero time if there is none.
func (f *moveFilter) due() time.Time {
	if len(f.withheld) == 0 {
		return time.Time{}
	}
	return f.withheld[0].At.Add(vip.ResampleAfter)
}
