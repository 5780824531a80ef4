package power

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/url"
)

// Error is an error of a power switch. It never contains a password.
type Error struct {
	Switch string // its address, or the program that controls it
	Doing  string // the failed operation, such as "switch off"
	Err    error
	// Unsure means that the machine may have been switched. Otherwise it was not: the switch refused, or could not be
	// reached.
	Unsure bool
	Remedy string // for Hint; may be ""
}

func (e *Error) Error() string {
	return fmt.Sprintf("cannot %s through power controller %s: %v", cmp.Or(operations[e.Doing], e.Doing), e.Switch, e.Err)
}

// The values of Error.Doing. Callers can compare them, so they must not change.
const (
	doingRead = "read its state"
	doingOff  = "switch off"
	doingOn   = "switch on"
)

// operations has the wording of each value of Error.Doing in a message.
var operations = map[string]string{doingRead: "read the power state", doingOff: "power off", doingOn: "power on"}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// Hint says what to try.
func (e *Error) Hint() string { return e.Remedy }

// checkCredentials is the hint for a failed login.
const checkCredentials = "check the power controller's username and password in the configuration file"

// refusal is a negative answer, or a reason not to ask. In either case nothing was done.
type refusal struct{ reason, hint string }

func (e *refusal) Error() string { return e.reason }

// busy is a temporary refusal: try again.
type busy struct{ error }

func (e *busy) Unwrap() error { return e.error }

// failed returns an *Error with a short reason and a hint, which it finds in an error of a library.
func (d *device) failed(doing string, err error, unsure bool) error {
	var (
		no    *refusal
		cert  *tls.CertificateVerificationError
		asked *url.Error
		hint  string
	)
	switch {
	case errors.As(err, &no):
		err, hint = no, no.hint
	case errors.Is(err, context.DeadlineExceeded):
		err, hint = fmt.Errorf("request timed out (%w)", context.DeadlineExceeded), "check that the power controller is reachable and that its address is correct"
	case errors.As(err, &cert):
		err, hint = cert, "set caFile to the power controller's certificate or its CA certificate, or set insecureSkipVerify"
	case errors.As(err, &asked): // without the URL, which Error has
		err = asked.Err
	}
	return &Error{Switch: d.name(), Doing: doing, Err: err, Unsure: unsure, Remedy: hint}
}
