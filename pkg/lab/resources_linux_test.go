//go:build integration || slow

package lab

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/siderolabs/talos/pkg/machinery/client"
	talosconfig "github.com/siderolabs/talos/pkg/machinery/config"
	machinetype "github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/siderolabs/talos/pkg/machinery/resources/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/secrets"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.yaml.in/yaml/v4"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
)

// resourceCase describes the expected resources of one type.
type resourceCase struct {
	kind           string   // alias or type, as a user enters it
	namespace      string   // "" means the type's default namespace
	ids            []string // expected IDs
	allowsOtherIDs bool
	owner          string   // controller that owns the resource with the first ID
	fields         []string // lines in the spec of the resource with the first ID
	adminOnly      bool     // os:reader is denied access
}

// ownerResources lists the resources of the node that owns the VIP. In IDs and fields, $IP stands for the node's
// address, $NODE for its name and $ID for its identity.
var ownerResources = []resourceCase{
	{
		kind:           "addressstatus",
		ids:            []string{"eth0/10.5.0.50/32", "eth0/$IP/24"},
		allowsOtherIDs: true,
		owner:          "network.AddressStatusController",
		fields: []string{
			"address: 10.5.0.50/32",
			"linkName: eth0",
			"family: inet4",
			"scope: global",
			"flags: permanent",
		},
	},
	{
		kind:   "addressspec",
		ids:    []string{"eth0/10.5.0.50/32", "eth0/$IP/24"},
		owner:  "AddressMergeControllers.net.talos.dev",
		fields: []string{"announceWithARP: true", "layer: operator"},
	},
	{
		kind:      "addressspec",
		namespace: "network-config",
		ids:       []string{"vip/eth0/eth0/10.5.0.50/32", "configuration/eth0/$IP/24"},
		owner:     "network.OperatorSpecController",
		fields:    []string{"announceWithARP: true", "layer: operator"},
	},
	{
		kind:  "operatorspec",
		ids:   []string{"vip/eth0/10.5.0.50"},
		owner: "OperatorMergeControllers.net.talos.dev",
		fields: []string{
			"operator: vip",
			"linkName: eth0",
			"requireUp: true",
			"ip: 10.5.0.50",
			"gratuitousARP: true",
		},
		adminOnly: true,
	},
	{
		kind:      "operatorspec",
		namespace: "network-config",
		ids:       []string{"configuration/vip/eth0/10.5.0.50"},
		owner:     "network.OperatorVIPConfigController",
		fields:    []string{"layer: configuration"},
		adminOnly: true,
	},
	{
		kind:   "links",
		ids:    []string{"eth0", "lo"},
		owner:  "network.LinkStatusController",
		fields: []string{"operationalState: up", "linkState: true", "type: ether", "kind: \"\"", "mtu: 1500"},
	},
	{
		kind: "routes",
		ids: []string{
			"inet4//10.5.0.0/24/0",
			"local/inet4//10.5.0.50/32/0",
			"local/inet4//$IP/32/0",
			"eth0/inet6//fe80::/64/256",
		},
		allowsOtherIDs: true,
		owner:          "network.RouteStatusController",
		fields: []string{
			"family: inet4",
			"dst: 10.5.0.0/24",
			"src: $IP",
			"outLinkIndex: 2",
			"outLinkName: eth0",
			"table: main",
			"priority: 0",
			"scope: link",
			"type: unicast",
			"protocol: kernel",
		},
	},
	{
		kind: "nodeaddress",
		ids: []string{
			"current",
			"default",
			"routed",
			"accumulative",
			"current-no-k8s",
			"current-only-k8s",
			"routed-no-k8s",
			"routed-only-k8s",
			"accumulative-no-k8s",
			"accumulative-only-k8s",
		},
		owner:  "network.NodeAddressController",
		fields: []string{"- 10.5.0.50/32", "- $IP/24", "sortAlgorithm: v1"},
	},
	{
		kind:   "hostname",
		ids:    []string{"hostname"},
		owner:  "network.HostnameSpecController",
		fields: []string{"hostname: $NODE"},
	},
	{kind: "etcdmember", ids: []string{"local"}, owner: "etcd.MemberController", fields: []string{"memberID:"}},
	{
		kind:   "etcdspec",
		ids:    []string{"etcd"},
		owner:  "etcd.SpecController",
		fields: []string{"name: $NODE", "- $IP", "image: registry.k8s.io/etcd:3.7.5", "extraArgs: {}"},
	},
	{
		kind:   "etcdconfig",
		ids:    []string{"etcd"},
		owner:  "etcd.ConfigController",
		fields: []string{"advertiseExcludeSubnets:", "- 10.5.0.50"},
	},
	{
		kind:      "etcdsecrets",
		ids:       []string{"etcd"},
		owner:     "secrets.EtcdController",
		fields:    []string{"etcdAdmin:", "etcdPeer:", "etcdAPIServer:"},
		adminOnly: true,
	},
	{
		kind:      "etcdrootsecrets",
		ids:       []string{"etcd"},
		owner:     "secrets.RootEtcdController",
		fields:    []string{"etcdCA:"},
		adminOnly: true,
	},
	{
		kind:   "svc",
		ids:    []string{"etcd", "apid", "kubelet", "machined", "trustd", "containerd", "cri", "udevd"},
		owner:  "v1alpha1.ServiceController",
		fields: []string{"running: true", "healthy: true", "unknown: false"},
	},
	{
		kind:  "staticpod",
		ids:   []string{"kube-apiserver", "kube-controller-manager", "kube-scheduler"},
		owner: "k8s.ControlPlaneStaticPodController",
		fields: []string{
			"namespace: kube-system",
			"image: registry.k8s.io/kube-apiserver:v1.36.3",
			"--service-account-issuer=https://10.5.0.50:6443",
		},
	},
	{
		kind: "podstatus",
		ids: []string{
			"kube-system/kube-apiserver-$NODE",
			"kube-system/kube-controller-manager-$NODE",
			"kube-system/kube-scheduler-$NODE",
		},
		owner:  "k8s.KubeletStaticPodController",
		fields: []string{"phase: Running", "type: Ready", "ready: true"},
	},
	{
		kind:   "machinestatus",
		ids:    []string{"machine"},
		owner:  "runtime.MachineStatusController",
		fields: []string{"stage: running", "ready: true", "unmetConditions: []"},
	},
	{
		kind:   "machinetype",
		ids:    []string{"machine-type"},
		owner:  "config.MachineTypeController",
		fields: []string{"controlplane"},
	},
	{
		kind:      "mc",
		ids:       []string{"v1alpha1", "persistent"},
		fields:    []string{"type: controlplane", "kind: Layer2VIPConfig", "name: 10.5.0.50", "link: eth0"},
		adminOnly: true,
	},
	{
		kind:           "member",
		ids:            []string{"$NODE"},
		allowsOtherIDs: true,
		owner:          "cluster.MemberController",
		fields: []string{
			"nodeId: $ID",
			"- 10.5.0.50",
			"- $IP",
			"machineType: controlplane",
			"operatingSystem: Talos (" + DefaultTalosVersion + ")",
			"port: 6443",
		},
	},
	{
		kind:           "affiliate",
		ids:            []string{"$ID"},
		allowsOtherIDs: true,
		owner:          "cluster.LocalAffiliateController",
		fields:         []string{"nodename: $NODE", "- 10.5.0.50", "- $IP", "hostname: $NODE"},
	},
	{
		kind:   "identities",
		ids:    []string{"local"},
		owner:  "cluster.NodeIdentityController",
		fields: []string{"nodeId: $ID"},
	},
	{
		kind:   "infos",
		ids:    []string{"current"},
		owner:  "cluster.InfoController",
		fields: []string{"clusterId:", "clusterName:"},
	},
	{
		kind:   "kubeprismconfig",
		ids:    []string{"k8s-loadbalancer-config"},
		owner:  "k8s.KubePrismConfigController",
		fields: []string{"host: 127.0.0.1", "port: 7445", "- host: 10.5.0.50", "- host: $IP"},
	},
	{
		kind:   "kubeprismendpoints",
		ids:    []string{"k8s-cluster"},
		owner:  "k8s.KubePrismEndpointsController",
		fields: []string{"- host: 10.5.0.50", "- host: $IP"},
	},
	{kind: "kubeletlifecycle", ids: []string{"kubelet"}, fields: []string{"{}"}},
	{kind: "nodeip", ids: []string{"kubelet"}, owner: "k8s.NodeIPController", fields: []string{"- $IP"}},
	{kind: "nodename", ids: []string{"nodename"}, owner: "k8s.NodenameController", fields: []string{"nodename: $NODE"}},
	{
		kind:   "nodestatus",
		ids:    []string{"$NODE"},
		owner:  "k8s.NodeStatusController",
		fields: []string{"nodename: $NODE", "nodeReady: true", "unschedulable: false"},
	},
	{
		kind:   "timestatus",
		ids:    []string{"node"},
		owner:  "time.SyncController",
		fields: []string{"synced: true", "syncDisabled: false"},
	},
	{
		kind:   "timeservers",
		ids:    []string{"timeservers"},
		owner:  "network.TimeServerSpecController",
		fields: []string{"timeServers:", "- time.cloudflare.com"},
	},
	{
		kind:   "version",
		ids:    []string{"version"},
		owner:  "runtime.VersionController",
		fields: []string{"name: Talos", "version: " + DefaultTalosVersion},
	},
	{
		kind:   "sysctls",
		ids:    []string{"proc.sys.net.ipv4.ip_forward"},
		owner:  "runtime.KernelParamSpecController",
		fields: []string{"current: \"1\""},
	},
	{kind: "disks", ids: []string{"vda"}, owner: "block.DisksController", fields: []string{"dev_path: /dev/vda"}},
	{
		kind:   "volumestatus",
		ids:    []string{"EPHEMERAL"},
		owner:  "block.VolumeManagerController",
		fields: []string{"phase: ready", "parentLocation: /dev/vda"},
	},
	{kind: "diagnostic"},
}

