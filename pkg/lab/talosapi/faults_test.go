//go:build integration || slow

package talosapi

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/siderolabs/grpc-proxy/proxy"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	labnode "github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/pki"
)

// newFaulty serves an API with faults on a loopback address.
func newFaulty(t *testing.T, change func(*Config)) (*fleet, *Faults) {
	t.Helper()
	c, faults := newFleet(t), &Faults{}
	ln, err := net.Listen("tcp", netip.AddrPortFrom(loopback, 0).String())
	if err != nil {
		t.Fatal(err)
	}
	c.port = uint16(ln.Addr().(*net.TCPAddr).Port)
	st, err := NewState(t.Context(), labnode.Config{TalosVersion: "v1.13.9"}.Release())
	if err != nil {
		t.Fatal(err)
	}
	server, err := c.secrets.TalosServerTLS("node", []netip.Addr{loopback})
	if err != nil {
		t.Fatal(err)
	}
	cfg := Config{
		Hostname: called("node"), TalosVersion: "v1.13.9", BootTime: 42, State: st, Events: NewEventLog(nil),
		Logs: NewLogs(), Sequencer: &fakeNode{}, Services: &fakeNode{},
		ServerTLS: server, IsLocal: func(string) bool { return false }, Faults: faults,
	}
	if change != nil {
		change(&cfg)
	}
	s, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- s.Serve(faults.WrapListener(ln)) }()
	t.Cleanup(func() {
		s.Stop()
		if err := <-served; err != nil {
			t.Errorf("Serve = %v; want nil after Stop", err)
		}
	})
	return c, faults
}

// patience is how long the tests wait for an answer: long if a busy machine can delay it, short if it must not
// arrive.
func patience(want codes.Code) time.Duration {
	if want == codes.DeadlineExceeded {
		return 300 * time.Millisecond
	}
	return 10 * time.Second
}

var loopback = netip.MustParseAddr("127.0.0.1")

// version requests the version, on a new connection if cl is nil, and with little patience if no answer is
// expected.
func (c *fleet) version(t *testing.T, cl *client.Client, want codes.Code) error {
	t.Helper()
	if cl == nil {
		cl = c.client("127.0.0.1", "os:reader")
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience(want))
	defer cancel()
	_, err := cl.Version(ctx)
	return err
}

