//go:build integration || slow

package lab

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/cluster"
	"github.com/siderolabs/talos/pkg/machinery/api/common"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	talosclient "github.com/siderolabs/talos/pkg/machinery/client"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/emptypb"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
)

// tour holds Talos API clients for a lab. Calls go to cp-1 unless their context selects another node.
type tour struct {
	*watcher
	admin, reader *talosclient.Client
}

// TestTour makes the common Talos API calls in one lab and compares the responses with the lab's state.
func TestTour(t *testing.T) {
	l := start(t)
	v := &tour{watcher: watchNodes(t, l)}
	v.admin, v.reader = v.api["cp-1"], v.talos("10.5.0.2", "reader")
	t.Run("resources", func(t *testing.T) { testResources(t, l) })
	for _, call := range []struct {
		name  string
		check func(*tour, context.Context) error
	}{
		{"SystemStat has the uptime", (*tour).checkUptime},
		{"netstat shows etcd's peers", (*tour).checkNetstat},
		{"every node lists the nodes as etcd members", (*tour).checkEtcdMembers},
		{"the leader forfeits its leadership on request", (*tour).checkForfeitLeadership},
		{"a snapshot ends with its own hash", (*tour).checkSnapshot},
		{"the owner's kernel log shows the VIP acquisition", (*tour).checkDmesg},
		{"a log's tail has the requested length", (*tour).checkLogTail},
		{"a capture applies its filter", (*tour).checkPacketCapture},
		{"the apid certificate includes the VIP only on current and former owners", (*tour).checkCertificates},
		{"the cluster is healthy", (*tour).checkClusterHealth},
		{"the kubeconfig has admin access and uses the VIP", (*tour).checkKubeconfig},
		{"a node's ARP cache is readable but host files are not", (*tour).checkReadableFiles},
	} {
		t.Run(call.name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 40*time.Second)
			defer cancel()
			in := *v
			in.watcher = v.forSubtest(t)
			if err := call.check(&in, ctx); err != nil {
				t.Error(err)
			}
		})
	}
	for scenario, want := range stockClientOutput {
		t.Run("stock Talos client: "+scenario, func(t *testing.T) { testStockClient(t, l, scenario, want) })
	}
	t.Run("API faults", func(t *testing.T) { testAPIFaults(t, l) })
}

func (v *tour) checkUptime(ctx context.Context) error {
	resp, err := v.reader.MachineClient.SystemStat(ctx, &emptypb.Empty{})
	if err != nil {
		return err
	}
	m := resp.GetMessages()[0]
	c := m.GetCpuTotal()
	uptime := (c.GetUser() + c.GetSystem() + c.GetIdle()) / float64(len(m.GetCpu()))
	if since := float64(time.Now().Unix()) - float64(m.GetBootTime()); math.Abs(uptime-since) > 3 {
		return fmt.Errorf("the uptime is %v from the CPU times and %v from boot_time; want the same", uptime, since)
	}
	return nil
}

func (v *tour) checkNetstat(ctx context.Context) error {
	resp, err := v.reader.Netstat(ctx, &machineapi.NetstatRequest{
		Filter: machineapi.NetstatRequest_CONNECTED, L4Proto: &machineapi.NetstatRequest_L4Proto{Tcp: true, Tcp6: true},
		Netns: &machineapi.NetstatRequest_NetNS{Hostnetwork: true},
	})
	if err != nil {
		return err
	}
	to, from := map[string]bool{}, map[string]bool{}
	for _, s := range resp.GetMessages()[0].GetConnectrecord() {
		to[s.GetRemoteip()] = to[s.GetRemoteip()] || s.GetRemoteport() == 2380
		from[s.GetRemoteip()] = from[s.GetRemoteip()] || s.GetLocalport() == 2380
	}
	for _, peer := range []string{"10.5.0.3", "10.5.0.4"} {
		if !to[peer] || !from[peer] {
			return fmt.Errorf("connections of etcd to %s: %t, from it: %t; want both", peer, to[peer], from[peer])
		}
	}
	return nil
}

func (v *tour) checkEtcdMembers(ctx context.Context) error {
	for _, local := range []bool{true, false} {
		resp, err := v.reader.EtcdMemberList(ctx, &machineapi.EtcdMemberListRequest{QueryLocal: local})
		if err != nil {
			return err
		}
		var names []string
		for _, m := range resp.GetMessages()[0].GetMembers() {
			names = append(names, m.GetHostname())
		}
		if slices.Sort(names); !slices.Equal(names, v.names) {
			return fmt.Errorf("members (local: %t) = %v; want %v", local, names, v.names)
		}
	}
	return nil
}

