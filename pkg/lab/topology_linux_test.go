//go:build integration || slow

package lab

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/safe"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	talosclient "github.com/siderolabs/talos/pkg/machinery/client"
	machinetype "github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/siderolabs/talos/pkg/machinery/resources/cluster"
	"github.com/siderolabs/talos/pkg/machinery/resources/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// acceptsTCP reports whether addr accepts TCP connections on port 6443.
func (r labClient) acceptsTCP(addr string) bool {
	r.t.Helper()
	_, code, err := runOnWorkstation(r.t.Context(), r.t, r.lab, nil, "bash", "-c",
		fmt.Sprintf("timeout 0.5 bash -c '</dev/tcp/%s/6443'", addr))
	return err == nil && code == 0
}

// linksOf returns a node's links by name, from its own API.
func (r labClient) linksOf(addr string) map[string]network.LinkStatusSpec {
	r.t.Helper()
	list, err := safe.StateListAll[*network.LinkStatus](r.t.Context(), r.talos(addr, "reader").COSI)
	if err != nil {
		r.t.Fatal(err)
	}
	all := make(map[string]network.LinkStatusSpec)
	for l := range list.All() {
		all[l.Metadata().ID()] = *l.TypedSpec()
	}
	return all
}

// addressesOf returns a node's addresses by ID, from its own API.
func (r labClient) addressesOf(addr string) map[string]network.AddressStatusSpec {
	r.t.Helper()
	list, err := safe.StateListAll[*network.AddressStatus](r.t.Context(), r.talos(addr, "reader").COSI)
	if err != nil {
		r.t.Fatal(err)
	}
	all := make(map[string]network.AddressStatusSpec)
	for a := range list.All() {
		all[a.Metadata().ID()] = *a.TypedSpec()
	}
	return all
}

// requireOwner returns the node that owns the VIP. It fails the test unless there is exactly one owner.
func requireOwner(t *testing.T, l *Lab, vip string) NodeStatus {
	t.Helper()
	st, _ := status(t, l, "")
	for _, v := range st.VIPs {
		if v.Address == vip && len(v.Holders) == 1 {
			_, n := status(t, l, v.Holders[0])
			return n
		}
	}
	t.Fatalf("VIPs = %+v; want one owner of %s", st.VIPs, vip)
	return NodeStatus{}
}

func addrs(list ...string) (all []netip.Addr) {
	for _, a := range list {
		all = append(all, netip.MustParseAddr(a))
	}
	return all
}

func TestTwoControlPlanesAWorkerAndBothFamilies(t *testing.T) {
	if _, err := os.Stat("/proc/net/if_inet6"); err != nil {
		t.Skip("this kernel has no IPv6")
	}
	l := start(t, func(s *Spec) {
		s.LeaseTTL = 20 * time.Second // the survivor's lease outlasts the time without a quorum
		s.ControlPlanes, s.Workers, s.VIPs = 2, 1, addrs("10.5.0.50", "fd10:5::50")
		s.VIPNodes = []string{"cp-1", "cp-2", "worker-1"}
	})
	r := labClient{t, l}
	t.Run("the IPv6 VIP is reachable but not announced", func(t *testing.T) { testIPv6(t, r) })
	t.Run("a worker runs no control plane services", func(t *testing.T) { testWorker(t, r) })
	t.Run("all nodes discover each other", func(t *testing.T) { testMembers(t, r) })
	t.Run("one of two nodes has no quorum", func(t *testing.T) {
		owner := requireOwner(t, l, "fd10:5::50")
		mac := r.linksOf(owner.Address)["eth0"].HardwareAddr.String()
		if err := l.Inject(t.Context(), FaultRequest{Fault: "power-off", Node: owner.Name}); err != nil {
			t.Fatal(err)
		}
		survivor := r.talos(map[string]string{"cp-1": "10.5.0.3", "cp-2": "10.5.0.2"}[owner.Name], "reader")
		eventually(t, "the survivor has no leader", func() bool {
			reply, err := survivor.EtcdStatus(t.Context())
			return err == nil && reply.GetMessages()[0].GetMemberStatus().GetLeader() == 0
		})
		st, _ := status(t, l, "")
		if i := slices.IndexFunc(st.VIPs, func(v VIPStatus) bool { return v.Address == "fd10:5::50" }); len(st.VIPs[i].Holders) != 0 {
			t.Errorf("owners without quorum = %v; want none", st.VIPs[i].Holders)
		}
		if err := l.Undo(t.Context(), FaultRequest{Fault: "power-off"}); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the other node owns both VIPs", func() bool {
			st, _ := status(t, l, "")
			return !slices.ContainsFunc(st.VIPs, func(v VIPStatus) bool { return len(v.Holders) != 1 || v.Holders[0] == owner.Name })
		})
		// The announcement updates the neighbors' entries for the IPv4 address. For IPv6, the neighbors keep
		// the old owner until they detect the change themselves.
		eventually(t, "the IPv4 VIP is reachable", func() bool { return r.acceptsTCP("10.5.0.50") })
		if known := r.deleteNeighbor("fd10:5::50"); known != mac {
			t.Errorf("cached MAC address of the IPv6 VIP = %q; want the old owner's %s", known, mac)
		}
		eventually(t, "the IPv6 VIP is reachable", func() bool { return r.acceptsTCP("fd10:5::50") })
	})
}

