package talos

import (
	"context"
	"crypto/tls"
	stdx509 "crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/siderolabs/crypto/x509"
	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/vipctl/vipctl/internal/testutil/golden"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

// newFailingDialer returns a dialer that always fails.
func newFailingDialer(err error) func(context.Context) (net.Conn, error) {
	return func(context.Context) (net.Conn, error) { return nil, err }
}

// newTLSHandler returns a connection handler that completes a TLS handshake with a certificate from the CA,
// and then calls handle.
func newTLSHandler(
	t *testing.T, ca *x509.PEMEncodedCertificateAndKey, validity time.Duration, auth tls.ClientAuthType,
	handle func(net.Conn), addrs ...string,
) func(net.Conn) {
	pair := talostest.IssueCertificate(t, ca, validity, stdx509.ExtKeyUsageServerAuth, addrs...)
	return func(c net.Conn) {
		s := tls.Server(c, &tls.Config{
			Certificates: []tls.Certificate{*pair.Certificate},
			ClientAuth:   auth,
			ClientCAs:    stdx509.NewCertPool(),
			NextProtos:   []string{"h2"},
		})
		if s.Handshake() == nil {
			handle(s)
		} else { // keep the connection open for the client's write; see TestRejectedCertificateIsReported
			_, _ = io.Copy(io.Discard, c)
		}
	}
}

func TestConnectionErrorReasons(t *testing.T) {
	discard := func(c net.Conn) { _, _ = io.Copy(io.Discard, c) }
	const at = "10.5.0.2:50000"
	var messages strings.Builder
	for _, tt := range []struct {
		name      string
		arrange   func(*testing.T, *talostest.Network)
		want      cluster.Reason
		wantAfter time.Duration
	}{
		{name: "the port is closed", arrange: func(*testing.T, *talostest.Network) {}, want: cluster.Refused},
		{
			name: "the node is powered off",
			arrange: func(_ *testing.T, w *talostest.Network) {
				w.SetDialer(at, newFailingDialer(talostest.NewDialError(syscall.EHOSTUNREACH)))
			},
			want: cluster.NoConnection,
		},
		{
			name: "the network is unreachable",
			arrange: func(_ *testing.T, w *talostest.Network) {
				w.SetDialer(at, newFailingDialer(talostest.NewDialError(syscall.ENETUNREACH)))
			},
			want: cluster.NoConnection,
		},
		{
			name: "the hostname does not resolve",
			arrange: func(_ *testing.T, w *talostest.Network) {
				w.SetDialer(at, newFailingDialer(&net.DNSError{Err: "no such host", Name: "cp-1"}))
			},
			want: cluster.NoConnection,
		},
		{
			name: "the DNS server refuses the connection",
			arrange: func(_ *testing.T, w *talostest.Network) {
				w.SetDialer(at, newFailingDialer(&net.DNSError{
					Err:    "read udp 127.0.0.1:4711->127.0.0.1:53: read: connection refused",
					Name:   "cp-1",
					Server: "127.0.0.1:53",
				}))
			},
			want: cluster.NoConnection,
		},
		{
			name: "the DNS query times out",
			arrange: func(_ *testing.T, w *talostest.Network) {
				w.SetDialer(at, newFailingDialer(&net.DNSError{
					Err:    "read udp 127.0.0.1:4711->127.0.0.1:53: i/o timeout",
					Name:   "cp-1",
					Server: "127.0.0.1:53",
				}))
			},
			want: cluster.NoConnection,
		},
		{
			name: "the DNS server fails",
			arrange: func(_ *testing.T, w *talostest.Network) {
				w.SetDialer(at, newFailingDialer(&net.DNSError{Err: "server misbehaving", Name: "cp-1"}))
			},
			want: cluster.NoConnection,
		},
		{
			name: "the DNS server is unreachable",
			arrange: func(_ *testing.T, w *talostest.Network) {
				unresponsive := &net.Resolver{
					PreferGo: true,
					Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
						return talostest.DialBlackhole(ctx)
					},
				}
				w.SetDialer(at, func(ctx context.Context) (net.Conn, error) {
					return (&net.Dialer{Resolver: unresponsive}).DialContext(ctx, "tcp", "cp-1.example:50000")
				})
			},
			want:      cluster.NoConnection,
			wantAfter: 2500 * time.Millisecond,
		},
		{
			name:      "a firewall drops everything",
			arrange:   func(_ *testing.T, w *talostest.Network) { w.SetDialer(at, talostest.DialBlackhole) },
			want:      cluster.NoConnection,
			wantAfter: 2500 * time.Millisecond,
		},
		{
			name:      "the node hangs before the TLS handshake",
			arrange:   func(_ *testing.T, w *talostest.Network) { w.ServeTCP(at, discard) },
			want:      cluster.Silent,
			wantAfter: 2500 * time.Millisecond,
		},
		{
			name: "SSH",
			arrange: func(_ *testing.T, w *talostest.Network) {
				w.ServeTCP(at, func(c net.Conn) { _, _ = io.WriteString(c, "SSH-2.0-OpenSSH_9.9\r\n"); discard(c) })
			},
			want: cluster.Failed,
		},
		{
			name: "a web server",
			arrange: func(t *testing.T, w *talostest.Network) {
				respond := func(c net.Conn) {
					_, _ = io.WriteString(c, "HTTP/1.1 400 Bad Request\r\n\r\n")
					discard(c)
				}
				w.ServeTCP(at, newTLSHandler(t, w.CA, time.Hour, tls.NoClientCert, respond, "10.5.0.2"))
			},
			want: cluster.Failed,
		},
		{
			name: "another cluster's node",
			arrange: func(t *testing.T, w *talostest.Network) {
				otherCA := talostest.NewCA(t)
				w.ServeTCP(at, newTLSHandler(t, otherCA, time.Hour, tls.RequireAnyClientCert, discard, "10.5.0.2"))
			},
			want: cluster.WrongCertificate,
		},
		{
			name: "a certificate that has expired",
			arrange: func(t *testing.T, w *talostest.Network) {
				w.ServeTCP(at, newTLSHandler(t, w.CA, -time.Hour, tls.RequireAnyClientCert, discard, "10.5.0.2"))
			},
			want: cluster.Expired,
		},
		{
			name: "another node's certificate",
			arrange: func(t *testing.T, w *talostest.Network) {
				w.ServeTCP(at, newTLSHandler(t, w.CA, time.Hour, tls.RequireAnyClientCert, discard, "10.5.0.9"))
			},
			want: cluster.WrongName,
		},
		{
			name: "a certificate without SANs",
			arrange: func(t *testing.T, w *talostest.Network) {
				w.ServeTCP(at, newTLSHandler(t, w.CA, time.Hour, tls.RequireAnyClientCert, discard))
			},
			want: cluster.WrongName,
		},
		{
			name: "the node does not trust the client's CA",
			arrange: func(t *testing.T, w *talostest.Network) {
				w.ServeTCP(at, newTLSHandler(t, w.CA, time.Hour, tls.RequireAndVerifyClientCert, discard, "10.5.0.2"))
			},
			want: cluster.WrongCertificate,
		},
		{
			name: "maintenance mode",
			arrange: func(t *testing.T, w *talostest.Network) {
				w.ServeTCP(at, newTLSHandler(t, talostest.NewCA(t), time.Hour, tls.NoClientCert, discard, "10.5.0.2"))
			},
			want: cluster.Maintenance,
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
				tt.arrange(t, w)
				all := read(t, newTestClient(t, w, "10.5.0.2"), Direct(cp1), Everything, 0)
				got := all[0].Node.Reachable
				fmt.Fprintf(&messages, "%s\n  %s\n", tt.name, got.Detail)
				if got.Reason != tt.want {
					t.Errorf("reachable = %+v; want the reason %s", got, tt.want)
				}
				if all[0].after != tt.wantAfter || len(all) != 1 {
					t.Errorf("%d readings, the first after %s; want one after %s", len(all), all[0].after, tt.wantAfter)
				}
			})
		})
	}
	golden.Compare(t, "testdata/connection-errors.txt", messages.String())
}

