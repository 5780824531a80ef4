package watchdog

import (
	"context"
	"crypto/tls"
	stdx509 "crypto/x509"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/siderolabs/crypto/x509"
	"github.com/siderolabs/talos/pkg/machinery/resources/secrets"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/vipctl/vipctl/internal/failover"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/probe"
	"github.com/vipctl/vipctl/pkg/talos"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

// port is a loopback port that can make the kernel drop connection attempts, as if the host had no power.
type port struct{ *net.TCPListener }

func listen(t *testing.T, addr string) *port {
	t.Helper()
	var config net.ListenConfig
	config.SetMultipathTCP(false) // Multipath TCP sockets do not support IP_MINTTL
	l, err := config.Listen(t.Context(), "tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	return &port{TCPListener: l.(*net.TCPListener)}
}

// dropConnections requires a TTL that no packet has. Established connections are not affected. A socket filter would
// require root on recent kernels.
func (p *port) dropConnections(t *testing.T) { p.setMinimumTTL(t, 255) }

// acceptConnections undoes dropConnections.
func (p *port) acceptConnections(t *testing.T) { p.setMinimumTTL(t, 0) }

func (p *port) setMinimumTTL(t *testing.T, ttl int) {
	t.Helper()
	raw, err := p.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	var optionErr error
	err = raw.Control(func(fd uintptr) { optionErr = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_MINTTL, ttl) })
	if err := errors.Join(err, optionErr); err != nil {
		t.Fatal(err)
	}
}

// fakeEtcd is the etcd server shared by all nodes. It holds the election keys of one VIP.
type fakeEtcd struct {
	pb.UnimplementedKVServer
	pb.UnimplementedLeaseServer
	onNewOwner     func() // called when another node wins the election
	dropsResponses bool   // revoke leases without responding

	mu   sync.Mutex
	keys []*mvccpb.KeyValue
}

func (e *fakeEtcd) Range(context.Context, *pb.RangeRequest) (*pb.RangeResponse, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return &pb.RangeResponse{Kvs: slices.Clone(e.keys)}, nil
}

func (e *fakeEtcd) LeaseRevoke(ctx context.Context, r *pb.LeaseRevokeRequest) (*pb.LeaseRevokeResponse, error) {
	if e.dropsResponses {
		defer func() { <-ctx.Done() }()
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	i := slices.IndexFunc(e.keys, func(kv *mvccpb.KeyValue) bool { return kv.Lease == r.ID })
	if i < 0 {
		return nil, rpctypes.ErrGRPCLeaseNotFound
	}
	if e.keys = slices.Delete(e.keys, i, i+1); i == 0 {
		e.onNewOwner()
	}
	return &pb.LeaseRevokeResponse{}, nil
}

// fakeCluster is a control plane on loopback in which cp-1 owns the VIP.
type fakeCluster struct {
	Cluster
	fakeEtcd
	vip  *port
	api  map[string]*port // the Talos API of each node
	kube map[string]*port
	etcd map[string]*port
	// network serves each node's Talos API and carries the requests that nodes proxy to each other.
	network *talostest.Network
	nodes   map[string]*talostest.Node
	// isUnready makes every kube-apiserver report that it is not ready, but only to clients with a
	// certificate.
	isUnready atomic.Bool
}

// clusterCount is the number of fake clusters that this process has created.
var clusterCount atomic.Uint32

// reserveAddresses returns the first of four unused loopback addresses. The ports are fixed, so each test
// process and each fake cluster needs its own addresses.
func reserveAddresses() netip.Addr {
	pid := os.Getpid()
	block := clusterCount.Add(1) % 62 // blocks are reused with -count, long after their cluster has stopped
	return netip.AddrFrom4([4]byte{127, byte(1 + pid>>8%254), byte(pid), byte(4 + 4*block)})
}

func newFakeCluster(t *testing.T) *fakeCluster {
	t.Helper()
	c := &fakeCluster{
		api:     map[string]*port{},
		kube:    map[string]*port{},
		etcd:    map[string]*port{},
		network: talostest.New(t),
		nodes:   map[string]*talostest.Node{},
	}
	serve := func(l *port) {
		s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case len(r.TLS.PeerCertificates) == 0:
				w.WriteHeader(http.StatusUnauthorized)
			case c.isUnready.Load():
				w.WriteHeader(http.StatusInternalServerError)
			}
		}))
		s.TLS = &tls.Config{ClientAuth: tls.RequestClientCert}
		_ = s.Listener.Close()
		s.Listener = l
		s.Config.ErrorLog = log.New(io.Discard, "", 0) // most probes disconnect before the TLS handshake completes
		s.StartTLS()
		t.Cleanup(s.Close)
	}
	addr := reserveAddresses()
	c.VIPs = []netip.Addr{addr}
	ca := talostest.NewCA(t)
	c.vip = listen(t, addr.String()+":6443")
	serve(c.vip)
	for i, name := range []string{"cp-1", "cp-2", "cp-3"} {
		addr = addr.Next()
		c.Nodes = append(c.Nodes, cluster.Node{Name: name, Addr: addr, Hostname: cluster.Got(name)})
		c.nodes[name] = c.network.StartNode(name, addr.String())
		c.nodes[name].PutResources(append(etcdCredentials(t, ca), kubernetesCredentials(t, ca))...)
		c.keys = append(c.keys, &mvccpb.KeyValue{Value: []byte(name), Lease: int64(i+1)<<48 + 1})
		c.api[name] = listen(t, addr.String()+":50000")
		c.kube[name] = listen(t, addr.String()+":6443")
		c.etcd[name] = listen(t, addr.String()+":2379")
		serve(c.api[name])
		serve(c.kube[name])
		own := talostest.IssueCertificate(t, ca, time.Hour, stdx509.ExtKeyUsageServerAuth, addr.String())
		cert, err := tls.X509KeyPair(own.CrtPEM, own.KeyPEM)
		if err != nil {
			t.Fatal(err)
		}
		s := grpc.NewServer(grpc.Creds(credentials.NewTLS(&tls.Config{Certificates: []tls.Certificate{cert}})))
		pb.RegisterKVServer(s, c)
		pb.RegisterLeaseServer(s, c)
		member := c.etcd[name] // the goroutine must not read the map while the loop writes to it
		go func() { _ = s.Serve(member) }()
		t.Cleanup(s.Stop)
	}
	c.Talos = newTalosClient(t, c.network, c.network)
	c.RestartKubelet = func(ctx context.Context, n cluster.Node) error { return c.Talos.Node(n).RestartService(ctx, "kubelet") }
	return c
}

