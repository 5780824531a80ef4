package talos

import (
	"context"
	"errors"
	"net/netip"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/cosi-project/runtime/api/v1alpha1"
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/protobuf"
	"github.com/google/go-cmp/cmp"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	machinetype "github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/siderolabs/talos/pkg/machinery/nethelpers"
	clusterres "github.com/siderolabs/talos/pkg/machinery/resources/cluster"
	"github.com/siderolabs/talos/pkg/machinery/resources/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/etcd"
	"github.com/siderolabs/talos/pkg/machinery/resources/hardware"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	timeres "github.com/siderolabs/talos/pkg/machinery/resources/time"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

var cp1 = netip.MustParseAddr("10.5.0.2")

// timedReading is a reading and the time at which it was reported.
type timedReading struct {
	Reading
	after time.Duration
}

// read returns every reading that Read reports within 10s.
func read(t *testing.T, c *Client, route Route, want Facts, resampleAfter time.Duration) (all []timedReading) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	start := time.Now()
	c.Read(ctx, route, want, resampleAfter, func(r Reading) { all = append(all, timedReading{r, time.Since(start)}) })
	if len(all) == 0 || all[len(all)-1].Step != Complete {
		t.Fatalf("Read reported %+v; want Complete as the last step", all)
	}
	return all
}

// readNode returns the node from the final reading.
func readNode(t *testing.T, c *Client, route Route, want Facts) cluster.Node {
	t.Helper()
	all := read(t, c, route, want, 0)
	return all[len(all)-1].Node
}

// newKubeletLifecycle returns a kubelet lifecycle resource with finalizers.
func newKubeletLifecycle(phase resource.Phase, finalizers ...string) resource.Resource {
	r := k8s.NewKubeletLifecycle(k8s.NamespaceName, k8s.KubeletLifecycleID)
	for _, f := range finalizers {
		r.Metadata().Finalizers().Add(f)
	}
	r.Metadata().SetPhase(phase)
	return r
}

// newStaticPodStatus returns a static pod status in the format of the kubelet.
func newStaticPodStatus(id, phase string, conditions ...any) resource.Resource {
	r := k8s.NewStaticPodStatus(k8s.NamespaceName, id)
	r.TypedSpec().PodStatus = map[string]any{"phase": phase, "conditions": conditions}
	return r
}

