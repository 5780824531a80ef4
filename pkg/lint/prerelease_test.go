package lint

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	talos "github.com/siderolabs/talos/pkg/machinery/config/machine"

	"github.com/vipctl/vipctl/pkg/lint/internal/schema"
)

const documentHeader = "---\napiVersion: v1alpha1\nkind: "

// genConfig115 returns the control plane configuration that Talos 1.15 generates.
func genConfig115(t *testing.T) string {
	t.Helper()
	config := genConfig(t, 14, talos.TypeControlPlane)
	config = replaceText(config, "    etcd:\n        ca:\n            crt: PHNlY3JldD4=\n            key: PHNlY3JldD4=\n", "")
	config = replaceText(config, "port: 7445\n", "port: 7445\nreadinessCheck: true\n")
	return config + documentHeader + "DiskSMARTConfig\ninterval: 30m0s\n" +
		documentHeader + "EtcdCAConfig\nissuingCA: {cert: none, key: none}\n" +
		documentHeader + "EtcdMemberConfig\n"
}

// summarizeFindings returns the severity and rule of each finding, except for the number of nodes.
func summarizeFindings(result *Result) string {
	var list []string
	for _, f := range result.Findings {
		if f.ID != "control-planes" {
			list = append(list, fmt.Sprintf("%s: %s", f.Severity, f.ID))
		}
	}
	return strings.Join(slices.Compact(list), ", ")
}

func TestTalos115Documents(t *testing.T) {
	const (
		address = "addresses: [{address: 10.5.0.2/24}]\n"
		eth0    = documentHeader + "LinkConfig\nname: eth0\n" + address
		vipOn   = documentHeader + "Layer2VIPConfig\nname: 10.5.0.50\nlink: "
		network = eth0 + vipOn + "eth0\n"
		member  = network + documentHeader + "EtcdMemberConfig\n"
		ingress = network + documentHeader + "NetworkLinkIngressConfig\n"
		auth    = network + documentHeader + "KubeAuthenticationConfig\n"
		macvlan = documentHeader + "MacVLANConfig\nname: mv0\nparent: eth0\n"
		vxlan   = documentHeader + "LinkConfig\nname: eth0\naddresses: [{address: 10.9.0.2/24}]\n" +
			documentHeader + "VXLANConfig\nname: vxlan9\nid: 9\nparent: eth0\n"
	)
	messages := newTranscript(t)
	for _, tt := range []struct{ name, patch, want string }{
		{"default", network, ""},
		{"etcd subnet", member + "advertisedSubnets: [10.5.0.0/24]", ""},
		{"etcd has only the VIP", member + "advertisedSubnets: [10.5.0.50/32]", "error: subnets-only-vip"},
		{"etcd timeouts", member + "extraArgs: {election-timeout: '5000'}", "note: etcd-timeouts"},
		{"removed etcd flag", member + "extraArgs: {enable-v2: 'true'}", "error: etcd-flags"},
		{"no etcd member", member + "$patch: delete", "error: etcd-missing"},
		{"legacy etcd key", "cluster: {etcd: {advertisedSubnets: [10.5.0.0/24]}}\n" + network, "error: release"},
		{"VIP on a VXLAN", vxlan + address + vipOn + "vxlan9", ""},
		{"VIP on the parent of a VXLAN", vxlan + address + vipOn + "eth0", "error: vip-link"},
		{"VIP on a macvlan", macvlan + address + vipOn + "mv0", ""},
		{"VIP on a macvlan whose parent has the address", eth0 + macvlan + vipOn + "mv0", ""},
		{"macvlan disables default DHCP", macvlan + vipOn + "mv0", "error: vip-link-unaddressed"},
		{"default ingress", ingress + "name: eth0", ""},
		{"ingress with the VIP", ingress + "name: eth0\ndestinationAddresses: [10.5.0.0/24]", ""},
		{"ingress with a variable", ingress + "name: eth0\ndestinationAddresses: ['${VIP}/32']", ""},
		{"ingress of another link", ingress + "name: eth1\ndestinationAddresses: [10.6.0.2/32]", ""},
		{"ingress without the VIP", ingress + "name: eth0\ndestinationAddresses: [10.5.0.2/32]", "error: vip-ingress"},
		{"empty ingress", ingress + "name: eth0\ndestinationAddresses: []", "error: vip-ingress"},
		{"no anonymous requests", auth + "configuration: {anonymous: {enabled: false}}", "warning: kubeprism-off"},
	} {
		for _, version := range []string{"", "v1.15.0"} {
			config := []File{{Name: "controlplane.yaml", Data: []byte(genConfig115(t))}}
			result := LintFor(version, config, []File{{Name: "patch.yaml", Data: []byte(tt.patch)}}, nil)
			messages.add(result)
			if got := summarizeFindings(result); got != tt.want {
				t.Errorf("%s, version %q: got %q; want %q\n%+v", tt.name, version, got, tt.want, result.Findings)
			}
		}
	}
}

