package lint

import (
	"slices"
	"strings"
	"testing"
)

// expectInDirectory fails the test unless a directory with these files has exactly the given findings.
func expectInDirectory(t *testing.T, name string, all files, want ...string) *Result {
	t.Helper()
	got, result := lintDirectory(all)
	if !slices.Equal(got, want) {
		t.Errorf("%s: got %q, want %q\n%+v", name, got, want, result.Findings)
	}
	return result
}

// oneNodeTalconfig returns a talconfig.yaml whose only interface entry is on line 9.
func oneNodeTalconfig(version, entry string) string {
	return "clusterName: home\ntalosVersion: " + version + "\nendpoint: https://api.home.test:6443\nnodes:\n" +
		"  - hostname: cp-1\n    controlPlane: true\n    installDisk: /dev/sda\n    networkInterfaces:\n      - " + entry + "\n"
}

func TestReportsSelectorThatCannotMatch(t *testing.T) {
	const valid = "valid"
	for selector, fix := range map[string]string{
		`hardwareAddr: "02:00:00:00:00:0a "`: "02:00:00:00:00:0a",
		`hardwareAddr: "02:00:00:00:00:0A"`:  "02:00:00:00:00:0a",
		`permanentAddr: "02-00-00-00-00-0a"`: "02:00:00:00:00:0a",
		`hardwareAddr: "BC:24:*"`:            "bc:24:*",
		`hardwareAddr: "02:00:00:00:0a"`:     "",
		`hardwareAddr: "02:00:00:00:00:0?"`:  "",
		`hardwareAddr: "020:*"`:              "",
		`pciID: "8086:15b8"`:                 "8086:15B8",
		`busPath: "00:1f.6"`:                 "0000:00:1f.6",
		`driver: virtio`:                     "virtio_net",
		`driver: "igc "`:                     "igc",
		`hardwareAddr: "02:00:00:00:00:0a"`:  valid,
		`hardwareAddr: "*:0a"`:               valid,
		`hardwareAddr: "02:0*a"`:             valid,
		`hardwareAddr: "${MAC}"`:             valid,
		`hardwareAddr: "XX:XX:XX:XX:XX:XX"`:  valid,
		`busPath: "0*"`:                      valid,
		`busPath: fd580000.ethernet`:         valid,
		`pciID: "8086:*"`:                    valid,
	} {
		all := files{"talconfig.yaml": oneNodeTalconfig("v1.11.3", "{deviceSelector: {"+selector+"}, addresses: [10.5.0.11/24]}")}
		if fix == valid {
			expectInDirectory(t, selector, all)
			continue
		}
		result := expectInDirectory(t, selector, all, "talconfig.yaml:9: error: machine-unaddressed")
		if len(result.Findings) > 0 && result.Findings[0].Instead != fix {
			t.Errorf("%s: the fix is %q, want %q", selector, result.Findings[0].Instead, fix)
		}
	}
}

func TestSeverityOfMismatchDependsOnLostAddress(t *testing.T) {
	const bad, good = `{hardwareAddr: "02:00:00:00:00:0A"}`, `{permanentAddr: "02:00:00:00:00:0b"}`
	for entry, severity := range map[string]string{
		"{deviceSelector: " + bad + ", dhcp: true}":                                                            "warning",
		"{deviceSelector: " + bad + ", dhcp: true, vip: {ip: 10.5.0.50}}":                                      "error",
		"{deviceSelector: " + bad + ", vlans: [{vlanId: 5, dhcp: true}]}":                                      "error",
		"{interface: bond0, addresses: [10.5.0.11/24], bond: {mode: 802.3ad, deviceSelectors: [" + bad + "]}}": "error",
		"{interface: bond0, dhcp: true, bond: {mode: 802.3ad, deviceSelectors: [" + bad + ", " + good + "]}}":  "warning",
		"{interface: enx02000000000A, addresses: [10.5.0.11/24]}":                                              "error",
		`{interface: "eth*", addresses: [10.5.0.11/24]}`:                                                       "error",
		"{deviceSelector: {physical: true}, mtu: 9000}":                                                        "error",
		"{interface: eth0, routes: [{network: 0.0.0.0/0, gateway: 10.5.0.1}]}":                                 "error",
	} {
		expectInDirectory(t, entry, files{"talconfig.yaml": oneNodeTalconfig("v1.11.3", entry)}, "talconfig.yaml:9: "+severity+": machine-unaddressed")
	}
	expectInDirectory(t, "another NIC keeps default DHCP", files{"talconfig.yaml": oneNodeTalconfig("v1.11.3", "{interface: eth1, mtu: 9000}")})
}

