//go:build linux && slow

package deploy

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"math/big"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/siderolabs/go-api-signature/pkg/message"
	"github.com/siderolabs/go-api-signature/pkg/serviceaccount"
	"github.com/siderolabs/grpc-proxy/proxy"
	talosclient "github.com/siderolabs/talos/pkg/machinery/client"
	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"
	"github.com/vishvananda/netlink"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/vipctl/vipctl/tests/e2etest"
)

// Under these names, the test binary emulates the path from an operator's laptop to a cluster behind a proxy
// such as Omni.
const (
	// omniProxy runs on the lab's workstation. It listens on a Unix socket, which is reachable from other
	// network namespaces.
	omniProxy = "omni-proxy"
	// omniLaptop runs vipctl in a separate network namespace from which only the proxy is reachable.
	omniLaptop = "omni-laptop"
)

// Environment variables that configure the proxy and the laptop.
const (
	omniSocket       = "OMNI_SOCKET"
	omniTLS          = "OMNI_TLS"           // the file with the proxy's certificate and key
	omniTrusted      = "OMNI_TRUSTED"       // the service account whose signature the proxy requires
	omniForeignHosts = "OMNI_FOREIGN_HOSTS" // addresses that other hosts use on the laptop's network
	omniUnresponsive = "OMNI_UNRESPONSIVE"  // makes those hosts accept connections without responding
)

func init() {
	for name, run := range map[string]func() (int, error){omniProxy: runProxy, omniLaptop: runLaptop} {
		e2etest.Programs[name] = func() int {
			code, err := run()
			if err != nil {
				fmt.Fprintf(os.Stderr, "%s: %v\n", name, err)
				return max(code, 99)
			}
			return code
		}
	}
}

// router forwards each call with a trusted signature to the requested node, using the lab's credentials.
type router struct {
	trusted *serviceaccount.ServiceAccount
	tls     *tls.Config

	mu    sync.Mutex                  // guards conns
	conns map[string]*grpc.ClientConn // by node
}

func runProxy() (int, error) {
	trusted, err := serviceaccount.Decode(os.Getenv(omniTrusted))
	if err != nil {
		return 0, err
	}
	cert, err := tls.LoadX509KeyPair(os.Getenv(omniTLS), os.Getenv(omniTLS))
	if err != nil {
		return 0, err
	}
	cluster, err := labCredentials()
	if err != nil {
		return 0, err
	}
	l, err := net.Listen("unix", os.Getenv(omniSocket))
	if err != nil {
		return 0, err
	}
	r := &router{trusted: trusted, tls: cluster, conns: map[string]*grpc.ClientConn{}}
	return 0, grpc.NewServer(
		grpc.Creds(credentials.NewServerTLSFromCert(&cert)),
		grpc.ForceServerCodecV2(proxy.Codec()),
		grpc.UnknownServiceHandler(proxy.TransparentHandler(r.direct)),
	).Serve(l)
}

// labCredentials returns the TLS credentials in the workstation's talosconfig.
func labCredentials() (*tls.Config, error) {
	file, err := clientconfig.Open(os.Getenv("TALOSCONFIG"))
	if err != nil {
		return nil, err
	}
	selected := file.Contexts[file.Context]
	pair, err := talosclient.CertificateFromConfigContext(selected)
	if err != nil {
		return nil, err
	}
	ca, err := base64.StdEncoding.DecodeString(selected.CA)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(ca) {
		return nil, errors.New("the talosconfig has no authority")
	}
	return &tls.Config{Certificates: []tls.Certificate{*pair}, RootCAs: pool, MinVersion: tls.VersionTLS12}, nil
}

func (r *router) direct(ctx context.Context, method string) (proxy.Mode, []proxy.Backend, error) {
	md, _ := metadata.FromIncomingContext(ctx)
	signed := message.NewGRPC(md, method)
	signature, err := signed.Signature()
	if err == nil {
		err = signed.VerifySignature(r.trusted.Key)
	}
	switch node := md.Get("node"); {
	case err != nil:
		return proxy.One2One, nil, status.Error(codes.Unauthenticated, err.Error())
	case signature.Identity != r.trusted.Name:
		return proxy.One2One, nil, status.Errorf(codes.Unauthenticated, "%s is not known", signature.Identity)
	case !slices.Equal(md.Get(message.ContextHeaderKey), []string{"lab"}): // the talosconfig's cluster
		return proxy.One2One, nil, status.Errorf(codes.NotFound, "no cluster is called %q", md.Get(message.ContextHeaderKey))
	case len(node) != 1 || len(md.Get("nodes")) > 0:
		return proxy.One2One, nil, status.Errorf(codes.InvalidArgument, "a call is for one node, not for %q and %q", node, md.Get("nodes"))
	default:
		conn, err := r.dial(node[0])
		return proxy.One2One, []proxy.Backend{&proxy.SingleBackend{GetConn: func(ctx context.Context) (context.Context, *grpc.ClientConn, error) {
			return metadata.NewOutgoingContext(ctx, metadata.MD{}), conn, err
		}}}, nil
	}
}