// publishAll publishes one resource of every type that Read queries.
func publishAll(n *talostest.Node) {
	broadcast := network.NewAddressStatus(network.NamespaceName, "eth0/10.5.0.2/24")
	*broadcast.TypedSpec() = network.AddressStatusSpec{
		Address:   netip.MustParsePrefix("10.5.0.2/24"),
		LinkName:  "eth0",
		Broadcast: netip.MustParseAddr("10.5.0.255"),
		Flags:     nethelpers.AddressFlags(nethelpers.AddressPermanent),
	}
	stage := runtime.NewMachineStatus()
	stage.TypedSpec().Stage = runtime.MachineStageRunning
	stage.TypedSpec().Status = runtime.MachineStatusStatus{Ready: true, UnmetConditions: []runtime.UnmetCondition{{Name: "services", Reason: "etcd"}}}
	link := network.NewLinkStatus(network.NamespaceName, "eth0")
	*link.TypedSpec() = network.LinkStatusSpec{
		Type:             nethelpers.LinkEther,
		Kind:             "bond",
		OperationalState: nethelpers.OperStateUp,
		HardwareAddr:     []byte{2, 0, 0, 0, 0, 1},
		MTU:              1500,
		Index:            2,
		MasterIndex:      2,
	}
	wanted := network.NewAddressSpec(network.NamespaceName, "eth0/10.5.0.50/32")
	*wanted.TypedSpec() = network.AddressSpecSpec{Address: netip.MustParsePrefix("10.5.0.50/32"), LinkName: "eth0", ConfigLayer: network.ConfigOperator}
	advertised := etcd.NewSpec(etcd.NamespaceName, etcd.SpecID)
	advertised.TypedSpec().AdvertisedAddresses = []netip.Addr{cp1}
	n.PutResources(broadcast, stage, link, wanted, advertised)
	n.PutResources(
		newKubeletLifecycle(resource.PhaseRunning, "vip/eth1", "other", "vip/eth0"),
		newStaticPodStatus("kube-system/a-pod", "Failed"),
		newStaticPodStatus(
			"kube-system/kube-apiserver-cp-1",
			"Running",
			map[string]any{"type": "Ready", "status": "True"},
			map[string]any{"type": "Initialized", "status": "False"},
		),
	)
	config := etcd.NewConfig(etcd.NamespaceName, etcd.ConfigID)
	*config.TypedSpec() = etcd.ConfigSpec{
		AdvertiseExcludeSubnets: []string{"10.5.0.50", "10.5.0.51/32", "::ffff:10.5.0.52", "10.6.0.0/16", "x"}, AdvertiseValidSubnets: []string{"10.5.0.0/24"},
		ExtraArgs: map[string]etcd.ArgValues{"election-timeout": {Values: []string{"2000", "5000"}}, "none": {}},
	}
	server := k8s.NewStaticPod(k8s.NamespaceName, "kube-apiserver")
	command := []any{"kube-apiserver", "--secure-port=7443", "--service-account-issuer=https://10.5.0.50:6443"}
	server.TypedSpec().Pod = map[string]any{
		"spec": map[string]any{"containers": []any{map[string]any{"command": command}}},
	}
	node := k8s.NewNodeStatus(k8s.NamespaceName, "cp-1")
	node.TypedSpec().NodeReady, node.TypedSpec().Unschedulable = true, true
	prism := k8s.NewKubePrismEndpoints(k8s.NamespaceName, k8s.KubePrismEndpointsID)
	prism.TypedSpec().Endpoints = []k8s.KubePrismEndpoint{{Host: "10.5.0.50", Port: 6443}}
	name := k8s.NewNodename(k8s.NamespaceName, k8s.NodenameID)
	name.TypedSpec().Nodename = "cp-1.example.com" // registerWithFQDN
	info := clusterres.NewInfo()
	info.TypedSpec().ClusterID = "id-of-the-cluster"
	system := hardware.NewSystemInformation(hardware.SystemInformationID)
	system.TypedSpec().UUID, system.TypedSpec().SerialNumber = "u", "s"
	ndiscNotify := runtime.NewKernelParamStatus(runtime.NamespaceName, "proc.sys.net.ipv6.conf.all.ndisc_notify")
	ndiscNotify.TypedSpec().Current = "1"
	proxies := runtime.NewKernelParamStatus(runtime.NamespaceName, "proc.sys.net.ipv4.conf.eth0/100.proxy_arp_pvlan")
	proxies.TypedSpec().Current = "1"
	off := runtime.NewKernelParamStatus(runtime.NamespaceName, "proc.sys.net.ipv4.conf.eth1.proxy_arp_pvlan")
	off.TypedSpec().Current = "0"
	servers := network.NewTimeServerStatus(network.NamespaceName, network.TimeServerID)
	servers.TypedSpec().NTPServers = []string{"192.0.2.1"}
	n.PutResources(timeres.NewStatus(), servers, info, system, config, server, node, name, ndiscNotify, proxies, off)
	n.PutResources(prism, k8s.NewKubePrismStatuses(k8s.NamespaceName, k8s.KubePrismStatusesID))
	n.SetSockets(
		&machineapi.ConnectRecord{
			Localip:    "10.5.0.2",
			Localport:  40000,
			Remoteip:   "10.5.0.3",
			Remoteport: 2380,
			State:      machineapi.ConnectRecord_SYN_SENT,
		},
		&machineapi.ConnectRecord{
			Localip:    "::ffff:10.5.0.2",
			Localport:  2380,
			Remoteip:   "::ffff:10.5.0.4",
			Remoteport: 40001,
			State:      machineapi.ConnectRecord_ESTABLISHED,
			Tr:         machineapi.ConnectRecord_ON,
			Retrnsmt:   11,
		},
		&machineapi.ConnectRecord{
			Localip:    "10.5.0.2",
			Localport:  40002,
			Remoteip:   "10.5.0.3",
			Remoteport: 6443,
			State:      machineapi.ConnectRecord_ESTABLISHED,
		},
	)
	n.AddDiscoveredMember("worker-1", machinetype.TypeWorker, "10.5.0.9")
	n.SetClockOffset(-90 * time.Second)
	n.SetEtcdStatus(&machineapi.EtcdMemberStatus{
		MemberId:         0xa1,
		Leader:           0xa2,
		RaftTerm:         7,
		RaftIndex:        1000,
		RaftAppliedIndex: 999,
		DbSize:           4096,
		DbSizeInUse:      2048,
		IsLearner:        true,
		ProtocolVersion:  "3.6.12",
		Errors: []string{
			"memberID:162 alarm:NOSPACE", "memberID:163  alarm:CORRUPT ", "memberID:x alarm:NOSPACE", "corrupt",
		},
	})
}

