package collect

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	machinetype "github.com/siderolabs/talos/pkg/machinery/config/machine"
	clusterres "github.com/siderolabs/talos/pkg/machinery/resources/cluster"
	"github.com/siderolabs/talos/pkg/machinery/resources/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/talos"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

// fixture runs a collection against fake nodes in a synctest bubble. The timeout is 6s.
type fixture struct {
	*talostest.Network
	t     *testing.T
	nodes []*talostest.Node
	cfg   *talos.Config
	opts  Options
	took  time.Duration
}

// runWithCluster runs a test with cp-1, cp-2 and cp-3 at 10.5.0.2 to 10.5.0.4.
func runWithCluster(t *testing.T, test func(*testing.T, *fixture)) {
	t.Helper()
	_, _ = net.LookupHost("localhost") // the first lookup initializes global state, which must be outside the bubble
	synctest.Test(t, func(t *testing.T) {
		w := talostest.New(t)
		test(t, &fixture{Network: w, t: t, nodes: w.StartThreeNodeCluster()})
	})
}

func (l *fixture) collect(ctx context.Context, endpoints ...string) (*cluster.Snapshot, error) {
	l.t.Helper()
	cfg, err := talos.Load(talos.Options{Talosconfig: l.WriteTalosconfig(time.Hour, endpoints...), Timeout: 6 * time.Second})
	if err != nil {
		l.t.Fatal(err)
	}
	cfg.Dial = l.Dial
	if l.cfg != nil {
		cfg.Forwarded, cfg.Nodes = l.cfg.Forwarded, l.cfg.Nodes
	}
	client, err := talos.New(cfg)
	if err != nil {
		l.t.Fatal(err)
	}
	start := time.Now()
	snap, err := Collect(ctx, client, cfg, l.opts)
	l.took = time.Since(start)
	return snap, err
}

// dialInSequence returns a dialer that connects to each address in turn, and then always to the last address.
func (l *fixture) dialInSequence(addrs ...string) func(context.Context) (net.Conn, error) {
	var n atomic.Int32
	return func(ctx context.Context) (net.Conn, error) {
		return l.Dial(ctx, addrs[min(int(n.Add(1)), len(addrs))-1])
	}
}

// startWorker starts a worker node.
func (l *fixture) startWorker(addr string) *talostest.Node {
	typ := config.NewMachineType()
	typ.SetMachineType(machinetype.TypeWorker)
	n := l.StartNode("worker-1", addr)
	n.PutResources(typ)
	return n
}

// denyAddresses is a response hook that fails the queries for a node's addresses.
func denyAddresses(_ context.Context, request string) error {
	if request == network.AddressStatusType || request == k8s.NodeIPType {
		return errors.New("no")
	}
	return nil
}

// blockMemberList is a response hook that blocks the query for the etcd member list.
func blockMemberList(ctx context.Context, request string) error {
	if request == "EtcdMemberList" {
		return talostest.Hang(ctx, request)
	}
	return nil
}

