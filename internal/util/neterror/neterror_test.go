package neterror

import (
	"fmt"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
)

func TestMatchesOnOS(t *testing.T) {
	dialError := func(number syscall.Errno) error {
		return fmt.Errorf("asking: %w", &net.OpError{Op: "dial", Err: os.NewSyscallError("connectex", number)})
	}
	for _, tt := range []struct {
		system  string
		err     error
		targets []syscall.Errno
		want    bool
	}{
		{
			system:  "linux",
			err:     dialError(syscall.ECONNREFUSED),
			targets: []syscall.Errno{syscall.ECONNRESET, syscall.ECONNREFUSED},
			want:    true,
		},
		{
			system:  "linux",
			err:     dialError(syscall.ECONNREFUSED),
			targets: []syscall.Errno{syscall.ECONNRESET},
			want:    false,
		},
		// errno 64 has a different meaning on Linux
		{system: "linux", err: dialError(64), targets: []syscall.Errno{syscall.ECONNRESET}, want: false},
		{system: "linux", err: os.ErrClosed, targets: []syscall.Errno{syscall.ECONNRESET}, want: false},
		{system: "windows", err: dialError(10061), targets: []syscall.Errno{syscall.ECONNREFUSED}, want: true},
		{
			system:  "windows",
			err:     dialError(10061),
			targets: []syscall.Errno{syscall.ECONNRESET, syscall.ETIMEDOUT},
			want:    false,
		},
		{
			system:  "windows",
			err:     dialError(10054),
			targets: []syscall.Errno{syscall.EPIPE, syscall.ECONNRESET},
			want:    true,
		},
		{system: "windows", err: dialError(10051), targets: []syscall.Errno{syscall.ENETUNREACH}, want: true},
		{system: "windows", err: dialError(10065), targets: []syscall.Errno{syscall.EHOSTUNREACH}, want: true},
		{system: "windows", err: dialError(10060), targets: []syscall.Errno{syscall.ETIMEDOUT}, want: true},
	} {
		if got := matchesOnOS(tt.system, tt.err, tt.targets); got != tt.want {
			t.Errorf("on %s, %v is one of %v: %v; want %v", tt.system, tt.err, tt.targets, got, tt.want)
		}
	}
}

// CI runs this on Windows and macOS as well.
func TestRefusedConnection(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	_, err = net.Dial("tcp", l.Addr().String())
	if !Is(err, syscall.ECONNREFUSED) || Is(err, syscall.ECONNRESET, syscall.ETIMEDOUT) {
		t.Errorf("%v is not recognized as a refused connection", err)
	}
	if got := NormalizeMessage(fmt.Sprint(err)); !strings.HasSuffix(got, ": connect: connection refused") {
		t.Errorf("NormalizeMessage(%v) = %q; want connection refused", err, got)
	}
}

func TestNormalizeMessage(t *testing.T) {
	const (
		unixMessage    = "dial tcp 10.5.0.2:50000: connect: connection refused"
		windowsMessage = "dial tcp 10.5.0.2:50000: connectex: " +
			"No connection could be made because the target machine actively refused it."
	)
	for _, text := range []string{windowsMessage, unixMessage} {
		if got := NormalizeMessage(text); got != unixMessage {
			t.Errorf("NormalizeMessage(%q) = %q; want %q", text, got, unixMessage)
		}
	}
}
