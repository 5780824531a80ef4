package profile

import (
	"slices"
	"strings"
	"testing"
)

// Alone is the fault of a Violation in which the profile itself blocks a command.
const Alone = "no fault"

// Violation is a profile that hides a fault from a command, or that blocks the command.
type Violation struct{ Profile, Fault, Command string }

// Exception tolerates the violations of one pair of a profile and a fault.
type Exception struct {
	Profile, Fault string
	Commands       string // separated by spaces
	Reason         string
}

// Verify fails the test for each violation without an exception, and for each exception without a violation. found maps
// each violation to its details.
func Verify(t *testing.T, found map[Violation]string, exceptions []Exception) {
	t.Helper()
	var errs []string
	isTolerated := map[Violation]bool{}
	for _, e := range exceptions {
		if e.Reason == "" || e.Commands == "" {
			t.Errorf("the exception %+v needs commands and a reason", e)
		}
		for command := range strings.FieldsSeq(e.Commands) {
			v := Violation{Profile: e.Profile, Fault: e.Fault, Command: command}
			if _, exists := found[v]; !exists || isTolerated[v] {
				errs = append(errs, v.String()+": the exception is stale")
			}
			isTolerated[v] = true
		}
	}
	for v, details := range found {
		if !isTolerated[v] {
			errs = append(errs, v.String()+": "+details)
		}
	}
	slices.Sort(errs)
	for _, err := range errs {
		t.Error(err)
	}
}

func (v Violation) String() string { return v.Profile + " / " + v.Fault + " / " + v.Command }