// respondAt returns a response hook that holds every response until the given time.
func respondAt(when time.Time) func(context.Context, string) error {
	return func(ctx context.Context, _ string) error {
		select {
		case <-time.After(time.Until(when)):
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// nodeSummary is a node with its route, or with the reason why it is unreachable.
type nodeSummary struct {
	Name, Addr     string
	Via, ViaReason string
	Unreachable    string
}

// The nodes of the fixture, when they are reachable directly.
var (
	cp1 = nodeSummary{Name: "cp-1", Addr: "10.5.0.2"}
	cp2 = nodeSummary{Name: "cp-2", Addr: "10.5.0.3"}
	cp3 = nodeSummary{Name: "cp-3", Addr: "10.5.0.4"}
)

func (n nodeSummary) via(endpoint, reason string) nodeSummary {
	n.Via, n.ViaReason = endpoint, reason
	return n
}

func (n nodeSummary) unreachable(detail string) nodeSummary {
	n.Unreachable = detail
	return n
}

func summarizeNodes(snap *cluster.Snapshot) (list []nodeSummary) {
	for _, n := range snap.Nodes {
		summary := nodeSummary{Name: n.Name, Unreachable: n.Reachable.Why()}
		if n.Addr.IsValid() {
			summary.Addr = n.Addr.String()
		}
		if n.Via != "" {
			summary = summary.via(n.Via, n.ViaReason)
		}
		list = append(list, summary)
	}
	return list
}

const (
	detailRefused        = "connection refused"
	detailNoRoute        = cluster.DetailNoRoute
	detailConnectTimeout = "connection timed out"
	detailRequestTimeout = "connected, but the request timed out"
	detailMaintenance    = "the node is in maintenance mode and has no machine configuration"
	detailNoReadAccess   = `the Talos role of context "lab" does not allow read access`

	noNodePrefix = "cannot query any control plane node: "
)

func TestCollectDiscoversNodes(t *testing.T) {
	all := []nodeSummary{cp1, cp2, cp3}
	for _, tt := range []struct {
		name      string
		endpoints []string
		arrange   func(*fixture)
		want      []nodeSummary
		wantTook  time.Duration
	}{
		{name: "one endpoint lists the other nodes", endpoints: []string{"10.5.0.3"}, want: all},
		{name: "every endpoint is a node", endpoints: []string{"10.5.0.2", "10.5.0.3", "10.5.0.4"}, want: all},
		{name: "the endpoint is the VIP", endpoints: []string{"10.5.0.50"}, want: all},
		{
			name:      "the endpoint is a tunnel to a node",
			endpoints: []string{"127.0.0.1:1"},
			arrange:   func(l *fixture) { l.Redirect("127.0.0.1:1", "10.5.0.4:50000") },
			want:      all,
		},
		{
			name:      "the endpoint is a Service that first routes to a powered-off node",
			endpoints: []string{"localhost"},
			arrange: func(l *fixture) {
				l.nodes[2].RejectForwardedRequests()
				l.SetDialer("10.5.0.4:50000", talostest.DialBlackhole)
				l.SetDialer("127.0.0.1:50000", l.dialInSequence("10.5.0.4:50000", "10.5.0.4:50000", "10.5.0.3:50000"))
			},
			want:     []nodeSummary{cp1, cp2, cp3.unreachable(detailConnectTimeout)},
			wantTook: 4200 * time.Millisecond,
		},
		{
			name:      "the endpoint is a Service that first routes to a rebooting node",
			endpoints: []string{"localhost"},
			arrange: func(l *fixture) {
				l.nodes[2].RejectForwardedRequests()
				l.SetDialer("10.5.0.4:50000", nil)
				l.SetDialer("127.0.0.1:50000", l.dialInSequence("10.5.0.4:50000", "10.5.0.4:50000", "10.5.0.3:50000"))
			},
			want: []nodeSummary{cp1, cp2, cp3.unreachable(detailRefused)},
		},
		{
			name:      "a node is reachable only through a tunnel",
			endpoints: []string{"10.5.0.2", "127.0.0.1:1"},
			arrange: func(l *fixture) {
				l.Redirect("127.0.0.1:1", "10.5.0.4:50000")
				l.nodes[2].RejectForwardedRequests()
				l.SetDialer("10.5.0.4:50000", nil)
			},
			want: []nodeSummary{cp1, cp2, cp3.via("127.0.0.1:1", detailRefused)},
		},
		{
			name:      "two nodes share an address that is not a VIP",
			endpoints: []string{"10.5.0.2"},
			arrange: func(l *fixture) {
				l.nodes[0].AddAddress("10.5.0.77/32")
				l.nodes[1].AddAddress("10.5.0.77/32")
			},
			want: all,
		},
		{
			name:      "an unreachable VIP is not listed as a node",
			endpoints: []string{"10.5.0.50", "10.5.0.2"},
			arrange: func(l *fixture) {
				l.nodes[0].SetMembers()
				l.SetDialer("10.5.0.50:50000", nil)
			},
			want: []nodeSummary{cp1},
		},
		{
			name:      "discovery supplies the address of a node whose address queries fail",
			endpoints: []string{"localhost"},
			arrange: func(l *fixture) {
				l.Redirect("127.0.0.1:50000", "10.5.0.2:50000")
				l.nodes[0].SetMembers()
				l.nodes[0].AddDiscoveredMember("cp-1", machinetype.TypeControlPlane, "10.5.0.2")
				l.nodes[0].SetResponseHook(denyAddresses)
			},
			want: []nodeSummary{cp1},
		},
		{
			name:      "discovery lists a node that etcd does not",
			endpoints: []string{"10.5.0.2"},
			arrange: func(l *fixture) {
				l.nodes[0].SetMembers()
				l.nodes[0].AddDiscoveredMember("cp-2", machinetype.TypeControlPlane,
					"169.254.116.108", "192.168.7.3", "10.5.0.50", "10.5.0.3")
				l.nodes[0].AddDiscoveredMember("worker-1", machinetype.TypeWorker, "10.5.0.9")
				l.nodes[1].SetMembers()
			},
			want: []nodeSummary{cp1, cp2},
		},
		{
			name:      "a worker is not a control plane node",
			endpoints: []string{"10.5.0.2", "10.5.0.9"},
			arrange:   func(l *fixture) { l.startWorker("10.5.0.9") },
			want:      all,
		},
		{
			name:      "a worker lists a control plane node",
			endpoints: []string{"10.5.0.9"},
			arrange: func(l *fixture) {
				l.startWorker("10.5.0.9").AddDiscoveredMember("cp-2", machinetype.TypeControlPlane, "10.5.0.3")
			},
			want: all,
		},
		{
			name:      "the VIP is not used as a node address",
			endpoints: []string{"10.5.0.50"},
			arrange: func(l *fixture) {
				l.nodes[0].SetMembers()
				l.nodes[0].SetResponseHook(denyAddresses)
			},
			want: []nodeSummary{{Name: "cp-1", Via: "10.5.0.50"}},
		},
		{
			name:      "a node whose address queries fail gets the endpoint address",
			endpoints: []string{"10.5.0.2"},
			arrange: func(l *fixture) {
				l.nodes[0].SetMembers()
				l.nodes[0].SetResponseHook(denyAddresses)
			},
			want: []nodeSummary{cp1},
		},
		{
			name:      "a node with several addresses is queried at its kubelet address",
			endpoints: []string{"10.5.0.50"},
			arrange:   func(l *fixture) { l.nodes[0].AddAddress("10.4.0.2/24") },
			want:      all,
		},
		{
			name:      "a broken tunnel is not listed as a node",
			endpoints: []string{"10.5.0.2", "127.0.0.1:1"},
			arrange:   func(l *fixture) { l.nodes[0].SetMembers() },
			want:      []nodeSummary{cp1},
		},
		{
			name:      "a member that never started has no name",
			endpoints: []string{"10.5.0.2"},
			arrange: func(l *fixture) {
				l.nodes[0].SetMembers(append(l.nodes, &talostest.Node{Addr: "10.5.0.9"})...)
			},
			want: all,
		},
		{
			name:      "members listed only at the VIP are ignored",
			endpoints: []string{"10.5.0.2"},
			arrange: func(l *fixture) {
				l.nodes[0].SetMembers(append(l.nodes, &talostest.Node{Name: "cp-9", Addr: "10.5.0.50"})...)
				l.nodes[0].AddDiscoveredMember("cp-8", machinetype.TypeControlPlane, "10.5.0.50")
			},
			want: all,
		},
		{
			name:      "permission denied for the hostnames",
			endpoints: []string{"10.5.0.2"},
			arrange: func(l *fixture) {
				for _, n := range l.nodes {
					n.SetResponseHook(func(_ context.Context, request string) error {
						if request == "Hostname" {
							return status.Error(codes.PermissionDenied, "not authorized")
						}
						return nil
					})
				}
			},
			want: all,
		},
		{
			name:      "etcd lists a node at a wrong address",
			endpoints: []string{"10.5.0.2", "10.5.0.3"},
			arrange: func(l *fixture) {
				l.nodes[0].SetMembers(l.nodes[0], &talostest.Node{Name: "cp-2", Addr: "10.5.0.33"}, l.nodes[2])
				l.nodes[1].SetMembers()
				l.nodes[2].SetMembers()
			},
			want: all,
		},
		{
			name:      "a node is down",
			endpoints: []string{"10.5.0.2"},
			arrange: func(l *fixture) {
				l.nodes[2].RejectForwardedRequests()
				l.SetDialer("10.5.0.4:50000", nil)
			},
			want: []nodeSummary{cp1, cp2, cp3.unreachable(detailRefused)},
		},
		{
			name:      "a node is in maintenance mode",
			endpoints: []string{"10.5.0.2"},
			arrange: func(l *fixture) {
				l.nodes[2].RejectForwardedRequests()
				ca := talostest.NewCA(l.t)
				pair := talostest.IssueCertificate(l.t, ca, time.Hour, x509.ExtKeyUsageServerAuth, "10.5.0.4")
				l.ServeTCP("10.5.0.4:50000", func(c net.Conn) {
					server := tls.Server(c, &tls.Config{
						Certificates: []tls.Certificate{*pair.Certificate},
						NextProtos:   []string{"h2"},
					})
					_, _ = io.Copy(io.Discard, server)
					_, _ = io.Copy(io.Discard, c)
				})
			},
			want: []nodeSummary{cp1, cp2, cp3.unreachable(detailMaintenance)},
		},
		{
			name:      "a node is reachable only through an endpoint",
			endpoints: []string{"10.5.0.2"},
			arrange:   func(l *fixture) { l.SetDialer("10.5.0.4:50000", nil) },
			want:      []nodeSummary{cp1, cp2, cp3.via("10.5.0.2", detailRefused)},
		},
		{
			name:      "requests are not forwarded through a worker or the VIP",
			endpoints: []string{"10.5.0.9", "10.5.0.50", "10.5.0.3"},
			arrange: func(l *fixture) {
				l.startWorker("10.5.0.9")
				l.SetDialer("10.5.0.4:50000", nil)
			},
			want: []nodeSummary{cp1, cp2, cp3.via("10.5.0.3", detailRefused)},
		},
		{
			name:      "a node is behind a firewall that drops all packets",
			endpoints: []string{"10.5.0.2"},
			arrange:   func(l *fixture) { l.SetDialer("10.5.0.4:50000", talostest.DialBlackhole) },
			want:      []nodeSummary{cp1, cp2, cp3.via("10.5.0.2", "request timed out")},
			wantTook:  2 * time.Second,
		},
		{
			name:      "a slow node is reachable only through an endpoint",
			endpoints: []string{"10.5.0.2"},
			arrange: func(l *fixture) {
				l.SetDialer("10.5.0.4:50000", nil)
				l.nodes[2].SetResponseHook(func(context.Context, string) error {
					time.Sleep(2500 * time.Millisecond)
					return nil
				})
			},
			want:     []nodeSummary{cp1, cp2, cp3.via("10.5.0.2", detailRefused)},
			wantTook: 2500 * time.Millisecond,
		},
		{
			name:      "a forwarded response ends the wait for the direct connection",
			endpoints: []string{"10.5.0.2"},
			arrange: func(l *fixture) {
				l.nodes[0].SetMembers()
				l.nodes[0].AddDiscoveredMember("cp-3", machinetype.TypeControlPlane, "10.5.0.4")
				l.nodes[2].SetMembers()
				l.SetDialer("10.5.0.4:50000", talostest.DialBlackhole)
			},
			want:     []nodeSummary{cp1, cp3.via("10.5.0.2", "request timed out")},
			wantTook: 2 * time.Second,
		},
		{
			name:      "a tunnel that has returned more data is preferred to forwarding",
			endpoints: []string{"127.0.0.1:1"},
			arrange: func(l *fixture) {
				l.Redirect("127.0.0.1:1", "10.5.0.2:50000")
				l.SetDialer("10.5.0.2:50000", talostest.DialBlackhole)
				l.nodes[0].SetMembers()
				l.nodes[0].SetResponseHook(func(ctx context.Context, request string) error {
					if request != "EtcdMemberList" {
						return nil
					}
					slow, cancel := context.WithTimeout(ctx, 2500*time.Millisecond)
					defer cancel()
					return talostest.Hang(slow, request)
				})
			},
			want:     []nodeSummary{cp1.via("127.0.0.1:1", "request timed out")},
			wantTook: 2500 * time.Millisecond,
		},
		{
			name:      "with a node down, Collect waits for etcd on every other node",
			endpoints: []string{"10.5.0.2"},
			arrange: func(l *fixture) {
				l.nodes[2].RejectForwardedRequests()
				l.SetDialer("10.5.0.4:50000", nil)
				l.nodes[1].SetResponseHook(blockMemberList)
			},
			want:     []nodeSummary{cp1, cp2, cp3.unreachable(detailRefused)},
			wantTook: 3 * time.Second,
		},
		{
			name:      "with a node down, an endpoint that matches no node gets a shorter timeout",
			endpoints: []string{"10.5.0.9", "10.5.0.2"},
			arrange: func(l *fixture) {
				l.nodes[2].RejectForwardedRequests()
				l.SetDialer("10.5.0.4:50000", nil)
				l.SetDialer("10.5.0.9:50000", talostest.DialBlackhole)
			},
			want:     []nodeSummary{cp1, cp2, cp3.unreachable(detailRefused)},
			wantTook: synRetryWait,
		},
		{
			name:      "a node refuses connections at one address and is slow at another",
			endpoints: []string{"10.5.0.22", "10.5.0.2", "10.5.0.3"},
			arrange: func(l *fixture) {
				l.nodes[1].AddDiscoveredMember("cp-1", machinetype.TypeControlPlane, "10.5.0.22", "10.5.0.2")
				l.nodes[0].RejectForwardedRequests()
				l.nodes[0].SetResponseHook(func(context.Context, string) error { time.Sleep(time.Second); return nil })
			},
			want:     all,
			wantTook: time.Second,
		},
		{
			name:      "Collect does not wait for etcd on a forwarded node if another node lists the members",
			endpoints: []string{"10.5.0.2"},
			arrange: func(l *fixture) {
				l.SetDialer("10.5.0.4:50000", talostest.DialBlackhole)
				l.nodes[2].SetResponseHook(blockMemberList)
			},
			want:     []nodeSummary{cp1, cp2, cp3.via("10.5.0.2", "request timed out")},
			wantTook: 2 * time.Second,
		},
		{
			name:      "Collect waits for a slow endpoint that etcd lists at a wrong address",
			endpoints: []string{"10.5.0.2", "10.5.0.3"},
			arrange: func(l *fixture) {
				l.nodes[0].SetMembers(l.nodes[0], &talostest.Node{Name: "cp-2", Addr: "10.5.0.33"}, l.nodes[2])
				l.nodes[1].SetMembers()
				l.nodes[2].SetMembers()
				l.nodes[1].SetResponseHook(func(context.Context, string) error { time.Sleep(time.Second); return nil })
			},
			want:     all,
			wantTook: time.Second,
		},
		{
			name:      "the wait for a powered-off node ends at the timeout",
			endpoints: []string{"10.5.0.2", "10.5.0.4"},
			arrange: func(l *fixture) {
				l.nodes[2].RejectForwardedRequests()
				l.SetDialer("10.5.0.4:50000", talostest.DialBlackhole)
			},
			want:     []nodeSummary{cp1, cp2, cp3.unreachable(detailConnectTimeout)},
			wantTook: 3 * time.Second,
		},
		{
			name:      "a node hangs",
			endpoints: []string{"10.5.0.2"},
			arrange:   func(l *fixture) { l.nodes[2].SetResponseHook(talostest.Hang) },
			want:      []nodeSummary{cp1, cp2, cp3.unreachable(detailRequestTimeout)},
			wantTook:  6 * time.Second,
		},
		{
			name:      "two nodes have the same hostname",
			endpoints: []string{"10.5.0.2"},
			arrange: func(l *fixture) {
				l.nodes[1].SetMembers(l.nodes[1])
				l.nodes[0].SetMembers(l.nodes[0])
				l.nodes[1].Name = "cp-1"
				l.nodes[0].AddDiscoveredMember("cp-2", machinetype.TypeControlPlane, "10.5.0.3")
			},
			want: []nodeSummary{
				{Name: "cp-1 (10.5.0.2)", Addr: "10.5.0.2"},
				{Name: "cp-1 (10.5.0.3)", Addr: "10.5.0.3"},
			},
		},
		{
			name:      "a node is down and another node now has its hostname",
			endpoints: []string{"10.5.0.2"},
			arrange: func(l *fixture) {
				l.nodes[0].AddDiscoveredMember("cp-3", machinetype.TypeControlPlane, "10.5.0.4")
				l.nodes[2].RejectForwardedRequests()
				l.SetDialer("10.5.0.4:50000", nil)
				l.nodes[1].Name = "cp-3"
			},
			want: []nodeSummary{
				cp1,
				{Name: "cp-3 (10.5.0.3)", Addr: "10.5.0.3"},
				{Name: "cp-3 (10.5.0.4)", Addr: "10.5.0.4", Unreachable: detailRefused},
			},
		},
		{
			name:      "discovery still lists a replaced node",
			endpoints: []string{"10.5.0.2"},
			arrange: func(l *fixture) {
				l.nodes[0].AddDiscoveredMember("cp-9", machinetype.TypeControlPlane, "10.5.0.4")
			},
			want: all,
		},
		{
			name:      "a request forwarded to an unreachable node reaches a different node",
			endpoints: []string{"10.5.0.2"},
			arrange: func(l *fixture) {
				twin := l.StartNode("cp-2", "10.5.0.4")
				twin.RemoveAddress("10.5.0.4/24")
				twin.AddAddress("10.5.0.3/24")
				twin.SetResponseHook(func(_ context.Context, request string) error {
					if request == k8s.NodeIPType {
						return errors.New("no")
					}
					return nil
				})
				l.SetDialer("10.5.0.4:50000", nil)
			},
			want: []nodeSummary{cp1, cp2, cp3.unreachable(detailRefused)},
		},
		{
			name:      "discovery lists two nodes at the address of a node that is down",
			endpoints: []string{"10.5.0.2"},
			arrange: func(l *fixture) {
				l.nodes[0].AddDiscoveredMember("cp-3", machinetype.TypeControlPlane, "10.5.0.4")
				l.nodes[0].AddDiscoveredMember("cp-9", machinetype.TypeControlPlane, "10.5.0.4")
				l.nodes[2].RejectForwardedRequests()
				l.SetDialer("10.5.0.4:50000", nil)
			},
			want: []nodeSummary{cp1, cp2, cp3.unreachable(detailRefused)},
		},
		{
			name:      "two nodes have the same identity after a disk was cloned",
			endpoints: []string{"10.5.0.2", "10.5.0.3"},
			arrange: func(l *fixture) {
				identity := clusterres.NewIdentity(clusterres.NamespaceName, clusterres.LocalIdentity)
				identity.TypedSpec().NodeID = "id-of-cp-1"
				l.nodes[1].PutResources(identity)
			},
			want: all,
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			runWithCluster(t, func(t *testing.T, l *fixture) {
				if tt.arrange != nil {
					tt.arrange(l)
				}
				snap, err := l.collect(t.Context(), tt.endpoints...)
				if err != nil || l.took != tt.wantTook {
					t.Errorf("Collect = %v after %s; want success after %s", err, l.took, tt.wantTook)
				}
				if diff := cmp.Diff(tt.want, summarizeNodes(snap)); diff != "" {
					t.Errorf("nodes (-want +got):\n%s", diff)
				}
				for _, e := range snap.Endpoints {
					isAtEndpoint := func(n cluster.Node) bool { return slices.Contains(e.Addresses, n.Addr) }
					if e.Error != "" && slices.ContainsFunc(snap.Nodes, isAtEndpoint) {
						t.Errorf("endpoint %+v is a node; want the error on the node only", e)
					}
				}
				if len(snap.VIPs) != 1 || snap.VIPs[0].Addr != talostest.VIP {
					t.Errorf("VIPs = %+v; want %s", snap.VIPs, talostest.VIP)
				}
			})
		})
	}
}

func TestCollectFillsSnapshot(t *testing.T) {
	runWithCluster(t, func(t *testing.T, l *fixture) {
		given := netip.MustParseAddr("10.5.0.40")
		l.opts = Options{Facts: talos.Everything, VIPs: []netip.Addr{talostest.VIP, given}, Again: 500 * time.Millisecond}
		for _, n := range l.nodes[1:] { // otherwise these nodes are discovered only after the second etcd sample
			l.nodes[0].AddDiscoveredMember(n.Name, machinetype.TypeControlPlane, n.Addr)
		}
		l.SetDialer("10.5.0.9:50000", nil)
		snap, err := l.collect(t.Context(), "10.5.0.9", "10.5.0.2")
		if err != nil || l.took != 500*time.Millisecond {
			t.Fatalf("Collect = %v after %s; want success after 500ms", err, l.took)
		}
		if snap.Kind != cluster.Kind || snap.APIVersion != cluster.APIVersion {
			t.Errorf("snapshot is %s %s; want %s %s", snap.APIVersion, snap.Kind, cluster.APIVersion, cluster.Kind)
		}
		if snap.Context != "lab" || snap.Forwarded {
			t.Errorf("context = %q, forwarded: %t; want lab, not forwarded", snap.Context, snap.Forwarded)
		}
		if !snap.TakenAt.Equal(time.Now()) {
			t.Errorf("TakenAt = %s; want %s", snap.TakenAt, time.Now())
		}
		if snap.EtcdLaterAfter != 0.5 {
			t.Errorf("EtcdLaterAfter = %v; want 0.5", snap.EtcdLaterAfter)
		}
		if len(snap.VIPs) != 2 || snap.VIPs[0].Addr != given || snap.VIPs[1].Addr != talostest.VIP {
			t.Errorf("VIPs = %+v; want the VIP from the options and the configured VIP", snap.VIPs)
		}
		want := []cluster.Endpoint{
			{Name: "10.5.0.9", Addresses: []netip.Addr{netip.MustParseAddr("10.5.0.9")}, Error: detailRefused},
			{Name: "10.5.0.2", Addresses: []netip.Addr{netip.MustParseAddr("10.5.0.2")}},
		}
		if diff := cmp.Diff(want, snap.Endpoints, cmpopts.EquateComparable(netip.Addr{})); diff != "" {
			t.Errorf("endpoints (-want +got):\n%s", diff)
		}
		for _, n := range snap.Nodes {
			if !n.Services.Known() || !n.EtcdLater.Known() {
				t.Errorf("%s: services %+v, etcd later %+v; want both known", n.Name, n.Services, n.EtcdLater)
			}
		}
	})
}

// talos.Everything waits for etcd on every node, but talos.Ownership does not.
func TestCollectWaitsForEtcdOnlyIfNeeded(t *testing.T) {
	for facts, want := range map[talos.Facts]time.Duration{talos.Ownership: 0, talos.Everything: 3 * time.Second} {
		runWithCluster(t, func(t *testing.T, l *fixture) {
			l.nodes[2].SetResponseHook(blockMemberList)
			l.opts.Facts = facts
			if _, err := l.collect(t.Context(), "10.5.0.2"); err != nil || l.took != want {
				t.Errorf("Collect with facts %d = %v after %s; want success after %s", facts, err, l.took, want)
			}
		})
	}
}

func TestAllNodesUnreachable(t *testing.T) {
	t.Setenv("HTTPS_PROXY", "")
	t.Setenv("https_proxy", "")
	for _, tt := range []struct {
		name      string
		arrange   func(*fixture)
		wantErr   string
		wantBrief string
		wantHint  string
	}{
		{
			name: "connection refused and no route to host",
			arrange: func(l *fixture) {
				l.SetDialer("10.5.0.2:50000", nil)
				l.SetDialer("10.5.0.3:50000", func(context.Context) (net.Conn, error) {
					return nil, talostest.NewDialError(syscall.EHOSTUNREACH)
				})
			},
			wantErr:   noNodePrefix + "10.5.0.2: " + detailRefused + "; 10.5.0.3: " + detailNoRoute,
			wantBrief: detailRefused + " (10.5.0.2); " + detailNoRoute + " (10.5.0.3)",
			wantHint:  "port 50000",
		},
		{
			name: "all nodes hang",
			arrange: func(l *fixture) {
				l.nodes[0].SetResponseHook(talostest.Hang)
				l.nodes[1].SetResponseHook(talostest.Hang)
			},
			wantErr:   noNodePrefix + "10.5.0.2: " + detailRequestTimeout + "; 10.5.0.3: " + detailRequestTimeout,
			wantBrief: detailRequestTimeout + " (10.5.0.2, 10.5.0.3)",
			wantHint:  "--timeout",
		},
		{
			name: "the role has no read access",
			arrange: func(l *fixture) {
				for _, n := range l.nodes {
					n.SetResponseHook(func(context.Context, string) error {
						return status.Error(codes.PermissionDenied, "not authorized")
					})
				}
			},
			wantErr:   noNodePrefix + "10.5.0.2: " + detailNoReadAccess + "; 10.5.0.3: " + detailNoReadAccess,
			wantBrief: detailNoReadAccess + " (10.5.0.2, 10.5.0.3)",
			wantHint:  "os:reader",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			runWithCluster(t, func(t *testing.T, l *fixture) {
				tt.arrange(l)
				snap, err := l.collect(t.Context(), "10.5.0.2", "10.5.0.3")
				noNode, ok := errors.AsType[*NoNodeAvailableError](err)
				if !ok {
					t.Fatalf("Collect = %v; want a NoNodeAvailableError", err)
				}
				if err.Error() != tt.wantErr {
					t.Errorf("Collect = %q; want %q", err, tt.wantErr)
				}
				if got := noNode.Brief(); got != tt.wantBrief {
					t.Errorf("Brief = %q; want %q", got, tt.wantBrief)
				}
				if got := noNode.Hint(); !strings.Contains(got, tt.wantHint) {
					t.Errorf("Hint = %q; want %q", got, tt.wantHint)
				}
				if l.took > 6*time.Second {
					t.Errorf("Collect took %s; want at most the timeout of 6s", l.took)
				}
				if len(snap.Nodes) != 2 {
					t.Errorf("nodes = %+v; want two", summarizeNodes(snap))
				}
			})
		})
	}
}

// The error reports the failure of an endpoint like the failure of a node.
func TestEndpointUnreachable(t *testing.T) {
	for _, tt := range []struct {
		name     string
		endpoint string
		arrange  func(*fixture)
		wantErr  string
		wantHint string
	}{
		{
			name:     "the role has no read access",
			endpoint: "localhost",
			arrange: func(l *fixture) {
				l.Redirect("127.0.0.1:50000", "10.5.0.2:50000")
				l.nodes[0].SetResponseHook(func(context.Context, string) error {
					return status.Error(codes.PermissionDenied, "not authorized")
				})
			},
			wantErr:  `localhost: the Talos role of context "lab" does not allow read access`,
			wantHint: "os:reader",
		},
		{
			name:     "the endpoint belongs to another cluster",
			endpoint: "localhost",
			arrange: func(l *fixture) {
				l.Redirect("127.0.0.1:50000", "10.5.0.2:50000")
				l.CA = talostest.NewCA(l.t)
			},
			wantErr:  "localhost: server certificate is signed by an unknown authority",
			wantHint: "talosctl config info",
		},
		{
			name:     "the endpoint is a worker",
			endpoint: "10.5.0.9",
			arrange:  func(l *fixture) { l.startWorker("10.5.0.9") },
			wantErr:  "10.5.0.9: the Talos endpoint is a worker, not a control plane node",
			wantHint: "--endpoints",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			runWithCluster(t, func(t *testing.T, l *fixture) {
				tt.arrange(l)
				_, err := l.collect(t.Context(), tt.endpoint)
				noNode, ok := errors.AsType[*NoNodeAvailableError](err)
				if !ok || !strings.HasPrefix(err.Error(), noNodePrefix+tt.wantErr) {
					t.Fatalf("Collect = %v; want a NoNodeAvailableError with %q", err, tt.wantErr)
				}
				if got := noNode.Hint(); !strings.Contains(got, tt.wantHint) {
					t.Errorf("Hint = %q; want %q", got, tt.wantHint)
				}
			})
		})
	}
}

