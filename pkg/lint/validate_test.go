package lint

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	talos "github.com/siderolabs/talos/pkg/machinery/config/machine"
)

// talconfigFor returns a talconfig.yaml with one worker and one control plane node. The endpoint is on line 4, and
// extra starts on line 8.
func talconfigFor(talos, kubernetes, extra string) string {
	return fmt.Sprintf(`clusterName: lab
talosVersion: %s
kubernetesVersion: %s
endpoint: https://10.5.0.50:6443
nodes:
  - {hostname: cp-1, ipAddress: 10.5.0.2, controlPlane: true, installDisk: /dev/sda, networkInterfaces: [{interface: eth0, dhcp: true, vip: {ip: 10.5.0.50}}]}
  - {hostname: w-1, ipAddress: 10.5.0.3, installDisk: /dev/sda}
%s`, talos, kubernetes, extra)
}

// expectValidation compares the findings of the invalid and release rules, without the note about a later release.
func expectValidation(t *testing.T, all files, patches []string, want ...string) []Finding {
	t.Helper()
	_, result := lintAndFormat(t, all, patches...)
	findings := slices.DeleteFunc(result.Findings, func(f Finding) bool {
		return f.ID != Invalid && (f.ID != "release" || f.Severity == Note)
	})
	var got []string
	for _, f := range findings {
		got = append(got, fmt.Sprintf("%s:%d: %s", f.File, f.Line, f.Severity))
	}
	if !slices.Equal(got, want) {
		t.Fatalf("got %q, want %q\n%+v", got, want, findings)
	}
	return findings
}

func TestAdjacentPatchCanSupplyMissingSetting(t *testing.T) {
	const bond = "apiVersion: v1alpha1\nkind: BondConfig\nname: bond0\n"
	expectValidation(t, files{"links.yaml": bond + "links: [eth1, eth2]\n", "mode.yaml": bond + "bondMode: active-backup\n"}, nil)
}

func TestSuggestsValueThatTalosAccepts(t *testing.T) {
	const gateway = "machine:\n  network:\n    interfaces:\n      - interface: eth0\n        addresses: [10.5.0.2/24]\n        routes:\n" +
		"          - network: 0.0.0.0/0\n            gateway: 10.5.0.1/24\n"
	if got := expectValidation(t, files{"cp-1.yaml": gateway}, nil, "cp-1.yaml:8: error")[0].Instead; got != "10.5.0.1" {
		t.Errorf("the gateway fix is %q, want 10.5.0.1", got)
	}
	noHost := strings.Replace(talconfigFor("v1.11.6", "v1.34.3", ""), "https://10.5.0.50", "https://", 1)
	if got := expectValidation(t, files{"talconfig.yaml": noHost}, nil, "talconfig.yaml:4: error")[0].Instead; got != "https://10.5.0.50:6443" {
		t.Errorf("the endpoint fix is %q, want the URL of the VIP", got)
	}
}

func TestValidatesTalhelperSettings(t *testing.T) {
	for name, tt := range map[string]struct {
		extra string
		want  []string
	}{
		"unknown CNI":         {"cniConfig: {name: cilium}", []string{"talconfig.yaml:8: error"}},
		"invalid domain":      {"domain: cluster local", []string{"talconfig.yaml:8: error"}},
		"invalid taint":       {"worker:\n  nodeTaints: {gpu: 'true:Never'}", []string{"talconfig.yaml:9: error"}},
		"role of a group":     {"controlPlane:\n  controlPlane: true", []string{"talconfig.yaml:9: note"}},
		"patched user volume": {"worker:\n  userVolumes: [{name: data}]\n  patches: ['{apiVersion: v1alpha1, kind: UserVolumeConfig, name: data}']", nil},
	} {
		t.Run(name, func(t *testing.T) {
			expectValidation(t, files{"talconfig.yaml": talconfigFor("v1.12.6", "v1.34.3", tt.extra)}, nil, tt.want...)
		})
	}
}

