package cli

import (
	"errors"
	"strings"
)

// listError is an error that is printed on several lines. Lines returns at least one line.
type listError interface {
	error
	Lines() []string
}

// overridableError is a refusal whose last line tells the user how to proceed anyway.
type overridableError interface {
	error
	Override() string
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