func TestNoNodeAvailableErrorHints(t *testing.T) {
	for _, tt := range []struct {
		reasons []cluster.Reason
		proxy   string
		want    string
	}{
		{[]cluster.Reason{cluster.Silent, cluster.Maintenance}, "", "talosctl apply-config --insecure"},
		{[]cluster.Reason{cluster.WrongCertificate}, "http://p", "--talosconfig"},
		{[]cluster.Reason{cluster.Expired}, "", "clock"},
		{[]cluster.Reason{cluster.Silent}, "http://p", "HTTPS_PROXY"},
		{[]cluster.Reason{cluster.Silent}, "", "port 50000"},
	} {
		t.Setenv("HTTPS_PROXY", tt.proxy)
		t.Setenv("https_proxy", "")
		if got := (&NoNodeAvailableError{Reasons: tt.reasons}).Hint(); !strings.Contains(got, tt.want) {
			t.Errorf("hint for %q with the proxy %q = %q; want %q", tt.reasons, tt.proxy, got, tt.want)
		}
	}
}

func TestInterruptedCollectReturnsPartialSnapshot(t *testing.T) {
	runWithCluster(t, func(t *testing.T, l *fixture) {
		l.nodes[2].SetResponseHook(talostest.Hang)
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel) // a deadline would propagate to the nodes, which might report it first
		snap, err := l.collect(ctx, "10.5.0.2")
		if !errors.Is(err, context.Canceled) || len(snap.Nodes) != 3 || l.took != time.Second {
			t.Errorf("Collect = %+v, %v after %s; want a partial snapshot and context.Canceled after 1s",
				summarizeNodes(snap), err, l.took)
		}
	})
}

