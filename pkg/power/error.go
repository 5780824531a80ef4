package power

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/url"
)

// Error is a failed operation on a power controller. It never contains a password.
type Error struct {
	Switch string // the controller's address, or the program that drives it
	Doing  string // the failed operation, such as "switch off"
	Err    error
	// Unsure indicates that the request may have taken effect despite the error. If Unsure is false, the
	// controller rejected the request or was unreachable.
	Unsure bool
	Remedy string // the suggested fix, which Hint returns; may be ""
}

func (e *Error) Error() string {
	return fmt.Sprintf("cannot %s through power controller %s: %v", cmp.Or(operationNames[e.Doing], e.Doing), e.Switch, e.Err)
}

// The values of Error.Doing. Callers can compare them, so they must not change.
const (
	opRead     = "read its state"
	opPowerOff = "switch off"
	opPowerOn  = "switch on"
)

// operationNames maps each value of Error.Doing to its wording in error messages.
var operationNames = map[string]string{opRead: "read the power state", opPowerOff: "power off", opPowerOn: "power on"}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// Hint returns the suggested fix.
func (e *Error) Hint() string { return e.Remedy }

// credentialsHint is the hint for a failed login.
const credentialsHint = "check the power controller's username and password in the configuration file"

// rejectedError indicates that a request had no effect, because the controller rejected it or it was never
// sent.
type rejectedError struct{ reason, hint string }

func (e *rejectedError) Error() string { return e.reason }

// busyError indicates a temporary rejection. The request should be retried.
type busyError struct{ error }

func (e *busyError) Unwrap() error { return e.error }

// wrapError converts a driver's error to an *Error with a concise cause and, if possible, a hint.
func (d *device) wrapError(doing string, err error, unsure bool) error {
	var (
		rejected *rejectedError
		certErr  *tls.CertificateVerificationError
		urlErr   *url.Error
		hint     string
	)
	switch {
	case errors.As(err, &rejected):
		err, hint = rejected, rejected.hint
	case errors.Is(err, context.DeadlineExceeded):
		err = fmt.Errorf("request timed out (%w)", context.DeadlineExceeded)
		hint = "check that the power controller is reachable and that its address is correct"
	case errors.As(err, &certErr):
		err, hint = certErr, "set caFile to the power controller's certificate or its CA certificate, or set insecureSkipVerify"
	case errors.As(err, &urlErr): // drop the URL, which Error.Switch already contains
		err = urlErr.Err
	}
	return &Error{Switch: d.displayName(), Doing: doing, Err: err, Unsure: unsure, Remedy: hint}
}
