package lint

import (
	"slices"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"github.com/siderolabs/talos/pkg/machinery/config/encoder"
	talos "github.com/siderolabs/talos/pkg/machinery/config/machine"

	"github.com/vipctl/vipctl/pkg/lint/internal/tree"

	"github.com/vipctl/vipctl/pkg/lint/internal/build"
	"github.com/vipctl/vipctl/pkg/lint/internal/input"
)

// TestPatchingMatchesTalos compares patch results with the results of the Talos patcher.
func TestPatchingMatchesTalos(t *testing.T) {
	const eth0 = "machine: {network: {interfaces: [{interface: eth0, mtu: 1500, addresses: [10.5.0.2/24], vlans: [{vlanId: 5, dhcp: true}]}, " +
		"{deviceSelector: {driver: igb}, dhcp: true}]}}\n"
	legacy, documents := genConfig(t, 11, talos.TypeControlPlane), genConfig(t, 13, talos.TypeControlPlane)
	for _, tt := range []struct{ base, patch string }{
		{legacy, eth0},
		{
			legacy,
			"machine: {network: {interfaces: [{interface: eth0, mtu: 9000, addresses: [10.5.0.3/24], vip: {ip: 10.5.0.50}, vlans: [{vlanId: 5, mtu: 1400}, {vlanId: 6}]}]}}\n",
		},
		{
			legacy,
			"machine: {network: {interfaces: [{deviceSelector: {driver: 'igb'}, vip: {ip: 10.5.0.50}}, {deviceSelector: {driver: e1000}, dhcp: true}]}}\n",
		},
		{legacy, "machine: {network: {interfaces: [{interface: eth0, $patch: delete}]}}\n"},
		{legacy, "machine: {network: {interfaces: [{$patch: delete, interface: eth0}]}}\n"},
		{
			legacy,
			"machine: {network: {interfaces: [{interface: eth1, dhcp: true}, {interface: eth1, mtu: 1400}, {interface: eth0, mtu: 1300}, {deviceSelector: {driver: igb}, mtu: 1200}]}}\n",
		},
		{
			legacy,
			"machine: {network: {interfaces: [{interface: eth0, $patch: delete}, {interface: eth0, mtu: 1300}, {deviceSelector: {driver: igb}, dhcp: false}]}}\n",
		},
		{
			legacy,
			"machine: {network: {interfaces: [{interface: eth0, deviceSelector: {driver: e1000}}, {deviceSelector: {driver: e1000}, mtu: 1200}]}}\n",
		},
		{legacy, "machine: {network: {$patch: delete}, certSANs: [10.5.0.50]}\n"},
		{legacy, "cluster: {network: {podSubnets: [10.42.0.0/16]}, etcd: {advertisedSubnets: [10.5.0.0/24]}}\n"},
		{
			legacy,
			"cluster: {apiServer: {extraArgs: {a: [x, y], b: z}, admissionControl: [{name: PodSecurity, configuration: {defaults: {enforce: restricted}}}, {name: Other}]}}\n",
		},
		{
			legacy,
			"machine: {certSANs: ~, network: {interfaces: [{interface: eth0, mtu: null, addresses: null, vlans: ~}]}}\n" +
				"cluster: {clusterName: '', network: {podSubnets: null}}\n",
		},
		{
			legacy,
			`[{"op":"add","path":"/machine/certSANs/-","value":"b"},{"op":"add","path":"/machine/certSANs/0","value":"a"},{"op":"replace","path":"/machine/certSANs/1","value":"c"}]`,
		},
		{
			legacy,
			`[{"op":"remove","path":"/machine/network/interfaces/0/addresses"},{"op":"replace","path":"/machine/network/interfaces/0/vlans/0/vlanId","value":7}]`,
		},
		{
			legacy,
			`[{"op":"add","path":"/machine/certSANs/-1","value":"b"},{"op":"add","path":"/machine/certSANs/-2","value":"a"},{"op":"replace","path":"/machine/certSANs/-1","value":"c"}]`,
		},
		{
			legacy,
			`[{"op":"remove","path":"/machine/network/interfaces/-1"},{"op":"add","path":"/machine/network/interfaces/-1/vip","value":{"ip":"10.5.0.50"}}]`,
		},
		{
			legacy,
			`[{"op":"move","from":"/cluster/clusterName","path":"/machine/nodeLabels/a~1b"},{"op":"copy","from":"/machine/type","path":"/cluster/clusterName"}]`,
		},
		{documents, "apiVersion: v1alpha1\nkind: LinkConfig\nname: eth0\naddresses: [{address: 10.5.0.2/24}]\n"},
		{documents, "apiVersion: v1alpha1\nkind: HostnameConfig\nauto: off\nhostname: cp-1\n"},
		{documents, "apiVersion: v1alpha1\nkind: HostnameConfig\n$patch: delete\n"},
	} {
		text, want := tt.base, []byte(nil)
		for _, change := range []string{eth0, tt.patch} {
			patch, err := configpatcher.LoadPatch([]byte(change))
			if err != nil {
				t.Fatal(err)
			}
			patched, err := configpatcher.Apply(configpatcher.WithBytes([]byte(text)), []configpatcher.Patch{patch})
			if err != nil {
				t.Fatalf("%s: %v", change, err)
			}
			if want, err = patched.Bytes(); err != nil {
				t.Fatal(err)
			}
			text = string(want)
		}
		base, _ := input.Parse("base", []byte(tt.base))
		first, _ := input.Parse("first", []byte(eth0))
		change, _ := input.Parse("patch", []byte(tt.patch))
		documents := build.ApplyPatchesSilently(base,
			[]*build.Patch{build.NewPatch(first[0], first...), build.NewPatch(change[0], change...)},
		)
		_, result := lintAndFormat(t, files{"base.yaml": tt.base}, eth0, tt.patch)
		rejections := slices.DeleteFunc(result.Findings, func(f Finding) bool {
			// Talos applies the patch that adds a selector to a named interface, and rejects only the result.
			isAboutResult := strings.Contains(f.What, "mutually exclusive")
			return f.ID != Invalid || f.Severity != Error || isAboutResult
		})
		if got, want := canonicalize(t, tree.Encode(documents...)), canonicalize(t, want); got != want || len(rejections) > 0 {
			t.Errorf("%s makes\n%s\nand Talos's patcher makes\n%s\nrefused: %+v", tt.patch, got, want, rejections)
		}
	}
}

// canonicalize returns a configuration in the encoding that Talos produces.
func canonicalize(t *testing.T, text []byte) string {
	t.Helper()
	config, err := configloader.NewFromBytes(text)
	if err != nil {
		t.Fatalf("%v in\n%s", err, text)
	}
	config = config.Clone()
	text, err = config.EncodeBytes(encoder.WithComments(encoder.CommentsDisabled))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