// An unreachable node has the identity that the other nodes report for it.
func TestUnreachableNodeKeepsIdentity(t *testing.T) {
	runWithCluster(t, func(t *testing.T, l *fixture) {
		l.nodes[0].SetMembers()
		l.nodes[0].AddDiscoveredMember("cp-3", machinetype.TypeControlPlane, "10.5.0.4")
		l.nodes[2].RejectForwardedRequests()
		l.SetDialer("10.5.0.4:50000", nil)
		snap, err := l.collect(t.Context(), "10.5.0.2")
		if n := snap.Node("cp-3"); err != nil || n == nil || n.ID != "id-of-cp-3" {
			t.Errorf("Collect = %+v, %v; want cp-3 with its identity", snap.Nodes, err)
		}
	})
}

// Behind a proxy, the nodes are queried by their names in the talosconfig, and no other source is queried.
func TestCollectThroughProxy(t *testing.T) {
	runWithCluster(t, func(t *testing.T, l *fixture) {
		l.cfg = &talos.Config{Forwarded: true, Nodes: []string{"10.5.0.3"}}
		l.Redirect("127.0.0.1:50000", "10.5.0.2:50000")
		for _, n := range l.nodes {
			l.SetDialer(n.Addr+":50000", func(context.Context) (net.Conn, error) {
				t.Errorf("%s was dialed directly; want queries only through the proxy", n.Name)
				return nil, talostest.NewDialError(syscall.ECONNREFUSED)
			})
		}
		l.opts.Sources = []Source{func(_ context.Context, subject cluster.Subject) func(*cluster.Snapshot) {
			t.Errorf("a source was queried for %+v; want no queries", subject)
			return nil
		}}
		snap, err := l.collect(t.Context(), "127.0.0.1")
		if err != nil || !snap.Forwarded {
			t.Errorf("Collect = %v, forwarded: %t; want a forwarded snapshot", err, snap.Forwarded)
		}
		if diff := cmp.Diff([]nodeSummary{cp1, cp2, cp3}, summarizeNodes(snap)); diff != "" {
			t.Errorf("nodes (-want +got):\n%s", diff)
		}
		l.cfg.Nodes = nil
		const wantErr = noNodePrefix +
			"no nodes specified (when connecting through a proxy, list the control plane nodes with --nodes)"
		if _, err := l.collect(t.Context(), "127.0.0.1"); err == nil || err.Error() != wantErr {
			t.Errorf("Collect without nodes = %v; want %q", err, wantErr)
		}
	})
}