func TestReadEverything(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
		n := w.StartNode("cp-1", "10.5.0.2")
		n.SetMembers(n)
		publishAll(n)
		n.SetResponseHook(func(_ context.Context, request string) error {
			time.Sleep(map[string]time.Duration{"TimeCheck": 2 * time.Second, "EtcdMemberList": 1500 * time.Millisecond, "EtcdStatus": time.Second}[request])
			return nil
		})
		got := readNode(t, newTestClient(t, w, "10.5.0.2"), Direct(cp1), Everything)
		want := cluster.Node{
			ID: "id-of-cp-1", Reachable: cluster.Got(true), Hostname: cluster.Got("cp-1"), Type: cluster.Got("controlplane"),
			Version:  cluster.Got(cluster.Version{Tag: "v1.13.9", Platform: "metal", Mode: "metal-mode"}),
			Stage:    cluster.Got(cluster.Stage{Stage: "running", Ready: true, Unmet: []string{"services: etcd"}}),
			BootTime: cluster.Got(time.Now().Add(-time.Minute - 2*time.Second).UTC()), // queried 2s ago
			Kernel:   cluster.Got(cluster.Kernel{BootedAt: time.Unix(1_700_000_000, 0).UTC(), Uptime: 60}),
			// Talos 1.13 has no boot ID resource.
			BootID: cluster.Fact[string]{
				Reason: cluster.Absent,
				Detail: "the Talos resource does not exist on the node yet",
			},
			Cluster: cluster.Got("id-of-the-cluster"), Machine: cluster.Got(cluster.Machine{UUID: "u", Serial: "s"}),
			Addresses: cluster.Got([]cluster.Address{
				{
					Prefix:    netip.MustParsePrefix("10.5.0.2/24"),
					Link:      "eth0",
					Broadcast: netip.MustParseAddr("10.5.0.255"),
					Flags:     "permanent",
					Since:     time.Now().Add(-2 * time.Second).UTC(),
				},
			}),
			Links: cluster.Got([]cluster.Link{
				{
					Name:         "eth0",
					State:        "up",
					Type:         "ether",
					Kind:         "bond",
					HardwareAddr: "02:00:00:00:00:01",
					MTU:          1500,
					Master:       "eth0",
				},
			}),
			VIPs: cluster.Got([]netip.Addr{
				netip.MustParseAddr("10.5.0.50"), netip.MustParseAddr("10.5.0.51"), netip.MustParseAddr("10.5.0.52"),
			}),
			NodeIPs: cluster.Got([]netip.Addr{cp1}),
			Services: cluster.Got([]cluster.Service{
				{ID: "etcd", State: "Running", Healthy: true, HealthKnown: true}, {ID: "machined", State: "Running"}, {ID: "udevd", State: "Preparing"},
			}),
			Members: cluster.Got([]cluster.Member{
				{
					ID:         "0000000000000001",
					Hostname:   "cp-1",
					PeerURLs:   []string{"https://10.5.0.2:2380"},
					ClientURLs: []string{"https://10.5.0.2:2379"},
				},
			}),
			Etcd: cluster.Got(cluster.EtcdStatus{
				MemberID:     "00000000000000a1",
				Leader:       "00000000000000a2",
				Term:         7,
				Index:        1000,
				AppliedIndex: 999,
				DBSize:       4096,
				DBInUse:      2048,
				Learner:      true,
				Version:      "3.6.12",
				Errors:       []string{"memberID:x alarm:NOSPACE", "corrupt"},
				Alarms: []cluster.Alarm{
					{MemberID: "00000000000000a2", Alarm: "NOSPACE"},
					{MemberID: "00000000000000a3", Alarm: "CORRUPT"},
				},
			}),
			Alarms:    cluster.Got([]cluster.Alarm{{MemberID: "00000000000000a2", Alarm: "NOSPACE"}}),
			Advertise: cluster.Got([]netip.Addr{cp1}),
			StaticPod: cluster.Got(cluster.APIServerPod{Phase: "Running", Ready: true}), APIServerPort: cluster.Got[uint16](7443),
			Discovery: cluster.Got([]cluster.PeerAddress{
				{
					NodeID:    "id-of-worker-1",
					Hostname:  "worker-1",
					Addresses: []netip.Addr{netip.MustParseAddr("10.5.0.9")},
				},
			}),
			Peers: cluster.Got([]cluster.Connection{
				{Local: netip.MustParseAddrPort("10.5.0.2:40000"), Remote: netip.MustParseAddrPort("10.5.0.3:2380"), State: "SYN_SENT"},
				{
					Local:       netip.MustParseAddrPort("10.5.0.2:2380"),
					Remote:      netip.MustParseAddrPort("10.5.0.4:40001"),
					State:       "ESTABLISHED",
					Timer:       "ON",
					Retransmits: 11,
				},
			}),
			KubernetesName: cluster.Got("cp-1.example.com"),
			EtcdConfig: cluster.Got(cluster.EtcdConfig{
				AdvertisedSubnets: []string{"10.5.0.0/24"},
				ExtraArgs:         map[string]string{"election-timeout": "5000"},
				ChangedAt:         time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC),
			}),
			Endpoint:        cluster.Got("https://10.5.0.50:6443"),
			KubePrism:       cluster.Got(true),
			PrismServers:    cluster.Got([]string{"10.5.0.50"}),
			KubernetesReady: cluster.Got(true),
			Cordoned:        cluster.Got(true),
			NDISCNotify:     cluster.Got(true),
			ProxyARP:        cluster.Got([]string{"eth0.100"}),
			Layers: cluster.Got([]cluster.Layered{
				{Prefix: netip.MustParsePrefix("10.5.0.50/32"), Link: "eth0", Layer: "operator"},
			}),
			KubeSpan:     cluster.Got(cluster.KubeSpan{}),
			PeerFirewall: cluster.Got([]cluster.FirewallRule{}),
			Campaigns:    cluster.Got([]string{"eth0", "eth1"}),
			Clock:        cluster.Got(cluster.Clock{Ahead: -89, Error: 1}), // the response took 2s

			EtcdDatabase:   cluster.Got(false),
			Tokens:         cluster.Got(cluster.TokenSettings{Issuers: []string{"https://10.5.0.50:6443"}, Audiences: []string{}}),
			EtcdMembership: cluster.Fact[cluster.EtcdMembership]{Reason: cluster.Absent, Detail: "the Talos resource does not exist on the node yet"},
			TimeSync:       cluster.Got(cluster.TimeSync{Servers: []string{"192.0.2.1"}}),
			EtcdTook:       cluster.Got(1.5),

			Diagnostics: cluster.Got([]cluster.Diagnostic{}), Volumes: cluster.Got([]cluster.Volume{}),
			DiskUsage: cluster.Got(cluster.DiskUsage{Ephemeral: cluster.Capacity{Total: 100 << 30, Available: 90 << 30}}),
			Memory:    cluster.Got(cluster.Capacity{Total: 8 << 30, Available: 6 << 30}),

			StaticPods:         cluster.Got([]cluster.StaticPod{{Name: "kube-apiserver", Status: cluster.APIServerPod{Phase: "Running", Ready: true}}}),
			Schematic:          cluster.Got(""),
			NodeIPSubnets:      cluster.Got([]string{"0.0.0.0/0"}),
			FailingControllers: cluster.Got([]cluster.ControllerFailure{}),
		}
		g, v := reflect.ValueOf(got), reflect.ValueOf(want)
		for i := range v.NumField() {
			if !reflect.DeepEqual(g.Field(i).Interface(), v.Field(i).Interface()) {
				t.Errorf("%s = %+v; want %+v", v.Type().Field(i).Name, g.Field(i), v.Field(i))
			}
		}
	})
}

