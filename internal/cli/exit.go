package cli

import (
	"errors"
	"fmt"
)

// ExitCode is vipctl's exit code. Scripts rely on the codes, so they are never renumbered.
type ExitCode int

// The exit codes, in the order of their numbers.
const (
	ExitOK           ExitCode = 0   // success
	ExitFailed       ExitCode = 1   // the command failed
	ExitUsage        ExitCode = 2   // invalid usage or configuration
	ExitBad          ExitCode = 3   // the command found a problem
	ExitRefused      ExitCode = 4   // refused by a safety check, with no changes made
	ExitNotWhole     ExitCode = 5   // a fault was injected and the cluster has not recovered
	ExitSplitBrain   ExitCode = 6   // the VIP has more than one owner
	ExitInconclusive ExitCode = 7   // inconclusive result
	ExitInterrupted  ExitCode = 130 // interrupted, with all faults reverted
)

// ExitCodes lists every code with its meaning, for the help page and for the
// test that compares them.
var ExitCodes = []struct {
	Code    ExitCode
	Meaning string
}{
	{ExitOK, "Success"},
	{ExitFailed, "Error, such as a failed connection or rejected credentials"},
	{ExitUsage, "Invalid usage or configuration"},
	{ExitBad, "Problem found, such as a failed check, a VIP without an owner or a missed objective"},
	{ExitRefused, "Refused by a safety check, with no changes made"},
	{ExitNotWhole, "The cluster did not recover from an injected fault and needs manual attention"},
	{ExitSplitBrain, "Split brain: more than one node owns the VIP"},
	{ExitInconclusive, "Inconclusive result"},
	{ExitInterrupted, "Interrupted (any injected faults were reverted)"},
}

// severity orders the codes for a run of several drills: the worst counts.
var severity = []ExitCode{
	ExitNotWhole, ExitSplitBrain, ExitInterrupted, ExitRefused,
	ExitInconclusive, ExitBad, ExitFailed, ExitUsage, ExitOK,
}

// Worst returns the code that counts when several results meet in one run:
// 5, 6, 130, 4, 7, 3 in that order, then the rest. Without arguments it is
// ExitOK.
func Worst(codes ...ExitCode) ExitCode {
	for _, s := range severity {
		for _, c := range codes {
			if c == s {
				return c
			}
		}
	}
	return ExitOK
}

// CodeError ends the program with that exit code. Err is nil if there is nothing left to print.
type CodeError struct {
	Code ExitCode
	Err  error
}

// Exit returns an error that ends the program with code and prints nothing;
// for ExitOK it returns nil.
func Exit(code ExitCode) error {
	if code == ExitOK {
		return nil
	}
	return &CodeError{Code: code}
}

func (e *CodeError) Error() string {
	if e.Err == nil {
		return fmt.Sprintf("exit code %d", e.Code)
	}
	return e.Err.Error()
}

func (e *CodeError) Unwrap() error { return e.Err }

// CodeOf maps an error to the exit code: nil is ExitOK, a CodeError its own
// code, a UsageError ExitUsage, a RefusedError ExitRefused, anything else ExitFailed.
func CodeOf(err error) ExitCode {
	var (
		code    *CodeError
		usage   *UsageError
		refused *RefusedError
	)
	switch {
	case err == nil:
		return ExitOK
	case errors.As(err, &code):
		return code.Code
	case errors.As(err, &usage):
		return ExitUsage
	case errors.As(err, &refused):
		return ExitRefused
	default:
		return ExitFailed
	}
}