// An endpoint need not have a port.
func TestMaintenanceModeIsDetectedAtEndpoint(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
		w.ServeTCP("10.5.0.2:50000", newTLSHandler(t, talostest.NewCA(t), time.Hour, tls.NoClientCert, func(net.Conn) {}, "10.5.0.2"))
		for _, endpoint := range []string{"10.5.0.2", "10.5.0.2:50000", "https://10.5.0.2:50000"} {
			got := readNode(t, newTestClient(t, w, endpoint), Route{Addr: endpoint}, Ownership).Reachable
			if got.Reason != cluster.Maintenance {
				t.Errorf("%s: %+v; want maintenance", endpoint, got)
			}
		}
	})
}

// A node that rejects the client certificate closes the connection while the client is still writing. The
// reported reason must be the certificate regardless of the timing.
func TestRejectedCertificateIsReported(t *testing.T) {
	w := talostest.New(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	pair := talostest.IssueCertificate(t, w.CA, time.Hour, stdx509.ExtKeyUsageServerAuth, "10.5.0.2")
	s := grpc.NewServer(grpc.Creds(credentials.NewTLS(&tls.Config{
		Certificates: []tls.Certificate{*pair.Certificate},
		ClientAuth:   tls.RequireAndVerifyClientCert,
		ClientCAs:    stdx509.NewCertPool(),
	})))
	t.Cleanup(s.Stop)
	go func() { _ = s.Serve(l) }()
	c := newTestClient(t, w, "10.5.0.2")
	c.cfg.Dial = func(ctx context.Context, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", l.Addr().String())
	}
	want := factStatus{Reason: cluster.WrongCertificate, Detail: cluster.DetailCertificateRejected}
	for range 30 {
		if got := statusOf(readNode(t, c, Direct(cp1), Ownership).Reachable); got != want {
			t.Fatalf("reachable = %+v; want %+v", got, want)
		}
	}
}

// The node completes the TLS handshake and then stops responding.
func TestNodeTimesOutAfterHandshake(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
		w.StartNode("cp-1", "10.5.0.2").SetResponseHook(talostest.Hang)
		got := readNode(t, newTestClient(t, w, "10.5.0.2"), Direct(cp1), Everything)
		if want := cluster.Silent; got.Reachable.Reason != want {
			t.Errorf("reachable = %+v; want the reason %s", got.Reachable, want)
		}
	})
}

