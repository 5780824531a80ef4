package talostest

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	cosiv1alpha1 "github.com/cosi-project/runtime/api/v1alpha1"
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/cosi-project/runtime/pkg/state/impl/inmem"
	"github.com/cosi-project/runtime/pkg/state/impl/namespaced"
	"github.com/cosi-project/runtime/pkg/state/protobuf/server"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	timeapi "github.com/siderolabs/talos/pkg/machinery/api/time"
	machinetype "github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/siderolabs/talos/pkg/machinery/resources/cluster"
	"github.com/siderolabs/talos/pkg/machinery/resources/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/etcd"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// Node is a fake control plane node. State holds its resources.
type Node struct {
	machineapi.UnimplementedMachineServiceServer
	Name, Addr string
	State      state.State

	network   *Network
	mu        sync.Mutex
	gate      func(context.Context, string) error // protected by mu, like the fields below
	members   []*machineapi.EtcdMember
	status    *machineapi.EtcdMemberStatus
	boot      uint64
	ahead     time.Duration
	done      []string
	blank     bool
	etcdState string // the state of the etcd service if it is unhealthy
	etcdEvent string // the message of the etcd service's last event
	services  []*machineapi.ServiceInfo
	sockets   []*machineapi.ConnectRecord
	mounts    []*machineapi.MountStat
	memory    *machineapi.MemInfo
	logs      map[string]string // by ID or path
	pods      []*machineapi.ContainerInfo

	disarmed atomic.Bool // the etcd alarm list is empty
}

// StartNode starts a control plane node with the node ID "id-of-" followed by its name.
func (w *Network) StartNode(name, addr string) *Node {
	w.t.Helper()
	n := &Node{Name: name, Addr: addr, State: state.WrapCore(namespaced.NewState(inmem.Build)), network: w, boot: 1_700_000_000, status: &machineapi.EtcdMemberStatus{MemberId: 1}}
	identity := cluster.NewIdentity(cluster.NamespaceName, cluster.LocalIdentity)
	identity.TypedSpec().NodeID = "id-of-" + name
	typ := config.NewMachineType()
	typ.SetMachineType(machinetype.TypeControlPlane)
	nodeIPConfig := k8s.NewNodeIPConfig(k8s.NamespaceName, k8s.KubeletID)
	nodeIPConfig.TypedSpec().ValidSubnets = []string{"0.0.0.0/0"}
	nodeIP := k8s.NewNodeIP(k8s.NamespaceName, k8s.KubeletID)
	nodeIP.TypedSpec().Addresses = []netip.Addr{netip.MustParseAddr(addr)}
	n.PutResources(identity, typ, nodeIP, nodeIPConfig)
	n.AddAddress(addr + "/24")
	n.SetMembers()
	n.SetMounts(&machineapi.MountStat{Filesystem: "/dev/sda4", MountedOn: "/var", Size: 100 << 30, Available: 90 << 30})
	n.SetMemory(8<<30, 6<<30)
	n.serve(w.Listen(net.JoinHostPort(addr, "50000")), addr, VIP.String(), "127.0.0.1", "10.5.0.2") // the last two are for addresses that route to the node
	w.mu.Lock()
	defer w.mu.Unlock()
	w.nodes[addr] = n
	return n
}

// PutResources creates resources, or replaces existing ones.
func (n *Node) PutResources(all ...resource.Resource) {
	n.network.t.Helper()
	for _, r := range all {
		n.DestroyResource(r)
		if err := n.State.Create(n.network.t.Context(), r); err != nil {
			n.network.t.Fatal(err)
		}
	}
}

// DestroyResource destroys a resource, if it exists.
func (n *Node) DestroyResource(r resource.Resource) {
	n.network.t.Helper()
	if err := n.State.Destroy(n.network.t.Context(), r.Metadata()); err != nil && !state.IsNotFoundError(err) {
		n.network.t.Fatal(err)
	}
}

func newAddressStatus(prefix string) *network.AddressStatus {
	r := network.NewAddressStatus(network.NamespaceName, "eth0/"+prefix)
	r.TypedSpec().Address, r.TypedSpec().LinkName = netip.MustParsePrefix(prefix), "eth0"
	return r
}

// AddAddress adds an address to eth0, such as "10.5.0.50/32".
func (n *Node) AddAddress(prefix string) { n.PutResources(newAddressStatus(prefix)) }

// RemoveAddress removes an address from eth0.
func (n *Node) RemoveAddress(prefix string) { n.DestroyResource(newAddressStatus(prefix)) }