func testIPv6(t *testing.T, r labClient) {
	const vip = "fd10:5::50"
	owner := requireOwner(t, r.lab, vip)
	eventually(t, "the VIP is reachable", func() bool { return r.acceptsTCP(vip) })
	own := strings.TrimSuffix(owner.Links[0].Addresses[1], "/64")
	eventually(t, owner.Name+" is reachable at its own address", func() bool { return r.acceptsTCP(own) })
	if a, ok := r.addressesOf(owner.Address)["eth0/"+vip+"/128"]; !ok || a.Broadcast.IsValid() {
		t.Errorf("address of the owner = %+v, %v; want it present without a broadcast address", a, ok)
	}
	resp, err := r.https().Get("https://[" + vip + "]:6443/readyz")
	if err != nil {
		t.Fatal(err)
	}
	_ = resp.Body.Close()
	if err := resp.TLS.PeerCertificates[0].VerifyHostname(vip); err != nil {
		t.Errorf("certificate = %v; want it valid for %s", err, vip)
	}
	var seen []truth.Kind
	for _, e := range events(t, r.lab) {
		if e.Node == owner.Name && strings.HasPrefix(e.Detail, vip) {
			seen = append(seen, e.Kind)
		}
	}
	want := []truth.Kind{truth.AddressAdded, truth.Answered}
	if !slices.Equal(seen, want) {
		t.Errorf("events of %s = %v; want %v", vip, seen, want)
	}
}

func testWorker(t *testing.T, r labClient) {
	const worker = "10.5.0.4"
	c := r.talos(worker, "admin")
	ctx := t.Context()
	if _, n := status(t, r.lab, "worker-1"); n.Role != RoleWorker || n.Address != worker || len(n.VIPs) != 0 {
		t.Errorf("status of worker-1 = %+v; want a worker at %s without a VIP", n, worker)
	}
	typ, err := safe.StateGetByID[*config.MachineType](ctx, c.COSI, config.MachineTypeID)
	if err != nil || typ.MachineType() != machinetype.TypeWorker {
		t.Errorf("machine type = %v, %v; want a worker", typ, err)
	}
	list, err := c.ServiceList(ctx)
	if err != nil {
		t.Fatal(err)
	}
	type service struct{ ID, State string }
	var services []service
	for _, s := range list.GetMessages()[0].GetServices() {
		services = append(services, service{ID: s.GetId(), State: s.GetState()})
	}
	var wantServices []service
	for _, id := range []string{"apid", "containerd", "cri", "kubelet", "machined", "udevd"} {
		wantServices = append(wantServices, service{ID: id, State: "Running"})
	}
	if !slices.Equal(services, wantServices) {
		t.Errorf("services = %v; want %v", services, wantServices)
	}
	for what, row := range map[string]struct {
		call func() error
		code codes.Code
		text string
	}{
		"etcd member list": {
			call: func() error { _, err := c.EtcdMemberList(ctx, &machineapi.EtcdMemberListRequest{}); return err },
			code: codes.Unimplemented,
			text: "member list is only available on control plane nodes",
		},
		"etcd status": {
			call: func() error { _, err := c.EtcdStatus(ctx); return err },
			code: codes.Unimplemented,
			text: "etcd status is only available on control plane nodes",
		},
		"version of another node": {
			call: func() error { _, err := c.Version(talosclient.WithNode(ctx, "10.5.0.2")); return err },
			code: codes.PermissionDenied,
			text: "no request forwarding",
		},
		"versions of the worker and another node": {
			call: func() error { _, err := c.Version(talosclient.WithNodes(ctx, worker, "10.5.0.2")); return err },
			code: codes.PermissionDenied,
			text: "no request forwarding",
		},
		"version of the worker by hostname": {
			call: func() error { _, err := c.Version(talosclient.WithNode(ctx, "worker-1")); return err },
			code: codes.OK,
		},
		"version of the worker through a control plane node": {
			call: func() error {
				_, err := r.talos("10.5.0.2", "reader").Version(talosclient.WithNode(ctx, worker))
				return err
			},
			code: codes.OK,
		},
	} {
		err := row.call()
		if got := talosclient.StatusCode(err); got != row.code || err != nil && !strings.Contains(err.Error(), row.text) {
			t.Errorf("querying the worker for %s = %v; want %v %q", what, err, row.code, row.text)
		}
	}
	if r.acceptsTCP(worker) {
		t.Error("something listens on the worker's port 6443")
	}
	if pods, err := safe.StateListAll[*k8s.StaticPodStatus](ctx, c.COSI); err != nil || pods.Len() != 0 {
		t.Errorf("static pods of the worker = %v, %v; want none", pods, err)
	}
	// The worker has the VIP configured, but its operator waits indefinitely for etcd.
	wantIdleOperator(t, c, "vip/eth0/10.5.0.50")
}

