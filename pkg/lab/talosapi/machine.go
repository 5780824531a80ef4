package talosapi

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/cosi-project/runtime/pkg/state"
	"github.com/siderolabs/talos/pkg/machinery/api/common"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
)

// machineService implements the Talos MachineService for the local node. Unsupported methods return
// Unimplemented.
type machineService struct {
	machine.UnimplementedMachineServiceServer
	cfg Config
}

// Version returns the node's Talos version and platform. In maintenance mode, the response has no features.
func (s *machineService) Version(context.Context, *emptypb.Empty) (*machine.VersionResponse, error) {
	platform := &machine.PlatformInfo{Name: "metal", Mode: "metal"}
	if s.cfg.HCloud {
		platform = &machine.PlatformInfo{Name: "hcloud", Mode: "cloud"}
	}
	var features *machine.FeaturesInfo
	if !s.cfg.Maintenance {
		features = &machine.FeaturesInfo{Rbac: true}
	}
	return &machine.VersionResponse{Messages: []*machine.Version{{
		Version:  &machine.VersionInfo{Tag: s.cfg.TalosVersion, GoVersion: runtime.Version(), Os: "linux", Arch: runtime.GOARCH},
		Platform: platform,
		Features: features,
	}}}, nil
}

// Hostname returns the node's hostname.
func (s *machineService) Hostname(context.Context, *emptypb.Empty) (*machine.HostnameResponse, error) {
	name, err := s.cfg.Hostname()
	if err != nil {
		return nil, err
	}
	return &machine.HostnameResponse{Messages: []*machine.Hostname{{Hostname: name}}}, nil
}

// etcdData is the node's etcd data directory, which is the only content of /var on a lab node.
const etcdData = "/var/lib/etcd"

// Read streams a file. The only supported files are the boot ID, which clients use to detect reboots, the
// Talos controller log, the network files in /proc, and etcd's data.
func (s *machineService) Read(req *machine.ReadRequest, stream grpc.ServerStreamingServer[common.Data]) error {
	path := filepath.Clean(req.GetPath())
	switch {
	case path == "/proc/sys/kernel/random/boot_id":
		return sendInChunks([]byte(s.cfg.BootID+"\n"), stream)
	case s.cfg.Logs.Files[path] != "":
		path = s.cfg.Logs.Files[path]
	case strings.HasPrefix(path, etcdData+"/"):
		path = filepath.Join(s.cfg.Dir, "etcd", strings.TrimPrefix(path, etcdData))
	case !strings.HasPrefix(path, "/proc/net/") && !strings.HasPrefix(path, "/proc/sys/net/"):
		return status.Errorf(codes.NotFound, "stat %s: no such file or directory", path)
	}
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return status.Errorf(codes.NotFound, "stat %s: no such file or directory", path)
	}
	if err != nil {
		return err
	}
	return sendInChunks(data, stream)
}

func sendInChunks(data []byte, stream grpc.ServerStreamingServer[common.Data]) error {
	for part := range slices.Chunk(data, 1<<20) {
		if err := stream.Send(&common.Data{Bytes: part}); err != nil {
			return err
		}
	}
	return nil
}

// Kubeconfig streams an admin kubeconfig as a gzipped tar archive.
func (s *machineService) Kubeconfig(_ *emptypb.Empty, stream grpc.ServerStreamingServer[common.Data]) error {
	data, err := s.cfg.Kubeconfig()
	if err != nil {
		return err
	}
	var packed bytes.Buffer
	zip := gzip.NewWriter(&packed)
	archive := tar.NewWriter(zip)
	err = archive.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: "kubeconfig", Size: int64(len(data)), Mode: 0o600})
	if err == nil {
		_, err = archive.Write(data)
	}
	if err := errors.Join(err, archive.Close(), zip.Close()); err != nil {
		return err
	}
	return sendInChunks(packed.Bytes(), stream)
}

// PacketCapture streams an interface's packets in pcap format until the client closes the stream.
func (s *machineService) PacketCapture(req *machine.PacketCaptureRequest, stream grpc.ServerStreamingServer[common.Data]) error {
	_, err := s.cfg.State.Get(stream.Context(), network.NewLinkStatus(network.NamespaceName, req.GetInterface()).Metadata())
	if state.IsNotFoundError(err) {
		return status.Errorf(codes.NotFound, "interface %q not found", req.GetInterface())
	}
	if err != nil {
		return err
	}
	return s.cfg.Capture(stream.Context(), req, func(p []byte) error { return stream.Send(&common.Data{Bytes: p}) })
}

// ServiceList returns the services, sorted by ID.
func (s *machineService) ServiceList(context.Context, *emptypb.Empty) (*machine.ServiceListResponse, error) {
	list := s.cfg.Services.List()
	slices.SortFunc(list, func(a, b *machine.ServiceInfo) int { return strings.Compare(a.GetId(), b.GetId()) })
	return &machine.ServiceListResponse{Messages: []*machine.ServiceList{{Services: list}}}, nil
}

