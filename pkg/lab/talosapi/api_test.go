//go:build integration || slow

package talosapi

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"
	talosconfig "github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	labnode "github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/pki"
)

// fakeNode replaces the machine behind the API.
type fakeNode struct {
	kubelets  int
	installed string
	server    *Server
}

// Reboot stops the server before it responds, as a forced reboot can on a busy machine.
func (f *fakeNode) Reboot(mode machine.RebootRequest_Mode) string {
	if mode == machine.RebootRequest_FORCE {
		go f.server.Stop()
		time.Sleep(10 * flushTime)
	}
	return "reboot-" + mode.String()
}

func (f *fakeNode) Shutdown(bool) string { return "shutdown" }
func (f *fakeNode) Reset(req *machine.ResetRequest) string {
	return fmt.Sprintf("reset-%v", req.GetGraceful())
}
func (f *fakeNode) LeaveEtcd(context.Context) error              { return nil }
func (f *fakeNode) Bootstrap(*machine.BootstrapRequest) error    { return nil }
func (f *fakeNode) Install(image labnode.Image) error            { f.installed = image.Version; return nil }
func (f *fakeNode) SelectPrevious() error                        { return nil }
func (f *fakeNode) ApplyConfig(talosconfig.Provider, bool) error { return nil }
func (f *fakeNode) RestartKubelet(context.Context) error         { f.kubelets++; return nil }
func (f *fakeNode) StartKubelet() error                          { f.kubelets++; return nil }
func (f *fakeNode) List() []*machine.ServiceInfo {
	return []*machine.ServiceInfo{{Id: "kubelet", State: "Running"}, {Id: "etcd", State: "Running"}}
}

// fleet has nodes on loopback addresses, which share a port.
type fleet struct {
	t       *testing.T
	release string
	secrets *pki.Cluster
	port    uint16
	nodes   map[string]*node // by address
}

type node struct {
	*fakeNode
	events *EventLog
	state  state.State
	dir    string // the disk
}

func newFleet(t *testing.T, addrs ...string) *fleet {
	t.Helper()
	return newFleetOfVersion(t, "v1.13.9", addrs...)
}

func newFleetOfVersion(t *testing.T, version string, addrs ...string) *fleet {
	t.Helper()
	secrets, err := pki.New("v1.13.9", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	c := &fleet{t: t, release: version, secrets: secrets, nodes: map[string]*node{}}
	for _, addr := range addrs {
		ln, err := net.Listen("tcp", netip.AddrPortFrom(netip.MustParseAddr(addr), c.port).String())
		if err != nil {
			t.Fatal(err)
		}
		c.port = uint16(ln.Addr().(*net.TCPAddr).Port)
		c.serve(addr, ln)
	}
	return c
}

func (c *fleet) serve(addr string, ln net.Listener) {
	c.t.Helper()
	st, err := NewState(c.t.Context(), labnode.Config{TalosVersion: c.release}.Release())
	if err != nil {
		c.t.Fatal(err)
	}
	n := &node{fakeNode: &fakeNode{}, events: NewEventLog(nil), state: st, dir: c.t.TempDir()}
	c.nodes[addr] = n
	name := "node-" + addr
	server, err := c.secrets.TalosServerTLS(name, []netip.Addr{netip.MustParseAddr(addr)})
	if err != nil {
		c.t.Fatal(err)
	}
	proxy, err := c.secrets.TalosProxyTLS()
	if err != nil {
		c.t.Fatal(err)
	}
	s, err := New(Config{
		Hostname: called(name), TalosVersion: c.release, BootTime: 42, BootID: "boot", State: st, Events: n.events,
		Logs: NewLogs(), Sequencer: n, Services: n, Faults: &Faults{}, Started: time.Now(),
		Talosconfig: func(role string, ttl time.Duration) ([]byte, error) {
			return c.secrets.Talosconfig("test", []string{addr}, nil, role, ttl)
		},
		ServerTLS: server, ProxyTLS: proxy, Port: c.port, Dir: n.dir, IsLocal: func(target string) bool { return target == addr },
	})
	if err != nil {
		c.t.Fatal(err)
	}
	n.server = s
	go func() {
		if err := s.Serve(ln); err != nil {
			c.t.Errorf("Serve = %v; want nil after Stop", err)
		}
	}()
	c.t.Cleanup(s.Stop)
}

// client returns Talos's own client, with the role, for the node at addr.
func (c *fleet) client(addr, role string) *client.Client {
	c.t.Helper()
	data, err := c.secrets.Talosconfig("test", []string{addr}, nil, role, time.Hour)
	if err != nil {
		c.t.Fatal(err)
	}
	cfg, err := clientconfig.FromBytes(data)
	if err != nil {
		c.t.Fatal(err)
	}
	to := netip.AddrPortFrom(netip.MustParseAddr(addr), c.port).String()
	cl, err := client.New(c.t.Context(), client.WithConfig(cfg), client.WithGRPCDialOptions(
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			var d net.Dialer
			return d.DialContext(ctx, "tcp", to)
		})))
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { _ = cl.Close() })
	return cl
}