func (v *tour) leader(ctx context.Context) (string, error) {
	for _, n := range v.names {
		resp, err := v.reader.EtcdStatus(talosclient.WithNode(ctx, v.addrs[n]))
		if err != nil {
			return "", err
		}
		if m := resp.GetMessages()[0].GetMemberStatus(); m.GetLeader() == m.GetMemberId() {
			return n, nil
		}
	}
	return "", errors.New("no etcd member is the leader")
}

func (v *tour) checkForfeitLeadership(ctx context.Context) error {
	old, err := v.leader(ctx)
	if err != nil {
		return err
	}
	resp, err := v.admin.EtcdForfeitLeadership(talosclient.WithNode(ctx, v.addrs[old]), &machineapi.EtcdForfeitLeadershipRequest{})
	if err != nil {
		return err
	}
	reported := resp.GetMessages()[0].GetMember()
	if now, err := v.leader(ctx); err != nil || now != reported || now == old {
		return fmt.Errorf("EtcdForfeitLeadership of %s = %q and then %s leads, %w; want the reported member as the new leader", old, reported, now, err)
	}
	return nil
}

func (v *tour) checkSnapshot(ctx context.Context) error {
	r, err := v.admin.EtcdSnapshot(ctx, &machineapi.EtcdSnapshotRequest{})
	if err != nil {
		return err
	}
	data, err := io.ReadAll(r)
	if err != nil || len(data) < 16<<10 {
		return fmt.Errorf("snapshot of %d bytes, %w; want a database", len(data), err)
	}
	db, sum := data[:len(data)-sha256.Size], data[len(data)-sha256.Size:]
	if want := sha256.Sum256(db); !bytes.Equal(sum, want[:]) || !bytes.Contains(db, []byte("talos:v1:vip:election:10.5.0.50/")) {
		return errors.New("the snapshot's hash is wrong, or the election is not in it")
	}
	return nil
}

// readStream returns all data from a stream.
func readStream(stream grpc.ServerStreamingClient[common.Data], err error) (string, error) {
	var all strings.Builder
	for err == nil {
		var data *common.Data
		data, err = stream.Recv()
		all.Write(data.GetBytes())
	}
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return all.String(), err
}

func (v *tour) checkDmesg(ctx context.Context) error {
	text, err := readStream(v.reader.Dmesg(talosclient.WithNode(ctx, v.addrs[v.awaitOwner()]), false, false))
	for _, want := range []string{
		`]: [talos] assigned address {"component": "controller-runtime", ` +
			`"controller": "network.AddressSpecController", "address": "10.5.0.50/32", "link": "eth0"}` + "\n",
		`]: [talos] sent gratuitous ARP {"component": "controller-runtime", ` +
			`"controller": "network.AddressSpecController", "address": "10.5.0.50", "link": "eth0"}` + "\n",
		`]: [talos] enabled shared IP {"component": "controller-runtime", ` +
			`"controller": "network.OperatorSpecController", ` +
			`"operator": "vip", "link": "eth0", "ip": "10.5.0.50"}` + "\n",
	} {
		if !strings.Contains(text, want) {
			return fmt.Errorf("dmesg = %.2000s, %w; want %q in it", text, err, want)
		}
	}
	return err
}

func (v *tour) checkLogTail(ctx context.Context) error {
	text, err := readStream(v.reader.Logs(ctx, "system", common.ContainerDriver_CONTAINERD, "machined", false, 3))
	if strings.Count(text, "\n") != 3 || !strings.HasPrefix(text, "[talos] ") {
		return fmt.Errorf("3 lines of machined = %q, %w", text, err)
	}
	return err
}