func testResources(t *testing.T, l *Lab) {
	r := labClient{t, l}
	st, _ := status(t, l, "")
	i := slices.IndexFunc(st.Nodes, func(n NodeStatus) bool { return len(n.VIPs) > 0 })
	if i < 0 {
		t.Fatal("the VIP has no owner")
	}
	node := st.Nodes[i]
	ip := node.Address
	admin, reader := r.talos(ip, "admin"), r.talos(ip, "reader")
	self, err := admin.COSI.Get(t.Context(), resource.NewMetadata("cluster", "Identities.cluster.talos.dev", "local", resource.VersionUndefined))
	if err != nil {
		t.Fatal(err)
	}
	eventually(t, "the node has discovered the other nodes through the discovery service", func() bool {
		raw, rawErr := listResources(t.Context(), reader, "affiliate", "cluster-raw")
		members, membersErr := listResources(t.Context(), reader, "member", "")
		return rawErr == nil && membersErr == nil && len(members) == 3 && len(raw) == 2 && strings.HasPrefix(raw[0].Metadata().ID(), "service/")
	})
	placeholders := strings.NewReplacer("$IP", ip, "$NODE", node.Name, "$ID", strings.TrimSpace(strings.TrimPrefix(marshalSpec(t, self), "nodeId: ")))
	for _, tt := range ownerResources {
		name := strings.TrimSuffix(tt.kind+" "+tt.namespace, " ")
		list, err := listResources(t.Context(), admin, tt.kind, tt.namespace)
		if err != nil {
			t.Errorf("listing %s as admin = %v", name, err)
			continue
		}
		checkListed(t, name, list, tt, placeholders)
		seen, err := listResources(t.Context(), reader, tt.kind, tt.namespace)
		if denied := client.StatusCode(err) == codes.PermissionDenied; denied != tt.adminOnly || !denied && err != nil {
			t.Errorf("listing %s as reader = %v; want it denied: %v", name, err, tt.adminOnly)
		} else if !denied && len(seen) != len(list) {
			t.Errorf("a reader sees %d of %s; want %d as an admin does", len(seen), name, len(list))
		}
	}
	t.Run("etcd accepts the certificates of EtcdSecrets", func(t *testing.T) { testEtcdAcceptsCertificates(t, r, admin, ip, node.Name) })
	t.Run("the machine configuration contains the VIP", func(t *testing.T) {
		cfg := activeConfig(t, admin)
		vips := cfg.NetworkVirtualIPConfigs()
		if len(vips) != 1 || vips[0].VIP() != DefaultVIP || vips[0].Link() != nodeLink {
			t.Errorf("VIPs of the configuration = %v; want %v on %s", vips, DefaultVIP, nodeLink)
		}
	})
}