func TestMachineServiceResponses(t *testing.T) {
	c := newFleet(t, "127.0.0.1")
	cl := c.client("127.0.0.1", "os:admin")
	version, err := cl.Version(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if m := version.GetMessages()[0]; m.GetMetadata() != nil || m.GetVersion().GetTag() != "v1.13.9" || m.GetPlatform().GetMode() != "metal" {
		t.Errorf("Version without a node = %v; want no metadata, v1.13.9, metal", m)
	}
	stat, err := cl.MachineClient.SystemStat(t.Context(), &emptypb.Empty{})
	if err != nil || stat.GetMessages()[0].GetBootTime() != 42 {
		t.Errorf("SystemStat = %v, %v; want boot_time 42", stat, err)
	}
	m := stat.GetMessages()[0]
	if uptime := m.GetCpuTotal().GetIdle() / float64(len(m.GetCpu())); uptime <= 0 || uptime > 60 {
		t.Errorf("CPU seconds per CPU = %v; want the uptime of this test's node", uptime)
	}
	_, err = cl.ServiceRestart(t.Context(), "etcd")
	const want = `service "etcd" doesn't support restart operation via API`
	if client.Status(err).Message() != want || client.StatusCode(err) != codes.Unknown {
		t.Errorf("ServiceRestart(etcd) = %v; want Unknown %q", err, want)
	}
	reboot, err := cl.RebootWithResponse(t.Context(), client.WithRebootMode(machine.RebootRequest_FORCE))
	if err != nil || reboot.GetMessages()[0].GetActorId() != "reboot-FORCE" {
		t.Errorf("Reboot FORCE = %v, %v; want the sequencer's actor ID", reboot, err)
	}
}

func TestRouting(t *testing.T) {
	c := newFleet(t, "127.0.0.1", "127.0.0.2")
	cl := c.client("127.0.0.1", "os:operator")
	hosts := func(ctx context.Context) (hosts []string, errs int) {
		t.Helper()
		resp, err := cl.MachineClient.Hostname(ctx, &emptypb.Empty{})
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range resp.GetMessages() {
			if m.GetMetadata().GetError() != "" {
				errs++
				continue
			}
			hosts = append(hosts, m.GetMetadata().GetHostname()+"="+m.GetHostname())
		}
		slices.Sort(hosts)
		return hosts, errs
	}
	for _, tt := range []struct {
		name string
		ctx  context.Context
		want []string
		errs int
	}{
		{name: "none", ctx: t.Context(), want: []string{"=node-127.0.0.1"}},
		{name: "node, itself", ctx: client.WithNode(t.Context(), "127.0.0.1"), want: []string{"=node-127.0.0.1"}},
		{name: "node, another", ctx: client.WithNode(t.Context(), "127.0.0.2"), want: []string{"=node-127.0.0.2"}},
		{
			name: "nodes",
			ctx:  client.WithNodes(t.Context(), "127.0.0.1", "127.0.0.2"),
			want: []string{"127.0.0.1=node-127.0.0.1", "127.0.0.2=node-127.0.0.2"},
		},
		{
			name: "nodes, one of them dead",
			ctx:  client.WithNodes(t.Context(), "127.0.0.2", "127.0.0.3"),
			want: []string{"127.0.0.2=node-127.0.0.2"},
			errs: 1,
		},
	} {
		if got, errs := hosts(tt.ctx); !slices.Equal(got, tt.want) || errs != tt.errs {
			t.Errorf("Hostname for %s = %q and %d errors; want %q and %d", tt.name, got, errs, tt.want, tt.errs)
		}
	}
	if _, err := cl.ServiceRestart(client.WithNode(t.Context(), "127.0.0.2"), "kubelet"); err != nil || c.nodes["127.0.0.2"].kubelets != 1 {
		t.Errorf("ServiceRestart on another node = %v, %d restarts there; want nil, 1", err, c.nodes["127.0.0.2"].kubelets)
	}
	_, err := cl.MachineClient.Rollback(client.WithNode(t.Context(), "127.0.0.2"), &machine.RollbackRequest{})
	if client.StatusCode(err) != codes.PermissionDenied {
		t.Errorf("Rollback on another node as os:operator = %v; want PermissionDenied", err)
	}
	_, err = cl.COSI.List(client.WithNodes(t.Context(), "127.0.0.2"), network.NewLinkStatus(network.NamespaceName, "").Metadata())
	if client.StatusCode(err) != codes.InvalidArgument {
		t.Errorf("List with nodes = %v; want InvalidArgument", err)
	}
}

func TestResources(t *testing.T) {
	c := newFleet(t, "127.0.0.1", "127.0.0.2")
	cl := c.client("127.0.0.1", "os:reader")
	ctx, cancel := context.WithTimeout(client.WithNode(t.Context(), "127.0.0.2"), 20*time.Second)
	defer cancel()
	ns := ""
	rd, err := cl.ResolveResourceKind(ctx, &ns, "addresses")
	if err != nil || ns != network.NamespaceName || rd.TypedSpec().Type != network.AddressStatusType {
		t.Fatalf("ResolveResourceKind(addresses) = %v, %q, %v; want %s in %s", rd, ns, err, network.AddressStatusType, network.NamespaceName)
	}
	vip := network.NewAddressStatus(network.NamespaceName, "eth0/10.5.0.50/32")
	vip.TypedSpec().Address = netip.MustParsePrefix("10.5.0.50/32")
	watch := make(chan state.Event)
	if err := cl.COSI.WatchKind(ctx, vip.Metadata(), watch, state.WithBootstrapContents(true)); err != nil {
		t.Fatal(err)
	}
	if e := <-watch; e.Type != state.Bootstrapped {
		t.Fatalf("first event of the watch = %v; want %v", e.Type, state.Bootstrapped)
	}
	st := c.nodes["127.0.0.2"].state
	if err := st.Create(ctx, vip, state.WithCreateOwner("network.AddressStatusController")); err != nil {
		t.Fatal(err)
	}
	if e := <-watch; e.Type != state.Created || e.Resource.Metadata().ID() != vip.Metadata().ID() {
		t.Errorf("event = %v %v; want the VIP's address created", e.Type, e.Resource)
	}
	list, err := safe.StateListAll[*network.AddressStatus](ctx, cl.COSI)
	if err != nil || list.Len() != 1 || list.Get(0).TypedSpec().Address != vip.TypedSpec().Address {
		t.Errorf("List = %v, %v; want the VIP's address", list, err)
	}
	if err := st.Destroy(ctx, vip.Metadata(), state.WithDestroyOwner("network.AddressStatusController")); err != nil {
		t.Fatal(err)
	}
	if e := <-watch; e.Type != state.Destroyed {
		t.Errorf("event = %v; want %v", e.Type, state.Destroyed)
	}
}

func TestEvents(t *testing.T) {
	c := newFleet(t, "127.0.0.1")
	cl, events := c.client("127.0.0.1", "os:reader"), c.nodes["127.0.0.1"].events
	for phase, actor := range map[string]string{"old": "", "mine": "me", "newest": ""} {
		events.Publish(&machine.PhaseEvent{Phase: phase}, actor)
	}
	var ids, phases []string // in the order of the map
	for _, e := range events.log.entries {
		m, err := e.GetData().UnmarshalNew()
		if err != nil {
			t.Fatal(err)
		}
		ids, phases = append(ids, e.GetId()), append(phases, m.(*machine.PhaseEvent).GetPhase())
	}
	for _, tt := range []struct {
		name string
		opt  client.EventsOptionFunc
		want []string
	}{
		{name: "all past events", opt: client.WithTailEvents(-1), want: phases},
		{name: "the last event", opt: client.WithTailEvents(1), want: phases[2:]},
		{name: "events after an ID", opt: client.WithTailID(ids[0]), want: phases[1:]},
		{
			name: "the events of one actor",
			opt:  func(r *machine.EventsRequest) { r.TailEvents, r.WithActorId = -1, "me" },
			want: []string{"mine"},
		},
		{name: "the last hour", opt: client.WithTailDuration(time.Hour), want: phases},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		ch := make(chan client.EventResult)
		if err := cl.EventsWatchV2(ctx, ch, tt.opt); err != nil {
			t.Fatal(err)
		}
		for _, want := range tt.want {
			e := <-ch
			if got, _ := e.Event.Payload.(*machine.PhaseEvent); e.Error != nil || got.GetPhase() != want {
				t.Errorf("%s: event = %v, %v; want phase %q", tt.name, e.Event, e.Error, want)
			}
		}
		cancel()
	}
	stream, err := cl.Events(t.Context(), client.WithTailID("junk"))
	if err == nil {
		_, err = stream.Recv()
	}
	if status.Code(err) != codes.Unknown || !strings.Contains(err.Error(), "error parsing tail_id") {
		t.Errorf("Events since junk = %v; want an invalid ID", err)
	}
}

// called returns a function for a host name that never changes.
func called(name string) func() (string, error) {
	return func() (string, error) { return name, nil }
}
