// Package talosapi implements the Talos API of an emulated node. The API is gRPC with mutual TLS on port
// 50000. Roles come from the client's certificate, and calls are routed to other nodes according to their
// metadata.
//
// As in Talos, apid terminates TLS and routes each call, and machined authorizes and handles the call. In the
// lab, apid connects to machined in memory.
//
// Its exported names may change at any time.
package talosapi

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	cosiv1alpha1 "github.com/cosi-project/runtime/api/v1alpha1"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/cosi-project/runtime/pkg/state/protobuf/server"
	"github.com/siderolabs/grpc-proxy/proxy"
	clusterapi "github.com/siderolabs/talos/pkg/machinery/api/cluster"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	timeapi "github.com/siderolabs/talos/pkg/machinery/api/time"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	labnode "github.com/vipctl/vipctl/pkg/lab/node"
)

// Port is the port of every Talos API (Talos: constants.ApidPort).
const Port = constants.ApidPort

// Config holds the settings and dependencies of a Server.
type Config struct {
	// Hostname returns the node's current hostname.
	Hostname func() (string, error)
	// TalosVersion is the node's Talos release, such as "v1.13.9".
	TalosVersion string
	// UpgradeTime is how long the installation of an image takes.
	UpgradeTime time.Duration
	// Started is the start time of this boot, and BootTime is the same time in Unix seconds. BootID is the
	// content of /proc/sys/kernel/random/boot_id.
	Started  time.Time
	BootTime uint64
	BootID   string
	// State holds the node's resources and their definitions.
	State state.State
	// Events holds the node's Talos events. Logs holds the node's kernel, service and container logs.
	Events *EventLog
	Logs   *Logs
	// Sequencer and Services execute client requests on the machine.
	Sequencer Sequencer
	Services  Services
	// Dir is the directory that serves as the node's disk.
	Dir string
	// Containers returns the node's Kubernetes containers, named as in Talos but without the namespace. If it
	// is nil, the node has no containers.
	Containers func() []*machine.ContainerInfo
	// Etcd is a client for the local etcd member. The Server does not close it.
	Etcd *clientv3.Client
	// EtcdVersions replaces the versions of the real etcd.
	EtcdVersions EtcdVersions
	// NoLeaderAfter is how long EtcdStatus delays its response if etcd has no leader.
	NoLeaderAfter time.Duration
	// EtcdCluster returns a new client that connects to all etcd members, for calls that must not depend on
	// the local member. The Server closes the client.
	EtcdCluster func() (*clientv3.Client, error)
	// Kubeconfig returns a new kubeconfig for an administrator.
	Kubeconfig func() ([]byte, error)
	// Talosconfig returns a new talosconfig for the role that expires after ttl.
	Talosconfig func(role string, ttl time.Duration) ([]byte, error)
	// Capture captures the requested packets and passes them to write in pcap format, until ctx is done or
	// write fails.
	Capture func(ctx context.Context, req *machine.PacketCaptureRequest, write func([]byte) error) error
	// ServerTLS is used to serve clients. ProxyTLS is used to forward calls to other nodes.
	ServerTLS *tls.Config
	ProxyTLS  *tls.Config
	// IsLocal reports whether a call's target is this node.
	IsLocal func(target string) bool
	// HCloud makes the node report Hetzner Cloud as its platform.
	HCloud bool
	// Worker selects the behavior of a worker node. A worker does not forward calls, and returns
	// Unimplemented for control plane methods.
	Worker bool
	// Maintenance selects the behavior of a node in maintenance mode. Such a node grants every client the
	// os:reader role and does not forward calls (Talos v1.13.9
	// internal/app/machined/pkg/controllers/runtime/api_service_config.go).
	Maintenance bool
	// Faults injects faults into the API's connections.
	Faults *Faults
	// Clock is the node's clock. A nil clock uses the real time.
	Clock *Clock
	// Port is the Talos API port of the other nodes. Zero selects the default port.
	Port uint16
}

func (cfg Config) release() labnode.Release {
	return labnode.Config{TalosVersion: cfg.TalosVersion}.Release()
}

// hasChange reports whether the node's Talos release includes the change.
func (cfg Config) hasChange(change labnode.Change) bool { return cfg.release().HasChange(change) }

// Sequencer starts the machine's sequences. Reboot, Shutdown and Reset run asynchronously and return the
// actor ID that identifies the sequence's events.
type Sequencer interface {
	Reboot(mode machine.RebootRequest_Mode) (actor string)
	Shutdown(force bool) (actor string)
	// Reset wipes the EPHEMERAL partition and reboots.
	Reset(*machine.ResetRequest) (actor string)
	// Bootstrap starts a new etcd cluster with this node as its only member. If etcd already has data, it
	// returns the same gRPC status as Talos.
	Bootstrap(req *machine.BootstrapRequest) error
	// LeaveEtcd removes the node from the etcd cluster, and deletes its etcd data.
	LeaveEtcd(ctx context.Context) error
	// Install and SelectPrevious choose the Talos image of the next boot. They do not reboot the machine.
	Install(image labnode.Image) error
	SelectPrevious() error
	// ApplyConfig replaces the machine configuration. A staged configuration takes effect at the next boot.
	ApplyConfig(cfg config.Provider, staged bool) error
}