func TestFactsSelectQueries(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
		w.StartNode("cp-1", "10.5.0.2")
		c := newTestClient(t, w, "10.5.0.2")
		type knownFacts struct{ Members, EtcdAndServices, BootTime, EtcdLater bool }
		for facts, want := range map[Facts]knownFacts{
			Ownership:  {Members: true},
			Elections:  {Members: true, EtcdAndServices: true},
			Everything: {Members: true, EtcdAndServices: true, BootTime: true},
		} {
			n := readNode(t, c, Direct(cp1), facts)
			got := knownFacts{
				Members:         n.Members.Known(),
				EtcdAndServices: n.Etcd.Known() && n.Services.Known(),
				BootTime:        n.BootTime.Known(),
				EtcdLater:       n.EtcdLater.Known(),
			}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("facts %d: known facts (-want +got):\n%s", facts, diff)
			}
		}
	})
}

// The addresses are reported without waiting for etcd.
func TestReadReportsEachStep(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
		n := w.StartNode("cp-1", "10.5.0.2")
		delays := map[string]time.Duration{network.LinkStatusType: time.Second, "EtcdMemberList": 2 * time.Second}
		n.SetResponseHook(func(_ context.Context, request string) error {
			time.Sleep(delays[request])
			return nil
		})
		type progress struct {
			Step                               Step
			After                              time.Duration
			HasAddresses, HasLinks, HasMembers bool
		}
		var got []progress
		for _, s := range read(t, newTestClient(t, w, "10.5.0.2"), Direct(cp1), Ownership, 0) {
			got = append(got, progress{
				Step:         s.Step,
				After:        s.after,
				HasAddresses: s.Node.Addresses.Known(),
				HasLinks:     s.Node.Links.Known(),
				HasMembers:   s.Node.Members.Known(),
			})
		}
		want := []progress{
			{Step: Identified, HasAddresses: true},
			{Step: Described, After: time.Second, HasAddresses: true, HasLinks: true},
			{Step: Complete, After: 2 * time.Second, HasAddresses: true, HasLinks: true, HasMembers: true},
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("steps (-want +got):\n%s", diff)
		}
	})
}

// Without quorum, etcd hangs while the rest of the Talos API responds.
func TestReadTimesOutOnEtcd(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
		n := w.StartNode("cp-1", "10.5.0.2")
		n.SetResponseHook(hangRequest("EtcdMemberList"))
		all := read(t, newTestClient(t, w, "10.5.0.2"), Direct(cp1), Ownership, 0)
		last := all[len(all)-1]
		if m := last.Node.Members; m.Reason != cluster.Silent || m.Detail != "the etcd request timed out" {
			t.Errorf("members = %+v; want an etcd timeout", m)
		}
		if last.after != 3*time.Second {
			t.Errorf("Read completed after %s; want 3s", last.after)
		}
		if !last.Node.Reachable.Known() {
			t.Errorf("reachable = %+v; want a reachable node", last.Node.Reachable)
		}
	})
}