// wantIdleOperator checks that a VIP operator is configured but not campaigning, in which case the
// KubeletLifecycle has no finalizer.
func wantIdleOperator(t *testing.T, c *talosclient.Client, id string) {
	t.Helper()
	if _, err := safe.StateGetByID[*network.OperatorSpec](t.Context(), c.COSI, id); err != nil {
		t.Errorf("OperatorSpec %s: %v", id, err)
	}
	life, err := safe.StateGetByID[*k8s.KubeletLifecycle](t.Context(), c.COSI, k8s.KubeletLifecycleID)
	if err != nil || !life.Metadata().Finalizers().Empty() || life.Metadata().Phase() != resource.PhaseRunning {
		t.Errorf("KubeletLifecycle = %v, %v; want it without finalizers", life, err)
	}
}

func testMembers(t *testing.T, r labClient) {
	type member struct {
		hostname, machineType string
		hasControlPlane       bool
	}
	want := []member{
		{hostname: "cp-1", machineType: "controlplane", hasControlPlane: true},
		{hostname: "cp-2", machineType: "controlplane", hasControlPlane: true},
		{hostname: "worker-1", machineType: "worker"},
	}
	for _, addr := range []string{"10.5.0.2", "10.5.0.4"} {
		c := r.talos(addr, "reader")
		eventually(t, addr+" lists two control planes and a worker", func() bool {
			list, err := safe.StateListAll[*cluster.Member](t.Context(), c.COSI)
			if err != nil {
				return false
			}
			var got []member
			for m := range list.All() {
				spec := m.TypedSpec()
				got = append(got, member{
					hostname:        spec.Hostname,
					machineType:     spec.MachineType.String(),
					hasControlPlane: spec.ControlPlane != nil,
				})
			}
			slices.SortFunc(got, func(a, b member) int { return strings.Compare(a.hostname, b.hostname) })
			return slices.Equal(got, want)
		})
	}
}