// checkPacketCapture captures ARP on cp-1 while the VIP moves, and waits for the gratuitous ARP.
func (v *tour) checkPacketCapture(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	const loadHalf, jumpEqual, ret = 0x28, 0x15, 0x06
	stream, err := v.admin.PacketCapture(ctx, &machineapi.PacketCaptureRequest{Interface: "eth0", Promiscuous: true, SnapLen: 64,
		BpfFilter: []*machineapi.BPFInstruction{{Op: loadHalf, K: 12}, {Op: jumpEqual, Jf: 1, K: 0x0806}, {Op: ret, K: 64}, {Op: ret}}})
	if err != nil {
		return err
	}
	head := make([]byte, 24)
	if _, err := io.ReadFull(stream, head); err != nil {
		return err
	}
	if magic, link := binary.LittleEndian.Uint32(head), binary.LittleEndian.Uint32(head[20:]); magic != 0xa1b2c3d4 || link != 1 {
		return fmt.Errorf("the file begins %x; want a pcap of Ethernet", head)
	}
	if _, err := v.api[v.awaitOwner()].ServiceRestart(ctx, "kubelet"); err != nil {
		return err
	}
	for {
		record := make([]byte, 16)
		if _, err := io.ReadFull(stream, record); err != nil {
			return err
		}
		frame := make([]byte, binary.LittleEndian.Uint32(record[8:]))
		if _, err := io.ReadFull(stream, frame); err != nil {
			return err
		}
		if frame[12] != 8 || frame[13] != 6 || len(frame) < 42 {
			return fmt.Errorf("captured %x; want ARP only", frame)
		}
		if vip := DefaultVIP.As4(); [4]byte(frame[28:32]) == vip && [4]byte(frame[38:42]) == vip {
			return nil
		}
	}
}

// checkCertificates checks that a node's certificate includes the VIP if and only if the node has ever owned the
// VIP.
func (v *tour) checkCertificates(context.Context) error {
	v.awaitOwner()
	for _, n := range v.names {
		had := lastEventTime(events(v.t, v.lab), n, "address-added") != 0
		state, err := v.handshake(v.addrs[n], longTimeout)
		if err != nil {
			return err
		}
		if names := state.PeerCertificates[0].VerifyHostname(DefaultVIP.String()) == nil; names != had {
			return fmt.Errorf("the certificate of %s includes the VIP: %t; the node has owned the VIP: %t", n, names, had)
		}
	}
	return nil
}

func (v *tour) checkClusterHealth(ctx context.Context) error {
	stream, err := v.admin.ClusterHealthCheck(ctx, 30*time.Second, &cluster.ClusterInfo{ControlPlaneNodes: []string{"10.5.0.2", "10.5.0.3", "10.5.0.4"}})
	if err != nil {
		return err
	}
	last := ""
	for {
		msg, err := stream.Recv()
		if errors.Is(err, io.EOF) && strings.HasSuffix(last, ": OK") {
			return nil
		}
		if err != nil {
			return fmt.Errorf("the health check ended with %w after %q; want it to pass", err, last)
		}
		last = msg.GetMessage()
	}
}

func (v *tour) checkKubeconfig(ctx context.Context) error {
	data, err := v.admin.Kubeconfig(ctx)
	if err != nil {
		return err
	}
	cfg, err := clientcmd.RESTConfigFromKubeConfig(data)
	if err != nil {
		return err
	}
	cfg.Dial = v.dial
	client, err := rest.HTTPClientFor(cfg)
	if err != nil {
		return err
	}
	defer client.CloseIdleConnections()
	resp, err := client.Get(cfg.Host + "/api/v1/nodes")
	if err != nil {
		return err
	}
	_ = resp.Body.Close()
	if cfg.Host != "https://10.5.0.50:6443" || resp.StatusCode != http.StatusOK {
		return fmt.Errorf("the nodes at %s = %s; want a list, from the VIP", cfg.Host, resp.Status)
	}
	return nil
}

func (v *tour) checkReadableFiles(ctx context.Context) error {
	text, err := readStream(v.admin.MachineClient.Read(ctx, &machineapi.ReadRequest{Path: "/proc/net/arp"}))
	if err != nil || !strings.Contains(text, "10.5.0.3 ") {
		return fmt.Errorf("ARP cache of cp-1 = %q, %w; want an entry for cp-2", text, err)
	}
	for _, path := range []string{"/etc/passwd", "/proc/net/../1/environ", "/proc/net/none"} {
		if _, err := readStream(v.admin.MachineClient.Read(ctx, &machineapi.ReadRequest{Path: path})); talosclient.StatusCode(err) != codes.NotFound {
			return fmt.Errorf("reading %s = %w; want NotFound", path, err)
		}
	}
	return nil
}