// A node behind a proxy can be addressed by hostname, and is queried only once.
func TestAllNodesUnreachableBehindProxy(t *testing.T) {
	runWithCluster(t, func(t *testing.T, l *fixture) {
		l.cfg = &talos.Config{Forwarded: true, Nodes: []string{"cp-1", "10.5.0.3"}}
		l.SetDialer("127.0.0.1:50000", talostest.DialBlackhole)
		_, err := l.collect(t.Context(), "127.0.0.1")
		want := noNodePrefix + "10.5.0.3: " + detailConnectTimeout + "; cp-1: " + detailConnectTimeout
		if err == nil || err.Error() != want || l.took != 3*time.Second {
			t.Errorf("Collect = %v after %s; want %q after 3s", err, l.took, want)
		}
	})
}

// Each source is queried once for every address, as soon as the address is known.
func TestSourcesAreQueriedOncePerAddress(t *testing.T) {
	runWithCluster(t, func(t *testing.T, l *fixture) {
		start := time.Now()
		var queried []cluster.Subject
		l.opts.Sources = []Source{
			func(_ context.Context, subject cluster.Subject) func(*cluster.Snapshot) {
				after := time.Since(start)
				if !subject.VIP {
					return nil
				}
				time.Sleep(2 * time.Second)
				return func(snap *cluster.Snapshot) {
					snap.VIP(subject.Addr).Neighbour = cluster.Got(cluster.Neighbour{Link: after.String()})
				}
			},
			func(_ context.Context, subject cluster.Subject) func(*cluster.Snapshot) {
				return func(*cluster.Snapshot) { queried = append(queried, subject) }
			},
		}
		l.nodes[2].SetResponseHook(func(context.Context, string) error { time.Sleep(time.Second); return nil })
		snap, err := l.collect(t.Context(), "10.5.0.2", "10.5.0.50")
		if err != nil {
			t.Fatal(err)
		}
		slices.SortFunc(queried, func(a, b cluster.Subject) int { return a.Addr.Compare(b.Addr) })
		want := []cluster.Subject{
			{Addr: netip.MustParseAddr("10.5.0.2")},
			{Addr: netip.MustParseAddr("10.5.0.3")},
			{Addr: netip.MustParseAddr("10.5.0.4")},
			{Addr: talostest.VIP, VIP: true},
		}
		if !slices.Equal(queried, want) {
			t.Errorf("a source was queried for %+v; want %+v", queried, want)
		}
		if got := snap.VIPs[0].Neighbour.Value.Link; got != "0s" || l.took != 2*time.Second {
			t.Errorf("the VIP was queried after %q, and Collect took %s; want 0s and 2s", got, l.took)
		}
	})
}

