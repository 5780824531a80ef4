package cli

import (
	"errors"
	"fmt"
	"slices"

	"github.com/vipctl/vipctl/internal/util/usererr"
)

// ExitCode is vipctl's exit code. Scripts rely on the codes, so they are never renumbered.
type ExitCode int

// The exit codes, in the order of their numbers.
const (
	ExitOK           ExitCode = 0   // success
	ExitFailed       ExitCode = 1   // the command failed
	ExitUsage        ExitCode = 2   // invalid usage or configuration
	ExitProblemFound ExitCode = 3   // the command found a problem
	ExitRefused      ExitCode = 4   // refused by a safety check, with no changes made
	ExitNotRecovered ExitCode = 5   // a fault was injected and the cluster has not recovered
	ExitSplitBrain   ExitCode = 6   // the VIP has more than one owner
	ExitInconclusive ExitCode = 7   // inconclusive result
	ExitInterrupted  ExitCode = 130 // interrupted, with all faults reverted
)

// ExitCodes lists every exit code with its meaning, for "vipctl help exit-codes".
var ExitCodes = []struct {
	Code    ExitCode
	Meaning string
}{
	{ExitOK, "Success"},
	{ExitFailed, "Error, such as a failed connection or rejected credentials"},
	{ExitUsage, "Invalid usage or configuration"},
	{ExitProblemFound, "Problem found, such as a failed check, a VIP without an owner or a missed objective"},
	{ExitRefused, "Refused by a safety check, with no changes made"},
	{ExitNotRecovered, "The cluster did not recover from an injected fault and needs manual attention"},
	{ExitSplitBrain, "Split brain: more than one node owns the VIP"},
	{ExitInconclusive, "Inconclusive result"},
	{ExitInterrupted, "Interrupted (any injected faults were reverted)"},
}

// codesBySeverity lists the exit codes from most to least severe.
var codesBySeverity = []ExitCode{
	ExitNotRecovered, ExitSplitBrain, ExitInterrupted, ExitRefused,
	ExitInconclusive, ExitProblemFound, ExitFailed, ExitUsage, ExitOK,
}

// WorstExitCode returns the most severe of codes, or ExitOK if there are none. The order from most to least severe is
// 5, 6, 130, 4, 7, 3, 1, 2, 0.
func WorstExitCode(codes ...ExitCode) ExitCode {
	for _, s := range codesBySeverity {
		if slices.Contains(codes, s) {
			return s
		}
	}
	return ExitOK
}

// VerdictCodes maps the verdicts of a command to exit codes.
type VerdictCodes[V comparable] map[V]ExitCode

// Of returns the exit code of a verdict. An unlisted verdict is inconclusive.
func (codes VerdictCodes[V]) Of(verdict V) ExitCode {
	if code, isListed := codes[verdict]; isListed {
		return code
	}
	return ExitInconclusive
}

// CodeError makes the program exit with Code. Err is nil if there is no message to print.
type CodeError struct {
	Code ExitCode
	Err  error
}

// Exit returns an error that makes the program exit with code without printing a message. It returns nil for
// ExitOK.
func Exit(code ExitCode) error {
	if code == ExitOK {
		return nil
	}
	return &CodeError{Code: code}
}

// Exitf returns a CodeError with a message formatted by fmt.Errorf.
func Exitf(code ExitCode, format string, args ...any) error {
	return &CodeError{Code: code, Err: fmt.Errorf(format, args...)}
}

func (e *CodeError) Error() string {
	if e.Err == nil {
		return fmt.Sprintf("exit code %d", e.Code)
	}
	return e.Err.Error()
}

func (e *CodeError) Unwrap() error { return e.Err }

// CodeOf returns the exit code for err. It returns ExitOK for nil, the Code of a CodeError, ExitUsage for a
// UsageError, ExitRefused for a RefusedError, and ExitFailed otherwise.
func CodeOf(err error) ExitCode {
	var (
		code    *CodeError
		usage   *usererr.UsageError
		refused *usererr.RefusedError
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
