// Package talostest provides fake Talos nodes for tests, like httptest does for web servers. The nodes serve
// the real Talos API and resources over TLS. Connections are in memory, so a test can control time with
// testing/synctest.
//
// The exported names of this package may change at any time.
package talostest

import (
	"context"
	"crypto/tls"
	stdx509 "crypto/x509"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/siderolabs/crypto/x509"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"google.golang.org/grpc/test/bufconn"
)

// Network holds the nodes of one cluster.
type Network struct {
	t  testing.TB
	CA *x509.PEMEncodedCertificateAndKey // the CA of the Talos API
	// Role is the role in the files of WriteTalosconfig, initially os:reader. The nodes do not enforce roles.
	Role string

	mu    sync.Mutex
	ports map[string]port // ports, conns and nodes are protected by mu
	conns map[string][]net.Conn
	nodes map[string]*Node // by address, for forwarding between nodes
}

// port connects to the listener at an address, or returns a dial error.
type port func(context.Context) (net.Conn, error)

// New returns an empty network.
func New(t testing.TB) *Network {
	t.Helper()
	return &Network{t: t, CA: NewCA(t), Role: "os:reader", ports: map[string]port{}, conns: map[string][]net.Conn{}, nodes: map[string]*Node{}}
}

// NewCA creates a certificate authority.
func NewCA(t testing.TB) *x509.PEMEncodedCertificateAndKey {
	t.Helper()
	ca, err := x509.NewSelfSignedCertificateAuthority(x509.Organization("talos"), x509.ECDSA(true), x509.NotBefore(time.Now().Add(-24*time.Hour)), x509.NotAfter(time.Now().Add(24*time.Hour)))
	if err != nil {
		t.Fatal(err)
	}
	return x509.NewCertificateAndKeyFromCertificateAuthority(ca)
}

// IssueCertificate signs a certificate that expires after life. A negative life yields an expired certificate.
func IssueCertificate(t testing.TB, ca *x509.PEMEncodedCertificateAndKey, life time.Duration, usage stdx509.ExtKeyUsage, addrs ...string) *x509.KeyPair {
	t.Helper()
	return issueWithRole(t, ca, "os:reader", life, usage, addrs...)
}

func issueWithRole(t testing.TB, ca *x509.PEMEncodedCertificateAndKey, role string, life time.Duration, usage stdx509.ExtKeyUsage, addrs ...string) *x509.KeyPair {
	t.Helper()
	authority, err := x509.NewCertificateAuthorityFromCertificateAndKey(ca)
	if err != nil {
		t.Fatal(err)
	}
	var ips []net.IP
	for _, a := range addrs {
		ips = append(ips, net.ParseIP(a))
	}
	pair, err := x509.NewKeyPair(authority, x509.Organization(role), x509.IPAddresses(ips), x509.DNSNames([]string{"localhost"}), x509.NotBefore(time.Now().Add(-12*time.Hour)),
		x509.NotAfter(time.Now().Add(life)), x509.ExtKeyUsage([]stdx509.ExtKeyUsage{usage}))
	if err != nil {
		t.Fatal(err)
	}
	return pair
}

// WriteTalosconfig writes a talosconfig with the context "lab", and returns its path. The client certificate
// expires after life.
func (w *Network) WriteTalosconfig(life time.Duration, endpoints ...string) string {
	w.t.Helper()
	pair := x509.NewCertificateAndKeyFromKeyPair(issueWithRole(w.t, w.CA, w.Role, life, stdx509.ExtKeyUsageClientAuth))
	data, err := clientconfig.NewConfig("lab", endpoints, w.CA.Crt, pair).Bytes()
	if err != nil {
		w.t.Fatal(err)
	}
	path := filepath.Join(w.t.TempDir(), "talosconfig")
	if err := os.WriteFile(path, data, 0o600); err != nil {
		w.t.Fatal(err)
	}
	return path
}

