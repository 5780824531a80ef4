package cli

import (
	"errors"
	"fmt"
	"strings"
)

// UsageError indicates an invalid command line or configuration file. Its exit code is ExitUsage.
type UsageError struct{ Err error }

func (e *UsageError) Error() string { return e.Err.Error() }
func (e *UsageError) Unwrap() error { return e.Err }

// Usagef returns a UsageError with a message formatted by fmt.Errorf.
func Usagef(format string, args ...any) error {
	return &UsageError{Err: fmt.Errorf(format, args...)}
}

// RefusedError indicates that vipctl refused an operation and made no changes. Its exit code is ExitRefused.
type RefusedError struct{ Err error }

func (e *RefusedError) Error() string { return e.Err.Error() }
func (e *RefusedError) Unwrap() error { return e.Err }

// Refusef returns a RefusedError with a message formatted by fmt.Errorf.
func Refusef(format string, args ...any) error {
	return &RefusedError{Err: fmt.Errorf(format, args...)}
}

// Hinted is an error that suggests a fix. Packages that cannot import cli implement the interface with their
// own error types.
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

// commandHinted is an error whose hint can end in a shell-quoted command. HintCommand returns that command, or "".
type commandHinted interface {
	Hinted
	HintCommand() string
}

type commandHintError struct {
	error
	advice, command string
}

func (e *commandHintError) Hint() string        { return e.advice + ": " + e.command }
func (e *commandHintError) HintCommand() string { return e.command }
func (e *commandHintError) Unwrap() error       { return e.error }

// WithCommandHint adds a hint that ends in a shell-quoted command. Report prints the command unwrapped on a separate line.
func WithCommandHint(err error, advice, command string) error {
	return &commandHintError{error: err, advice: advice, command: command}
}

// HintOf returns the outermost hint that err carries, or "".
func HintOf(err error) string {
	if h, ok := errors.AsType[Hinted](err); ok {
		return h.Hint()
	}
	return ""
}

// listError is an error that is printed on several lines. Lines returns at least one line.
type listError interface {
	error
	Lines() []string
}

// errorLines returns the lines to print for err. A listError keeps its lines unless a wrapper has added text.
// Any other error is printed on one line.
func errorLines(err error) []string {
	if list, ok := errors.AsType[listError](err); ok && list.Error() == err.Error() {
		return list.Lines()
	}
	return []string{flattenErrorMessage(err)}
}

// flattenErrorMessage returns the message of err with the parts of every errors.Join separated by semicolons
// instead of newlines. Any newline that remains is part of a name or of another program's output.
func flattenErrorMessage(err error) string {
	var causes []error
	switch wrapper := err.(type) { //nolint:errorlint // this function walks the tree of errors
	case interface{ Unwrap() error }:
		causes = []error{wrapper.Unwrap()}
	case interface{ Unwrap() []error }:
		causes = wrapper.Unwrap()
	}
	message := err.Error()
	var original, flattened []string
	for _, cause := range causes {
		if cause != nil {
			original = append(original, cause.Error())
			flattened = append(flattened, flattenErrorMessage(cause))
		}
	}
	if message == strings.Join(original, "\n") {
		return strings.Join(flattened, "; ")
	}
	for i := range original {
		message = strings.Replace(message, original[i], flattened[i], 1)
	}
	return message
}
