//go:build integration || slow

package lab

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/safe"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	talosclient "github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	timeres "github.com/siderolabs/talos/pkg/machinery/resources/time"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// Faults are injected on apiNode. The node at healthyAddr has no faults.
const (
	apiNode, apiAddr = "cp-2", "10.5.0.3"
	healthyAddr      = "10.5.0.2"
)

// shortTimeout limits the wait for a response that must not arrive, and longTimeout the wait for a response that
// must arrive. A node responds within milliseconds unless the host is busy.
const (
	shortTimeout = time.Second
	longTimeout  = 15 * time.Second
)

// requestVersion requests a node's version on a new connection. The expected status code selects the timeout.
func (r labClient) requestVersion(addr string, want codes.Code) error {
	r.t.Helper()
	c := r.talos(addr, "reader")
	defer func() { _ = c.Close() }()
	limit := longTimeout
	if want == codes.DeadlineExceeded {
		limit = shortTimeout
	}
	ctx, cancel := context.WithTimeout(r.t.Context(), limit)
	defer cancel()
	_, err := c.Version(ctx)
	return err
}

// handshake performs a TLS handshake with a node's Talos API within the time limit.
func (r labClient) handshake(addr string, limit time.Duration) (tls.ConnectionState, error) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), limit)
	defer cancel()
	raw, err := r.dial(ctx, "tcp", net.JoinHostPort(addr, "50000"))
	if err != nil {
		return tls.ConnectionState{}, err
	}
	defer func() { _ = raw.Close() }()
	conn := tls.Client(raw, &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2"}})
	err = conn.HandshakeContext(ctx)
	return conn.ConnectionState(), err
}

// setFault injects or undoes a fault on apiNode.
func (r labClient) setFault(name string, on bool, args map[string]string) {
	r.t.Helper()
	req, do := FaultRequest{Fault: name, Node: apiNode, Args: args}, r.lab.Inject
	if !on {
		req.Args, do = nil, r.lab.Undo
	}
	if err := do(r.t.Context(), req); err != nil {
		r.t.Fatalf("%s (on: %v) = %v", name, on, err)
	}
}

// requestVersionViaProxy requests the versions of the healthy node and of apiNode through the healthy node. It
// returns the error from apiNode's part of the response.
func (r labClient) requestVersionViaProxy(c *talosclient.Client) error {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), 5*time.Second)
	defer cancel()
	v, err := c.MachineClient.Version(talosclient.WithNodes(ctx, healthyAddr, apiAddr), &emptypb.Empty{})
	if err != nil {
		return err
	}
	for _, m := range v.GetMessages() {
		md := m.GetMetadata()
		if md.GetHostname() == apiAddr && md.GetError() != "" {
			return grpcstatus.ErrorProto(md.GetStatus())
		}
		if md.GetHostname() == healthyAddr && m.GetVersion().GetTag() == "" {
			r.t.Errorf("Version of %s through itself = %v; want its version", healthyAddr, m)
		}
	}
	return nil
}

// testAPIFaults checks that each fault of the Talos API is visible to clients. Package talosapi tests the
// details.
func testAPIFaults(t *testing.T, l *Lab) {
	handshake := map[string]string{"after": "handshake"}
	for _, tt := range []struct {
		fault   string
		args    map[string]string
		code    codes.Code
		wantErr string // substring of the call's error
	}{
		{fault: "api-hang", code: codes.DeadlineExceeded},
		{fault: "api-drip", args: handshake, code: codes.DeadlineExceeded},
		{fault: "api-expired-cert", code: codes.Unavailable, wantErr: "certificate has expired"},
		{fault: "api-foreign-cert", code: codes.Unavailable, wantErr: "unknown authority"},
		{fault: "api-wrong-name", code: codes.Unavailable, wantErr: "doesn't contain any IP SANs"},
		{fault: "api-oversize", code: codes.ResourceExhausted, wantErr: "larger than max"},
		{fault: "api-garbage", args: handshake, code: codes.Unavailable, wantErr: "server preface"},
		{fault: "api-refuse", code: codes.Unavailable, wantErr: "refused"},
	} {
		t.Run(tt.fault, func(t *testing.T) {
			r := labClient{t, l}
			r.setFault(tt.fault, true, tt.args)
			if err := r.requestVersion(apiAddr, tt.code); grpcstatus.Code(err) != tt.code || !strings.Contains(err.Error(), tt.wantErr) {
				t.Errorf("Version = %v; want %v: ...%s", err, tt.code, tt.wantErr)
			}
			r.setFault(tt.fault, false, nil)
		})
	}
	proxy := labClient{t, l}.talos(healthyAddr, "reader")
	t.Run("clock-skew", func(t *testing.T) { testClockSkew(labClient{t, l}) })
	t.Run("maintenance", func(t *testing.T) { testMaintenanceMode(labClient{t, l}, proxy) })
}

