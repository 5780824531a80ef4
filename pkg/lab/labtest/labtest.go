// Package labtest provides helpers for lab tests. They run tests in network namespaces, find free ports and check writes
// to the disk of a node.
//
// Its exported names may change at any time.
package labtest

import (
	"fmt"
	"net"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
)

// SkipUnavailable skips a test that cannot run here because of err. With
// VIPCTL_LAB=required, as in CI, the test fails instead.
func SkipUnavailable(t testing.TB, err error) {
	t.Helper()
	testenv.SkipUnavailable(t, err)
}

// FreePort reserves a TCP port on 127.0.0.1 until the test ends.
//
// The port is below the ephemeral range, so the kernel cannot assign it to another socket before the test listens.
// A UDP socket with the same port number excludes other callers, including those in other processes.
func FreePort(t testing.TB) uint16 {
	t.Helper()
	const first, last = 20000, 29999
	for port := uint16(first); port <= last; port++ {
		address := fmt.Sprintf("127.0.0.1:%d", port)
		reservation, err := net.ListenPacket("udp", address)
		if err != nil {
			continue
		}
		t.Cleanup(func() { _ = reservation.Close() })
		if l, err := net.Listen("tcp", address); err == nil {
			_ = l.Close()
			return port
		}
	}
	t.Fatalf("no port between %d and %d is free", first, last)
	return 0
}
