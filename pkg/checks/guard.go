package checks

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
)

// Objection is the form in which drill reports and GuardError record a Blocker.
type Objection struct {
	// Guard is the blocker's ID.
	Guard  string `json:"guard"`
	Reason string `json:"reason"`

	restates string
	fix      string
}

// Objections converts blockers to the form that drill reports record.
func Objections(blockers []Blocker) []Objection {
	var objections []Objection
	for _, b := range blockers {
		objections = append(objections, Objection{Guard: b.ID, Reason: b.Reason, restates: b.Restates(), fix: b.Fix()})
	}
	return objections
}

// GuardError is the error that Recovered and the deprecated Guard return.
type GuardError struct{ Objections []Objection }

// Error joins the reasons.
func (e *GuardError) Error() string {
	var reasons []string
	for _, o := range e.Objections {
		reasons = text.AppendUnique(reasons, o.Reason)
	}
	return strings.Join(reasons, "; ")
}

// Hint returns the first step to try.
func (e *GuardError) Hint() string {
	return (&BlockedError{Blockers: e.blockers()}).Hint()
}

// Accept separates the overridden objections from the others. The error is nil if no others are left.
//
// Deprecated: use Override.
func (e *GuardError) Accept(guards []string) (accepted []Objection, left error) {
	overridden, remaining := Override(e.blockers(), guards)
	return Objections(overridden), guardError(remaining)
}

// Guard returns the blockers of a drill as a *GuardError, or nil if there are none.
//
// Deprecated: use Blockers.
func (a *Assessment) Guard(drill DrillTarget) error {
	blockers := a.Blockers(Request{Action: Reboot, Procedure: Drill, Node: drill.Target, VIPs: []netip.Addr{drill.VIP}, Owner: drill.Owner})
	if drill.Target == "" {
		blockers = append(blockers, Blocker{ID: BlockerTarget, Reason: "no target node specified", Certain: true})
	}
	return guardError(blockers)
}

func (e *GuardError) blockers() []Blocker {
	var blockers []Blocker
	for _, o := range e.Objections {
		isOverridable := slices.Contains(Acceptable(), o.Guard)
		blockers = append(blockers, Blocker{ID: o.Guard, Reason: o.Reason, Overridable: isOverridable}.Restating(o.restates).WithFix(o.fix))
	}
	return blockers
}

func guardError(blockers []Blocker) error {
	if len(blockers) == 0 {
		return nil
	}
	return &GuardError{Objections: Objections(blockers)}
}