func TestReadSamplesEtcdTwice(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
		n := w.StartNode("cp-1", "10.5.0.2")
		start, queryTimes := time.Now(), []time.Duration{}
		n.SetResponseHook(func(_ context.Context, request string) error {
			if request == "EtcdStatus" {
				queryTimes = append(queryTimes, time.Since(start))
				n.SetEtcdStatus(&machineapi.EtcdMemberStatus{RaftIndex: uint64(len(queryTimes))})
			}
			return nil
		})
		all := read(t, newTestClient(t, w, "10.5.0.2"), Direct(cp1), Elections, 300*time.Millisecond)
		last := all[len(all)-1].Node
		if last.Etcd.Value.Index != 1 || last.EtcdLater.Value.Index != 2 || !slices.Equal(queryTimes, []time.Duration{0, 300 * time.Millisecond}) {
			t.Errorf("etcd = %+v, second sample %+v, queried at %v; want index 1, then 2 after 300ms", last.Etcd, last.EtcdLater, queryTimes)
		}
	})
}

// An error or timeout of etcd is not attributed to the node.
func TestEtcdErrorReasons(t *testing.T) {
	for _, tt := range []struct {
		name       string
		err        error
		wantReason cluster.Reason
		wantDetail string
	}{
		{
			name: "etcd is not running",
			err: status.Error(codes.Unavailable, `connection error: `+
				`desc = "transport: Error while dialing: dial tcp 127.0.0.1:2379: connect: connection refused"`),
			wantReason: cluster.Absent,
			wantDetail: "etcd is not running (connection failed)",
		},
		{
			name:       "etcd has no leader",
			err:        status.Error(codes.Unavailable, "rpc error: code = Unavailable desc = etcdserver: no leader"),
			wantReason: cluster.Failed,
			wantDetail: "etcdserver: no leader",
		},
		{
			name:       "the member is a learner",
			err:        status.Error(codes.Unknown, "etcdserver: rpc not supported for learner"),
			wantReason: cluster.Failed,
			wantDetail: "etcdserver: rpc not supported for learner",
		},
		{
			name:       "etcd times out",
			err:        status.Error(codes.DeadlineExceeded, "context deadline exceeded"),
			wantReason: cluster.Silent,
			wantDetail: "the etcd request timed out",
		},
		{
			name:       "permission denied",
			err:        status.Error(codes.PermissionDenied, "not authorized"),
			wantReason: cluster.Unauthorized,
			wantDetail: "not authorized",
		},
		{
			name:       "connection reset",
			err:        status.Error(codes.Unavailable, `desc = "read: connection reset by peer"`),
			wantReason: cluster.Refused,
			wantDetail: "connection reset",
		},
	} {
		runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
			n := w.StartNode("cp-1", "10.5.0.2")
			n.SetResponseHook(failRequest("EtcdStatus", tt.err))
			got := readNode(t, newTestClient(t, w, "10.5.0.2"), Direct(cp1), Elections)
			if got.Etcd.Reason != tt.wantReason || got.Etcd.Detail != tt.wantDetail {
				t.Errorf("%s: etcd = %+v; want %s, %q", tt.name, got.Etcd, tt.wantReason, tt.wantDetail)
			}
			if !got.Reachable.Known() {
				t.Errorf("%s: reachable = %+v; want a reachable node", tt.name, got.Reachable)
			}
		})
	}
}

// The response time of etcd excludes the network delay to the node.
func TestReadMeasuresEtcdResponseTime(t *testing.T) {
	for _, tt := range []struct {
		name string
		hook func(ctx context.Context, request string) error
		want float64
	}{
		{name: "nothing is slow", hook: func(context.Context, string) error { return nil }, want: 0},
		{
			name: "the network is slow",
			hook: func(context.Context, string) error { time.Sleep(2 * time.Second); return nil },
			want: 0,
		},
		{
			name: "one etcd response is slow",
			hook: func(_ context.Context, request string) error {
				time.Sleep(map[string]time.Duration{"EtcdMemberList": 2 * time.Second}[request])
				return nil
			},
			want: 2,
		},
		{name: "one etcd request times out", hook: hangRequest("EtcdMemberList"), want: 3},
	} {
		runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
			w.StartNode("cp-1", "10.5.0.2").SetResponseHook(tt.hook)
			if got := readNode(t, newTestClient(t, w, "10.5.0.2"), Direct(cp1), Everything).EtcdTook; got != cluster.Got(tt.want) {
				t.Errorf("%s: etcd took %+v; want %g s", tt.name, got, tt.want)
			}
		})
	}
}

