//go:build integration || slow

package talosapi

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	clusterapi "github.com/siderolabs/talos/pkg/machinery/api/cluster"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

func TestParseSockets(t *testing.T) {
	const header = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n"
	tests := []struct {
		name, line string
		want       *machine.ConnectRecord
	}{
		{
			name: "a connection to an etcd peer",
			line: "   1: 0200050A:C350 0300050A:094C 01 00000010:00000020 " +
				"01:00000014 00000003  1000        7 4242 2 00000000deadbeef 20 4 30 10 -1\n",
			want: &machine.ConnectRecord{
				L4Proto: "tcp", Localip: "10.5.0.2", Localport: 50000, Remoteip: "10.5.0.3", Remoteport: 2380,
				State: machine.ConnectRecord_ESTABLISHED, Txqueue: 16, Rxqueue: 32, Process: &machine.ConnectRecord_Process{},
				Tr: machine.ConnectRecord_ON, Timerwhen: 20, Retrnsmt: 3, Uid: 1000, Timeout: 7, Inode: 4242, Ref: 2, Pointer: 0xdeadbeef,
			},
		},
		{
			name: "a listener on all IPv6 addresses",
			line: "   0: 00000000000000000000000000000000:192B 00000000000000000000000000000000:0000 0A " +
				"00000000:00000000 00:00000000 00000000     0        0 7 1 0000000000000000\n",
			want: &machine.ConnectRecord{
				L4Proto: "tcp", Localip: "::", Localport: 6443, Remoteip: "::", State: machine.ConnectRecord_LISTEN, Process: &machine.ConnectRecord_Process{},
				Inode: 7, Ref: 1,
			},
		},
	}
	for _, tt := range tests {
		got, err := parseSockets("tcp", header+tt.line)
		if err != nil || len(got) != 1 || !proto.Equal(got[0], tt.want) {
			t.Errorf("parseSockets(%s) = %v, %v; want %v", tt.name, got, err, tt.want)
		}
	}
	for _, bad := range []string{
		"   1: 0200050A:C350\n",
		strings.Replace(tests[0].line, "0200050A", "02", 1),
		strings.Replace(tests[0].line, "00000010", "x", 1),
	} {
		if got, err := parseSockets("tcp", header+bad); err == nil {
			t.Errorf("parseSockets(%q) = %v; want an error", bad, got)
		}
	}
}

func TestFilterSockets(t *testing.T) {
	listener := &machine.ConnectRecord{Remoteip: "0.0.0.0"}
	connected := &machine.ConnectRecord{Remoteip: "10.5.0.1", Remoteport: 1}
	for filter, want := range map[machine.NetstatRequest_Filter][2]bool{
		machine.NetstatRequest_ALL: {true, true}, machine.NetstatRequest_LISTENING: {true, false}, machine.NetstatRequest_CONNECTED: {false, true},
	} {
		if got := [2]bool{matchesFilter(filter, listener), matchesFilter(filter, connected)}; got != want {
			t.Errorf("%v passes a listener and a connection = %v; want %v", filter, got, want)
		}
	}
}

func TestHistory(t *testing.T) {
	g := newLineLog()
	for range 3 * maxLogLines {
		_, _ = g.Write([]byte("old\n"))
	}
	_, _ = g.Write([]byte("a\nb\n" + strings.Repeat("x", 2*maxLineLength)))
	var got []string
	read := func(n int) error {
		got = nil
		start := func(lines []string) int { return tailIndex(lines, n) }
		return g.stream(t.Context(), false, start, func(line string) error {
			got = append(got, line)
			return nil
		})
	}
	if err := read(3); err != nil || len(got) != 3 || got[0] != "a\n" || got[1] != "b\n" || len(got[2]) != maxLineLength+1 {
		t.Errorf("the last 3 lines = %.20q, %v; want a, b and a long one cut", got, err)
	}
	if err := read(-1); err != nil || len(got) < maxLogLines || len(got) > 2*maxLogLines {
		t.Errorf("the log has %d lines, %v; want about %d", len(got), err, maxLogLines)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() {
		done <- g.stream(ctx, true, func(lines []string) int { return len(lines) }, func(line string) error {
			if line == "new\n" {
				cancel()
			}
			return nil
		})
	}()
	for ctx.Err() == nil { // until the follower has started
		_, _ = g.Write([]byte("new\n"))
	}
	if err := <-done; !errors.Is(err, context.Canceled) {
		t.Errorf("following = %v; want new lines until the context is canceled", err)
	}
}

func TestWorkersHaveNoEtcd(t *testing.T) {
	for method, api := range controlPlaneOnly {
		ctx := metadata.NewIncomingContext(t.Context(), metadata.Pairs(rolesKey, "os:admin"))
		want := api + " is only available on control plane nodes"
		if err := (Config{Worker: true}).authorize(ctx, method); status.Code(err) != codes.Unimplemented || status.Convert(err).Message() != want {
			t.Errorf("%s on a worker = %v; want Unimplemented %q", method, err, want)
		}
		if err := (Config{}).authorize(ctx, method); err != nil {
			t.Errorf("%s on a control plane = %v; want nil", method, err)
		}
	}
}

func TestHealthCheckReportsProgress(t *testing.T) {
	c := newFleet(t, "127.0.0.1")
	stream, err := c.client("127.0.0.1", "os:reader").ClusterHealthCheck(t.Context(), time.Second,
		&clusterapi.ClusterInfo{ControlPlaneNodes: []string{"127.0.0.1"}})
	if err != nil {
		t.Fatal(err)
	}
	var said []string
	for err == nil {
		var msg *clusterapi.HealthCheckProgress
		if msg, err = stream.Recv(); err == nil {
			said = append(said, msg.GetMessage())
		}
	}
	want := []string{
		`discovered nodes: ["127.0.0.1"]`, "waiting for etcd to be healthy: ...",
		`waiting for etcd to be healthy: 127.0.0.1: service is not healthy: etcd`,
	}
	if !slices.Equal(said, want) || client.StatusCode(err) != codes.DeadlineExceeded {
		t.Errorf("HealthCheck reported %q and ended with %v; want %q and DeadlineExceeded", said, err, want)
	}
}