// etcdCredentials returns a node's etcd secrets, with a client certificate issued by ca.
func etcdCredentials(t *testing.T, ca *x509.PEMEncodedCertificateAndKey) []resource.Resource {
	t.Helper()
	root, own := secrets.NewEtcdRoot(secrets.EtcdRootID), secrets.NewEtcd()
	root.TypedSpec().EtcdCA = ca
	own.TypedSpec().EtcdAdmin = x509.NewCertificateAndKeyFromKeyPair(talostest.IssueCertificate(t, ca, time.Hour, stdx509.ExtKeyUsageClientAuth))
	return []resource.Resource{root, own}
}

// kubernetesCredentials returns the client certificate that kube-apiserver uses for kubelets.
func kubernetesCredentials(t *testing.T, ca *x509.PEMEncodedCertificateAndKey) resource.Resource {
	t.Helper()
	certs := secrets.NewKubernetesDynamicCerts()
	client := talostest.IssueCertificate(t, ca, time.Hour, stdx509.ExtKeyUsageClientAuth)
	certs.TypedSpec().APIServerKubeletClient = x509.NewCertificateAndKeyFromKeyPair(client)
	return certs
}

// newTalosClient returns a client for the network to, with a talosconfig from issuer. The nodes reject the
// client if the two networks differ.
func newTalosClient(t *testing.T, to, issuer *talostest.Network) *talos.Client {
	t.Helper()
	cfg, err := talos.Load(talos.Options{Talosconfig: issuer.WriteTalosconfig(time.Hour, "10.5.0.2")})
	if err != nil {
		t.Fatal(err)
	}
	cfg.Dial = to.Dial
	c, err := talos.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// watch runs a watchdog until the test ends, as if it had already been running for a while. The channel
// receives the watchdog's actions.
func (c *fakeCluster) watch(t *testing.T, since time.Duration) (w *Watchdog, actions chan Action) {
	t.Helper()
	actions = make(chan Action, 10)
	clock := probe.NewClock()
	clock.Start = clock.Start.Add(-since)
	w = New(clock, func(a Action) { actions <- a }, func(netip.Addr, outage.Sample) {})
	w.SetTargets(t.Context(), c.Cluster)
	w.startedAt = 0
	runUntilTestEnds(t, w)
	return w, actions
}

func runUntilTestEnds(t *testing.T, w *Watchdog) {
	var running sync.WaitGroup
	running.Go(func() { w.Run(t.Context()) })
	t.Cleanup(running.Wait)
}

// waitFor waits for a condition.
func waitFor(t *testing.T, description string, condition func() bool) {
	t.Helper()
	for end := time.Now().Add(30 * time.Second); !condition(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("timed out waiting until: " + description)
		}
	}
}

