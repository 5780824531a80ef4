package talosapi

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
)

// Netstat returns the node's TCP sockets, such as the etcd peer connections on port 2380. It does not report
// other protocols or process information.
func (s *machineService) Netstat(_ context.Context, req *machine.NetstatRequest) (*machine.NetstatResponse, error) {
	reply := &machine.Netstat{}
	for _, table := range []struct {
		name   string
		wanted bool
	}{{"tcp", req.GetL4Proto().GetTcp()}, {"tcp6", req.GetL4Proto().GetTcp6()}} {
		if !table.wanted {
			continue
		}
		data, err := os.ReadFile("/proc/net/" + table.name)
		if os.IsNotExist(err) {
			continue // a kernel without IPv6
		}
		if err != nil {
			return nil, err
		}
		records, err := parseSockets(table.name, string(data))
		if err != nil {
			return nil, fmt.Errorf("/proc/net/%s: %w", table.name, err)
		}
		for _, r := range records {
			if matchesFilter(req.GetFilter(), r) {
				reply.Connectrecord = append(reply.Connectrecord, r)
			}
		}
	}
	return &machine.NetstatResponse{Messages: []*machine.Netstat{reply}}, nil
}

func matchesFilter(filter machine.NetstatRequest_Filter, r *machine.ConnectRecord) bool {
	switch listens := r.GetRemoteport() == 0; filter {
	case machine.NetstatRequest_LISTENING:
		return listens
	case machine.NetstatRequest_CONNECTED:
		return !listens
	}
	return true
}

// parseSockets parses a socket table in /proc/net, which has a header followed by one socket per line. See
// proc_pid_net(5).
func parseSockets(proto, text string) ([]*machine.ConnectRecord, error) {
	var records []*machine.ConnectRecord
	for _, line := range strings.Split(strings.TrimSpace(text), "\n")[1:] {
		fields := strings.Fields(line)
		if len(fields) < 12 {
			return nil, fmt.Errorf("%d fields in %q", len(fields), line)
		}
		r := &machine.ConnectRecord{L4Proto: proto, Process: &machine.ConnectRecord_Process{}}
		var local, remote, state error
		r.Localip, r.Localport, local = parseEndpoint(fields[1])
		r.Remoteip, r.Remoteport, remote = parseEndpoint(fields[2])
		var code uint64
		code, state = strconv.ParseUint(fields[3], 16, 8)
		r.State = machine.ConnectRecord_State(code)
		_, rest := fmt.Sscanf(strings.Join(fields[4:12], " "), "%x:%x %x:%x %x %d %d %d %d %x", &r.Txqueue, &r.Rxqueue,
			&r.Tr, &r.Timerwhen, &r.Retrnsmt, &r.Uid, &r.Timeout, &r.Inode, &r.Ref, &r.Pointer)
		if local != nil || remote != nil || state != nil || rest != nil {
			return nil, fmt.Errorf("cannot read %q", line)
		}
		records = append(records, r)
	}
	return records, nil
}

// parseEndpoint parses an address and port such as "0200050A:C350". The address consists of 32-bit words in
// host byte order.
func parseEndpoint(s string) (ip string, port uint32, err error) {
	host, p, _ := strings.Cut(s, ":")
	raw, err := hex.DecodeString(host)
	if err != nil || (len(raw) != net.IPv4len && len(raw) != net.IPv6len) {
		return "", 0, fmt.Errorf("%q is not an address", host)
	}
	for w := raw; len(w) > 0; w = w[4:] {
		binary.NativeEndian.PutUint32(w, binary.BigEndian.Uint32(w))
	}
	n, err := strconv.ParseUint(p, 16, 16)
	return net.IP(raw).String(), uint32(n), err
}
