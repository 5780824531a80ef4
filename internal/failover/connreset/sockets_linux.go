package connreset

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// This file uses sock_diag(7) directly. Package netlink cannot filter sockets in the kernel, and cannot close
// IPv6 sockets.

// Offsets in struct inet_diag_sockid and struct inet_diag_msg (linux/inet_diag.h).
const (
	idLocalPort, idRemotePort, idLocalAddr, idRemoteAddr = 0, 2, 4, 20
	messageFamily, messageState, messageID               = 0, 1, 4
	messageInode, messageLength                          = 68, 72
)

// Masks of TCP states.
const (
	establishedState = 1 << unix.BPF_TCP_ESTABLISHED
	connectingState  = 1 << unix.BPF_TCP_SYN_SENT
	connectionStates = (1<<(unix.BPF_TCP_NEW_SYN_RECV+1) - 1) &^ (1 << unix.BPF_TCP_LISTEN)
)

// diagRequest is struct inet_diag_req_v2 for TCP.
type diagRequest struct {
	family uint8
	states uint32
	id     [48]byte
}

func (r diagRequest) Len() int { return len(r.Serialize()) }

func (r diagRequest) Serialize() []byte {
	header := binary.NativeEndian.AppendUint32([]byte{r.family, unix.IPPROTO_TCP, 0, 0}, r.states)
	return append(header, r.id[:]...)
}

func (kernel) serverSockets(vip netip.AddrPort) ([]socket, error) {
	filter := diagRequest{states: connectionStates}
	binary.BigEndian.PutUint16(filter.id[idLocalPort:], vip.Port())
	return listSockets(vip.Addr(), filter, func(s socket) bool { return s.local.Addr() == vip.Addr() })
}

func (kernel) localClientSockets(vip netip.AddrPort) ([]socket, error) {
	filter := diagRequest{states: establishedState}
	binary.BigEndian.PutUint16(filter.id[idRemotePort:], vip.Port())
	return listSockets(vip.Addr(), filter, func(s socket) bool { return s.local.Addr() == vip.Addr() && s.remote == vip })
}

// clientSockets omits the sockets of this process, because the agent would take an aborted probe for a response.
func (kernel) clientSockets(server netip.AddrPort) ([]socket, error) {
	filter := diagRequest{states: establishedState | connectingState}
	binary.BigEndian.PutUint16(filter.id[idRemotePort:], server.Port())
	sockets, err := listSockets(server.Addr(), filter, func(s socket) bool { return s.remote == server })
	if err != nil {
		return nil, err
	}
	descriptors, err := os.ReadDir("/proc/self/fd") // after the sockets, so that no new probe is missed
	if err != nil {
		return nil, err
	}
	isOwn := map[string]bool{}
	for _, descriptor := range descriptors {
		target, _ := os.Readlink("/proc/self/fd/" + descriptor.Name()) // fails if the descriptor has been closed
		isOwn[target] = true
	}
	return slices.DeleteFunc(sockets, func(s socket) bool { return isOwn[fmt.Sprintf("socket:[%d]", s.inode)] }), nil
}

// listSockets returns the sockets in the address family of addr that match the states and ports of filter, and isWanted.
func listSockets(addr netip.Addr, filter diagRequest, isWanted func(socket) bool) ([]socket, error) {
	families := []uint8{unix.AF_INET6} // kube-apiserver accepts IPv4 clients on an IPv6 socket
	if addr.Is4() {
		families = append(families, unix.AF_INET)
	}
	var sockets []socket
	for _, filter.family = range families {
		request := nl.NewNetlinkRequest(nl.SOCK_DIAG_BY_FAMILY, unix.NLM_F_DUMP)
		request.AddData(filter)
		err := request.ExecuteIter(unix.NETLINK_INET_DIAG, nl.SOCK_DIAG_BY_FAMILY, func(message []byte) bool {
			if s, ok := parseSocket(message); ok && isWanted(s) {
				sockets = append(sockets, s)
			}
			return true
		})
		if err != nil {
			return nil, fmt.Errorf("failed to list TCP sockets: %w", err)
		}
	}
	return sockets, nil
}

// parseSocket parses struct inet_diag_msg.
func parseSocket(message []byte) (s socket, ok bool) {
	if len(message) < messageLength {
		return socket{}, false
	}
	s.family, s.isEstablished = message[messageFamily], message[messageState] == unix.BPF_TCP_ESTABLISHED
	copy(s.id[:], message[messageID:])
	s.inode = binary.NativeEndian.Uint32(message[messageInode:])
	endpoint := func(addrOffset, portOffset int) netip.AddrPort {
		addr := netip.AddrFrom16([16]byte(s.id[addrOffset:])).Unmap()
		if s.family == unix.AF_INET {
			addr = netip.AddrFrom4([4]byte(s.id[addrOffset:]))
		}
		return netip.AddrPortFrom(addr, binary.BigEndian.Uint16(s.id[portOffset:]))
	}
	s.local, s.remote = endpoint(idLocalAddr, idLocalPort), endpoint(idRemoteAddr, idRemotePort)
	return s, true
}

// closeSocket requires CAP_NET_ADMIN. It succeeds if the socket no longer exists.
func (kernel) closeSocket(s socket) error {
	request := nl.NewNetlinkRequest(nl.SOCK_DESTROY, unix.NLM_F_ACK)
	request.AddData(diagRequest{family: s.family, id: s.id})
	_, err := request.Execute(unix.NETLINK_INET_DIAG, 0)
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ESTALE) {
		return nil
	}
	return err
}
