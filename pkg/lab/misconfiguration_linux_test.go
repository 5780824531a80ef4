//go:build integration || slow

package lab

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	talosclient "github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/client/config"
	"github.com/siderolabs/talos/pkg/machinery/nethelpers"
	configres "github.com/siderolabs/talos/pkg/machinery/resources/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/etcd"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"google.golang.org/grpc"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
)

const vip6 = "fd10:5::50"

// TestMisconfigurationsAreVisibleToClients checks that common VIP problems are visible to clients. It uses one lab
// without KubePrism. The VIPs are configured on two of three control plane nodes, using the interface's
// alternative name.
func TestMisconfigurationsAreVisibleToClients(t *testing.T) {
	if _, err := os.Stat("/proc/net/if_inet6"); err != nil {
		t.Skip("this kernel has no IPv6")
	}
	w := watchNodes(t, start(t, func(s *Spec) {
		s.Workers, s.NoKubePrism, s.VIPs = 1, true, addrs("10.5.0.50", vip6)
		s.VIPNodes, s.VIPLinks = []string{"cp-1", "cp-2"}, map[string]string{"cp-1": "enx020000000002", "cp-2": "enx020000000003"}
	}))
	w.names = slices.DeleteFunc(w.names, func(n string) bool { return n == "worker-1" })
	for _, part := range []struct {
		name string
		run  func(*watcher)
	}{
		{"a VIP interface selected by alternative name", (*watcher).testAlternativeInterfaceName},
		{"a VIP on some nodes only", (*watcher).testVIPOnSomeNodes},
		{"without KubePrism a worker depends on the VIP", (*watcher).testWorkerDependsOnVIP},
		{"a talosconfig with the VIP as endpoint", (*watcher).testVIPAsTalosEndpoint},
		{"port security drops the VIP's frames", (*watcher).testPortSecurity},
		{"a firewall closes the API port between nodes", (*watcher).testAPIServerFirewall},
		{"a kubelet uses the VIP as the node IP", (*watcher).testVIPAsNodeIP},
		{"etcd advertises the VIP", (*watcher).testEtcdAdvertisesVIP},
		{"a foreign host already uses the IPv6 VIP", (*watcher).testDuplicateAddressDetection},
	} {
		t.Run(part.name, func(t *testing.T) {
			w := w.forSubtest(t)
			w.awaitOwner()
			part.run(w)
		})
	}
}

// machineConfig returns the node's machine configuration.
func (w *watcher) machineConfig(node string) string {
	w.t.Helper()
	mc, err := safe.StateGetByID[*configres.MachineConfig](w.t.Context(), w.api[node].COSI, configres.ActiveID)
	if err != nil {
		w.t.Fatal(err)
	}
	text, err := mc.Provider().Bytes()
	if err != nil {
		w.t.Fatal(err)
	}
	return string(text)
}

func (w *watcher) testAlternativeInterfaceName() {
	owner := w.awaitOwner()
	const other = "enx02000000000"
	if names := w.linksOf(w.addrs[owner])["eth0"].AltNames; len(names) != 1 || !strings.HasPrefix(names[0], other) {
		w.t.Errorf("altNames of eth0 = %q; want %s and a digit", names, other)
	}
	if text := w.machineConfig(owner); strings.Count(text, "\nlink: "+other) != 2 {
		w.t.Errorf("machine configuration = %s; want both VIPs on %s and a digit", text, other)
	}
	wantOperatorSpec(w.t, w.api[owner], "vip/eth0/10.5.0.50")
}

func (w *watcher) testVIPOnSomeNodes() {
	for node, want := range map[string]string{"cp-1": "[10.5.0.50 fd10:5::50]", "cp-2": "[10.5.0.50 fd10:5::50]", "cp-3": "[]"} {
		cfg, ok := getResource[*etcd.Config](w, node, etcd.NewConfig(etcd.NamespaceName, etcd.ConfigID).Metadata())
		if !ok || fmt.Sprint(cfg.TypedSpec().AdvertiseExcludeSubnets) != want {
			w.t.Errorf("advertiseExcludeSubnets of %s = %v; want %s", node, cfg, want)
		}
	}
}

// wantOperatorSpec checks that an OperatorSpec with the given ID exists.
func wantOperatorSpec(t *testing.T, c *talosclient.Client, id string) {
	t.Helper()
	if _, err := safe.StateGetByID[*network.OperatorSpec](t.Context(), c.COSI, id); err != nil {
		t.Errorf("OperatorSpec %s: %v", id, err)
	}
}

