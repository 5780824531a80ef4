package talos

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/typo"
	"github.com/vipctl/vipctl/internal/util/yamlfile"
)

// MissingError is returned when no talosconfig was specified and none exists in the default locations.
type MissingError struct {
	// Searched are the paths that were tried, in order.
	Searched []string
}

func (e *MissingError) Error() string {
	return "no talosconfig found: tried " + strings.Join(e.Searched, ", ")
}

// Hint returns a suggestion for fixing the error.
func (e *MissingError) Hint() string {
	return "specify the file with --talosconfig or TALOSCONFIG"
}

// FileError is returned when a talosconfig is unreadable or invalid.
type FileError struct {
	Path string
	Err  error
}

func (e *FileError) Error() string { return fmt.Sprintf("talosconfig %s: %v", e.Path, e.Err) }
func (e *FileError) Unwrap() error { return e.Err }

// Hint returns a suggestion for fixing the error.
func (e *FileError) Hint() string {
	if errors.Is(e.Err, fs.ErrNotExist) {
		return "specify an existing file with --talosconfig or TALOSCONFIG"
	}
	if exceeded, ok := errors.AsType[*yamlfile.LimitError](e.Err); ok {
		return exceeded.Hint()
	}
	return "specify another file with --talosconfig or TALOSCONFIG, or check this file with talosctl: " + e.HintCommand()
}

// HintCommand returns the command at the end of Hint, or "" if there is none.
func (e *FileError) HintCommand() string {
	if _, isTooLarge := errors.AsType[*yamlfile.LimitError](e.Err); isTooLarge || errors.Is(e.Err, fs.ErrNotExist) {
		return ""
	}
	return "talosctl --talosconfig " + text.ShellQuote(e.Path) + " config info"
}

// ContextError is returned when the talosconfig does not contain the requested context.
type ContextError struct {
	Path    string
	Context string   // "" if no context was specified and the file has no current context
	Known   []string // the contexts in the file
}

func (e *ContextError) Error() string {
	if e.Context == "" {
		return fmt.Sprintf("talosconfig %s has no current context", e.Path)
	}
	return fmt.Sprintf("talosconfig %s has no context %q", e.Path, e.Context)
}

// Hint suggests a context with a similar name, or lists all contexts.
func (e *ContextError) Hint() string {
	if near := typo.Closest(e.Context, e.Known); near != "" {
		return "did you mean --context " + text.ShellQuote(near) + "?"
	}
	return "set --context to one of: " + strings.Join(e.Known, ", ")
}

// EndpointsError is returned when the context has no endpoints or an invalid endpoint.
type EndpointsError struct {
	Path    string
	Context string
	Err     error // nil if the context has no endpoints
}

func (e *EndpointsError) Error() string {
	if e.Err != nil {
		return e.Err.Error()
	}
	return fmt.Sprintf("context %q in talosconfig %s has no endpoints", e.Context, e.Path)
}

func (e *EndpointsError) Unwrap() error { return e.Err }

// Hint returns a suggestion for fixing the error.
func (e *EndpointsError) Hint() string {
	return "list the control plane nodes with --endpoints, or save them in the talosconfig: " + e.HintCommand()
}

// HintCommand returns the command at the end of Hint.
func (e *EndpointsError) HintCommand() string {
	return "talosctl config endpoint --context " + text.ShellQuote(e.Context) + " ADDRESS..."
}

// CertificateError is returned when the context's client certificate has expired or is not yet valid.
type CertificateError struct {
	Path, Context            string
	NotBefore, NotAfter, Now time.Time
}

func (e *CertificateError) Error() string {
	if e.Now.Before(e.NotBefore) {
		return fmt.Sprintf("the client certificate of context %q in %s is not valid before %s", e.Context, e.Path, e.NotBefore.UTC().Format(time.RFC3339))
	}
	return fmt.Sprintf("the client certificate of context %q in %s expired at %s", e.Context, e.Path, e.NotAfter.UTC().Format(time.RFC3339))
}

// Brief returns a short form of the error for a table column.
func (e *CertificateError) Brief() string {
	if e.Now.Before(e.NotBefore) {
		return "client certificate not valid before " + e.NotBefore.UTC().Format(time.RFC3339)
	}
	return "client certificate expired at " + e.NotAfter.UTC().Format(time.RFC3339)
}

// Hint returns a suggestion for fixing the error.
func (e *CertificateError) Hint() string {
	if e.Now.Before(e.NotBefore) {
		return "check that this host's clock is correct"
	}
	return "select valid credentials with --context or --talosconfig. " +
		"To create a new talosconfig, run talosctl gen config --with-secrets, or use a valid talosconfig to run: " + e.HintCommand()
}

// HintCommand returns the command at the end of Hint, or "" if there is none.
func (e *CertificateError) HintCommand() string {
	if e.Now.Before(e.NotBefore) {
		return ""
	}
	return "talosctl -n NODE config new FILE"
}
