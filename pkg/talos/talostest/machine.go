package talostest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/siderolabs/talos/pkg/machinery/api/common"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	timeapi "github.com/siderolabs/talos/pkg/machinery/api/time"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// Hostname returns the node's name. Like the methods below, it implements the Talos API.
func (n *Node) Hostname(context.Context, *emptypb.Empty) (*machineapi.HostnameResponse, error) {
	return &machineapi.HostnameResponse{Messages: []*machineapi.Hostname{{Hostname: n.Name}}}, nil
}

// Version returns a fixed Talos version.
func (n *Node) Version(context.Context, *emptypb.Empty) (*machineapi.VersionResponse, error) {
	return &machineapi.VersionResponse{Messages: []*machineapi.Version{{
		Version: &machineapi.VersionInfo{Tag: "v1.13.9"}, Platform: &machineapi.PlatformInfo{Name: "metal", Mode: "metal-mode"},
	}}}, nil
}

// SystemStat returns the boot time, and the CPU times of two CPUs after one minute of uptime.
func (n *Node) SystemStat(context.Context, *emptypb.Empty) (*machineapi.SystemStatResponse, error) {
	return &machineapi.SystemStatResponse{Messages: []*machineapi.SystemStat{{
		BootTime: n.boot, CpuTotal: &machineapi.CPUStat{User: 20, Idle: 100}, Cpu: []*machineapi.CPUStat{{}, {}},
	}}}, nil
}

// ServiceList returns etcd, a running service without a health check, a service that is still preparing, and the
// services from AddUnhealthyService.
func (n *Node) ServiceList(context.Context, *emptypb.Empty) (*machineapi.ServiceListResponse, error) {
	n.mu.Lock()
	etcd := &machineapi.ServiceInfo{Id: "etcd", State: cmp.Or(n.etcdState, "Running"), Health: &machineapi.ServiceHealth{Healthy: n.etcdState == ""}}
	if n.etcdState != "" {
		etcd.Events = &machineapi.ServiceEvents{Events: []*machineapi.ServiceEvent{{Msg: "Starting service", State: "Starting"}, {Msg: n.etcdEvent, State: n.etcdState}}}
	}
	defer n.mu.Unlock()
	services := []*machineapi.ServiceInfo{
		etcd,
		{Id: "machined", State: "Running", Health: &machineapi.ServiceHealth{Unknown: true}},
		{Id: "udevd", State: "Preparing"},
	}
	return &machineapi.ServiceListResponse{Messages: []*machineapi.ServiceList{{Services: append(services, n.services...)}}}, nil
}

