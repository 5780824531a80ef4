// Package neterror classifies connection errors on every operating system. Go defines constants such as
// syscall.ECONNREFUSED on Windows too, but Windows returns different codes and messages.
package neterror

import (
	"errors"
	"runtime"
	"slices"
	"strings"
	"syscall"
)

// windowsErrnos maps Unix errors to their Windows codes, from Microsoft's lists of socket errors and system
// errors.
var windowsErrnos = []struct {
	name    syscall.Errno
	numbers []syscall.Errno
}{
	{syscall.ECONNREFUSED, []syscall.Errno{10061, 1225}},
	{syscall.ECONNRESET, []syscall.Errno{10054, 64}},
	{syscall.ECONNABORTED, []syscall.Errno{10053, 1236}},
	{syscall.EPIPE, []syscall.Errno{109, 232}},
	{syscall.ENETUNREACH, []syscall.Errno{10051, 1231}},
	{syscall.EHOSTUNREACH, []syscall.Errno{10065, 1232}},
	{syscall.ENETDOWN, []syscall.Errno{10050}},
	{syscall.ETIMEDOUT, []syscall.Errno{10060, 121}},
	{syscall.EADDRNOTAVAIL, []syscall.Errno{10049}},
	{syscall.EMFILE, []syscall.Errno{10024, 4}},
	{syscall.ENOBUFS, []syscall.Errno{10055}},
	{syscall.ENOMEM, []syscall.Errno{8, 14}},
}

// windowsMessages replaces Windows error messages with their Linux equivalents.
var windowsMessages = strings.NewReplacer(
	"connectex: ", "connect: ",
	"No connection could be made because the target machine actively refused it.", "connection refused",
	"An existing connection was forcibly closed by the remote host.", "connection reset by peer",
	"An established connection was aborted by the software in your host machine.", "connection reset by peer",
	"A socket operation was attempted to an unreachable network.", "network is unreachable",
	"A socket operation was attempted to an unreachable host.", "no route to host",
)

// Is reports whether err matches one of the Unix error numbers, or its Windows equivalent.
func Is(err error, targets ...syscall.Errno) bool { return matchesOnOS(runtime.GOOS, err, targets) }

func matchesOnOS(system string, err error, targets []syscall.Errno) bool {
	number, ok := errors.AsType[syscall.Errno](err)
	if !ok || slices.Contains(targets, number) {
		return ok
	}
	if system != "windows" {
		return false
	}
	for _, e := range windowsErrnos {
		if slices.Contains(e.numbers, number) && slices.Contains(targets, e.name) {
			return true
		}
	}
	return false
}

// NormalizeMessage replaces the Windows wording of a connection error in text with the Linux wording.
func NormalizeMessage(text string) string { return windowsMessages.Replace(text) }