// AcquireVIP assigns a VIP to the node, as the VIP operator does after winning the election.
func (n *Node) AcquireVIP(vip string) {
	spec := network.NewAddressSpec(network.NamespaceName, "eth0/"+vip+"/32")
	spec.TypedSpec().Address, spec.TypedSpec().LinkName = netip.MustParsePrefix(vip+"/32"), "eth0"
	spec.TypedSpec().ConfigLayer = network.ConfigOperator
	n.PutResources(spec)
	n.AddAddress(vip + "/32")
}

// ReleaseVIP removes a VIP from the node.
func (n *Node) ReleaseVIP(vip string) {
	n.RemoveAddress(vip + "/32")
	n.DestroyResource(network.NewAddressSpec(network.NamespaceName, "eth0/"+vip+"/32"))
}

// ConfigureVIPs sets the VIPs in the node's configuration.
func (n *Node) ConfigureVIPs(vips ...string) {
	r := etcd.NewConfig(etcd.NamespaceName, etcd.ConfigID)
	r.TypedSpec().AdvertiseExcludeSubnets = vips
	n.PutResources(r)
}

// AddDiscoveredMember adds a member to the node's discovery data.
func (n *Node) AddDiscoveredMember(name string, typ machinetype.Type, addrs ...string) {
	r := cluster.NewMember(cluster.NamespaceName, name)
	r.TypedSpec().NodeID, r.TypedSpec().Hostname, r.TypedSpec().MachineType = "id-of-"+name, name, typ
	for _, a := range addrs {
		r.TypedSpec().Addresses = append(r.TypedSpec().Addresses, netip.MustParseAddr(a))
	}
	n.PutResources(r)
}

// withLock calls change with the node's mutex held.
func (n *Node) withLock(change func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	change()
}

// SetResponseHook sets a hook that runs before each response. The hook receives the method name, such as "Hostname", or
// the resource type. It can delay the response or return an error.
func (n *Node) SetResponseHook(gate func(ctx context.Context, what string) error) {
	n.withLock(func() { n.gate = gate })
}

// Hang is a response hook that blocks every response.
func Hang(ctx context.Context, _ string) error {
	<-ctx.Done()
	return ctx.Err()
}

// SetMembers sets the node's etcd member list. Member IDs start at 1.
func (n *Node) SetMembers(nodes ...*Node) {
	members := []*machineapi.EtcdMember{}
	for i, m := range nodes {
		members = append(members, &machineapi.EtcdMember{Id: uint64(i + 1), Hostname: m.Name, PeerUrls: []string{"https://" + net.JoinHostPort(m.Addr, "2380")}, ClientUrls: []string{"https://" + net.JoinHostPort(m.Addr, "2379")}})
	}
	n.withLock(func() { n.members = members })
}

// BootstrapEtcd makes the node the only member of a new etcd cluster.
func (n *Node) BootstrapEtcd(memberID uint64) {
	n.SetMembers(n)
	n.withLock(func() { n.members[0].Id = memberID })
	n.SetEtcdStatus(&machineapi.EtcdMemberStatus{MemberId: memberID, Leader: memberID})
	n.SetSockets()
}

// SetEtcdStatus sets the status of the node's etcd.
func (n *Node) SetEtcdStatus(status *machineapi.EtcdMemberStatus) {
	n.withLock(func() { n.status = status })
}

// SetEtcdUnhealthy marks the etcd service as unhealthy, with the given state and last event message.
func (n *Node) SetEtcdUnhealthy(state, event string) {
	n.withLock(func() { n.etcdState, n.etcdEvent = state, event })
}

// AddUnhealthyService adds a service with the given state and last event message.
func (n *Node) AddUnhealthyService(id, state, event string) {
	service := &machineapi.ServiceInfo{
		Id: id, State: state, Health: &machineapi.ServiceHealth{LastMessage: event},
		Events: &machineapi.ServiceEvents{Events: []*machineapi.ServiceEvent{{Msg: event, State: state}}},
	}
	n.withLock(func() { n.services = append(n.services, service) })
}

// SetSockets sets the TCP connections of the node.
func (n *Node) SetSockets(sockets ...*machineapi.ConnectRecord) {
	n.withLock(func() { n.sockets = sockets })
}

// SetClockOffset sets how far the node's clock is ahead of the test's clock.
func (n *Node) SetClockOffset(ahead time.Duration) { n.withLock(func() { n.ahead = ahead }) }

// SetLog sets the content of a service log, the kernel log ("kernel"), a file, or an interface's packet capture.
// The content is streamed in chunks, and the response hook runs before each chunk.
func (n *Node) SetLog(id, text string) {
	n.withLock(func() {
		if n.logs == nil {
			n.logs = map[string]string{}
		}
		n.logs[id] = text
	})
}