func TestSyncRequiresAnElectionRead(t *testing.T) {
	c := newFakeCluster(t)
	w := New(probe.NewClock(), func(Action) {}, func(netip.Addr, outage.Sample) {})
	if w.HasSynced() {
		t.Error("HasSynced() = true before discovery")
	}
	w.SetTargets(t.Context(), c.Cluster)
	if w.HasSynced() {
		t.Error("HasSynced() = true before the election was read")
	}
	runUntilTestEnds(t, w)
	waitFor(t, "the watchdog has synced", w.HasSynced)
}

func TestNodeFailsDuringCredentialsRequest(t *testing.T) {
	network := talostest.New(t)
	network.StartNode("cp-1", "10.5.0.2").SetResponseHook(talostest.Hang)
	network.StartNode("cp-2", "10.5.0.3").PutResources(etcdCredentials(t, talostest.NewCA(t))...)
	w := New(probe.NewClock(), func(Action) {}, func(netip.Addr, outage.Sample) {})
	w.cluster.Talos = newTalosClient(t, network, network)
	for _, addr := range []string{"10.5.0.2", "10.5.0.3"} {
		n := &node{}
		n.observed.TCP.Add(w.clock.Now(), true)
		w.nodes[netip.MustParseAddr(addr)] = n
	}
	if w.fetchCredentials(t.Context(), (*talos.Client).EtcdCredentials, func(err error) { w.lastErr = err }) == nil {
		t.Errorf("fetchCredentials failed: %v; want the credentials from cp-2", w.lastErr)
	}
}

// An error from before the last successful read does not explain why etcd is unreadable now.
func TestOldErrorIsNotReported(t *testing.T) {
	clock := probe.NewClock()
	clock.Start = clock.Start.Add(-time.Hour)
	w := New(clock, func(Action) {}, func(netip.Addr, outage.Sample) {})
	v, old := &vip{}, errors.New("the credentials are wrong")
	w.vips[v.addr], w.lastErr = v, old
	w.decideAction(v, &node{}, clock.Now()-time.Minute, []cluster.Candidate{{Hostname: "cp-1", Lease: "1"}}, nil)
	if err := w.Err(); err == nil || errors.Is(err, old) {
		t.Errorf("Err() = %v; want a current error, not the old one", err)
	}
}

// As in Talos up to 1.13, the kube-apiserver reports that it is not ready only to a client with a
// certificate.
func TestReadinessProbeUsesClientCertificate(t *testing.T) {
	c := newFakeCluster(t)
	c.isUnready.Store(true)
	w, _ := c.watch(t, 0)
	c.waitForUnreadyAPIServer(t, w)
}

func (c *fakeCluster) waitForUnreadyAPIServer(t *testing.T, w *Watchdog) {
	t.Helper()
	waitFor(t, "kube-apiserver reports that it is not ready", func() bool {
		result, _ := readinessProber{w, netip.AddrPortFrom(c.VIPs[0], 6443)}.Probe(t.Context())
		return result == outage.BadStatus
	})
}

// failFirstRequest makes each node fail its first request for a resource type.
func (c *fakeCluster) failFirstRequest(resourceType resource.Type) {
	for _, n := range c.nodes {
		var hasFailed atomic.Bool
		n.SetResponseHook(func(_ context.Context, requested string) error {
			if requested == resourceType && !hasFailed.Swap(true) {
				return errors.New("the node is starting")
			}
			return nil
		})
	}
}