// ServiceStart starts the kubelet, the only system service that Talos starts on request. It does nothing if the
// service is running.
func (s *machineService) ServiceStart(_ context.Context, req *machine.ServiceStartRequest) (*machine.ServiceStartResponse, error) {
	running, err := s.isServiceRunning(req.GetId())
	if err == nil && !running {
		err = runKubeletOnlyOperation(req.GetId(), "start", s.cfg.Services.StartKubelet)
	}
	return &machine.ServiceStartResponse{Messages: []*machine.ServiceStart{{
		Resp: fmt.Sprintf("Service %q started", req.GetId()),
	}}}, err
}

// ServiceRestart restarts the kubelet, or starts it if it is not running.
func (s *machineService) ServiceRestart(ctx context.Context, req *machine.ServiceRestartRequest) (*machine.ServiceRestartResponse, error) {
	running, err := s.isServiceRunning(req.GetId())
	switch {
	case err != nil:
	case running:
		err = runKubeletOnlyOperation(req.GetId(), "restart", func() error { return s.cfg.Services.RestartKubelet(ctx) })
	default:
		err = runKubeletOnlyOperation(req.GetId(), "start", s.cfg.Services.StartKubelet)
	}
	return &machine.ServiceRestartResponse{Messages: []*machine.ServiceRestart{{
		Resp: fmt.Sprintf("Service %q restarted", req.GetId()),
	}}}, err
}

// ServiceStop refuses to stop any service, even the kubelet.
func (s *machineService) ServiceStop(_ context.Context, req *machine.ServiceStopRequest) (*machine.ServiceStopResponse, error) {
	running, err := s.isServiceRunning(req.GetId())
	if err == nil && running {
		err = unsupportedOperationError(req.GetId(), "stop")
	}
	return &machine.ServiceStopResponse{Messages: []*machine.ServiceStop{{
		Resp: fmt.Sprintf("Service %q stopped", req.GetId()),
	}}}, err
}

// runKubeletOnlyOperation calls do if the service is the kubelet, and returns an error for any other service. The error
// messages match Talos (v1.13.9 internal/app/machined/pkg/system/system.go).
func runKubeletOnlyOperation(id, verb string, do func() error) error {
	if id != "kubelet" {
		return unsupportedOperationError(id, verb)
	}
	return do()
}

func unsupportedOperationError(id, verb string) error {
	return fmt.Errorf("service %q doesn't support %s operation via API", id, verb)
}

// isServiceRunning reports whether a service is running or is about to start.
func (s *machineService) isServiceRunning(id string) (bool, error) {
	list := s.cfg.Services.List()
	i := slices.IndexFunc(list, func(i *machine.ServiceInfo) bool { return i.GetId() == id })
	if i < 0 {
		return false, fmt.Errorf("service %q not defined", id)
	}
	return !slices.Contains([]string{"Finished", "Failed", "Skipped"}, list[i].GetState()), nil
}

// Reboot starts a reboot. As on Talos, canceling the request does not stop a reboot or a shutdown.
func (s *machineService) Reboot(_ context.Context, req *machine.RebootRequest) (*machine.RebootResponse, error) {
	return &machine.RebootResponse{Messages: []*machine.Reboot{{ActorId: s.cfg.Sequencer.Reboot(req.GetMode())}}}, nil
}

// Shutdown starts a shutdown.
func (s *machineService) Shutdown(_ context.Context, req *machine.ShutdownRequest) (*machine.ShutdownResponse, error) {
	return &machine.ShutdownResponse{Messages: []*machine.Shutdown{{ActorId: s.cfg.Sequencer.Shutdown(req.GetForce())}}}, nil
}

// Reset wipes the system disk or its EPHEMERAL partition.
func (s *machineService) Reset(_ context.Context, req *machine.ResetRequest) (*machine.ResetResponse, error) {
	wipe := req.GetSystemPartitionsToWipe()
	isOnlyEphemeral := len(wipe) == 1 && wipe[0].GetLabel() == constants.EphemeralPartitionLabel && wipe[0].GetWipe()
	hasUserDisks := req.GetMode() == machine.ResetRequest_USER_DISKS || len(req.GetUserDisksToWipe()) > 0
	if hasUserDisks || (len(wipe) > 0 && !isOnlyEphemeral) {
		return nil, status.Error(codes.Unimplemented, "lab nodes can reset only the whole system disk, or EPHEMERAL")
	}
	return &machine.ResetResponse{Messages: []*machine.Reset{{ActorId: s.cfg.Sequencer.Reset(req)}}}, nil
}

// Bootstrap starts a new etcd cluster on this node.
func (s *machineService) Bootstrap(_ context.Context, req *machine.BootstrapRequest) (*machine.BootstrapResponse, error) {
	if s.cfg.Worker {
		return nil, status.Error(codes.FailedPrecondition, "bootstrap can only be performed on a control plane node")
	}
	if err := s.cfg.Sequencer.Bootstrap(req); err != nil {
		return nil, err
	}
	return &machine.BootstrapResponse{Messages: []*machine.Bootstrap{{}}}, nil
}