// checkListed checks the IDs of the listed resources, and the owner and fields of the resource with the first ID.
func checkListed(t *testing.T, name string, list []resource.Resource, want resourceCase, placeholders *strings.Replacer) {
	t.Helper()
	if !want.allowsOtherIDs && len(list) != len(want.ids) {
		t.Errorf("%s: %d are listed (%v); want %v", name, len(list), list, want.ids)
	}
	for n, id := range want.ids {
		id = placeholders.Replace(id)
		i := slices.IndexFunc(list, func(r resource.Resource) bool { return r.Metadata().ID() == id })
		if i < 0 {
			t.Errorf("%s: no %s in %v", name, id, list)
			continue
		}
		if n > 0 {
			continue
		}
		if got := list[i].Metadata().Owner(); got != want.owner {
			t.Errorf("%s %s: owner = %q; want %q", name, id, got, want.owner)
		}
		text := marshalSpec(t, list[i])
		for _, field := range want.fields {
			field = placeholders.Replace(field)
			if !strings.Contains(text, field) {
				t.Errorf("%s %s = %s; want %q in it", name, id, text, field)
			}
		}
	}
}

// listResources lists resources like "talosctl get": it resolves the type by alias and does not parse machine
// configurations.
func listResources(ctx context.Context, c *client.Client, alias, namespace string) ([]resource.Resource, error) {
	rd, err := c.ResolveResourceKind(ctx, &namespace, alias)
	if err != nil {
		return nil, err
	}
	list, err := c.COSI.List(ctx, resource.NewMetadata(namespace, rd.TypedSpec().Type, "", resource.VersionUndefined))
	return list.Items, err
}