func TestVIPOnAVLAN(t *testing.T) {
	const vip = "10.6.0.50"
	l := start(t, func(s *Spec) { s.ControlPlanes, s.VLAN, s.VIPs = 1, 100, addrs(vip) })
	r := labClient{t, l}
	for _, addr := range []string{vip, "10.6.0.2", "10.5.0.2"} {
		eventually(t, addr+" is reachable", func() bool { return r.acceptsTCP(addr) })
	}
	links := r.linksOf("10.5.0.2")
	vlan, main := links["eth0.100"], links["eth0"]
	if vlan.Kind != network.LinkKindVLAN || vlan.VLAN.VID != 100 || vlan.LinkIndex != main.Index || vlan.HardwareAddr.String() != main.HardwareAddr.String() {
		t.Errorf("eth0.100 = %+v; want VLAN 100 on eth0 with the same MAC address", vlan)
	}
	have := r.addressesOf("10.5.0.2")
	if _, ok := have["eth0.100/"+vip+"/32"]; !ok {
		t.Errorf("addresses = %v; want the VIP on eth0.100", have)
	}
	c := r.talos("10.5.0.2", "admin")
	life, err := safe.StateGetByID[*k8s.KubeletLifecycle](t.Context(), c.COSI, k8s.KubeletLifecycleID)
	if err != nil || !life.Metadata().Finalizers().Has("vip/eth0.100") {
		t.Errorf("KubeletLifecycle = %v, %v; want the finalizer vip/eth0.100", life, err)
	}
	spec, err := safe.StateGetByID[*network.AddressSpec](t.Context(), c.COSI, "eth0.100/"+vip+"/32")
	if err != nil || spec.TypedSpec().LinkName != "eth0.100" {
		t.Errorf("AddressSpec of the VIP = %v, %v; want link eth0.100", spec, err)
	}
	// A fault that adds the VIP uses the VIP's configured interface.
	static := FaultRequest{Fault: "static-vip", Node: "cp-1"}
	if err := l.Inject(t.Context(), static); err != nil {
		t.Fatal(err)
	}
	has := func() bool { _, ok := r.addressesOf("10.5.0.2")["eth0.100/"+vip+"/24"]; return ok }
	eventually(t, "the VIP is a static address of eth0.100", has)
	if err := l.Undo(t.Context(), static); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the static address is removed", func() bool { return !has() })
	// A fault that makes a node unreachable affects every network.
	for _, f := range []FaultRequest{{Fault: "partition", Node: "cp-1"}, {Fault: "power-off", Node: "cp-1"}} {
		if err := l.Inject(t.Context(), f); err != nil {
			t.Fatal(err)
		}
		if r.acceptsTCP(vip) || r.acceptsTCP("10.5.0.2") {
			t.Errorf("the node is reachable despite the fault %s", f.Fault)
		}
		if err := l.Undo(t.Context(), f); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the node is reachable on both networks", func() bool { return r.acceptsTCP("10.6.0.2") && r.acceptsTCP("10.5.0.2") })
	}
}

func TestTwoSubnets(t *testing.T) {
	l := start(t, func(s *Spec) { s.Subnets = 2 })
	r := labClient{t, l}
	st, far := status(t, l, "cp-3")
	if far.Address != "10.5.1.4" || far.Links[0].Segment != "second" || !strings.Contains(st.VIPs[0].Note, "cp-3") {
		t.Errorf("status = %+v, cp-3 = %+v; want it on the second segment, and a note about it", st, far)
	}
	for _, addr := range []string{"10.5.1.4", "10.5.0.2"} {
		eventually(t, addr+" is reachable", func() bool { return r.acceptsTCP(addr) })
	}
	defaultRoute := network.NewRouteStatus(network.NamespaceName, "inet4/10.5.1.1//1024")
	if _, err := r.talos("10.5.1.4", "reader").COSI.Get(t.Context(), defaultRoute.Metadata()); err != nil {
		t.Errorf("the default route of the far node = %v; want it through the workstation", err)
	}
	// The subnets reach each other: the far node is a member of the etcd cluster.
	members, err := r.talos("10.5.1.4", "reader").EtcdMemberList(t.Context(), &machineapi.EtcdMemberListRequest{})
	if err != nil || len(members.GetMessages()[0].GetMembers()) != 3 {
		t.Errorf("etcd members = %v, %v; want 3", members, err)
	}
	for range 3 { // the queue is first in, first out, so cp-3 gets its turn
		owner := requireOwner(t, l, DefaultVIP.String())
		if owner.Name == "cp-3" {
			break
		}
		eventually(t, "the VIP is reachable", func() bool { return r.acceptsTCP("10.5.0.50") })
		if err := r.restartKubelet(owner.Address); err != nil {
			t.Fatal(err)
		}
		eventually(t, "another node owns the VIP", func() bool {
			st, _ := status(t, l, "")
			return len(st.VIPs[0].Holders) == 1 && st.VIPs[0].Holders[0] != owner.Name
		})
	}
	if owner := requireOwner(t, l, DefaultVIP.String()); owner.Name != "cp-3" {
		t.Fatalf("owner = %s; want cp-3 after the others", owner.Name)
	}
	if r.acceptsTCP("10.5.0.50") {
		t.Error("the VIP is reachable although its owner is on another subnet")
	}
}