// An unreachable node is reported with its own error rather than an etcd error.
func TestUnreachableNodeReasons(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
		w.StartNode("cp-1", "10.5.0.2").SetResponseHook(talostest.Hang)
		c := newTestClient(t, w, "10.5.0.2")
		for range 20 { // the queries time out together, in any order
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			var got cluster.Node
			c.Read(ctx, Direct(cp1), Everything, 0, func(r Reading) { got = r.Node })
			cancel()
			if got.Reachable.Detail != "connected, but the request timed out" {
				t.Fatalf("reachable = %+v; want a request timeout", got.Reachable)
			}
		}
	})
}

func TestMissingFactReasons(t *testing.T) {
	for _, tt := range []struct {
		name       string
		err        error
		wantReason cluster.Reason
		wantDetail string
	}{
		{
			name:       "permission denied",
			err:        status.Error(codes.PermissionDenied, "not authorized"),
			wantReason: cluster.Unauthorized,
			wantDetail: "not authorized",
		},
		{
			name:       "an unknown resource type",
			err:        status.Error(codes.PermissionDenied, `resource type "X" is not supported`),
			wantReason: cluster.Unsupported,
			wantDetail: "not supported by this Talos version",
		},
		{
			name:       "a worker node",
			err:        status.Error(codes.Unimplemented, "member list is only available on control plane nodes"),
			wantReason: cluster.Unsupported,
			wantDetail: "member list is only available on control plane nodes",
		},
		{
			name:       "an unknown method",
			err:        status.Error(codes.Unimplemented, "unknown method"),
			wantReason: cluster.Unsupported,
			wantDetail: "not supported by this Talos version",
		},
		{
			name:       "a proxy rejects the credentials",
			err:        status.Error(codes.Unauthenticated, "invalid signature"),
			wantReason: cluster.Unauthorized,
			wantDetail: "the proxy rejected the credentials",
		},
		{
			name:       "the request is canceled",
			err:        status.Error(codes.Canceled, "context canceled"),
			wantReason: cluster.Silent,
			wantDetail: "interrupted",
		},
		{
			name:       "an error with a line break",
			err:        status.Error(codes.Unknown, "etcdserver:\n no leader"),
			wantReason: cluster.Failed,
			wantDetail: "etcdserver: no leader",
		},
		{
			name:       "the request times out",
			err:        status.Error(codes.DeadlineExceeded, "x"),
			wantReason: cluster.Silent,
			wantDetail: "connected, but the request timed out",
		},
		{
			name:       "connection reset",
			err:        status.Error(codes.Unavailable, `desc = "read: connection reset by peer"`),
			wantReason: cluster.Refused,
			wantDetail: "connection reset",
		},
	} {
		runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
			n := w.StartNode("cp-1", "10.5.0.2")
			n.SetResponseHook(failRequest("Hostname", tt.err))
			got := readNode(t, newTestClient(t, w, "10.5.0.2"), Direct(cp1), Ownership)
			if want := (cluster.Fact[string]{Reason: tt.wantReason, Detail: tt.wantDetail}); got.Hostname != want {
				t.Errorf("%s: hostname = %+v; want %+v", tt.name, got.Hostname, want)
			}
			if !got.Reachable.Known() {
				t.Errorf("%s: reachable = %+v; want a reachable node", tt.name, got.Reachable)
			}
		})
	}
}

// The Time call uses only the first configured server, but DHCP may have supplied others.
func TestReadClockTriesEachTimeServer(t *testing.T) {
	for _, tt := range []struct {
		name           string
		servers        []string
		disabled       bool
		wantClockKnown bool
	}{
		{name: "the only server responds", servers: []string{"192.0.2.1"}, wantClockKnown: true},
		{name: "only the second server responds", servers: []string{"silent", "192.0.2.1"}, wantClockKnown: true},
		{name: "no server responds", servers: []string{"silent", "silent"}, wantClockKnown: false},
		{name: "time sync is disabled", servers: []string{"silent"}, disabled: true, wantClockKnown: false},
	} {
		runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
			n := w.StartNode("cp-1", "10.5.0.2")
			servers := network.NewTimeServerStatus(network.NamespaceName, network.TimeServerID)
			servers.TypedSpec().NTPServers = tt.servers
			sync := timeres.NewStatus()
			sync.TypedSpec().SyncDisabled = tt.disabled
			n.PutResources(servers, sync)
			got := readNode(t, newTestClient(t, w, "10.5.0.2"), Direct(cp1), Everything)
			want := cluster.Got(cluster.TimeSync{Disabled: tt.disabled, Servers: tt.servers})
			if got.Clock.Known() != tt.wantClockKnown || !reflect.DeepEqual(got.TimeSync, want) {
				t.Errorf("%s: the clock is %+v, and the time servers %+v; want a clock: %v, and %+v",
					tt.name, got.Clock, got.TimeSync, tt.wantClockKnown, want)
			}
		})
	}
}

