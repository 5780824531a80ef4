// Package remedy builds the steps that vipctl advises, and renders their commands for the selected cluster.
// A step that stops, wipes or restores something requires a Proof that nothing milder helps, and etcd must
// keep quorum while it runs.
package remedy

import (
	"fmt"
	"slices"

	"github.com/vipctl/vipctl/internal/health/quorum"
)

// Proof is the justification for a disruptive step: the reason why no less disruptive step would help. The
// zero value justifies no step.
type Proof struct {
	isSeen    bool
	condition string
}

// ConfirmedBySnapshot returns the Proof for a disruptive step that the snapshot already shows to be
// necessary. Unlike OnlyIf, it gives the user no condition to verify first.
func ConfirmedBySnapshot() Proof { return Proof{isSeen: true} }

// OnlyIf returns the proof for a condition that the user must verify, such as "the console is frozen".
func OnlyIf(format string, args ...any) Proof { return Proof{condition: fmt.Sprintf(format, args...)} }

// GuardDisruptiveSteps returns steps that stop, wipe or restore something, preceded by the proof's condition if
// it has one. It returns nothing without a proof, or unless the rest of the cluster keeps quorum.
//
// The steps depend on each other, so a condition on the proof or on any step makes all of them alternatives.
func GuardDisruptiveSteps(proof Proof, rest quorum.VoteResult, steps ...Step) []Step {
	if proof == (Proof{}) || rest != quorum.Won {
		return nil
	}
	if proof.condition != "" {
		return AsAlternatives(append([]Step{Instruction("Do the following only if " + proof.condition + ":")}, steps...))
	}
	if slices.ContainsFunc(steps, func(s Step) bool { return s.isAlternative }) {
		return AsAlternatives(steps)
	}
	return steps
}