func TestFaultOnTheWire(t *testing.T) {
	c, faults := newFaulty(t, nil)
	expired, err := c.secrets.TalosServerCertificate("node", []netip.Addr{loopback}, -time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	foreign, err := pki.New("v1.13.9", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	alien, err := foreign.TalosServerCertificate("node", []netip.Addr{loopback}, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	nameless, err := c.secrets.TalosServerCertificate("", nil, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	show := func(cert tls.Certificate) func(bool) {
		return func(on bool) {
			if on {
				faults.OverrideCertificate(&cert)
			} else {
				faults.OverrideCertificate(nil)
			}
		}
	}
	for _, tt := range []struct {
		name         string
		set          func(on bool)
		wantNewCode  codes.Code
		wantError    string // in the error of a new connection
		wantOpenCode codes.Code
	}{
		{
			name:         "it hangs before TLS",
			set:          func(on bool) { faults.SetHanging(FromAccept, on) },
			wantNewCode:  codes.DeadlineExceeded,
			wantOpenCode: codes.DeadlineExceeded,
		},
		{
			name:         "it hangs after the handshake",
			set:          func(on bool) { faults.SetHanging(FromHandshake, on) },
			wantNewCode:  codes.DeadlineExceeded,
			wantOpenCode: codes.DeadlineExceeded,
		},
		{
			name:         "it is slow before TLS",
			set:          func(on bool) { faults.SetThrottled(FromAccept, on) },
			wantNewCode:  codes.DeadlineExceeded,
			wantOpenCode: codes.DeadlineExceeded,
		},
		{
			name:         "it is slow after the handshake",
			set:          func(on bool) { faults.SetThrottled(FromHandshake, on) },
			wantNewCode:  codes.DeadlineExceeded,
			wantOpenCode: codes.DeadlineExceeded,
		},
		{
			name:         "it does not speak TLS",
			set:          func(on bool) { faults.SetGarbageResponses(FromAccept, on) },
			wantNewCode:  codes.Unavailable,
			wantError:    "first record does not look like a TLS handshake",
			wantOpenCode: codes.Unavailable,
		},
		{
			name:         "it does not speak HTTP/2",
			set:          func(on bool) { faults.SetGarbageResponses(FromHandshake, on) },
			wantNewCode:  codes.Unavailable,
			wantError:    "server preface",
			wantOpenCode: codes.Unavailable,
		},
		{
			name:         "its certificate expired",
			set:          show(expired),
			wantNewCode:  codes.Unavailable,
			wantError:    "certificate has expired",
			wantOpenCode: codes.OK,
		},
		{
			name:         "its certificate is from another cluster",
			set:          show(alien),
			wantNewCode:  codes.Unavailable,
			wantError:    "certificate signed by unknown authority",
			wantOpenCode: codes.OK,
		},
		{
			name:         "its certificate has no names",
			set:          show(nameless),
			wantNewCode:  codes.Unavailable,
			wantError:    "doesn't contain any IP SANs",
			wantOpenCode: codes.OK,
		},
		{
			name:         "its answers are too long",
			set:          faults.SetOversizeResponses,
			wantNewCode:  codes.ResourceExhausted,
			wantError:    "received message larger than max (4194",
			wantOpenCode: codes.ResourceExhausted,
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			open := c.client("127.0.0.1", "os:reader")
			if err := c.version(t, open, codes.OK); err != nil {
				t.Fatalf("Version before = %v; want nil", err)
			}
			tt.set(true)
			if err := c.version(t, open, tt.wantOpenCode); status.Code(err) != tt.wantOpenCode {
				t.Errorf("Version on an open connection = %v; want %v", err, tt.wantOpenCode)
			}
			err := c.version(t, nil, tt.wantNewCode)
			if status.Code(err) != tt.wantNewCode || !strings.Contains(err.Error(), tt.wantError) {
				t.Errorf("Version on a new connection = %v; want %v: ...%s", err, tt.wantNewCode, tt.wantError)
			}
			tt.set(false)
			if err := c.version(t, nil, codes.OK); err != nil {
				t.Errorf("Version after = %v; want nil", err)
			}
		})
	}
}

func TestFaultAfterHandshakeKeepsTLS(t *testing.T) {
	c, faults := newFaulty(t, nil)
	handshake := func(want codes.Code) error {
		data, err := c.secrets.Talosconfig("test", nil, nil, "os:reader", time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		conn, err := net.Dial("tcp", netip.AddrPortFrom(loopback, c.port).String())
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = conn.Close() }()
		_ = conn.SetDeadline(time.Now().Add(patience(want)))
		cfg, err := clientconfig.FromBytes(data)
		if err != nil {
			t.Fatal(err)
		}
		creds, err := client.CertificateFromConfigContext(cfg.Contexts["test"])
		if err != nil {
			t.Fatal(err)
		}
		return tls.Client(conn, &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{*creds}, NextProtos: []string{"h2"}}).Handshake()
	}
	for name, set := range map[string]func(Stage, bool){"Hang": faults.SetHanging, "Slow": faults.SetThrottled, "Garbage": faults.SetGarbageResponses} {
		set(FromHandshake, true)
		if err := handshake(codes.OK); err != nil {
			t.Errorf("TLS under %s(FromHandshake) = %v; want nil", name, err)
		}
		set(FromHandshake, false)
		set(FromAccept, true)
		if err := handshake(codes.DeadlineExceeded); err == nil {
			t.Errorf("TLS under %s(FromAccept) = nil; want an error", name)
		}
		set(FromAccept, false)
	}
}

func TestReset(t *testing.T) {
	c, faults := newFaulty(t, nil)
	faults.SetConnectionReset(true)
	conn, err := net.Dial("tcp", netip.AddrPortFrom(loopback, c.port).String())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	if _, err := conn.Write([]byte("no TLS")); err != nil {
		t.Fatal(err)
	}
	_ = conn.SetReadDeadline(time.Now().Add(10 * time.Second))
	if _, err := io.ReadAll(conn); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("Read on a connection that the API closed = %v; want %v", err, syscall.ECONNRESET)
	}
}

func TestOversizeResponseIsComplete(t *testing.T) {
	c, faults := newFaulty(t, nil)
	faults.SetOversizeResponses(true)
	v, err := c.client("127.0.0.1", "os:reader").Version(t.Context(), grpc.MaxCallRecvMsgSize(64<<20))
	if err != nil {
		t.Fatal(err)
	}
	if size := proto.Size(v); size < 40<<20 || v.GetMessages()[0].GetVersion().GetTag() != "v1.13.9" {
		t.Errorf("Version = %v of %d bytes; want v1.13.9 in at least 40 MiB", v.GetMessages()[0].GetVersion(), size)
	}
}

func TestTimeReportsSkew(t *testing.T) {
	clock := &Clock{}
	c, _ := newFaulty(t, func(cfg *Config) { cfg.Clock = clock })
	cl := c.client("127.0.0.1", "os:reader")
	for _, offset := range []time.Duration{0, 90 * time.Second, -2 * time.Minute} {
		clock.SetOffset(offset)
		resp, err := cl.Time(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		m := resp.GetMessages()[0]
		got := m.GetLocaltime().AsTime().Sub(m.GetRemotetime().AsTime())
		if (got-offset).Abs() > 2*time.Second || m.GetServer() != "time.cloudflare.com" {
			t.Errorf("Time on a clock that is off by %v = %v from %s; want this offset from time.cloudflare.com", offset, got, m.GetServer())
		}
		stat, err := cl.MachineClient.SystemStat(t.Context(), &emptypb.Empty{})
		if want := uint64(42 + int64(offset/time.Second)); err != nil || stat.GetMessages()[0].GetBootTime() != want {
			t.Errorf("SystemStat on a clock that is off by %v = %v, %v; want boot time %d", offset, stat, err, want)
		}
	}
	if _, err := cl.TimeCheck(t.Context(), ""); status.Code(err) != codes.InvalidArgument || status.Convert(err).Message() != "ntp server is required" {
		t.Errorf("TimeCheck(\"\") = %v; want InvalidArgument: ntp server is required", err)
	}
	clock.SetTimeServersUnreachable(true)
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if _, err := cl.Time(ctx); status.Code(err) != codes.DeadlineExceeded {
		t.Errorf("Time without a time server = %v; want no answer within 100 ms", err)
	}
}

func TestMaintenanceMode(t *testing.T) {
	c, _ := newFaulty(t, func(cfg *Config) {
		server, err := pki.MaintenanceTLS("node", []netip.Addr{loopback})
		if err != nil {
			t.Fatal(err)
		}
		cfg.ServerTLS, cfg.Maintenance = server, true
	})
	if err := c.version(t, nil, codes.Unavailable); status.Code(err) != codes.Unavailable || !strings.Contains(err.Error(), "unknown authority") {
		t.Errorf("Version with the cluster's talosconfig = %v; want an unknown authority", err)
	}
	cl, err := client.New(t.Context(), client.WithTLSConfig(&tls.Config{InsecureSkipVerify: true}),
		client.WithEndpoints("127.0.0.1"), client.WithGRPCDialOptions(grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			var d net.Dialer
			return d.DialContext(ctx, "tcp", netip.AddrPortFrom(loopback, c.port).String())
		})))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cl.Close() })
	v, err := cl.Version(client.WithNodes(t.Context(), "10.5.0.9", "10.5.0.10"))
	if err != nil || len(v.GetMessages()) != 1 || v.GetMessages()[0].GetMetadata() != nil || v.GetMessages()[0].GetFeatures() != nil {
		t.Errorf("Version of other nodes = %v, %v; want this node's, without metadata and features", v, err)
	}
	for name, call := range map[string]func() error{
		"not authorized": func() error { return cl.Reboot(t.Context()) },
		"etcd status is only available on control plane nodes": func() error { _, err := cl.EtcdStatus(t.Context()); return err },
		"member list is only available on control plane nodes": func() error {
			_, err := cl.EtcdMemberList(t.Context(), &machine.EtcdMemberListRequest{})
			return err
		},
	} {
		if err := call(); err == nil || status.Convert(err).Message() != name {
			t.Errorf("call = %v; want %s", err, name)
		}
	}
}

func TestOversizeResponsesNeedLittleMemory(t *testing.T) {
	var faults Faults
	faults.SetOversizeResponses(true)
	c := faults.wrapCodec(proxy.Codec())
	data, err := c.Marshal(proxy.NewFrame([]byte("answer")))
	if err != nil || data.Len() < 40<<20 {
		t.Fatalf("Marshal = %d bytes, %v; want at least 40 MiB", data.Len(), err)
	}
	cost, counted := 0, map[*byte]bool{}
	for _, buffer := range data {
		if chunk := buffer.ReadOnlyData(); !counted[&chunk[0]] {
			counted[&chunk[0]] = true
			cost += len(chunk)
		}
	}
	if cost > 1<<20 {
		t.Errorf("an answer of %d bytes takes %d bytes of memory; want at most 1 MiB", data.Len(), cost)
	}
}