func TestDisabledTimeSyncPreventsTimeQueries(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
		servers := network.NewTimeServerStatus(network.NamespaceName, network.TimeServerID)
		servers.TypedSpec().NTPServers = []string{"192.0.2.1"}
		timeStatus := timeres.NewStatus()
		timeStatus.TypedSpec().SyncDisabled = true
		n := w.StartNode("cp-1", "10.5.0.2")
		n.PutResources(servers, timeStatus)
		n.SetResponseHook(func(_ context.Context, request string) error {
			if request == "Time" || request == "TimeCheck" {
				t.Errorf("the node received a %s request", request)
			}
			return nil
		})
		if got := readNode(t, newTestClient(t, w, "10.5.0.2"), Direct(cp1), Past).Clock; got.Reason != cluster.Unsupported {
			t.Errorf("clock = %+v; want it unsupported", got)
		}
	})
}

// A newly installed node publishes few resources.
func TestReadHandlesMissingResources(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
		n := w.StartNode("cp-1", "10.5.0.2")
		nodeIP := k8s.NewNodeIP(k8s.NamespaceName, k8s.KubeletID)
		n.DestroyResource(nodeIP)
		n.DestroyResource(config.NewMachineType())
		n.DestroyResource(clusterres.NewIdentity(clusterres.NamespaceName, clusterres.LocalIdentity))
		n.EnableEmptyResponses()
		got := readNode(t, newTestClient(t, w, "10.5.0.2"), Direct(cp1), Everything)
		absent := factStatus{Reason: cluster.Absent, Detail: "the Talos resource does not exist on the node yet"}
		noPod := factStatus{Reason: cluster.Absent, Detail: "the kubelet reports no kube-apiserver pod"}
		empty := factStatus{Reason: cluster.Failed, Detail: errEmpty.Error()}
		known := factStatus{Reason: cluster.Known}
		if got.ID != "" {
			t.Errorf("identity = %q; want none", got.ID)
		}
		for _, f := range []struct {
			name      string
			got, want factStatus
		}{
			{name: "type", got: statusOf(got.Type), want: absent},
			{name: "stage", got: statusOf(got.Stage), want: absent},
			{name: "VIPs", got: statusOf(got.VIPs), want: absent},
			{name: "node IPs", got: statusOf(got.NodeIPs), want: absent},
			{name: "advertised addresses", got: statusOf(got.Advertise), want: absent},
			{name: "pod", got: statusOf(got.StaticPod), want: noPod},
			{name: "hostname", got: statusOf(got.Hostname), want: empty},
			{name: "version", got: statusOf(got.Version), want: empty},
			{name: "boot time", got: statusOf(got.BootTime), want: empty},
			{name: "etcd", got: statusOf(got.Etcd), want: empty},
			{name: "clock", got: statusOf(got.Clock), want: empty},
			{name: "campaigns", got: statusOf(got.Campaigns), want: known},
			{name: "reachable", got: statusOf(got.Reachable), want: known},
		} {
			if f.got != f.want {
				t.Errorf("%s: %+v; want %+v", f.name, f.got, f.want)
			}
		}
	})
}

// factStatus is a fact without its value.
type factStatus struct {
	Reason cluster.Reason
	Detail string
}

func statusOf[T any](f cluster.Fact[T]) factStatus {
	return factStatus{Reason: f.Reason, Detail: f.Detail}
}

func TestReadElectionInterfaces(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
		n := w.StartNode("cp-1", "10.5.0.2")
		c := newTestClient(t, w, "10.5.0.2")
		n.PutResources(newKubeletLifecycle(resource.PhaseTearingDown, "vip/eth0"))
		if got := readNode(t, c, Direct(cp1), Ownership).Campaigns; !got.Known() || len(got.Value) > 0 {
			t.Errorf("Campaigns during shutdown = %+v; want none", got)
		}
		n.SetResponseHook(failRequest(k8s.KubeletLifecycleType, errors.New("no")))
		if got := readNode(t, c, Direct(cp1), Ownership).Campaigns; got.Reason != cluster.Failed {
			t.Errorf("Campaigns after a read error = %+v; want Failed", got)
		}
	})
}

func TestReadReportsUnreadyStaticPod(t *testing.T) {
	ready := func(status any) map[string]any { return map[string]any{"type": "Ready", "status": status} }
	for name, conditions := range map[string][]any{"False": {ready("False")}, "malformed": {"Ready", 1}, "missing": nil} {
		runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
			w.StartNode("cp-1", "10.5.0.2").PutResources(newStaticPodStatus("kube-system/kube-apiserver-cp-1", "Pending", conditions...))
			got := readNode(t, newTestClient(t, w, "10.5.0.2"), Direct(cp1), Everything).StaticPod
			if want := cluster.Got(cluster.APIServerPod{Phase: "Pending"}); got != want {
				t.Errorf("pod whose readiness is %s = %+v; want %+v", name, got, want)
			}
		})
	}
}