// Services lists and controls the machine's services.
type Services interface {
	List() []*machine.ServiceInfo
	// RestartKubelet returns once the kubelet has been stopped and started again. If ctx is canceled, the kubelet stays
	// stopped.
	RestartKubelet(ctx context.Context) error
	// StartKubelet starts a kubelet that was stopped.
	StartKubelet() error
}

// Server serves the Talos API of one node.
type Server struct {
	apid     *grpc.Server
	machined *grpc.Server
	inner    *bufconn.Listener
	router   *router
	// reboots is read-locked while apid handles a Reboot call.
	reboots sync.RWMutex
}

// New creates a Server. Call Serve to start it.
func New(cfg Config) (*Server, error) {
	s := &Server{inner: bufconn.Listen(1 << 20)}
	local, err := grpc.NewClient("passthrough:///machined",
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return s.inner.DialContext(ctx) }),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(proxyCallOptions()...),
	)
	if err != nil {
		return nil, fmt.Errorf("failed to connect apid to machined: %w", err)
	}
	s.router = &router{cfg: cfg, local: local, conns: map[string]*grpc.ClientConn{}}
	s.machined = newMachined(cfg, s.router)
	s.apid = grpc.NewServer(
		grpc.Creds(cfg.Faults.serverCredentials(cfg.ServerTLS)),
		grpc.ForceServerCodecV2(cfg.Faults.wrapCodec(proxy.Codec())),
		grpc.MaxRecvMsgSize(constants.GRPCMaxMessageSize),
		grpc.StreamInterceptor(s.trackReboots),
		grpc.UnknownServiceHandler(proxy.TransparentHandler(s.router.selectBackends, proxy.WithStreamedDetector(isServerStreaming))),
	)
	return s, nil
}

// newMachined returns the gRPC server that authorizes and handles calls. As in Talos, the server has no
// keepalive policy, so grpc-go rejects pings that are less than 5 minutes apart.
func newMachined(cfg Config, r *router) *grpc.Server {
	machined := grpc.NewServer(
		grpc.MaxRecvMsgSize(constants.GRPCMaxMessageSize),
		grpc.UnaryInterceptor(cfg.authorizeUnary),
		grpc.StreamInterceptor(cfg.authorizeStream),
	)
	machine.RegisterMachineServiceServer(machined, &machineService{cfg: cfg})
	if cfg.hasChange(labnode.LifecycleAPI) {
		machine.RegisterImageServiceServer(machined, imageService{})
		machine.RegisterLifecycleServiceServer(machined, &lifecycleService{cfg: cfg})
	}
	timeapi.RegisterTimeServiceServer(machined, &timeService{clock: cfg.Clock, state: cfg.State})
	clusterapi.RegisterClusterServiceServer(machined, &clusterService{cfg: cfg, router: r})
	var resources cosiv1alpha1.StateServer = server.NewState(state.Filter(cfg.State, cfg.checkAccess))
	if cfg.hasChange(labnode.Redaction) {
		resources = rewritingServer{StateServer: resources, rewrite: redactMessages}
	}
	if !cfg.hasChange(labnode.QuotesConfig) {
		resources = rewritingServer{StateServer: resources, rewrite: unquoteMachineConfigs}
	}
	cosiv1alpha1.RegisterStateServer(machined, resources)
	return machined
}

// Serve serves the API on the listener. It returns nil after Stop is called.
func (s *Server) Serve(ln net.Listener) error {
	inner := make(chan error, 1)
	go func() { inner <- s.machined.Serve(s.inner) }()
	err := s.apid.Serve(ln)
	s.machined.Stop()
	return errors.Join(err, <-inner)
}

// trackReboots makes Stop wait for the response to a Reboot call, because a forced reboot stops the server at once.
func (s *Server) trackReboots(service any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	if info.FullMethod == machine.MachineService_Reboot_FullMethodName {
		s.reboots.RLock()
		defer s.reboots.RUnlock()
	}
	return handler(service, stream)
}

// flushTime is how long the connections stay open so that the final events and responses can reach the clients.
const flushTime = 20 * time.Millisecond

// Stop responds to a pending Reboot call. It then terminates all other calls and connections, and closes the listener.
func (s *Server) Stop() {
	s.reboots.Lock()
	defer s.reboots.Unlock()
	time.Sleep(flushTime)
	s.apid.Stop()
	s.machined.Stop()
	s.router.close()
}