func TestRoutesToNode(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
		w.StartThreeNodeCluster()[2].RejectForwardedRequests()
		c := newTestClient(t, w, "10.5.0.2")
		w.SetDialer("10.5.0.3:50000", nil)
		for _, tt := range []struct {
			route Route
			want  string
		}{
			{Direct(cp1), "cp-1"},
			{Route{Addr: "10.5.0.50"}, "cp-1"},
			{Route{Addr: "https://10.5.0.4:50000"}, "cp-3"},
			{Route{Addr: "10.5.0.2", Node: "10.5.0.3"}, "cp-2"},
			{Route{Node: "10.5.0.3"}, "cp-2"}, // through the endpoints of the context
			{Route{Addr: "10.5.0.2", Node: "10.5.0.4"}, cluster.DetailNoRoute},
		} {
			n := readNode(t, c, tt.route, Ownership)
			if got := n.Hostname.Value + n.Reachable.Why(); got != tt.want {
				t.Errorf("read via %+v = %q; want %q", tt.route, got, tt.want)
			}
		}
	})
}

func TestRouteToSnapshotNode(t *testing.T) {
	node := cluster.Node{Name: "cp-1", Addr: cp1}
	via := node
	via.Via = "10.5.0.3"
	for _, tt := range []struct {
		name       string
		forwarded  bool
		node       cluster.Node
		want       Route
		wantReason cluster.Reason
	}{
		{name: "direct connection", node: node, want: Route{Addr: "10.5.0.2:50000"}},
		{
			name: "through the endpoint recorded in the snapshot",
			node: via,
			want: Route{Addr: "10.5.0.3", Node: "10.5.0.2"},
		},
		{name: "through a proxy", forwarded: true, node: node, want: Route{Node: "10.5.0.2"}},
		{
			name:      "through a proxy, by node name",
			forwarded: true,
			node:      cluster.Node{Name: "cp-1"},
			want:      Route{Node: "cp-1"},
		},
		{
			name:       "no address and no proxy",
			node:       cluster.Node{Name: "cp-1"},
			want:       Route{},
			wantReason: cluster.NoConnection,
		},
	} {
		got, err := (&Client{cfg: &Config{Forwarded: tt.forwarded}}).routeTo(tt.node)
		if got != tt.want || (err == nil) != (tt.wantReason == "") || (err != nil && !hasReason(err, tt.wantReason)) {
			t.Errorf("%s: routeTo = %+v, %v; want %+v, %q", tt.name, got, err, tt.want, tt.wantReason)
		}
	}
}