func (r *router) dial(node string) (*grpc.ClientConn, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if conn := r.conns[node]; conn != nil {
		return conn, nil
	}
	conn, err := grpc.NewClient("passthrough:///"+net.JoinHostPort(node, "50000"),
		grpc.WithTransportCredentials(credentials.NewTLS(r.tls)),
		grpc.WithDefaultCallOptions(grpc.ForceCodecV2(proxy.Codec())))
	if err == nil {
		r.conns[node] = conn
	}
	return conn, err
}

// runLaptop sets up the laptop's network and runs vipctl with the arguments of this process.
func runLaptop() (int, error) {
	runtime.LockOSThread() // vipctl is killed when this thread exits
	foreignHosts := strings.FieldsFunc(os.Getenv(omniForeignHosts), func(r rune) bool { return r == ',' })
	if err := setUpNetwork(foreignHosts); err != nil {
		return 0, err
	}
	listeners, err := serveForeignCluster(foreignHosts)
	if err != nil {
		return 0, err
	}
	defer func() {
		for _, l := range listeners {
			_ = l.Close()
		}
	}()
	l, err := net.Listen("tcp", "127.0.0.1:443")
	if err != nil {
		return 0, err
	}
	go relay(l, func() (net.Conn, error) { return net.Dial("unix", os.Getenv(omniSocket)) })
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGINT)
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
	cmd.Args[0] = "vipctl"
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	go func() {
		for s := range signals {
			_ = cmd.Process.Signal(s)
		}
	}()
	_ = cmd.Wait() // the exit code is returned instead
	return cmd.ProcessState.ExitCode(), nil
}

// setUpNetwork brings up the loopback interface and assigns the addresses of the foreign hosts.
func setUpNetwork(foreignHosts []string) error {
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		return err
	}
	links, err := netlink.LinkList()
	if err != nil {
		return err
	}
	for _, l := range links {
		if l.Attrs().OperState == netlink.OperUp {
			return fmt.Errorf("interface %s is up: not in a new network namespace", l.Attrs().Name)
		}
	}
	for _, s := range foreignHosts {
		addr, err := netlink.ParseAddr(s + "/32")
		if err != nil {
			return err
		}
		if err := netlink.AddrAdd(lo, addr); err != nil {
			return err
		}
	}
	return netlink.LinkSetUp(lo)
}

// serveForeignCluster emulates another cluster at addrs, with kube-apiservers that are not ready. The first
// address is its VIP, which the host at the second address owns.
func serveForeignCluster(addrs []string) (listeners []net.Listener, err error) {
	var cert tls.Certificate
	for i, addr := range slices.Backward(addrs) {
		if i > 0 {
			data, err := selfSigned(fmt.Sprintf("other-%d", i), addr)
			if err != nil {
				return nil, err
			}
			if cert, err = tls.X509KeyPair(data, data); err != nil {
				return nil, err
			}
		}
		for _, port := range []string{"6443", "50000"} {
			l, err := net.Listen("tcp", net.JoinHostPort(addr, port))
			if err != nil {
				return nil, err
			}
			listeners = append(listeners, l)
			if os.Getenv(omniUnresponsive) == "" {
				serve(l, cert)
			}
		}
	}
	return listeners, nil
}

func serve(l net.Listener, cert tls.Certificate) {
	failing := func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) }
	server := &http.Server{Handler: http.HandlerFunc(failing), ReadHeaderTimeout: time.Minute, ErrorLog: log.New(io.Discard, "", 0)}
	go func() {
		_ = server.Serve(tls.NewListener(l, &tls.Config{Certificates: []tls.Certificate{cert}, MinVersion: tls.VersionTLS12}))
	}()
}

// relay forwards every accepted connection to one opened by dial, which may block.
func relay(l net.Listener, dial func() (net.Conn, error)) {
	for {
		near, err := l.Accept()
		if err != nil {
			return
		}
		go func() {
			defer func() { _ = near.Close() }()
			far, err := dial()
			if err != nil {
				return
			}
			defer func() { _ = far.Close() }()
			go func() {
				_, _ = io.Copy(far, near)
				_ = far.(interface{ CloseWrite() error }).CloseWrite()
			}()
			_, _ = io.Copy(near, far)
		}()
	}
}

// selfSigned returns a PEM-encoded certificate and key for name and addr.
func selfSigned(name, addr string) ([]byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: name},
		DNSNames: []string{name}, IPAddresses: []net.IP{net.ParseIP(addr)},
		NotBefore: time.Now().Add(-time.Minute), NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	return append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})...), nil
}