// clockOffset returns how far a node's clock is ahead of its time server.
func (r labClient) clockOffset(addr string) time.Duration {
	r.t.Helper()
	resp, err := r.talos(addr, "reader").Time(r.t.Context())
	if err != nil {
		r.t.Fatal(err)
	}
	m := resp.GetMessages()[0]
	return m.GetLocaltime().AsTime().Sub(m.GetRemotetime().AsTime()).Round(time.Second)
}

func testClockSkew(r labClient) {
	const offset = -90 * time.Second
	r.setFault("clock-skew", true, map[string]string{"offset": offset.String()})
	if got := r.clockOffset(apiAddr); got != offset {
		r.t.Errorf("localtime - remotetime = %v; want %v", got, offset)
	}
	st, err := safe.StateGet[*timeres.Status](r.t.Context(), r.talos(apiAddr, "reader").COSI, timeres.NewStatus().Metadata())
	if err != nil || !st.TypedSpec().Synced {
		r.t.Errorf("TimeStatus = %v, %v; want synced, because the node does not detect the skew", st, err)
	}
	r.setFault("clock-skew", false, nil)
	r.setFault("no-time-server", true, nil)
	ctx, cancel := context.WithTimeout(r.t.Context(), shortTimeout)
	defer cancel()
	if _, err := r.talos(apiAddr, "reader").Time(ctx); grpcstatus.Code(err) != codes.DeadlineExceeded {
		r.t.Errorf("Time without a time server = %v; want a timeout after %v", err, shortTimeout)
	}
	r.setFault("no-time-server", false, nil)
	if got := r.clockOffset(apiAddr); got != 0 {
		r.t.Errorf("localtime - remotetime after the undo = %v; want 0", got)
	}
}

// newInsecureClient returns a client that skips certificate verification and presents no certificate, like
// "talosctl --insecure".
func (r labClient) newInsecureClient(addr string) *talosclient.Client {
	r.t.Helper()
	c, err := talosclient.New(r.t.Context(), talosclient.WithTLSConfig(&tls.Config{InsecureSkipVerify: true}), talosclient.WithEndpoints(addr),
		talosclient.WithGRPCDialOptions(grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
			return r.dial(ctx, "tcp", addr)
		})))
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { _ = c.Close() })
	return c
}

// stage returns the stage that a node reports, or MachineStageUnknown if the query fails.
func (r labClient) stage(c *talosclient.Client) runtime.MachineStage {
	ctx, cancel := context.WithTimeout(r.t.Context(), shortTimeout)
	defer cancel()
	ms, err := safe.StateGet[*runtime.MachineStatus](ctx, c.COSI, runtime.NewMachineStatus().Metadata())
	if err != nil {
		return runtime.MachineStageUnknown
	}
	return ms.TypedSpec().Stage
}

// memberIDs returns the etcd member IDs that a node reports, keyed by hostname.
func (r labClient) memberIDs(c *talosclient.Client) map[string]uint64 {
	r.t.Helper()
	resp, err := c.EtcdMemberList(r.t.Context(), &machineapi.EtcdMemberListRequest{})
	if err != nil {
		r.t.Fatal(err)
	}
	ids := map[string]uint64{}
	for _, m := range resp.GetMessages()[0].GetMembers() {
		ids[m.GetHostname()] = m.GetId()
	}
	return ids
}