// EtcdMemberList returns the members from SetMembers. It rejects a request without QueryLocal.
func (n *Node) EtcdMemberList(_ context.Context, req *machineapi.EtcdMemberListRequest) (*machineapi.EtcdMemberListResponse, error) {
	if !req.GetQueryLocal() {
		return nil, fmt.Errorf("any member's list is not %s's", n.Name)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return &machineapi.EtcdMemberListResponse{Messages: []*machineapi.EtcdMembers{{Members: n.members}}}, nil
}

// EtcdStatus returns the status from SetEtcdStatus.
func (n *Node) EtcdStatus(context.Context, *emptypb.Empty) (*machineapi.EtcdStatusResponse, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return &machineapi.EtcdStatusResponse{Messages: []*machineapi.EtcdStatus{{MemberStatus: n.status}}}, nil
}

// EtcdAlarmList returns one member with an alarm and one member without an alarm, until DisarmAlarms is called.
func (n *Node) EtcdAlarmList(context.Context, *emptypb.Empty) (*machineapi.EtcdAlarmListResponse, error) {
	if n.disarmed.Load() {
		return &machineapi.EtcdAlarmListResponse{Messages: []*machineapi.EtcdAlarm{{}}}, nil
	}
	return &machineapi.EtcdAlarmListResponse{Messages: []*machineapi.EtcdAlarm{{MemberAlarms: []*machineapi.EtcdMemberAlarm{
		{MemberId: 0xa2, Alarm: machineapi.EtcdMemberAlarm_NOSPACE}, {MemberId: 0xa1, Alarm: machineapi.EtcdMemberAlarm_NONE},
	}}}}, nil
}

// DisarmAlarms empties the node's etcd alarm list.
func (n *Node) DisarmAlarms() { n.disarmed.Store(true) }

// Reboot records the call.
func (n *Node) Reboot(_ context.Context, req *machineapi.RebootRequest) (*machineapi.RebootResponse, error) {
	n.withLock(func() { n.done = append(n.done, "reboot "+req.GetMode().String()) })
	return &machineapi.RebootResponse{Messages: []*machineapi.Reboot{{}}}, nil
}

// Shutdown records the call.
func (n *Node) Shutdown(context.Context, *machineapi.ShutdownRequest) (*machineapi.ShutdownResponse, error) {
	n.withLock(func() { n.done = append(n.done, "shutdown") })
	return &machineapi.ShutdownResponse{Messages: []*machineapi.Shutdown{{}}}, nil
}

// EtcdForfeitLeadership records the call.
func (n *Node) EtcdForfeitLeadership(context.Context, *machineapi.EtcdForfeitLeadershipRequest) (*machineapi.EtcdForfeitLeadershipResponse, error) {
	n.withLock(func() { n.done = append(n.done, "forfeit") })
	return &machineapi.EtcdForfeitLeadershipResponse{Messages: []*machineapi.EtcdForfeitLeadership{{}}}, nil
}

// ServiceRestart records the call.
func (n *Node) ServiceRestart(_ context.Context, req *machineapi.ServiceRestartRequest) (*machineapi.ServiceRestartResponse, error) {
	n.withLock(func() { n.done = append(n.done, "restart "+req.GetId()) })
	return &machineapi.ServiceRestartResponse{Messages: []*machineapi.ServiceRestart{{}}}, nil
}

// Logs streams the requested lines of a log that was set with SetLog.
func (n *Node) Logs(req *machineapi.LogsRequest, stream grpc.ServerStreamingServer[common.Data]) error {
	ofService := req.GetNamespace() == "system" && req.GetDriver() == common.ContainerDriver_CONTAINERD
	ofPod := req.GetNamespace() == "k8s.io" && req.GetDriver() == common.ContainerDriver_CRI
	if (!ofService && !ofPod) || req.GetTailLines() == 0 || req.GetFollow() {
		return fmt.Errorf("%v asks for no lines of a service or a pod, or for all to come", req)
	}
	return n.sendTail("Logs", req.GetId(), int(req.GetTailLines()), stream)
}

// Containers returns the containers from SetContainers.
func (n *Node) Containers(_ context.Context, req *machineapi.ContainersRequest) (*machineapi.ContainersResponse, error) {
	if req.GetNamespace() != "k8s.io" || req.GetDriver() != common.ContainerDriver_CRI {
		return nil, fmt.Errorf("%v does not ask for the containers of Kubernetes", req)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return &machineapi.ContainersResponse{Messages: []*machineapi.Container{{Containers: n.pods}}}, nil
}

// Dmesg streams the log that was set for "kernel".
func (n *Node) Dmesg(_ *machineapi.DmesgRequest, stream grpc.ServerStreamingServer[common.Data]) error {
	return n.send("Dmesg", "kernel", stream)
}

// Read streams the log that was set for the path.
func (n *Node) Read(req *machineapi.ReadRequest, stream grpc.ServerStreamingServer[common.Data]) error {
	return n.send("Read", req.GetPath(), stream)
}

// List describes the file that was set with SetLog for the path.
func (n *Node) List(req *machineapi.ListRequest, stream grpc.ServerStreamingServer[machineapi.FileInfo]) error {
	if err := n.runResponseHook(stream.Context(), "List"); err != nil {
		return err
	}
	n.mu.Lock()
	content, exists := n.logs[req.GetRoot()]
	n.mu.Unlock()
	if !exists {
		return fmt.Errorf("lstat %s: no such file or directory", req.GetRoot())
	}
	return stream.Send(&machineapi.FileInfo{Name: req.GetRoot(), Size: int64(len(content))})
}

// EtcdSnapshot streams the data that was set with SetLog for "snapshot".
func (n *Node) EtcdSnapshot(_ *machineapi.EtcdSnapshotRequest, stream grpc.ServerStreamingServer[common.Data]) error {
	return n.send("EtcdSnapshot", "snapshot", stream)
}

// PacketCapture streams the data that was set with SetLog for the interface.
func (n *Node) PacketCapture(req *machineapi.PacketCaptureRequest, stream grpc.ServerStreamingServer[common.Data]) error {
	return n.send("PacketCapture", req.GetInterface(), stream)
}

func (n *Node) send(call, id string, stream grpc.ServerStreamingServer[common.Data]) error {
	return n.sendTail(call, id, -1, stream)
}

// sendTail sends the last lines, or all if tail is -1, as the Talos API does.
func (n *Node) sendTail(call, id string, tail int, stream grpc.ServerStreamingServer[common.Data]) error {
	n.mu.Lock()
	text, ok := n.logs[id]
	n.mu.Unlock()
	if !ok && id == "controller-runtime" { // every node has this log, and a hook can tell it from the logs of a test
		call, text, ok = "DefaultControllerLog", "2026-03-01T12:00:00Z DEBUG controller starting {}\n", true
	}
	if !ok {
		return fmt.Errorf("log %q was not registered", id)
	}
	if lines := strings.SplitAfter(text, "\n"); tail >= 0 && len(lines) > tail {
		text = strings.Join(lines[len(lines)-tail:], "")
	}
	const piece = 100 // the chunk size in bytes; a chunk can end in the middle of a line
	for part := range slices.Chunk([]byte(text), piece) {
		err := n.runResponseHook(stream.Context(), call)
		if errors.Is(err, io.EOF) { // Talos ends a stream without an error if it cannot read the source
			return nil
		}
		if err != nil {
			return err
		}
		if err := stream.Send(&common.Data{Bytes: part}); err != nil {
			return err
		}
	}
	return n.runResponseHook(stream.Context(), call)
}

// clock is a node's time service.
type clock struct {
	timeapi.UnimplementedTimeServiceServer
	node *Node
}

// Time responds for the first server in the machine configuration layer, or else for the Talos default.
func (c clock) Time(ctx context.Context, _ *emptypb.Empty) (*timeapi.TimeResponse, error) {
	server := constants.DefaultNTPServer
	spec, err := safe.StateGetByID[*network.TimeServerSpec](ctx, c.node.State, network.TimeServerID)
	if err == nil && spec.TypedSpec().ConfigLayer == network.ConfigMachineConfiguration {
		server = spec.TypedSpec().NTPServers[0]
	}
	c.node.mu.Lock()
	defer c.node.mu.Unlock()
	return &timeapi.TimeResponse{Messages: []*timeapi.Time{{
		Server: server, Localtime: timestamppb.New(time.Now().Add(c.node.ahead)), Remotetime: timestamppb.Now(),
	}}}, nil
}

// TimeCheck is like Time, but hangs for the server named "silent".
func (c clock) TimeCheck(ctx context.Context, req *timeapi.TimeRequest) (*timeapi.TimeResponse, error) {
	if req.GetServer() == "silent" {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return c.Time(ctx, &emptypb.Empty{})
}

// Netstat returns the connections from SetSockets.
func (n *Node) Netstat(context.Context, *machineapi.NetstatRequest) (*machineapi.NetstatResponse, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return &machineapi.NetstatResponse{Messages: []*machineapi.Netstat{{Connectrecord: n.sockets}}}, nil
}

// ServiceStart records the call.
func (n *Node) ServiceStart(_ context.Context, req *machineapi.ServiceStartRequest) (*machineapi.ServiceStartResponse, error) {
	n.withLock(func() { n.done = append(n.done, "start "+req.GetId()) })
	return &machineapi.ServiceStartResponse{Messages: []*machineapi.ServiceStart{{}}}, nil
}