func TestEnoughCancelsSources(t *testing.T) {
	for _, tt := range []struct {
		enough bool
		want   time.Duration
	}{{true, time.Second}, {false, 4 * time.Second}} {
		runWithCluster(t, func(t *testing.T, l *fixture) {
			l.opts.Sources = []Source{func(ctx context.Context, subject cluster.Subject) func(*cluster.Snapshot) {
				wait := time.Second
				if subject.VIP {
					wait = 4 * time.Second
				}
				select {
				case <-ctx.Done():
				case <-time.After(wait):
				}
				return func(snap *cluster.Snapshot) { snap.NoKubeconfig += "told " }
			}}
			l.opts.Enough = func(snap *cluster.Snapshot) bool { return tt.enough && strings.Count(snap.NoKubeconfig, "told") >= 3 }
			snap, err := l.collect(t.Context(), "10.5.0.2")
			if err != nil || l.took != tt.want || strings.Count(snap.NoKubeconfig, "told") != 4 {
				t.Errorf("enough %t: Collect = %v after %s, with %q; want success after %s and all four results",
					tt.enough, err, l.took, snap.NoKubeconfig, tt.want)
			}
		})
	}
}

// If StopEarly returns true, the deferred facts are never queried.
func TestStopEarlyDefersFacts(t *testing.T) {
	for name, tt := range map[string]struct {
		stopsEarly, wantAll bool
		change              func(*fixture)
	}{
		"StopEarly returns true":  {stopsEarly: true, wantAll: false, change: func(*fixture) {}},
		"StopEarly returns false": {wantAll: true, change: func(*fixture) {}},
		"a node is powered off": {
			wantAll: true,
			change:  func(l *fixture) { l.SetDialer("10.5.0.4:50000", talostest.DialBlackhole) },
		},
		"a node hangs until the timeout": {
			wantAll: true,
			change:  func(l *fixture) { l.nodes[2].SetResponseHook(talostest.Hang) },
		},
	} {
		t.Run(name, func(t *testing.T) {
			runWithCluster(t, func(t *testing.T, l *fixture) {
				tt.change(l)
				l.opts = Options{Facts: talos.Elections, StopEarly: func(*cluster.Snapshot) bool { return tt.stopsEarly }}
				snap, err := l.collect(t.Context(), "10.5.0.2")
				for _, n := range snap.Nodes[:2] {
					if err != nil || !n.Addresses.Known() || n.Services.Known() != tt.wantAll {
						t.Errorf("Collect = %v; %s has addresses %+v and services %+v; want the services: %t",
							err, n.Name, n.Addresses, n.Services, tt.wantAll)
					}
				}
			})
		})
	}
}

