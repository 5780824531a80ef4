//go:build unix

package cli

import (
	"os"

	"golang.org/x/sys/unix"
)

// Abandoned reports whether Out is a pipe whose reader has closed it, as head(1) does after its last
// line. The next write would return EPIPE.
//
// For a pipe without readers, poll(2) returns POLLERR on Linux. On macOS and the BSDs it returns POLLHUP, but
// only if POLLOUT is requested.
func (s *Streams) Abandoned() (closed bool) {
	f, ok := s.Out.(*os.File)
	if !ok {
		return false
	}
	conn, err := f.SyscallConn()
	if err != nil {
		return false
	}
	err = conn.Control(func(fd uintptr) {
		out := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLOUT}}
		_, err := unix.Poll(out, 0)
		closed = err == nil && out[0].Revents&(unix.POLLERR|unix.POLLHUP) != 0
	})
	return err == nil && closed
}