// Talos 1.8 to 1.12 stores the etcd arguments in a different field and format.
func TestReadEtcdArgumentsOnOlderTalos(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
		text := func(to []byte, field protowire.Number, value string) []byte {
			return protowire.AppendString(protowire.AppendTag(to, field, protowire.BytesType), value)
		}
		arg := text(text(nil, 1, "enable-v2"), 2, "true")
		old, err := protobuf.Unmarshal(&v1alpha1.Resource{
			Metadata: &v1alpha1.Metadata{Namespace: etcd.NamespaceName, Type: etcd.ConfigType, Id: etcd.ConfigID, Version: "1", Phase: "running"},
			Spec: &v1alpha1.Spec{
				ProtoSpec: text(text(nil, 1, "10.5.0.0/24"), 4, string(arg)),
				YamlSpec:  "advertiseValidSubnets:\n    - 10.5.0.0/24\nextraArgs:\n    enable-v2: \"true\"\n",
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		w.StartNode("cp-1", "10.5.0.2").PutResources(old)
		want := cluster.EtcdConfig{
			AdvertisedSubnets: []string{"10.5.0.0/24"},
			ExtraArgs:         map[string]string{"enable-v2": "true"},
			ChangedAt:         time.Unix(0, 0).UTC(),
		}
		if got := readNode(t, newTestClient(t, w, "10.5.0.2"), Direct(cp1), Elections).EtcdConfig; !reflect.DeepEqual(got, cluster.Got(want)) {
			t.Errorf("etcd configuration = %+v; want %+v", got, want)
		}
	})
}

// After a node crash, containerd has no exit status for the containers. It detects that they are missing
// when it restarts.
func TestContainerTermination(t *testing.T) {
	start, at := time.Date(2026, 8, 16, 1, 20, 16, 0, time.UTC), time.Date(2026, 8, 16, 1, 24, 13, 0, time.UTC)
	status := func(code any, reason string, finished any) map[string]any {
		terminated := map[string]any{
			"exitCode":   code,
			"reason":     reason,
			"startedAt":  "2026-08-16T01:20:16Z",
			"finishedAt": finished,
		}
		return map[string]any{"restartCount": 2, "lastState": map[string]any{"terminated": terminated}}
	}
	for _, tt := range []struct {
		name   string
		status map[string]any
		want   cluster.ContainerEnd
	}{
		{
			name:   "the node crashed",
			status: status(255, "Unknown", "2026-08-16T01:24:13Z"),
			want:   cluster.ContainerEnd{Reason: "Unknown", ExitCode: 255, StartedAt: start, At: at},
		},
		{
			name:   "the node crashed, with values decoded from protobuf",
			status: status(255.0, "Unknown", at),
			want:   cluster.ContainerEnd{Reason: "Unknown", ExitCode: 255, StartedAt: start, At: at},
		},
		{
			name:   "the container has never terminated",
			status: map[string]any{"lastState": map[string]any{}},
			want:   cluster.ContainerEnd{},
		},
	} {
		if got := convertPodStatus(map[string]any{"containerStatuses": []any{tt.status}}).Ended; got != tt.want {
			t.Errorf("%s: %+v; want %+v", tt.name, got, tt.want)
		}
	}
}

// Talos restarts a service that exits unexpectedly. A requested stop passes through Stopping.
func TestServiceExitTimes(t *testing.T) {
	at := func(second int) time.Time { return time.Date(2026, 3, 1, 12, 0, second, 0, time.UTC) }
	s := &machineapi.ServiceInfo{Id: "etcd", State: "Running", Events: &machineapi.ServiceEvents{}}
	states := []string{
		"Waiting", "Preparing", "Running", "Running",
		"Waiting", "Running", // an unexpected exit
		"Stopping", "Finished", "Waiting", "Running", // a requested restart
		"Waiting", "Running", "Running", // another unexpected exit
	}
	for i, state := range states {
		s.Events.Events = append(s.Events.Events, &machineapi.ServiceEvent{State: state, Ts: timestamppb.New(at(i))})
	}
	failed := &machineapi.ServiceInfo{
		Id:    "kubelet",
		State: "Failed",
		Events: &machineapi.ServiceEvents{
			Events: []*machineapi.ServiceEvent{
				{State: "Preparing", Msg: "Running pre state"},
				{State: "Failed", Msg: "no such image"},
			},
		},
	}
	if why := convertServiceInfo(failed).Why; why != "no such image" {
		t.Errorf("kubelet failure reason = %q; want the last event", why)
	}
	got := convertServiceInfo(s)
	if want := cluster.TimesOf(at(4), at(10)); got.EndedAt != want || !got.Since.Equal(at(11)) {
		t.Errorf("etcd exited at %v and has been running since %v; want %v and %v", got.EndedAt, got.Since, want, at(11))
	}
}

func TestPodStatusKeepsRejection(t *testing.T) {
	want := cluster.APIServerPod{Phase: "Failed", Message: "Pod was rejected"}
	if got := convertPodStatus(map[string]any{"phase": want.Phase, "message": want.Message}); got != want {
		t.Errorf("pod = %+v; want %+v", got, want)
	}
}