// Otherwise, an etcd member that hangs would leave the deferred facts no time.
func TestSlowEtcdEndsTheDeferral(t *testing.T) {
	runWithCluster(t, func(t *testing.T, l *fixture) {
		start := time.Now()
		var queriedAfter atomic.Int64
		l.nodes[0].SetResponseHook(func(ctx context.Context, request string) error {
			if request == "Memory" {
				queriedAfter.Store(int64(time.Since(start)))
			}
			return blockMemberList(ctx, request)
		})
		l.opts = Options{Facts: talos.EtcdHealth, Sparing: true, Enough: func(*cluster.Snapshot) bool { return false }}
		_, err := l.collect(t.Context(), "10.5.0.2", "10.5.0.3")
		if got, want := time.Duration(queriedAfter.Load()), 600*time.Millisecond; err != nil || got != want {
			t.Errorf("Collect = %v, and queried a deferred fact after %s; want %s", err, got, want)
		}
	})
}

// The sources are not queried for a node without a known address.
func TestSourcesSkipNodeWithoutAddress(t *testing.T) {
	runWithCluster(t, func(t *testing.T, l *fixture) {
		var queried []cluster.Subject
		l.opts.Sources = []Source{func(_ context.Context, subject cluster.Subject) func(*cluster.Snapshot) {
			return func(*cluster.Snapshot) { queried = append(queried, subject) }
		}}
		l.nodes[0].SetMembers()
		l.nodes[0].SetResponseHook(denyAddresses)
		_, err := l.collect(t.Context(), "10.5.0.50")
		if want := []cluster.Subject{{Addr: talostest.VIP, VIP: true}}; err != nil || !slices.Equal(queried, want) {
			t.Errorf("a source was queried for %+v, %v; want %+v", queried, err, want)
		}
	})
}

