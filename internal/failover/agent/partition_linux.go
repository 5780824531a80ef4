package agent

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// canCloseConnections reports whether this process has CAP_NET_ADMIN (proc_pid_status(5)).
func canCloseConnections() bool {
	status, _ := os.ReadFile("/proc/self/status")
	_, after, _ := strings.Cut(string(status), "\nCapEff:")
	text, _, _ := strings.Cut(after, "\n")
	has, _ := strconv.ParseUint(strings.TrimSpace(text), 16, 64)
	return has&(1<<unix.CAP_NET_ADMIN) != 0
}

// closeConnections closes the TCP connections between the local etcd member and the given peers.
func closeConnections(peers map[netip.Addr]bool) (closed int, err error) {
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		all, listErr := netlink.SocketDiagTCP(family)
		err = errors.Join(err, listErr)
		for _, s := range all {
			from, to := tcpAddr(s.ID.Source, s.ID.SourcePort), tcpAddr(s.ID.Destination, s.ID.DestinationPort)
			isPeer := peers[to.AddrPort().Addr().Unmap()] && (from.Port == peerPort || to.Port == peerPort)
			if !isPeer || s.State == unix.BPF_TCP_LISTEN {
				continue
			}
			if closeErr := netlink.SocketDestroy(from, to); closeErr == nil {
				closed++
			} else if !errors.Is(closeErr, unix.ENOENT) { // ENOENT: the connection is already closed
				err = errors.Join(err, closeErr)
			}
		}
	}
	return closed, err
}

func tcpAddr(ip net.IP, port uint16) *net.TCPAddr { return &net.TCPAddr{IP: ip, Port: int(port)} }