// marshalSpec returns a resource's spec as YAML.
func marshalSpec(t *testing.T, r resource.Resource) string {
	t.Helper()
	text, err := yaml.Marshal(r.Spec())
	if err != nil {
		t.Fatalf("%s: %v", r.Metadata(), err)
	}
	return string(text)
}

// testEtcdAcceptsCertificates reads the first election key directly from etcd and checks that it belongs to the
// owner.
func testEtcdAcceptsCertificates(t *testing.T, r labClient, admin *client.Client, ip, owner string) {
	first, err := r.etcd(admin, ip).Get(t.Context(), fmt.Sprintf("talos:v1:vip:election:%s/", DefaultVIP), clientv3.WithFirstCreate()...)
	if err != nil || len(first.Kvs) != 1 || string(first.Kvs[0].Value) != owner {
		t.Errorf("the first key of the election = %v, %v; want the key of %s", first, err, owner)
	}
}

// etcd connects to a node's etcd with the credentials that os:admin can read.
func (r labClient) etcd(admin *client.Client, ip string) *clientv3.Client {
	t := r.t
	t.Helper()
	own, err := safe.StateGetByID[*secrets.Etcd](t.Context(), admin.COSI, secrets.EtcdID)
	if err != nil {
		t.Fatal(err)
	}
	root, err := safe.StateGetByID[*secrets.EtcdRoot](t.Context(), admin.COSI, secrets.EtcdRootID)
	if err != nil {
		t.Fatal(err)
	}
	pair, err := tls.X509KeyPair(own.TypedSpec().EtcdAdmin.Crt, own.TypedSpec().EtcdAdmin.Key)
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(root.TypedSpec().EtcdCA.Crt)
	c, err := clientv3.New(clientv3.Config{
		Endpoints: []string{"https://" + ip + ":2379"}, TLS: &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: roots},
		DialOptions: []grpc.DialOption{grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
			return r.dial(ctx, "tcp", addr)
		})},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// activeConfig reads the machine configuration with the strict loader.
func activeConfig(t *testing.T, admin *client.Client) talosconfig.Provider {
	t.Helper()
	mc, err := safe.StateGetByID[*config.MachineConfig](t.Context(), admin.COSI, config.ActiveID)
	if err != nil {
		t.Fatal(err)
	}
	if got := mc.Config().Machine().Type(); got != machinetype.TypeControlPlane {
		t.Errorf("machine type = %v; want a control plane", got)
	}
	return mc.Provider()
}