// testMaintenanceMode reboots apiNode without a machine configuration and then restores the configuration.
func testMaintenanceMode(r labClient, proxy *talosclient.Client) {
	t := r.t
	before := r.memberIDs(proxy)
	eventually(t, "the other node reaches "+apiNode, func() bool { return r.requestVersionViaProxy(proxy) == nil })
	es, err := proxy.EtcdStatus(talosclient.WithNode(t.Context(), apiAddr))
	if err != nil {
		t.Fatal(err)
	}
	applied := es.GetMessages()[0].GetMemberStatus().GetRaftAppliedIndex()

	r.setFault("maintenance", true, nil)
	c := r.newInsecureClient(apiAddr)
	eventually(t, apiNode+" is in maintenance", func() bool { return r.stage(c) == runtime.MachineStageMaintenance })
	r.checkMaintenanceAPI(c)
	if err := r.requestVersionViaProxy(proxy); grpcstatus.Code(err) != codes.Unavailable {
		t.Errorf("Version through another node = %v; want Unavailable", err)
	}
	if err := r.requestVersion(healthyAddr, codes.OK); err != nil {
		t.Errorf("Version of another node = %v; want nil", err)
	}
	if _, n := status(t, r.lab, apiNode); fmt.Sprint(n.Faults) != "[maintenance]" || n.Power != PowerOn {
		t.Errorf("status = %+v; want maintenance to survive the reboot", n)
	}

	undone := truth.Now()
	r.setFault("maintenance", false, nil)
	eventually(t, apiNode+" booted again", func() bool { return lastEventTime(events(t, r.lab), apiNode, truth.Booted) > undone })
	if err := r.requestVersion(apiAddr, codes.OK); err != nil {
		t.Errorf("Version after the undo = %v; want nil", err)
	}
	direct := r.talos(apiAddr, "reader")
	if after := r.memberIDs(direct); fmt.Sprint(after) != fmt.Sprint(before) {
		t.Errorf("etcd members after the undo = %v; want %v", after, before)
	}
	es, err = direct.EtcdStatus(t.Context())
	if err != nil || es.GetMessages()[0].GetMemberStatus().GetRaftAppliedIndex() < applied {
		t.Errorf("EtcdStatus after the undo = %v, %v; want an applied index of at least %d", es, err, applied)
	}
	if _, n := status(t, r.lab, apiNode); len(n.Faults) > 0 {
		t.Errorf("faults after the undo = %v; want none", n.Faults)
	}
}

// checkMaintenanceAPI checks what a node in maintenance mode exposes and what it denies.
func (r labClient) checkMaintenanceAPI(c *talosclient.Client) {
	t := r.t
	if err := r.requestVersion(apiAddr, codes.Unavailable); err == nil || !strings.Contains(err.Error(), "unknown authority") {
		t.Errorf("Version with the talosconfig = %v; want an unknown authority", err)
	}
	if state, err := r.handshake(apiAddr, longTimeout); err != nil || state.PeerCertificates[0].Subject.CommonName != "maintenance-service.talos.dev" {
		t.Errorf("certificate = %v, %v; want the maintenance service's", state.PeerCertificates, err)
	}
	if v, err := c.Version(t.Context()); err != nil || v.GetMessages()[0].GetFeatures() != nil {
		t.Errorf("Version = %v, %v; want no features", v, err)
	}
	addresses, err := safe.StateListAll[*network.AddressStatus](t.Context(), c.COSI)
	if err != nil {
		t.Fatal(err)
	}
	own := netip.MustParseAddr(apiAddr)
	for a := range addresses.All() {
		if ip := a.TypedSpec().Address.Addr(); ip != own && !ip.IsLoopback() && !ip.IsLinkLocalUnicast() {
			t.Errorf("address %v on a node in maintenance; want %v only", ip, own)
		}
	}
	services, err := c.ServiceList(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range services.GetMessages()[0].GetServices() {
		if s.GetId() == "etcd" || s.GetId() == "kubelet" {
			t.Errorf("service %s is %s in maintenance; want no services", s.GetId(), s.GetState())
		}
	}
	for _, port := range []string{"2379", "2380", "6443"} {
		if conn, err := r.dial(t.Context(), "tcp", net.JoinHostPort(apiAddr, port)); err == nil || !strings.Contains(err.Error(), "refused") {
			t.Errorf("dial port %s = %v, %v; want it refused", port, conn, err)
		}
	}
	if err := c.Reboot(t.Context()); grpcstatus.Code(err) != codes.PermissionDenied {
		t.Errorf("Reboot as a reader = %v; want PermissionDenied", err)
	}
	if _, err := c.EtcdStatus(t.Context()); grpcstatus.Code(err) != codes.Unimplemented {
		t.Errorf("EtcdStatus = %v; want Unimplemented", err)
	}
}
