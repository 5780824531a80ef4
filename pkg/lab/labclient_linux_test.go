//go:build integration || slow

package lab

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	talosclient "github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/client/config"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
)

// dial connects from the lab's workstation, so that a test can use standard clients in its own process. For
// each connection, a process on the workstation relays the data.
func (r labClient) dial(ctx context.Context, _, addr string) (net.Conn, error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	near, far := os.NewFile(uintptr(fds[0]), "near"), os.NewFile(uintptr(fds[1]), "far")
	conn, err := net.FileConn(near)
	_ = near.Close()
	if err != nil {
		_ = far.Close()
		return nil, err
	}
	go func() {
		defer func() { _ = far.Close() }()
		_, err := r.lab.Exec(context.Background(), Command{
			Args: []string{"vipctl", "test-relay", addr}, Dir: "/", Stdin: far, Stdout: far, Stderr: far,
		})
		if err != nil { // the lab has stopped
			_ = conn.Close()
		}
	}()
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	line, err := firstLine(conn)
	if !stop() {
		err = errors.Join(ctx.Err(), err)
	}
	if err == nil && line != "connected" {
		err = fmt.Errorf("dial %s from the workstation: %s", addr, line)
	}
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	return conn, nil
}

// firstLine reads one line, without buffering what follows.
func firstLine(r io.Reader) (string, error) {
	var line strings.Builder
	for b := make([]byte, 1); ; {
		if _, err := io.ReadFull(r, b); err != nil || b[0] == '\n' {
			return line.String(), err
		}
		line.WriteByte(b[0])
	}
}

// runRelay relays one connection of labClient.dial, on the workstation.
func runRelay(addr string) int {
	conn, err := net.DialTimeout("tcp", addr, 5*time.Second)
	if err != nil {
		fmt.Println(err)
		return 1
	}
	fmt.Println("connected")
	go func() {
		_, _ = io.Copy(conn, bufio.NewReader(os.Stdin))
		_ = conn.Close() // the test closed the connection
	}()
	_, _ = io.Copy(os.Stdout, conn)
	return 0
}

// runDeleteNeighbor deletes an entry from the workstation's neighbor cache and prints the entry's MAC address.
func runDeleteNeighbor(addr string) int {
	known, err := netlink.NeighList(0, netlink.FAMILY_ALL)
	for _, n := range known {
		if n.IP.Equal(net.ParseIP(addr)) {
			fmt.Println(n.HardwareAddr)
			err = errors.Join(err, netlink.NeighDel(&n))
		}
	}
	if err != nil {
		fmt.Println(err)
		return 1
	}
	return 0
}

// labClient sends a test's requests from the workstation to the lab's nodes.
type labClient struct {
	t   *testing.T
	lab *Lab
}

// readFile reads a file on the workstation. The name can contain shell variables, such as $TALOSCONFIG.
func (r labClient) readFile(name string) []byte {
	r.t.Helper()
	out, code, err := runOnWorkstation(r.t.Context(), r.t, r.lab, nil, "sh", "-c", "cat "+name)
	if err != nil || code != 0 {
		r.t.Fatalf("reading %s = %q, %d, %v", name, out, code, err)
	}
	return []byte(out)
}

// talos returns the stock Talos client for a node's API. The role is "admin", "operator" or "reader".
func (r labClient) talos(addr, role string) *talosclient.Client {
	r.t.Helper()
	suffix := map[string]string{"admin": "", "operator": "-operator", "reader": "-reader"}[role]
	cfg, err := config.FromBytes(r.readFile("$TALOSCONFIG" + suffix))
	if err != nil {
		r.t.Fatal(err)
	}
	c, err := talosclient.New(r.t.Context(), talosclient.WithConfig(cfg), talosclient.WithEndpoints(addr),
		talosclient.WithGRPCDialOptions(grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
			return r.dial(ctx, "tcp", addr)
		})))
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { _ = c.Close() })
	return c
}

// deleteNeighbor forces the workstation to resolve the address again, and returns the previously cached MAC
// address.
func (r labClient) deleteNeighbor(addr string) string {
	r.t.Helper()
	out, code, err := runOnWorkstation(r.t.Context(), r.t, r.lab, nil, "vipctl", "test-forget", addr)
	if err != nil || code != 0 {
		r.t.Fatalf("deleting the neighbor entry for %s = %q, %d, %v", addr, out, code, err)
	}
	return strings.TrimSpace(out)
}

// https returns a client for URLs in the lab. It skips certificate verification, presents no certificate, and uses a new
// connection for each request.
func (r labClient) https() *http.Client {
	return &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{
		DialContext: r.dial, DisableKeepAlives: true,
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
	}}
}

func TestLabServicesAreReachable(t *testing.T) {
	l := useSharedLab(t)
	r := labClient{t, l}
	for i, role := range []string{"admin", "operator", "reader"} {
		v, err := r.talos(fmt.Sprintf("10.5.0.%d", 2+i), role).Version(t.Context())
		if err != nil || v.GetMessages()[0].GetVersion().GetTag() != DefaultTalosVersion {
			t.Errorf("Version() as %s = %v, %v; want %s", role, v, err, DefaultTalosVersion)
		}
	}
	for path, want := range map[string]int{"readyz": http.StatusOK, "version": http.StatusUnauthorized} {
		resp, err := r.https().Get("https://10.5.0.50:6443/" + path)
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		if resp.StatusCode != want {
			t.Errorf("GET /%s without a certificate = %s; want %d", path, resp.Status, want)
		}
	}
	if _, err := r.dial(t.Context(), "tcp", "10.5.0.2:9"); err == nil || !strings.Contains(err.Error(), "refused") {
		t.Errorf("dial a closed port = %v; want it refused", err)
	}
}

// TestReadinessNeedsCertificate uses the certificate in the kubeconfig that Talos gives to os:admin.
func TestReadinessNeedsCertificate(t *testing.T) {
	l := start(t, singleControlPlane, func(s *Spec) { s.TalosVersion = "v1.13.9" })
	r := labClient{t, l}
	data, err := r.talos("10.5.0.2", "admin").Kubeconfig(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	cfg, err := clientcmd.RESTConfigFromKubeConfig(data)
	if err != nil {
		t.Fatal(err)
	}
	cfg.Dial = r.dial
	admin, err := rest.HTTPClientFor(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer admin.CloseIdleConnections()
	wantReady := func(client *http.Client, who string, want int) {
		t.Helper()
		resp, err := client.Get("https://10.5.0.2:6443/readyz")
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		if resp.StatusCode != want {
			t.Errorf("GET /readyz %s = %s; want %d", who, resp.Status, want)
		}
	}
	wantReady(r.https(), "without a certificate", http.StatusUnauthorized)
	wantReady(admin, "with a certificate", http.StatusOK)
	if err := l.Inject(t.Context(), FaultRequest{Fault: "apiserver-unready", Node: "cp-1"}); err != nil {
		t.Fatal(err)
	}
	wantReady(r.https(), "without a certificate while the kube-apiserver is unready", http.StatusUnauthorized)
	wantReady(admin, "with a certificate while the kube-apiserver is unready", http.StatusInternalServerError)
}
