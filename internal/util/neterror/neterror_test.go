package neterror

import (
	"fmt"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
)

func TestIs(t *testing.T) {
	dialing := func(number syscall.Errno) error {
		return fmt.Errorf("asking: %w", &net.OpError{Op: "dial", Err: os.NewSyscallError("connectex", number)})
	}
	for _, tt := range []struct {
		system string
		err    error
		those  []syscall.Errno
		want   bool
	}{
		{"linux", dialing(syscall.ECONNREFUSED), []syscall.Errno{syscall.ECONNRESET, syscall.ECONNREFUSED}, true},
		{"linux", dialing(syscall.ECONNREFUSED), []syscall.Errno{syscall.ECONNRESET}, false},
		{"linux", dialing(64), []syscall.Errno{syscall.ECONNRESET}, false}, // another error there
		{"linux", os.ErrClosed, []syscall.Errno{syscall.ECONNRESET}, false},
		{"windows", dialing(10061), []syscall.Errno{syscall.ECONNREFUSED}, true},
		{"windows", dialing(10061), []syscall.Errno{syscall.ECONNRESET, syscall.ETIMEDOUT}, false},
		{"windows", dialing(10054), []syscall.Errno{syscall.EPIPE, syscall.ECONNRESET}, true},
		{"windows", dialing(10051), []syscall.Errno{syscall.ENETUNREACH}, true},
		{"windows", dialing(10065), []syscall.Errno{syscall.EHOSTUNREACH}, true},
		{"windows", dialing(10060), []syscall.Errno{syscall.ETIMEDOUT}, true},
	} {
		if got := matchesOnOS(tt.system, tt.err, tt.those); got != tt.want {
			t.Errorf("on %s, %v is one of %v: %v; want %v", tt.system, tt.err, tt.those, got, tt.want)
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
		t.Errorf("%v is not known as a refused connection", err)
	}
	if got := NormalizeMessage(fmt.Sprint(err)); !strings.HasSuffix(got, ": connect: connection refused") {
		t.Errorf("%v is called %q", err, got)
	}
}

func TestPlain(t *testing.T) {
	for text, want := range map[string]string{
		"dial tcp 10.5.0.2:50000: connectex: No connection could be made because the target machine actively refused it.": "dial tcp 10.5.0.2:50000: connect: connection refused",
		"dial tcp 10.5.0.2:50000: connect: connection refused":                                                            "dial tcp 10.5.0.2:50000: connect: connection refused",
	} {
		if got := NormalizeMessage(text); got != want {
			t.Errorf("%q is %q; want %q", text, got, want)
		}
	}
}