func TestUnknownKeyDependsOnRelease(t *testing.T) {
	versions := [...]string{"v1.14.5", "v1.15.0-beta.0", "v1.15.0", "v1.16.0-alpha.1", "v1.16.0"}
	const rejected, warned, noted = "error: invalid", "warning: invalid", "note: invalid"
	messages := newTranscript(t)
	for patch, want := range map[string][len(versions)]string{
		"machine: {teleport: true}":                              {rejected, warned, warned, noted, noted},
		"machine: {sysctl: {}}":                                  {rejected, rejected, rejected, noted, noted},
		"cluster: {advertisedSubnets: [10.5.0.0/24]}":            {rejected, rejected, rejected, noted, noted},
		documentHeader + "KubePrismConfig\nteleport: true":       {rejected, warned, warned, noted, noted},
		documentHeader + "KubePrismConfig\nreadynessCheck: true": {rejected, rejected, rejected, noted, noted},
		documentHeader + "KubePrismsConfig\nport: 7445":          {rejected, rejected, rejected, noted, noted},
	} {
		for i, version := range versions {
			config := genConfig(t, 14, talos.TypeControlPlane)
			withImage := replaceText(config, "installer: {}", "installer: {image: 'x/installer:"+version+"'}")
			patches := []File{{Name: "patch.yaml", Data: []byte(patch)}}
			for source, result := range map[string]*Result{
				"flag":  LintFor(version, []File{{Name: "controlplane.yaml", Data: []byte(config)}}, patches, nil),
				"image": Lint([]File{{Name: "controlplane.yaml", Data: []byte(withImage)}}, patches, nil),
			} {
				messages.add(result)
				if got := summarizeFindings(result); got != want[i] {
					t.Errorf("%q, %s from the %s: got %q; want %q", patch, version, source, got, want[i])
				}
			}
		}
	}
}

func TestTalos115InGeneratorFile(t *testing.T) {
	const (
		legacy = "cluster: {etcd: {advertisedSubnets: [10.5.0.0/24]}}"
		member = documentHeader + "EtcdMemberConfig\nadvertisedSubnets: [10.5.0.0/24]"
		check  = documentHeader + "KubePrismConfig\nreadinessCheck: true"
	)
	for _, tt := range []struct{ talos, kubernetes, patch, want string }{
		{"v1.14.5", "v1.37.0", legacy, "note: release"},
		{"v1.14.5", "v1.37.0", member, "error: release"},
		{"v1.14.5", "v1.37.0", check, "error: release"},
		{"v1.15.0-beta.0", "v1.38.0", member, ""},
		{"v1.15.0", "v1.38.0", member, ""},
		{"v1.15.0", "v1.38.0", check, ""},
		{"v1.15.0", "v1.38.0", legacy, "error: release"},
		{"v1.15.0", "v1.32.0", member, "error: release"},
	} {
		talconfig := talconfigFor(tt.talos, tt.kubernetes, "controlPlane: {patches: ['@patch.yaml']}")
		_, result := lintDirectory(files{"talconfig.yaml": talconfig, "patch.yaml": tt.patch})
		if got := summarizeFindings(result); got != tt.want {
			t.Errorf("%+v: got %q\n%+v", tt, got, result.Findings)
		}
	}
}

func TestTalos115Keys(t *testing.T) {
	for _, patch := range []string{
		"machine: {features: {trustdCheckExtKeyUsage: true}}",
		documentHeader + "SecurityProfileConfig\nselinuxCategories: true",
		documentHeader + "SecurityProfileConfig\nignoreCtrlAltDelete: true",
		documentHeader + "EthernetConfig\nname: eth0\nflowControl: {rx: true}",
		documentHeader + "KmsgLogConfig\nname: kernel\nurl: tcp://192.0.2.9:514/\nextraTags: {cluster: home}",
		documentHeader + "KubeSpanConfig\nfilters: {peerEndpoints: [192.0.2.0/24]}",
		documentHeader + "ContainerConfig\nname: web\nimage: nginx\nlifecycle: {}",
		documentHeader + "InlineDataVolumeConfig\nname: web",
	} {
		for _, tt := range []struct{ talos, kubernetes, want string }{{"v1.15.0", "v1.38.0", ""}, {"v1.14.5", "v1.37.0", "error"}} {
			talconfig := talconfigFor(tt.talos, tt.kubernetes, "controlPlane: {patches: ['@patch.yaml']}")
			_, result := lintDirectory(files{"talconfig.yaml": talconfig, "patch.yaml": patch})
			if got, _, _ := strings.Cut(summarizeFindings(result), ":"); got != tt.want {
				t.Errorf("Talos %s with %q: got %q, want %q\n%+v", tt.talos, patch, got, tt.want, result.Findings)
			}
		}
	}
}

func TestPrereleaseFollowsGeneratedData(t *testing.T) {
	if schema.Prerelease != schema.LatestRelease()+1 {
		t.Errorf("the generated data is for Talos %s, so schema/prerelease.go must describe the next release", schema.Latest.Talos)
	}
}