func TestReportsAliasThatCannotMatch(t *testing.T) {
	for expression, isWrong := range map[string]bool{
		`mac(link.permanent_addr) == "02:00:00:00:00:0A"`:                  true,
		`mac(link.permanent_addr) == "02:00:*"`:                            true,
		`glob(mac(link.permanent_addr), "02:00:*")`:                        true,
		`link.driver == "igc" && glob("BC:24:*", mac(link.hardware_addr))`: true,
		`mac(link.permanent_addr).startsWith("BC:24")`:                     true,
		`mac(link.permanent_addr).startsWith("bc:24")`:                     false,
		`glob("02:00:*", mac(link.permanent_addr))`:                        false,
		`link.driver == "virtio" || link.driver == "virtio_net"`:           false,
		`link.driver != "virtio"`:                                          false,
	} {
		text := "apiVersion: v1alpha1\nkind: LinkAliasConfig\nname: net0\nselector:\n  match: " + expression +
			"\n---\napiVersion: v1alpha1\nkind: DHCPv4Config\nname: net0\n"
		var want []string
		if isWrong {
			want = []string{"net.yaml:5: error: machine-unaddressed"}
		}
		expectInDirectory(t, expression, files{"net.yaml": text}, want...)
	}
}

func TestReportsDocumentThatDisablesDefaultDHCP(t *testing.T) {
	const (
		loopback  = "apiVersion: v1alpha1\nkind: LinkConfig\nname: lo\naddresses: [{address: 169.254.20.10/32}]\n"
		dhcp      = "apiVersion: v1alpha1\nkind: DHCPv4Config\nname: eth0\n"
		talconfig = "clusterName: home\ntalosVersion: v1.12.6\nendpoint: https://10.5.0.11:6443\npatches: ['@lo.yaml']\n" +
			"nodes:\n  - hostname: cp-1\n    ipAddress: 10.5.0.11\n    controlPlane: true\n    installDisk: /dev/sda\n"
	)
	expectInDirectory(t, "complete", files{"talconfig.yaml": talconfig, "lo.yaml": loopback}, "lo.yaml:1: error: machine-unaddressed")
	expectInDirectory(t, "patch alone", files{"lo.yaml": loopback}, "lo.yaml:1: warning: machine-unaddressed")
	expectInDirectory(t, "DHCP in another patch", files{"lo.yaml": loopback, "dhcp.yaml": dhcp})
	expectInDirectory(t, "DHCP document", files{"talconfig.yaml": talconfig, "lo.yaml": loopback + "---\n" + dhcp})
	for _, setting := range []string{
		"machineSpec: {mode: nocloud}",
		"talosImageURL: factory.talos.dev/nocloud-installer/abc",
		"schematic: {customization: {extraKernelArgs: ['ip=10.5.0.11::10.5.0.1:255.255.255.0::eth0:off']}}",
	} {
		expectInDirectory(t, setting, files{"talconfig.yaml": talconfig + "    " + setting + "\n", "lo.yaml": loopback})
	}
}

func TestKustomizePatchDoesNotImplyBareMetal(t *testing.T) {
	const patch = `apiVersion: controlplane.cluster.x-k8s.io/v1alpha3
kind: TalosControlPlane
spec:
  infrastructureTemplate: {name: dev}
  controlPlaneConfig:
    controlplane:
      generateType: controlplane
      talosVersion: v1.11.3
      strategicPatches:
        - "machine: {network: {interfaces: [{interface: eth0, vip: {ip: 10.5.0.50}}]}}"
`
	expectInDirectory(t, "unknown provider", files{"vip.yaml": patch})
	metal := strings.Replace(patch, "name: dev", "kind: MetalMachineTemplate", 1)
	expectInDirectory(t, "Sidero Metal", files{"vip.yaml": metal}, "vip.yaml:10: error: vip-link-unaddressed")
}

func TestReportsUnusableAddressesRoutesAndBonds(t *testing.T) {
	static := func(address, network, gateway string) string {
		return "{interface: eth0, addresses: [" + address + "], routes: [{network: " + network + ", gateway: " + gateway + "}]}"
	}
	const members = `deviceSelectors: [{hardwareAddr: "02:00:00:00:00:0a"}, {hardwareAddr: "02:00:00:00:00:0b"}]`
	for entry, want := range map[string]string{
		static("10.5.0.11/24", "0.0.0.0/0", "10.5.0.1"):                          "",
		static("10.5.0.11/24", "0.0.0.0/1", "10.5.0.1"):                          "",
		static("10.5.0.11/24", "0.0.0.0/24", "10.5.0.1"):                         "error: gateway-unreachable",
		static("10.5.0.11/24", "0.0.0.0/0", "10.5.0.11"):                         "error: gateway-unreachable",
		static("10.5.0.11/24", "0.0.0.0/0", "10.5.0.0"):                          "warning: gateway-unreachable",
		static("10.5.0.0/24", "0.0.0.0/0", "10.5.0.1"):                           "warning: machine-unaddressed",
		static("10.5.0.12/24", "0.0.0.0/0", "10.5.0.1"):                          "warning: machine-unaddressed",
		"{interface: bond0, dhcp: true, bond: {mode: 802.3ad}}":                  "error: machine-unaddressed",
		"{interface: bond0, dhcp: true, bond: {mode: 802.3ad, " + members + "}}": "note: machine-unaddressed",
	} {
		all := files{"talconfig.yaml": oneNodeTalconfig("v1.11.3", entry) + "    ipAddress: 10.5.0.11\n"}
		if want == "" {
			expectInDirectory(t, entry, all)
		} else {
			expectInDirectory(t, entry, all, "talconfig.yaml:9: "+want)
		}
	}
}