func TestNewRejectsInvalidCredentials(t *testing.T) {
	w := talostest.New(t)
	for _, tt := range []struct {
		name string
		edit func(*clientconfig.Context)
		want string
	}{
		{name: "valid credentials", edit: func(*clientconfig.Context) {}, want: ""},
		{name: "no CA", edit: func(c *clientconfig.Context) { c.CA = "" }, want: ""},
		{name: "a CA that is not base64", edit: func(c *clientconfig.Context) { c.CA = "%" }, want: "base64"},
		{
			name: "a CA that is not a certificate",
			edit: func(c *clientconfig.Context) { c.CA = base64.StdEncoding.EncodeToString([]byte("x")) },
			want: "no certificate",
		},
		{name: "no key", edit: func(c *clientconfig.Context) { c.Key = "" }, want: "could not load client key pair"},
		{
			name: "Omni authentication skips the CA check",
			edit: func(c *clientconfig.Context) { c.CA, c.Auth.SideroV1 = "%", &clientconfig.SideroV1{} },
			want: "",
		},
		{
			name: "basic authentication skips the CA check",
			edit: func(c *clientconfig.Context) { c.CA, c.Auth.Basic = "%", &clientconfig.Basic{} },
			want: "",
		},
	} {
		cfg, err := Load(Options{Talosconfig: w.WriteTalosconfig(time.Hour, "10.5.0.2")})
		if err != nil {
			t.Fatal(err)
		}
		tt.edit(cfg.file.Contexts["lab"])
		if err = cfg.validate(cfg.file.Contexts["lab"], time.Now()); err == nil { // as Load does
			_, err = New(cfg)
		}
		if _, isFileError := errors.AsType[*FileError](err); isFileError != (tt.want != "") {
			t.Errorf("%s: New = %v; want a FileError: %t", tt.name, err, tt.want != "")
		}
		if tt.want == "" {
			continue
		}
		if text := errText(err); !strings.Contains(text, tt.want) || !strings.Contains(text, cfg.Path) {
			t.Errorf("%s: New = %v; want %q and the file path", tt.name, err, tt.want)
		}
	}
}

func TestEndpointHost(t *testing.T) {
	for in, want := range map[string]string{
		"10.5.0.2": "10.5.0.2", " 10.5.0.2:50001 ": "10.5.0.2", "fd00::2": "fd00::2", "[fd00::2]": "fd00::2", "[fd00::2]:1": "fd00::2",
		"cp-1.example.com": "cp-1.example.com", "https://omni.example.com": "omni.example.com", "https://omni.example.com:8443": "omni.example.com",
		"10.5.0.2:65535": "10.5.0.2", "": "", "10.5.0.2:0": "", "10.5.0.2:65536": "", "a b": "",
	} {
		if got, err := EndpointHost(in); got != want || (err == nil) != (want != "") {
			t.Errorf("EndpointHost(%q) = %q, %v; want %q", in, got, err, want)
		}
	}
}