// The monitor starts the watchdog before it has discovered the nodes.
func TestRequestsCredentialsAtFirstContact(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var requested sync.Map
		network := talostest.New(t)
		network.StartNode("cp-1", "10.5.0.2").SetResponseHook(func(_ context.Context, resourceType string) error {
			requested.Store(resourceType, true)
			return nil
		})
		w := New(probe.NewClock(), func(Action) {}, func(netip.Addr, outage.Sample) {})
		w.cluster.Talos = newTalosClient(t, network, network)
		runUntilTestEnds(t, w)
		synctest.Wait()

		discovered := &node{stop: func() {}}
		discovered.observed.RecordTCPProbe(w.clock.Now(), true)
		w.mu.Lock()
		w.nodes[netip.MustParseAddr("10.5.0.2")] = discovered
		w.mu.Unlock()
		time.Sleep(urgentInterval)
		synctest.Wait()

		for _, resourceType := range []string{secrets.EtcdRootType, secrets.KubernetesDynamicCertsType} {
			if _, ok := requested.Load(resourceType); !ok {
				t.Errorf("%s was not requested within %v of the first contact", resourceType, urgentInterval)
			}
		}
	})
}

// Several nodes respond to the revocation of the same lease, in any order.
func TestConcurrentRevocationResponses(t *testing.T) {
	type response struct {
		existed bool // whether the lease existed
		err     error
	}
	var (
		revoked  = response{existed: true}
		notFound = response{}
		lost     = response{err: &cluster.MissingError{Reason: cluster.Silent}}
		refused  = response{err: &cluster.MissingError{Reason: cluster.Failed}}
	)
	for _, tt := range []struct {
		name        string
		responses   []response
		wantReports int
	}{
		{name: "one node revokes the lease", responses: []response{revoked}, wantReports: 1},
		{name: "later requests find no lease", responses: []response{revoked, notFound, notFound}, wantReports: 1},
		{name: "a later request responds first", responses: []response{notFound, revoked}, wantReports: 1},
		{
			name:        "another monitor revoked the lease first",
			responses:   []response{notFound, notFound},
			wantReports: 0,
		},
		{name: "first response is lost", responses: []response{lost, notFound, notFound}, wantReports: 1},
		{
			name:        "a request times out after another finds no lease",
			responses:   []response{notFound, lost},
			wantReports: 1,
		},
		{name: "all requests time out", responses: []response{lost, lost}, wantReports: 0},
		{
			name:        "etcd rejects the request and the lease expires",
			responses:   []response{refused, notFound},
			wantReports: 0,
		},
	} {
		reported := 0
		w := New(probe.NewClock(), func(Action) { reported++ }, func(netip.Addr, outage.Sample) {})
		v, queue := &vip{revoked: map[string]*revocation{}}, []cluster.Candidate{{Lease: "1"}}
		for _, r := range tt.responses {
			w.recordRevocation(v, failover.Decision{Lease: "1"}, r.existed, r.err)
			if r.err == nil {
				queue = nil
			}
			w.reportRevocations(v, queue)
		}
		if reported != tt.wantReports {
			t.Errorf("%s: reported %d times; want %d", tt.name, reported, tt.wantReports)
		}
	}
}

func TestRoundWithoutPeersEndsWhenAPeerReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		owner, peer := &node{observed: failover.Node{Name: "cp-1"}}, &node{} // probes of the zero address fail without a socket
		w := &Watchdog{clock: probe.Clock{Start: time.Now()}, nodes: map[netip.Addr]*node{{}: owner, netip.IPv6Loopback(): peer}}
		v := &vip{queue: []cluster.Candidate{{Hostname: "cp-1"}}}
		evaluate := func() {
			w.mu.Lock()
			w.probeOwnerOverOtherPaths(t.Context(), v)
			w.mu.Unlock()
			synctest.Wait()
		}
		owner.observed.RecordTCPProbe(time.Second, false)
		time.Sleep(time.Minute)
		if evaluate(); !owner.isProbingIndirectly {
			t.Fatal("no round is in progress")
		}
		peer.observed.RecordTCPProbe(time.Minute, true)
		if evaluate(); owner.isProbingIndirectly {
			t.Error("the round still blocks the next one")
		}
	})
}
