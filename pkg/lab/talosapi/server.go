// Package talosapi is the Talos API of an emulated node, as clients see it: gRPC with mutual TLS on port 50000,
// roles from the client's certificate, and calls that are routed to other nodes according to their metadata.
//
// As in Talos, apid terminates TLS and routes each call, and machined checks the client's roles and answers.
// Here apid reaches machined in memory.
//
// Its exported names may change at any time.
package talosapi

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"time"

	cosiv1alpha1 "github.com/cosi-project/runtime/api/v1alpha1"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/cosi-project/runtime/pkg/state/protobuf/server"
	"github.com/siderolabs/grpc-proxy/proxy"
	clusterapi "github.com/siderolabs/talos/pkg/machinery/api/cluster"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	timeapi "github.com/siderolabs/talos/pkg/machinery/api/time"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"
)

// Port is the port of every Talos API (Talos: constants.ApidPort).
const Port = constants.ApidPort

// Config has everything that a Server needs to answer.
type Config struct {
	// Hostname returns the node's host name, which can change.
	Hostname func() (string, error)
	// TalosVersion is the node's release: "v1.13.9".
	TalosVersion string
	// Started is the start of this boot, and BootTime the same in Unix seconds. BootID is the boot's
	// /proc/sys/kernel/random/boot_id.
	Started  time.Time
	BootTime uint64
	BootID   string
	// State has the node's resources and their definitions.
	State state.State
	// Events and Logs are the node's events and logs.
	Events *EventLog
	Logs   *Logs
	// Sequencer and Services carry out clients' requests to the machine.
	Sequencer Sequencer
	Services  Services
	// Dir is the directory with the node's disk.
	Dir string
	// Containers returns the containers of the node's pods, with Talos's names and without the namespace; nil means none.
	Containers func() []*machine.ContainerInfo
	// Etcd is a client of the node's own member. The Server does not close it.
	Etcd *clientv3.Client
	// NoLeaderAfter is how long EtcdStatus takes to answer if etcd has no leader.
	NoLeaderAfter time.Duration
	// EtcdCluster returns a new client of all members, for calls that must not depend on the node's own member.
	// The Server closes it.
	EtcdCluster func() (*clientv3.Client, error)
	// Kubeconfig returns a new kubeconfig for an administrator.
	Kubeconfig func() ([]byte, error)
	// Talosconfig returns a new talosconfig with that role. It expires after ttl.
	Talosconfig func(role string, ttl time.Duration) ([]byte, error)
	// Capture captures the requested packets until the context ends or write fails. It passes them to write as
	// the parts of a pcap file.
	Capture func(ctx context.Context, req *machine.PacketCaptureRequest, write func([]byte) error) error
	// ServerTLS is for clients; ProxyTLS for calls to other nodes.
	ServerTLS *tls.Config
	ProxyTLS  *tls.Config
	// IsLocal reports whether a call's target is this node.
	IsLocal func(target string) bool
	// HCloud makes the node one of Hetzner Cloud.
	HCloud bool
	// Worker makes it the API of a worker: it does not forward calls, and calls
	// about the control plane are Unimplemented.
	Worker bool
	// Maintenance makes it the API of a node without a configuration: it gives all clients the role os:reader
	// and does not forward calls (Talos v1.13.9
	// internal/app/machined/pkg/controllers/runtime/api_service_config.go).
	Maintenance bool
	// Faults are the faults of the API.
	Faults *Faults
	// Clock is the node's clock; nil means the correct time.
	Clock *Clock
	// Port is the port of the other nodes' APIs; 0 means Port.
	Port uint16
}

// Sequencer starts the machine's sequences. Reboot, Shutdown and Reset return before the sequence runs. They
// return the actor ID of its events.
type Sequencer interface {
	Reboot(mode machine.RebootRequest_Mode) (actor string)
	Shutdown(force bool) (actor string)
	// Reset wipes the partition EPHEMERAL and reboots.
	Reset(graceful bool) (actor string)
	// Bootstrap starts a new etcd cluster with this node as its only member. If etcd already has data, it
	// returns the same gRPC status as Talos.
	Bootstrap() error
}

// Services are the services of the machine.
type Services interface {
	List() []*machine.ServiceInfo
	// RestartKubelet returns once the kubelet has been stopped and started again.
	RestartKubelet() error
	// StartKubelet starts a kubelet that was stopped.
	StartKubelet() error
}

// Server serves the Talos API of one node.
type Server struct {
	apid     *grpc.Server
	machined *grpc.Server
	inner    *bufconn.Listener
	router   *router
}

// New returns a Server that does not serve yet.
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
		grpc.Creds(cfg.Faults.credentials(cfg.ServerTLS)),
		grpc.ForceServerCodecV2(cfg.Faults.codec(proxy.Codec())),
		grpc.MaxRecvMsgSize(constants.GRPCMaxMessageSize),
		grpc.UnknownServiceHandler(proxy.TransparentHandler(s.router.direct, proxy.WithStreamedDetector(isStreamed))),
	)
	return s, nil
}

// newMachined returns the server of the services, which checks the clients' roles. Like Talos, it has no
// keep-alive policy, so grpc-go refuses pings at intervals of less than 5 minutes.
func newMachined(cfg Config, r *router) *grpc.Server {
	machined := grpc.NewServer(
		grpc.MaxRecvMsgSize(constants.GRPCMaxMessageSize),
		grpc.UnaryInterceptor(cfg.authorizeUnary),
		grpc.StreamInterceptor(cfg.authorizeStream),
	)
	machine.RegisterMachineServiceServer(machined, &machineService{cfg: cfg})
	timeapi.RegisterTimeServiceServer(machined, &timeService{clock: cfg.Clock})
	clusterapi.RegisterClusterServiceServer(machined, &clusterService{cfg: cfg, router: r})
	cosiv1alpha1.RegisterStateServer(machined, server.NewState(state.Filter(cfg.State, accessPolicy(cfg.State))))
	return machined
}

// Serve serves the API on the listener until Stop. It then returns nil.
func (s *Server) Serve(ln net.Listener) error {
	inner := make(chan error, 1)
	go func() { inner <- s.machined.Serve(s.inner) }()
	err := s.apid.Serve(ln)
	s.machined.Stop()
	return errors.Join(err, <-inner)
}

// Stop ends every call and connection at once and closes the listener.
func (s *Server) Stop() {
	s.apid.Stop()
	s.machined.Stop()
	s.router.close()
}