// SetContainers sets the IDs of the Kubernetes containers that run on the node.
func (n *Node) SetContainers(ids ...string) {
	n.withLock(func() {
		n.pods = nil
		for _, id := range ids {
			n.pods = append(n.pods, &machineapi.ContainerInfo{Namespace: "k8s.io", Id: id, Status: "CONTAINER_RUNNING"})
		}
	})
}

// EnableEmptyResponses makes the node return empty responses to all unary calls except resource queries.
func (n *Node) EnableEmptyResponses() { n.withLock(func() { n.blank = true }) }

// RequestedActions returns the actions that were requested of the node, such as "reboot DEFAULT".
func (n *Node) RequestedActions() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return append([]string{}, n.done...)
}

// RejectForwardedRequests prevents other nodes from forwarding requests to this node.
func (n *Node) RejectForwardedRequests() {
	n.network.mu.Lock()
	defer n.network.mu.Unlock()
	delete(n.network.nodes, n.Addr)
}

func (n *Node) returnsEmptyResponses() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.blank
}

// runResponseHook calls the node's response hook, if there is one.
func (n *Node) runResponseHook(ctx context.Context, what string) error {
	n.mu.Lock()
	gate := n.gate
	n.mu.Unlock()
	if gate == nil {
		return nil
	}
	return gate(ctx, what)
}

// serve serves the Talos API on the listener. Like apid, it handles each request itself or forwards it to the
// node in the request's metadata.
func (n *Node) serve(l net.Listener, addrs ...string) {
	s := grpc.NewServer(
		grpc.Creds(credentials.NewTLS(n.network.serverTLS(addrs...))),
		grpc.UnaryInterceptor(func(ctx context.Context, req any, info *grpc.UnaryServerInfo, _ grpc.UnaryHandler) (any, error) {
			to, err := n.resolveTargetNode(ctx)
			if err != nil {
				return nil, err
			}
			return to.dispatch(ctx, req, info.FullMethod)
		}),
		grpc.StreamInterceptor(func(_ any, stream grpc.ServerStream, info *grpc.StreamServerInfo, h grpc.StreamHandler) error {
			to, err := n.resolveTargetNode(stream.Context())
			if err != nil {
				return err
			}
			if strings.HasPrefix(info.FullMethod, "/machine.") {
				return h(to, stream)
			}
			return h(to.newStateServer(), stream)
		}),
	)
	machineapi.RegisterMachineServiceServer(s, n)
	timeapi.RegisterTimeServiceServer(s, clock{node: n})
	cosiv1alpha1.RegisterStateServer(s, n.newStateServer())
	n.network.t.Cleanup(s.Stop)
	go func() { _ = s.Serve(l) }()
}

// resolveTargetNode returns the target node of a request.
func (n *Node) resolveTargetNode(ctx context.Context) (*Node, error) {
	md, _ := metadata.FromIncomingContext(ctx)
	if len(md.Get("nodes")) > 0 {
		return nil, status.Error(codes.InvalidArgument, "one node at a time")
	}
	if len(md.Get("node")) == 0 {
		return n, nil
	}
	n.network.mu.Lock()
	defer n.network.mu.Unlock()
	to := n.network.nodes[md.Get("node")[0]]
	if to == nil {
		return nil, status.Errorf(codes.Unavailable, `connection error: desc = "transport: Error while dialing: %v"`, NewDialError(syscall.EHOSTUNREACH))
	}
	return to, nil
}

// dispatch calls a method on this node, regardless of which node received the request.
func (n *Node) dispatch(ctx context.Context, req any, method string) (any, error) {
	own := !strings.HasPrefix(method, "/cosi.") // resource queries reach the gate with their resource type instead
	if own {
		if err := n.runResponseHook(ctx, method[strings.LastIndex(method, "/")+1:]); err != nil {
			return nil, err
		}
	}
	decode := func(v any) error {
		proto.Merge(v.(proto.Message), req.(proto.Message))
		return nil
	}
	for _, s := range []struct {
		server any
		desc   grpc.ServiceDesc
	}{{n, machineapi.MachineService_ServiceDesc}, {clock{node: n}, timeapi.TimeService_ServiceDesc}, {n.newStateServer(), cosiv1alpha1.State_ServiceDesc}} {
		for _, m := range s.desc.Methods {
			if "/"+s.desc.ServiceName+"/"+m.MethodName == method {
				resp, err := m.Handler(s.server, ctx, decode, nil)
				if n.returnsEmptyResponses() && own && err == nil {
					proto.Reset(resp.(proto.Message))
				}
				return resp, err
			}
		}
	}
	return nil, status.Error(codes.Unimplemented, fmt.Sprintf("unknown method %s", method))
}

func (n *Node) newStateServer() *server.State {
	return server.NewState(state.Filter(n.State, func(ctx context.Context, a state.Access) error { return n.runResponseHook(ctx, a.ResourceType) }))
}
