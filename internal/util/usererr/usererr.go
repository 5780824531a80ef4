// Package usererr defines the errors that a user can act on: usage errors, refusals and errors with a hint.
package usererr

import (
	"errors"
	"fmt"
)

// UsageError indicates an invalid command line or configuration file.
type UsageError struct{ Err error }

func (e *UsageError) Error() string { return e.Err.Error() }
func (e *UsageError) Unwrap() error { return e.Err }

// Usagef returns a UsageError with a message formatted by fmt.Errorf.
func Usagef(format string, args ...any) error {
	return &UsageError{Err: fmt.Errorf(format, args...)}
}

// RefusedError indicates that vipctl refused an operation and made no changes.
type RefusedError struct{ Err error }

func (e *RefusedError) Error() string { return e.Err.Error() }
func (e *RefusedError) Unwrap() error { return e.Err }

// Refusef returns a RefusedError with a message formatted by fmt.Errorf.
func Refusef(format string, args ...any) error {
	return &RefusedError{Err: fmt.Errorf(format, args...)}
}

// Hinted is an error that suggests a fix. Other packages can implement the interface with their own error types.
type Hinted interface {
	error
	Hint() string
}

type hintedError struct {
	error
	hint string
}

func (e *hintedError) Hint() string  { return e.hint }
func (e *hintedError) Unwrap() error { return e.error }

// WithHint wraps err with a hint, such as a command or flag to try. It returns nil if err is nil.
func WithHint(err error, format string, args ...any) error {
	if err == nil {
		return nil
	}
	return &hintedError{error: err, hint: fmt.Sprintf(format, args...)}
}

// CommandHinted is an error whose hint can end in a shell-quoted command. HintCommand returns that command, or "".
type CommandHinted interface {
	Hinted
	HintCommand() string
}

type commandHintError struct {
	error
	advice, command string
}

func (e *commandHintError) Hint() string        { return JoinHint(e.advice, e.command) }
func (e *commandHintError) HintCommand() string { return e.command }
func (e *commandHintError) Unwrap() error       { return e.error }

// WithCommandHint adds a hint that ends in a shell-quoted command.
func WithCommandHint(err error, advice, command string) error {
	return &commandHintError{error: err, advice: advice, command: command}
}

// JoinHint returns the hint of a CommandHinted error. command may be "".
func JoinHint(advice, command string) string {
	if command == "" {
		return advice
	}
	return advice + ": " + command
}

// HintOf returns the outermost hint that err carries, or "".
func HintOf(err error) string {
	if h, ok := errors.AsType[Hinted](err); ok {
		return h.Hint()
	}
	return ""
}