func TestValidationFollowsNamedRelease(t *testing.T) {
	const patch = "machine:\n  features:\n    hostDNS: {enabled: false, forwardKubeDNSToHost: true}\n  install:\n    image: ghcr.io/siderolabs/installer:"
	for tag, want := range map[string]Severity{"v1.12.6": Note, "v1.13.0": Error, "latest": Warning, "v1.99.0": Warning} {
		t.Run(tag, func(t *testing.T) {
			expectValidation(t, files{"dns.yaml": patch + tag}, nil, "dns.yaml:3: "+string(want))
		})
	}
}

func TestInstallChecksDependOnPlatform(t *testing.T) {
	complete := genConfig(t, 12, talos.TypeControlPlane)
	const patch = "machine:\n  install:\n    extraKernelArgs: [quiet]\n    image: factory.talos.dev/%s-installer/abc:v1.12.6\n"
	expectValidation(t, files{"controlplane.yaml": complete}, []string{fmt.Sprintf(patch, "metal")}, "patch-0.yaml:3: error")
	expectValidation(t, files{"controlplane.yaml": complete}, []string{fmt.Sprintf(patch, "aws")})
}

func TestKubernetesVersionMustBeSupported(t *testing.T) {
	for _, tt := range []struct {
		talos, kubernetes string
		isSupported       bool
	}{
		{"v1.11.6", "v1.34.3", true},
		{"v1.11.6", "v1.35.0", false},
		{"v1.11.6", "1.28.9", false},
		{"v1.14.1", "v1.37.0", true},
		{"v1.14.1", "v1.38.0", false},
		{"v1.99.0", "v1.35.0", true},
		{"v1.11.6", "${KUBERNETES}", true},
	} {
		for name, format := range map[string]string{
			"talconfig.yaml": talconfigFor("%s", "%s", ""),
			"topf.yaml":      "clusterEndpoint: https://10.5.0.50:6443\ntalosVersion: %s\nkubernetesVersion: %s\nnodes: [{host: cp-1, role: control-plane}]",
			"omni.yaml":      "kind: Cluster\ntalos:\n  version: %s\nkubernetes:\n  version: %s\n---\nkind: ControlPlane\nmachines: [a]",
		} {
			t.Run(name+" "+tt.talos+" "+tt.kubernetes, func(t *testing.T) {
				var want []string
				if line := map[bool]int{false: 3, true: 5}[name == "omni.yaml"]; !tt.isSupported {
					want = []string{fmt.Sprintf("%s:%d: error", name, line)}
				}
				expectValidation(t, files{name: fmt.Sprintf(format, tt.talos, tt.kubernetes)}, nil, want...)
			})
		}
	}
	const images = "machine:\n  install: {image: 'ghcr.io/siderolabs/installer:v1.11.6'}\n  kubelet: {image: 'ghcr.io/siderolabs/kubelet:v1.35.0'}\n"
	expectValidation(t, files{"controlplane.yaml": genConfig(t, 11, talos.TypeControlPlane)}, []string{images}, "patch-0.yaml:3: warning")
}

func TestMissingPatchDirectoryIsOneFinding(t *testing.T) {
	const patch = "machine: {time: {servers: [10.5.0.1]}}"
	talconfig := talconfigFor("v1.11.6", "v1.34.3", "patches:\n  - '@./patches/a.yaml'\n  - '@./patches/b.yaml'")
	expectValidation(t, files{"talconfig.yaml": talconfig}, nil, "talconfig.yaml:9: error")
	expectValidation(t, files{"talconfig.yaml": talconfig, "patches/a.yaml": patch}, nil, "talconfig.yaml:10: error")
	withOriginal := files{"talconfig.yaml": talconfig, "talos/talconfig.yaml": talconfig, "talos/patches/a.yaml": patch, "talos/patches/b.yaml": patch}
	expectValidation(t, withOriginal, nil, "talconfig.yaml:9: warning")
}
