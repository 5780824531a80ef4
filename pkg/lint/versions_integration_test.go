//go:build integration || slow

package lint

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	talos "github.com/siderolabs/talos/pkg/machinery/config/machine"

	"github.com/vipctl/vipctl/pkg/lint/internal/schema"
)

// TestGeneratedConfigsOfEachRelease checks that each release's generated configuration is valid with a VIP,
// and that mistakes are detected in any document.
func TestGeneratedConfigsOfEachRelease(t *testing.T) {
	const oldest, newest = 8, 14
	legacyVIP := "machine: {network: {interfaces: [{interface: eth0, addresses: [10.5.0.2/24], vip: {ip: 10.5.0.50}}]}}\n"
	vip := "apiVersion: v1alpha1\n" +
		"kind: LinkConfig\n" +
		"name: eth0\n" +
		"addresses: [{address: 10.5.0.2/24}]\n" +
		"---\n" +
		"apiVersion: v1alpha1\n" +
		"kind: Layer2VIPConfig\n" +
		"name: 10.5.0.50\n" +
		"link: eth0\n"
	document := "apiVersion: v1alpha1\nkind: "
	for _, tt := range []struct {
		name, patch, from14 string // from14 replaces patch from Talos 1.14 on
		want                string
	}{
		{name: "nothing", want: ""},
		{
			name:   "KubePrism is off",
			patch:  "machine: {features: {kubePrism: {enabled: false}}}",
			from14: document + "KubePrismConfig\n$patch: delete\n",
			want:   "warning: kubeprism-off",
		},
		{
			name:   "the kubelet has only the VIP",
			patch:  "machine: {kubelet: {nodeIP: {validSubnets: [10.5.0.50/32]}}}",
			from14: document + "KubeNodeConfig\nnodeIP: {validSubnets: [10.5.0.50/32]}\n",
			want:   "error: subnets-only-vip",
		},
		{name: "etcd has only the VIP", patch: "cluster: {etcd: {advertisedSubnets: [10.5.0.50/32]}}", want: "error: subnets-only-vip"},
		{name: "timeouts", patch: "cluster: {etcd: {extraArgs: {election-timeout: '5000'}}}", want: "note: etcd-timeouts"},
		{
			name:   "the VIP is a service's",
			patch:  "cluster: {network: {serviceSubnets: [10.5.0.32/27]}}",
			from14: document + "KubeNetworkConfig\nserviceSubnets: [10.5.0.32/27]\n",
			want:   "error: vip-cluster-network",
		},
		{
			name:   "the endpoint is one machine",
			patch:  "cluster: {controlPlane: {endpoint: 'https://10.5.0.2:6443'}}",
			from14: document + "KubeClusterConfig\nendpoint: https://10.5.0.2:6443\n",
			want:   "note: endpoint-one-machine",
		},
		{
			name:   "the endpoint has no port",
			patch:  "cluster: {controlPlane: {endpoint: 'https://10.5.0.50'}}",
			from14: document + "KubeClusterConfig\nendpoint: https://10.5.0.50\n",
			want:   "error: endpoint-reached",
		},
	} {
		for release := oldest; release <= newest; release++ {
			patches := []string{legacyVIP}
			if release >= schema.MultiDocumentRelease {
				patches = []string{vip}
			}
			if patch := tt.patch; patch != "" {
				if release >= schema.KubeDocumentsRelease && tt.from14 != "" {
					patch = tt.from14
				}
				patches = append(patches, patch)
			}
			_, result := lintAndFormat(t, files{"controlplane.yaml": genConfig(t, release, talos.TypeControlPlane)}, patches...)
			var got []string
			for _, f := range result.Findings {
				if f.ID != "control-planes" {
					got = append(got, fmt.Sprintf("%s: %s", f.Severity, f.ID))
				}
				if strings.Contains(f.Instead, "machine:") && release >= schema.KubeDocumentsRelease {
					t.Errorf("%s, Talos 1.%d: instead %s; want a document", tt.name, release, f.Instead)
				}
			}
			if strings.Join(got, ", ") != tt.want || !slices.Equal(result.VIPs, []string{"10.5.0.50"}) {
				t.Errorf("%s, Talos 1.%d: lint reports %q of %q; want %q. %+v", tt.name, release, got, result.VIPs, tt.want, result.Findings)
			}
		}
	}
	for release := oldest; release <= newest; release++ {
		all := files{
			"controlplane.yaml": genConfig(t, release, talos.TypeControlPlane),
			"worker.yaml":       genConfig(t, release, talos.TypeWorker),
		}
		expectFindings(t, fmt.Sprintf("Talos 1.%d", release), all, nil)
	}
}