func TestExplicitlyDisabledDHCPIsWarning(t *testing.T) {
	for entry, want := range map[string]string{
		"{interface: eth0, dhcp: false, vip: {ip: 10.5.0.50}}":                                   "warning: vip-link-unaddressed",
		"{deviceSelector: {physical: true}, dhcp: no}":                                           "warning: machine-unaddressed",
		"{interface: eth0, dhcp: false, vip: {ip: 10.5.0.50}, vlans: [{vlanId: 5, dhcp: true}]}": "error: vip-link-unaddressed",
	} {
		result := expectInDirectory(t, entry, files{"talconfig.yaml": oneNodeTalconfig("v1.11.3", entry)}, "talconfig.yaml:9: "+want)
		if got := result.Findings[0]; strings.Contains(got.What, "default") || got.Instead == "dhcp: true" {
			t.Errorf("%s: got %+v, want a finding that respects the setting", entry, got)
		}
	}
}

func TestOtherFileShowsSourceOfAddress(t *testing.T) {
	const image = "image = \"talos-nocloud-amd64.raw\"\n"
	talconfig := oneNodeTalconfig("v1.11.3", "{interface: eth0, vip: {ip: 10.5.0.50}}")
	for _, tt := range []struct{ name, text, severity string }{
		{"infra/image.tf", image, "warning"},
		{"infra/vm.tf", "resource \"proxmox_vm_qemu\" \"talos\" {\n  ipconfig0 = local.network\n}\n", "warning"},
		{"talos/schematic.yaml", "customization:\n  extraKernelArgs: ['ip=10.5.0.2::10.5.0.1:255.255.255.0::eth0:off']\n", "warning"},
		{"infra/comment.tf", "# " + image, "error"},
		{"infra/ubuntu.tf", "resource \"proxmox_vm_qemu\" \"nas\" {\n  ipconfig0 = local.network\n}\n", "error"},
	} {
		all := files{"talos/talconfig.yaml": talconfig, tt.name: tt.text}
		result := expectInDirectory(t, tt.name, all, "talos/talconfig.yaml:9: "+tt.severity+": vip-link-unaddressed")
		isSource := tt.severity == "warning"
		if strings.Contains(result.Findings[0].What, tt.name) != isSource || slices.Contains(result.Judged, tt.name) != isSource {
			t.Errorf("%s: got %+v in %q", tt.name, result.Findings[0], result.Judged)
		}
	}
	expectInDirectory(t, "two clusters", files{"dev/talos/talconfig.yaml": talconfig, "dev/infra/image.tf": image, "prod/talconfig.yaml": talconfig},
		"dev/talos/talconfig.yaml:9: warning: vip-link-unaddressed", "prod/talconfig.yaml:9: error: vip-link-unaddressed")
}

func TestOtherSettingShowsSourceOfAddress(t *testing.T) {
	const (
		vip   = "machine: {network: {interfaces: [{interface: eth0, vip: {ip: 10.5.0.50}}]}}"
		image = "factory.talos.dev/nocloud-installer/abc:v1.14.1"
		omni  = "kind: Cluster\n---\nkind: ControlPlane\nkernelArgs: [ip=dhcp]\npatches: [{inline: {" + vip + "}}]"
	)
	for name, all := range map[string]files{
		"another patch":     {"vip.yaml": vip, "install.yaml": "machine: {install: {image: '" + image + "'}}"},
		"platform argument": {"vip.yaml": vip, "install.yaml": "machine: {install: {extraKernelArgs: [talos.platform=nocloud]}}"},
		"install document":  {"vip.yaml": vip + "\n---\n{apiVersion: v1alpha1, kind: UnattendedInstallConfig, installer: {image: '" + image + "'}}"},
		"Omni":              {"cluster.yaml": omni},
	} {
		expectInDirectory(t, name, all)
	}
	const fetched = "metadata: {type: MachineConfigs.config.talos.dev}\nspec: {" + vip + "}"
	expectInDirectory(t, "running node", files{"a.yaml": fetched}, "a.yaml:2: warning: vip-link-unaddressed")
}
