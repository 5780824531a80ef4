package talos

import (
	"reflect"
	"strconv"
	"strings"
	"testing"

	cosiapi "github.com/cosi-project/runtime/api/v1alpha1"
	"github.com/cosi-project/runtime/pkg/resource/protobuf"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
	"github.com/siderolabs/talos/pkg/machinery/resources/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

func TestReadConfigLayout(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
		provider, err := configloader.NewFromBytes([]byte(`version: v1alpha1
cluster: {apiServer: {certSANs: [api.example], extraArgs: {api-audiences: a}}}
---
{apiVersion: v1alpha1, kind: Layer2VIPConfig, name: 10.5.0.50, link: eth0}
`))
		if err != nil {
			t.Fatal(err)
		}
		staged, err := configloader.NewFromBytes([]byte("version: v1alpha1\ncluster: {etcd: {image: staged}}"))
		if err != nil {
			t.Fatal(err)
		}
		n := w.StartNode("cp-1", "10.5.0.2")
		n.PutResources(config.NewMachineConfig(provider), network.NewDeviceConfig("eth0/000", &v1alpha1.Device{}))
		n.PutResources(config.NewMachineConfigWithID(staged, config.PersistentID))
		got := readNode(t, newTestClient(t, w, "10.5.0.2"), Direct(cp1), Past).ConfigLayout
		want := cluster.Got(cluster.ConfigLayout{
			Kinds: []string{"Layer2VIPConfig"}, CertSANs: []string{"api.example"}, HasTokenArguments: true, Interfaces: []string{"eth0"},
			EtcdImage: "staged",
		})
		if !reflect.DeepEqual(got, want) {
			t.Errorf("layout = %+v; want %+v", got, want)
		}
	})
}

// Talos 1.8 to 1.11 send the documents themselves, and later releases send one string that contains them.
func TestMachineConfigHasAllDocuments(t *testing.T) {
	const v1alpha1Document, firewall = "version: v1alpha1\n", "kind: NetworkDefaultActionConfig\ningress: block\n"
	const both = v1alpha1Document + "---\n" + firewall
	for name, tt := range map[string]struct{ spec, want string }{
		"raw YAML":                   {spec: both, want: both},
		"raw YAML with one document": {spec: v1alpha1Document, want: v1alpha1Document},
		"raw YAML in another order":  {spec: "---\n" + firewall + "---\n" + v1alpha1Document, want: "---\n" + firewall + "---\n" + v1alpha1Document},
		"a string":                   {spec: strconv.Quote(both), want: both},
		"no YAML":                    {},
	} {
		runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
			active, err := protobuf.Unmarshal(&cosiapi.Resource{
				Metadata: &cosiapi.Metadata{
					Namespace: config.NamespaceName, Type: config.MachineConfigType, Id: config.ActiveID, Version: "1", Phase: "running",
				},
				Spec: &cosiapi.Spec{YamlSpec: tt.spec},
			})
			if err != nil {
				t.Fatal(err)
			}
			w.StartNode("cp-1", "10.5.0.2").PutResources(active)
			c, n := newTestClient(t, w, "10.5.0.2"), cluster.Node{Addr: cp1}
			if got, err := c.MachineConfig(t.Context(), n); string(got) != tt.want || (err == nil) != (tt.want != "") {
				t.Errorf("%s: configuration = %q, %v; want %q", name, got, err, tt.want)
			}
			if layout, _ := c.ConfigLayout(t.Context(), n); len(layout.Kinds) != strings.Count(tt.want, "kind:") {
				t.Errorf("%s: kinds = %q; want those of %q", name, layout.Kinds, tt.want)
			}
		})
	}
}

func TestParseConfigLayoutOfOtherReleases(t *testing.T) {
	for name, tt := range map[string]struct {
		spec string
		want cluster.ConfigLayout
	}{
		"v1alpha1 document": {
			spec: "cluster: {apiServer: {certSANs: [a]}}",
			want: cluster.ConfigLayout{CertSANs: []string{"a"}},
		},
		"Kubernetes documents": {
			spec: "version: v1alpha1\n---\nkind: KubeAPIServerConfig\ncertExtraSANs: [a]\nextraArgs: {service-account-issuer: [b, c]}\n---\n",
			want: cluster.ConfigLayout{Kinds: []string{"KubeAPIServerConfig"}, CertSANs: []string{"a"}, HasTokenArguments: true},
		},
		"pinned etcd image": {
			spec: "cluster: {etcd: {image: a}}\n---\nkind: Other\nimage: b",
			want: cluster.ConfigLayout{Kinds: []string{"Other"}, EtcdImage: "a"},
		},
		"etcd document": {spec: "kind: EtcdMemberConfig\nimage: a", want: cluster.ConfigLayout{Kinds: []string{"EtcdMemberConfig"}, EtcdImage: "a"}},
		"arguments of another program": {
			spec: "kind: FutureConfig\nextraArgs: [api-audiences]",
			want: cluster.ConfigLayout{Kinds: []string{"FutureConfig"}},
		},
	} {
		if got, err := parseConfigLayout([]byte(tt.spec)); err != nil || !reflect.DeepEqual(got, tt.want) {
			t.Errorf("%s: layout = %+v, %v; want %+v", name, got, err, tt.want)
		}
	}
}