func TestEndpointNameIsResolved(t *testing.T) {
	runWithCluster(t, func(t *testing.T, l *fixture) {
		l.nodes[0].SetResponseHook(func(context.Context, string) error { time.Sleep(time.Second); return nil }) // leaves time to resolve the name
		snap, err := l.collect(t.Context(), "localhost", "10.5.0.2")
		if err != nil || !slices.Contains(snap.Endpoints[0].Addresses, netip.MustParseAddr("127.0.0.1")) {
			t.Errorf("Collect = %+v, %v; want the address of localhost", snap.Endpoints, err)
		}
	})
}

// The localAPIServerPort of the machine configuration is read from the arguments of the kube-apiserver.
func TestSourcesReceiveAPIServerPort(t *testing.T) {
	runWithCluster(t, func(t *testing.T, l *fixture) {
		queried := map[cluster.Subject]bool{}
		l.opts.Sources = []Source{func(_ context.Context, subject cluster.Subject) func(*cluster.Snapshot) {
			return func(*cluster.Snapshot) { queried[subject] = true }
		}}
		for _, n := range l.nodes {
			server := k8s.NewStaticPod(k8s.NamespaceName, "kube-apiserver")
			container := map[string]any{"command": []any{"kube-apiserver", "--secure-port=7443"}}
			server.TypedSpec().Pod = map[string]any{"spec": map[string]any{"containers": []any{container}}}
			n.PutResources(server)
		}
		_, err := l.collect(t.Context(), "10.5.0.2")
		for _, subject := range []cluster.Subject{{Addr: talostest.VIP, VIP: true, Port: 7443}, {Addr: netip.MustParseAddr("10.5.0.2"), Port: 7443}} {
			if err != nil || !queried[subject] {
				t.Errorf("a source was queried for %+v, %v; want %+v among them", queried, err, subject)
			}
		}
	})
}

// The sources are queried before the timeout even if all nodes hang.
func TestSourcesAreQueriedForUnreachableNodes(t *testing.T) {
	runWithCluster(t, func(t *testing.T, l *fixture) {
		for _, n := range l.nodes {
			n.SetResponseHook(talostest.Hang)
		}
		l.opts.Sources = []Source{func(ctx context.Context, subject cluster.Subject) func(*cluster.Snapshot) {
			select {
			case <-ctx.Done():
				return nil
			case <-time.After(time.Second):
			}
			return func(snap *cluster.Snapshot) {
				for i := range snap.Nodes {
					if snap.Nodes[i].Addr == subject.Addr {
						snap.Nodes[i].APIServer = cluster.Got(cluster.APIServer{Status: 200})
					}
				}
			}
		}}
		snap, err := l.collect(t.Context(), "10.5.0.2", "10.5.0.3")
		noNode, ok := errors.AsType[*NoNodeAvailableError](err)
		if !ok || !noNode.IsSilence(snap) || len(snap.Nodes) != 2 {
			t.Fatalf("Collect = %v with %+v; want two unresponsive nodes", err, snap.Nodes)
		}
		for _, n := range snap.Nodes {
			if n.APIServer.Value.Status != 200 {
				t.Errorf("the kube-apiserver of %s is %+v; want status 200", n.Name, n.APIServer)
			}
		}
	})
}

// A prediction assumes fast failover only if every node is known to run an agent.
func TestForecastWaitsForEveryAgentStatus(t *testing.T) {
	runWithCluster(t, func(t *testing.T, l *fixture) {
		l.opts.Facts = talos.Forecast
		l.nodes[2].SetResponseHook(func(_ context.Context, request string) error {
			if request == "Containers" {
				time.Sleep(time.Second)
			}
			return nil
		})
		snap, err := l.collect(t.Context(), "10.5.0.2")
		if err != nil {
			t.Fatal(err)
		}
		for _, n := range snap.Nodes {
			if !n.Agent.Known() {
				t.Errorf("the agent status of %s is unknown: %s", n.Name, n.Agent.Why())
			}
		}
	})
}