// apiserverPeers returns the remote addresses of the node's connections to port 6443, and whether the KubePrism
// port is in use.
func (w *watcher) apiserverPeers(node string) (peers []string, prism bool) {
	w.t.Helper()
	resp, err := w.api[node].Netstat(w.t.Context(), &machineapi.NetstatRequest{
		Filter: machineapi.NetstatRequest_ALL, Netns: &machineapi.NetstatRequest_NetNS{Hostnetwork: true},
		L4Proto: &machineapi.NetstatRequest_L4Proto{Tcp: true, Tcp6: true}, Feature: &machineapi.NetstatRequest_Feature{},
	})
	if err != nil {
		w.t.Fatal(err)
	}
	for _, c := range resp.GetMessages()[0].GetConnectrecord() {
		prism = prism || c.GetLocalport() == 7445
		if c.GetRemoteport() == 6443 {
			peers = append(peers, c.GetRemoteip())
		}
	}
	return peers, prism
}

func (w *watcher) testWorkerDependsOnVIP() {
	eventually(w.t, "the worker's kubelet is connected to the VIP", func() bool {
		peers, _ := w.apiserverPeers("worker-1")
		return slices.Contains(peers, "10.5.0.50")
	})
	for _, node := range []string{"cp-1", "worker-1"} {
		if _, prism := w.apiserverPeers(node); prism {
			w.t.Errorf("something listens on port 7445 of %s", node)
		}
		_, err := safe.StateGetByID[*k8s.KubePrismConfig](w.t.Context(), w.api[node].COSI, k8s.KubePrismConfigID)
		if !state.IsNotFoundError(err) {
			w.t.Errorf("KubePrismConfig of %s: %v; want none", node, err)
		}
		if text := w.machineConfig(node); !strings.Contains(text, "kubePrism:\n            enabled: false") {
			w.t.Errorf("machine configuration = %s; want KubePrism disabled", text)
		}
	}
}

// testVIPAsTalosEndpoint uses the talosconfig whose endpoints are the VIPs.
func (w *watcher) testVIPAsTalosEndpoint() {
	cfg, err := config.FromBytes(w.readFile("$TALOSCONFIG-vip"))
	if err != nil {
		w.t.Fatal(err)
	}
	if got := cfg.Contexts[cfg.Context].Endpoints; !slices.Equal(got, []string{"10.5.0.50", vip6}) {
		w.t.Errorf("endpoints = %q; want the VIPs", got)
	}
	c, err := talosclient.New(w.t.Context(), talosclient.WithConfig(cfg), talosclient.WithEndpoints("10.5.0.50"),
		talosclient.WithGRPCDialOptions(grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
			return w.dial(ctx, "tcp", addr)
		})))
	if err != nil {
		w.t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	owner := w.awaitOwner()
	name, err := safe.StateGetByID[*network.HostnameStatus](w.t.Context(), c.COSI, network.HostnameID)
	if err != nil || name.TypedSpec().Hostname != owner {
		w.t.Errorf("hostname through the VIP = %v, %v; want the owner's, %s", name, err, owner)
	}
}

func (w *watcher) testPortSecurity() {
	owner := w.awaitOwner()
	eventually(w.t, "the VIP is reachable", func() bool { return w.connects("10.5.0.50") })
	w.inject("port-security", owner, nil)
	if w.connects("10.5.0.50") || w.arping("10.5.0.50").total() > 0 {
		w.t.Error("the VIP is reachable although port security drops its frames")
	}
	own := w.addrs[owner]
	eventually(w.t, "the owner's own address is reachable through the secured switch port", func() bool { return w.connects(own) && w.arping(own).total() > 0 })
	if !w.hasAddress(owner, "10.5.0.50/32") {
		w.t.Errorf("%s released the VIP; want the VIP kept, because the node cannot detect port security", owner)
	}
	w.undo("port-security", owner)
	eventually(w.t, "the VIP is reachable again", func() bool { return w.connects("10.5.0.50") })
}

