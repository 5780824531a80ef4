package talos

import (
	"reflect"
	"testing"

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
		w.StartNode("cp-1", "10.5.0.2").PutResources(config.NewMachineConfig(provider), network.NewDeviceConfig("eth0/000", &v1alpha1.Device{}))
		got := readNode(t, newTestClient(t, w, "10.5.0.2"), Direct(cp1), Past).ConfigLayout
		want := cluster.Got(cluster.ConfigLayout{
			Kinds: []string{"Layer2VIPConfig"}, CertSANs: []string{"api.example"}, HasTokenArguments: true, Interfaces: []string{"eth0"},
		})
		if !reflect.DeepEqual(got, want) {
			t.Errorf("layout = %+v; want %+v", got, want)
		}
	})
}

func TestParseConfigLayoutOfOtherReleases(t *testing.T) {
	for name, tt := range map[string]struct {
		spec any
		want cluster.ConfigLayout
	}{
		"embedded document": {
			spec: map[string]any{"cluster": map[string]any{"apiServer": map[string]any{"certSANs": []any{"a"}}}},
			want: cluster.ConfigLayout{CertSANs: []string{"a"}},
		},
		"Kubernetes documents": {
			spec: "version: v1alpha1\n---\nkind: KubeAPIServerConfig\ncertExtraSANs: [a]\nextraArgs: {service-account-issuer: [b, c]}\n---\n",
			want: cluster.ConfigLayout{Kinds: []string{"KubeAPIServerConfig"}, CertSANs: []string{"a"}, HasTokenArguments: true},
		},
		"arguments of another program": {
			spec: "kind: FutureConfig\nextraArgs: [api-audiences]",
			want: cluster.ConfigLayout{Kinds: []string{"FutureConfig"}},
		},
	} {
		source, _ := encodeMachineConfig(tt.spec)
		if got, err := parseConfigLayout(source); err != nil || !reflect.DeepEqual(got, tt.want) {
			t.Errorf("%s: layout = %+v, %v; want %+v", name, got, err, tt.want)
		}
	}
}