func (r labClient) restartKubelet(addr string) error {
	r.t.Helper()
	_, err := r.talos(addr, "operator").ServiceRestart(r.t.Context(), "kubelet")
	return err
}

func TestOldRelease(t *testing.T) {
	l := start(t, func(s *Spec) { s.ControlPlanes, s.TalosVersion = 1, "v1.11.2" })
	r := labClient{t, l}
	st, _ := status(t, l, "")
	if st.ConfigStyle != "legacy" || st.TalosVersion != "v1.11.2" {
		t.Errorf("status = %+v; want v1.11.2 with legacy configurations", st)
	}
	if a := r.addressesOf("10.5.0.2")["eth0/10.5.0.50/32"]; a.Broadcast != DefaultVIP {
		t.Errorf("address = %+v; want the VIP as the broadcast address", a)
	}
	c := r.talos("10.5.0.2", "operator")
	forced := talosclient.RebootMode(func(req *machineapi.RebootRequest) { req.Mode = machineapi.RebootRequest_FORCE })
	if err := c.Reboot(t.Context(), forced); err != nil {
		t.Fatal(err)
	}
	// This release treats the mode as DEFAULT, so the node releases the VIP gracefully.
	eventually(t, "the key was deleted before the reboot", func() bool {
		all := events(t, l)
		off := lastEventTime(all, "cp-1", truth.PowerOff)
		return off > 0 && lastEventTime(all, "cp-1", truth.KeyDeleted) > 0
	})
	all := events(t, l)
	deleted := lastEventTime(all, "cp-1", truth.KeyDeleted)
	i := slices.IndexFunc(all, func(e truth.Event) bool { return e.Kind == truth.ProcessKilled && e.Detail == "etcd" })
	if i < 0 {
		t.Fatal("etcd did not exit")
	}
	if all[i].At < deleted {
		t.Errorf("key deleted at %v, etcd exited at %v; want etcd to outlive the key", deleted, all[i].At)
	}
	eventually(t, "the node has booted", func() bool {
		_, err := c.MachineClient.Hostname(context.WithoutCancel(t.Context()), &emptypb.Empty{})
		return err == nil
	})
}

func TestPorts(t *testing.T) {
	if _, err := os.Stat("/proc/net/if_inet6"); err != nil {
		t.Skip("this kernel has no IPv6")
	}
	l := start(t, func(s *Spec) {
		s.ControlPlanes, s.TalosVersion, s.VIPs = 1, "v1.12.1", addrs("10.5.0.50", "fd10:5::50")
		s.APIServerPort, s.EtcdListenSubnets = 7443, true
	})
	resp, err := labClient{t, l}.talos("10.5.0.2", "reader").Netstat(t.Context(), &machineapi.NetstatRequest{
		Filter: machineapi.NetstatRequest_LISTENING, L4Proto: &machineapi.NetstatRequest_L4Proto{Tcp: true, Tcp6: true},
		Netns: &machineapi.NetstatRequest_NetNS{Hostnetwork: true},
	})
	if err != nil {
		t.Fatal(err)
	}
	var listening []string
	for _, s := range resp.GetMessages()[0].GetConnectrecord() {
		if slices.Contains([]uint32{2379, 6443, 7443}, s.GetLocalport()) {
			listening = append(listening, fmt.Sprintf("%s %d", s.GetLocalip(), s.GetLocalport()))
		}
	}
	slices.Sort(listening)
	if want := []string{"10.5.0.2 2379", ":: 7443", "::1 2379"}; !slices.Equal(listening, want) {
		t.Errorf("the node listens at %q; want %q", listening, want)
	}
	eventually(t, "the VIP is reachable on port 7443 and the event log records the response", func() bool {
		_, code, err := runOnWorkstation(t.Context(), t, l, nil, "timeout", "1", "bash", "-c", "</dev/tcp/10.5.0.50/7443")
		return err == nil && code == 0 && lastEventTime(events(t, l), "cp-1", truth.Answered) > 0
	})
}