func (w *watcher) testAPIServerFirewall() {
	owner := w.awaitOwner()
	_, sender := status(w.t, w.lab, w.otherNode(owner))
	connects := func(addr string) bool {
		_, code, err := runOnWorkstation(w.t.Context(), w.t, w.lab, nil, "nsenter", fmt.Sprintf("--net=/proc/%d/ns/net", sender.PID),
			"timeout", "1", "bash", "-c", ": </dev/tcp/"+addr+"/6443")
		return err == nil && code == 0
	}
	own := w.addrs[owner]
	w.inject("apiserver-firewall", owner, nil)
	if connects(own) {
		w.t.Error("another node connects to the blocked port")
	}
	eventually(w.t, "another node connects to the VIP", func() bool { return connects("10.5.0.50") })
	eventually(w.t, "the workstation connects to the blocked port", func() bool { return w.connects(own) })
	w.undo("apiserver-firewall", owner)
	eventually(w.t, "another node connects to the port again", func() bool { return connects(own) })
}

// node returns the Kubernetes Node object, from the kube-apiserver at a node's own address.
func (w *watcher) node(name string) (n corev1.Node) {
	w.t.Helper()
	cfg, err := clientcmd.RESTConfigFromKubeConfig(w.readFile("$KUBECONFIG"))
	if err != nil {
		w.t.Fatal(err)
	}
	cfg.Dial = w.dial
	client, err := rest.HTTPClientFor(cfg)
	if err != nil {
		w.t.Fatal(err)
	}
	defer client.CloseIdleConnections()
	req, err := http.NewRequestWithContext(w.t.Context(), http.MethodGet, "https://"+w.addrs["cp-1"]+":6443/api/v1/nodes/"+name, nil)
	if err != nil {
		w.t.Fatal(err)
	}
	resp, err := client.Do(req)
	if err != nil {
		w.t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	if err := json.NewDecoder(resp.Body).Decode(&n); err != nil || resp.StatusCode != http.StatusOK {
		w.t.Fatalf("GET the node %s = %s, %v", name, resp.Status, err)
	}
	return n
}

func (w *watcher) testVIPAsNodeIP() {
	const node = "cp-2"
	addresses := func() string {
		ip, ok := getResource[*k8s.NodeIP](w, node, k8s.NewNodeIP(k8s.NamespaceName, k8s.KubeletID).Metadata())
		if !ok {
			return "none"
		}
		n := w.node(node)
		i := slices.IndexFunc(n.Status.Addresses, func(a corev1.NodeAddress) bool { return a.Type == corev1.NodeInternalIP })
		return fmt.Sprint(ip.TypedSpec().Addresses, " ", n.Status.Addresses[max(0, i)].Address)
	}
	w.inject("node-ip-vip", node, nil)
	eventually(w.t, "Talos and Kubernetes report the VIP as the node IP", func() bool { return addresses() == "[10.5.0.50] 10.5.0.50" })
	w.undo("node-ip-vip", node)
	own := w.addrs[node]
	eventually(w.t, "Talos and Kubernetes report the node's own address again", func() bool { return addresses() == "["+own+"] "+own })
}

func (w *watcher) testEtcdAdvertisesVIP() {
	const node = "cp-2"
	advertised := func() string {
		spec, ok := getResource[*etcd.Spec](w, node, etcd.NewSpec(etcd.NamespaceName, etcd.SpecID).Metadata())
		voters, _ := w.members("cp-1")
		i := slices.IndexFunc(voters, func(v string) bool { return strings.HasPrefix(v, node+" ") })
		if !ok || i < 0 || len(voters) != 3 {
			return fmt.Sprint(ok, voters)
		}
		return fmt.Sprint(spec.TypedSpec().AdvertisedAddresses, " ", voters[i])
	}
	own, both := "[10.5.0.3] cp-2 https://10.5.0.3:2380", "[10.5.0.3 10.5.0.50] cp-2 https://10.5.0.3:2380,https://10.5.0.50:2380"
	w.inject("etcd-peer-vip", node, nil)
	if got := advertised(); got != both {
		w.t.Errorf("advertised = %s; want %s", got, both)
	}
	err := w.lab.Inject(w.t.Context(), FaultRequest{Fault: "etcd-peer-vip", Node: "cp-3"})
	if err == nil || !strings.Contains(err.Error(), "Peer URLs already exists") {
		w.t.Errorf("Inject(etcd-peer-vip) on a second node = %v; want an error because etcd already has the URL", err)
	}
	w.undo("etcd-peer-vip", node)
	if got := advertised(); got != own {
		w.t.Errorf("advertised after the undo = %s; want %s", got, own)
	}
}

// testDuplicateAddressDetection moves the IPv6 VIP to another node while a foreign host uses the address.
func (w *watcher) testDuplicateAddressDetection() {
	flags := func() (node string, flags nethelpers.AddressFlags) {
		for _, n := range w.names {
			a, ok := getResource[*network.AddressStatus](w, n, network.NewAddressStatus(network.NamespaceName, "eth0/"+vip6+"/128").Metadata())
			if ok {
				node, flags = n, a.TypedSpec().Flags
			}
		}
		return node, flags
	}
	const failed = nethelpers.AddressFlags(nethelpers.AddressDADFailed)
	first, before := flags()
	if first == "" || before&failed != 0 {
		w.t.Fatalf("the VIP is on %q with the flags %v; want it on a node, without dadfailed", first, before)
	}
	if err := w.lab.Inject(w.t.Context(), FaultRequest{Fault: faultForeignHost, Args: map[string]string{"vip": vip6, "announce": "true"}}); err == nil {
		w.t.Error("Inject(foreign-host) with an announcement of IPv6 = nil; want an error")
	}
	w.inject(faultForeignHost, "", map[string]string{"vip": vip6})
	if err := w.restartKubelet(w.addrs[first]); err != nil {
		w.t.Fatal(err)
	}
	eventually(w.t, "the next owner's kernel has detected the duplicate address", func() bool {
		node, now := flags()
		return node != first && now&failed != 0 && now&nethelpers.AddressFlags(nethelpers.AddressTentative) != 0
	})
	if w.apiserverResponds("[" + vip6 + "]") {
		w.t.Error("a kube-apiserver responds at the VIP; want the VIP to belong to the foreign host")
	}
	w.undo(faultForeignHost, "")
	// The workstation would cache the foreign host's MAC address for 30s or longer.
	w.deleteNeighbor(vip6)
	second, _ := flags()
	if err := w.restartKubelet(w.addrs[second]); err != nil {
		w.t.Fatal(err)
	}
	eventually(w.t, "the VIP is reachable on another node", func() bool {
		node, now := flags()
		return node != second && now&failed == 0 && w.apiserverResponds("["+vip6+"]")
	})
}

// TestEndpointIsNotTheVIP uses an old Talos release, which cannot resolve an interface's alternative name, and a
// cluster that does not depend on the VIP.
func TestEndpointIsNotTheVIP(t *testing.T) {
	l := start(t, func(s *Spec) {
		s.ControlPlanes, s.TalosVersion, s.Endpoint = 1, "v1.9.5", "10.5.0.2"
		s.VIPLinks = map[string]string{"": "enx020000000002"}
	})
	w := watchNodes(t, l)
	if st, _ := status(t, l, ""); len(st.VIPs[0].Eligible) != 0 || len(st.VIPs[0].Holders) != 0 {
		t.Errorf("VIP = %+v; want no eligible nodes", st.VIPs[0])
	}
	if names := w.linksOf("10.5.0.2")["eth0"].AltNames; !slices.Equal(names, []string{"enx020000000002"}) {
		t.Errorf("altNames of eth0 = %q; want enx020000000002", names)
	}
	wantIdleOperator(t, w.api["cp-1"], "vip/enx020000000002/10.5.0.50")
	if w.connects("10.5.0.50") || !w.connects("10.5.0.2") {
		t.Error("the VIP is reachable or the node is unreachable; want only the node reachable")
	}
	for what, text := range map[string]string{"kubeconfig": string(w.readFile("$KUBECONFIG")), "machine configuration": w.machineConfig("cp-1")} {
		if !strings.Contains(text, "https://10.5.0.2:6443") || strings.Contains(text, "https://10.5.0.50") {
			t.Errorf("%s = %s; want 10.5.0.2 as endpoint", what, text)
		}
	}
	ipForward := runtime.NewKernelParamStatus(runtime.NamespaceName, "proc.sys.net.ipv4.ip_forward")
	param, ok := getResource[*runtime.KernelParamStatus](w, "cp-1", ipForward.Metadata())
	if !ok || param.TypedSpec().Current != "1" {
		t.Errorf("ip_forward = %v; want 1, as Talos sets it", param)
	}
	if got := w.node("cp-1").Name; got != "cp-1" {
		t.Errorf("the Node at the endpoint = %q; want cp-1", got)
	}
}
