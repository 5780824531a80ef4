package vipmove

import (
	"crypto/tls"
	stdx509 "crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/siderolabs/crypto/x509"
	"github.com/siderolabs/talos/pkg/machinery/resources/secrets"
	"github.com/vishvananda/netlink"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver"

	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/internal/testutil/etcdtest"
	"github.com/vipctl/vipctl/internal/testutil/netnstest"
	"github.com/vipctl/vipctl/pkg/config"
	"github.com/vipctl/vipctl/pkg/kube"
	"github.com/vipctl/vipctl/pkg/talos"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

func TestMain(m *testing.M) { os.Exit(netnstest.Main(m)) }

func testHandOver(t *testing.T) {
	assignClusterAddresses(t)
	for _, tt := range []struct {
		name, role, node string
		unready          string // the address of a kube-apiserver that is not ready
		isUndo           bool
		wantError        string
		wantQueue        string
	}{
		{name: "revokes only the lease of the owner", role: "os:admin", node: "cp-1", wantQueue: "cp-2 cp-3"},
		{name: "the VIP has already moved", role: "os:admin", node: "cp-3", wantQueue: "cp-1 cp-2 cp-3"},
		{name: "the successor is not ready", role: "os:admin", node: "cp-1", unready: "10.5.0.3", wantError: "not ready", wantQueue: "cp-1 cp-2 cp-3"},
		{name: "an undo passes an unready node", role: "os:admin", node: "cp-3", isUndo: true, unready: "10.5.0.3", wantQueue: "cp-2 cp-3"},
		{name: "an undo ends at the former owner", role: "os:admin", node: "cp-1", isUndo: true, wantQueue: "cp-1 cp-2 cp-3"},
		{name: "the lease is unknown", role: "os:operator", node: "cp-1", wantError: "os:admin", wantQueue: "cp-1 cp-2 cp-3"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			network := talostest.New(t)
			network.Role = tt.role
			nodes := network.StartThreeNodeCluster()
			nodes[0].AcquireVIP(talostest.VIP.String())
			member := startElection(t, nodes)
			startAPIServers(t, nodes, tt.unready)

			o, move := newObserver(t, network), HandOver
			if tt.isUndo {
				move = HandBack
			}
			now, err := o.Collect(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			err = move(t.Context(), o, now.Snapshot, talostest.VIP, tt.node)
			if (err != nil) != (tt.wantError != "") || !strings.Contains(fmt.Sprint(err), tt.wantError) {
				t.Errorf("error = %v; want %q", err, tt.wantError)
			}
			if got := electionQueue(t, member); got != tt.wantQueue {
				t.Errorf("candidates = %s; want %s", got, tt.wantQueue)
			}
			for _, n := range nodes {
				if actions := n.RequestedActions(); len(actions) > 0 {
					t.Errorf("%s received %q; want no request that changes a node", n.Name, actions)
				}
			}
		})
	}
}

// assignClusterAddresses makes the addresses of the nodes and the VIP local to the test's network namespace.
func assignClusterAddresses(t *testing.T) {
	t.Helper()
	loopback, err := netlink.LinkByName("lo")
	if err != nil {
		t.Fatal(err)
	}
	subnet, _ := netlink.ParseAddr("10.5.0.1/24") // a loopback interface accepts its whole subnet
	if err := errors.Join(netlink.LinkSetUp(loopback), netlink.AddrAdd(loopback, subnet)); err != nil {
		t.Fatal(err)
	}
}

const electionPrefix = "talos:v1:vip:election:10.5.0.50/"

// startElection starts one etcd member for all nodes, and adds the nodes to the election in order.
func startElection(t *testing.T, nodes []*talostest.Node) *etcdserver.EtcdServer {
	t.Helper()
	_, cert := etcdtest.NewCertificate(t)
	member := etcdtest.StartAt(t, cert, "0.0.0.0:2379").Server
	key, err := stdx509.MarshalPKCS8PrivateKey(cert.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	pair := &x509.PEMEncodedCertificateAndKey{
		Crt: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Certificate[0]}),
		Key: pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}),
	}
	for i, n := range nodes {
		root, own := secrets.NewEtcdRoot(secrets.EtcdRootID), secrets.NewEtcd()
		root.TypedSpec().EtcdCA = pair
		*own.TypedSpec() = secrets.EtcdCertsSpec{Etcd: pair, EtcdPeer: pair, EtcdAdmin: pair, EtcdAPIServer: pair}
		n.PutResources(root, own)

		lease := int64(i + 1)
		if _, err := member.LeaseGrant(t.Context(), &pb.LeaseGrantRequest{ID: lease, TTL: 600}); err != nil {
			t.Fatal(err)
		}
		candidate := &pb.PutRequest{Key: fmt.Append(nil, electionPrefix, lease), Value: []byte(n.Name), Lease: lease}
		if _, err := member.Put(t.Context(), candidate); err != nil {
			t.Fatal(err)
		}
	}
	return member
}

// electionQueue returns the names of the candidates, separated by spaces.
func electionQueue(t *testing.T, member *etcdserver.EtcdServer) string {
	t.Helper()
	keys, err := member.Range(t.Context(), &pb.RangeRequest{Key: []byte(electionPrefix), RangeEnd: []byte(electionPrefix + "\xff")})
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, key := range keys.Kvs {
		names = append(names, string(key.Value))
	}
	return strings.Join(names, " ")
}

// startAPIServers serves /readyz at each node. The VIP has the certificate of the first node.
func startAPIServers(t *testing.T, nodes []*talostest.Node, unready string) {
	t.Helper()
	serve := func(address string, cert *tls.Certificate) {
		listener, err := tls.Listen("tcp", address+":6443", &tls.Config{Certificates: []tls.Certificate{*cert}})
		if err != nil {
			t.Fatal(err)
		}
		readyz := func(w http.ResponseWriter, _ *http.Request) {
			if address == unready {
				w.WriteHeader(http.StatusInternalServerError)
			}
		}
		// The server would log every TCP probe as a failed handshake.
		server := &http.Server{Handler: http.HandlerFunc(readyz), ErrorLog: log.New(io.Discard, "", 0)}
		go func() { _ = server.Serve(listener) }()
		t.Cleanup(func() { _ = server.Close() })
	}
	ca, err := x509.NewSelfSignedCertificateAuthority(x509.ECDSA(true))
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes {
		pair, err := x509.NewKeyPair(ca, x509.DNSNames([]string{"kubernetes", "kubernetes.default", "kubernetes.default.svc"}),
			x509.IPAddresses([]net.IP{net.ParseIP(n.Addr), talostest.VIP.AsSlice()}))
		if err != nil {
			t.Fatal(err)
		}
		serve(n.Addr, pair.Certificate)
		if n == nodes[0] {
			serve(talostest.VIP.String(), pair.Certificate)
		}
	}
}

func newObserver(t *testing.T, network *talostest.Network) *observer.Observer {
	t.Helper()
	talosconfig, err := talos.Load(talos.Options{Talosconfig: network.WriteTalosconfig(time.Hour, "10.5.0.2", "10.5.0.3", "10.5.0.4")})
	if err != nil {
		t.Fatal(err)
	}
	talosconfig.Dial, talosconfig.Timeout = network.Dial, time.Minute
	client, err := kube.New(&kube.Config{}, time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	opts := observer.CollectOptions{Facts: talos.Everything, QueueIfAdmin: true}
	o, err := observer.New(observer.Config{Settings: &config.Config{}, Talosconfig: talosconfig, Kube: client}, opts)
	if err != nil {
		t.Fatal(err)
	}
	return o
}