// Dial implements talos.Config.Dial. An address without a listener refuses the connection.
func (w *Network) Dial(ctx context.Context, addr string) (net.Conn, error) {
	w.mu.Lock()
	to := w.ports[addr]
	w.mu.Unlock()
	if to == nil {
		return nil, NewDialError(syscall.ECONNREFUSED)
	}
	conn, err := to(ctx)
	if err != nil {
		return nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.conns[addr] = append(w.conns[addr], conn)
	return conn, nil
}

// NewDialError returns the error that a dialer reports for the given errno.
func NewDialError(why syscall.Errno) error {
	return &net.OpError{Op: "dial", Net: "tcp", Err: os.NewSyscallError("connect", why)}
}

// SetDialer sets the dial function for an address such as "10.5.0.2:50000". A nil function removes it.
func (w *Network) SetDialer(addr string, to func(context.Context) (net.Conn, error)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ports[addr] = to
}

// Redirect routes connections for addr to the listener that is currently at the target address.
func (w *Network) Redirect(addr, to string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ports[addr] = w.ports[to]
}

// CloseConnections closes every connection to the address, as a restart does.
func (w *Network) CloseConnections(addr string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, c := range w.conns[addr] {
		_ = c.Close()
	}
	delete(w.conns, addr)
}

// DialBlackhole is a dial function for a powered-off machine. It blocks until ctx is done.
func DialBlackhole(ctx context.Context) (net.Conn, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

// Listen opens a listener at an address. The listener is closed when the test ends.
func (w *Network) Listen(addr string) net.Listener {
	l := bufconn.Listen(1 << 16)
	w.t.Cleanup(func() { _ = l.Close() })
	w.SetDialer(addr, l.DialContext)
	return l
}

// ServeTCP starts a server at the address that passes each raw connection to handle.
func (w *Network) ServeTCP(addr string, handle func(net.Conn)) {
	l := w.Listen(addr)
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer func() { _ = conn.Close() }()
				handle(conn)
			}()
		}
	}()
}

// serverTLS returns a node's TLS configuration: mutual TLS, with a certificate for the addresses.
func (w *Network) serverTLS(addrs ...string) *tls.Config {
	clients := stdx509.NewCertPool()
	clients.AppendCertsFromPEM(w.CA.Crt)
	pair := IssueCertificate(w.t, w.CA, 12*time.Hour, stdx509.ExtKeyUsageServerAuth, addrs...)
	return &tls.Config{Certificates: []tls.Certificate{*pair.Certificate}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: clients, MinVersion: tls.VersionTLS13}
}

// VIP is the virtual IP of the cluster that StartThreeNodeCluster creates.
var VIP = netip.MustParseAddr("10.5.0.50")

// StartThreeNodeCluster starts cp-1, cp-2 and cp-3 at 10.5.0.2, 10.5.0.3 and 10.5.0.4. The nodes form a healthy etcd cluster
// and have VIP configured. cp-1 owns the VIP.
func (w *Network) StartThreeNodeCluster() []*Node {
	w.t.Helper()
	nodes := []*Node{w.StartNode("cp-1", "10.5.0.2"), w.StartNode("cp-2", "10.5.0.3"), w.StartNode("cp-3", "10.5.0.4")}
	for i, n := range nodes {
		n.SetMembers(nodes...)
		n.SetEtcdStatus(&machineapi.EtcdMemberStatus{MemberId: uint64(i + 1), Leader: 1, RaftTerm: 2})
		var peers []*machineapi.ConnectRecord
		for _, other := range []string{"10.5.0.2", "10.5.0.3", "10.5.0.4"} {
			peers = append(peers, &machineapi.ConnectRecord{Remoteip: other, Remoteport: constants.EtcdPeerPort, State: machineapi.ConnectRecord_ESTABLISHED})
		}
		n.SetSockets(peers...)
		n.ConfigureVIPs(VIP.String())
		running := runtime.NewMachineStatus()
		running.TypedSpec().Stage, running.TypedSpec().Status.Ready = runtime.MachineStageRunning, true
		lifecycle := k8s.NewKubeletLifecycle(k8s.NamespaceName, k8s.KubeletLifecycleID)
		lifecycle.Metadata().Finalizers().Add("vip/eth0")
		n.PutResources(running, lifecycle)
	}
	nodes[0].AddAddress(VIP.String() + "/32")
	w.Redirect(VIP.String()+":50000", "10.5.0.2:50000")
	return nodes
}
