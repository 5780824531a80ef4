// Package neterror recognises why a connection failed, on every operating system. Go has constants such as
// syscall.ECONNREFUSED on Windows too, but Windows returns other numbers and sentences.
package neterror

import (
	"errors"
	"runtime"
	"slices"
	"strings"
	"syscall"
)

// onWindows has the errors of Windows, from Microsoft's lists of socket errors and of system errors.
var onWindows = []struct {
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

// plain replaces the sentences of Windows by what Linux says.
var plain = strings.NewReplacer(
	"connectex: ", "connect: ",
	"No connection could be made because the target machine actively refused it.", "connection refused",
	"An existing connection was forcibly closed by the remote host.", "connection reset by peer",
	"An established connection was aborted by the software in your host machine.", "connection reset by peer",
	"A socket operation was attempted to an unreachable network.", "network is unreachable",
	"A socket operation was attempted to an unreachable host.", "no route to host",
)

// Is reports whether an error is one of those, which are named as on Linux.
func Is(err error, those ...syscall.Errno) bool { return is(runtime.GOOS, err, those) }

func is(system string, err error, those []syscall.Errno) bool {
	number, ok := errors.AsType[syscall.Errno](err)
	if !ok || slices.Contains(those, number) {
		return ok
	}
	if system != "windows" {
		return false
	}
	for _, e := range onWindows {
		if slices.Contains(e.numbers, number) && slices.Contains(those, e.name) {
			return true
		}
	}
	return false
}

// Plain returns the text of an error with the words of Linux for why a connection failed.
func Plain(text string) string { return plain.Replace(text) }
