package lint

import (
	"fmt"
	"strings"
	"testing"
)

func TestVIPOnPresumedWorkerIsWarning(t *testing.T) {
	const patch = "machine:\n" +
		"  network:\n" +
		"    hostname: worker-1\n" +
		"    interfaces:\n" +
		"      - {interface: eth0, dhcp: true, vip: {ip: 10.5.0.50}}\n"
	expectDirectory(t, files{"a.yaml": patch, "b.yaml": "machine:\n  install: {disk: /dev/sda}\n"}, "a.yaml:5: warning: vip-on-worker")
}

func TestVIPThatIsNodeAddressIsOneError(t *testing.T) {
	config := strings.NewReplacer(
		"10.5.0.2",
		"10.5.0.50",
		"dhcp: true",
		"addresses: [10.5.0.50/24]",
	).Replace(talconfigFor("v1.11.6", "v1.34.3", ""))
	expectDirectory(t, files{"talconfig.yaml": config}, "talconfig.yaml:6: error: vip-taken")
}

func TestPodSubnetWithinNodeSubnetIsWarning(t *testing.T) {
	config := strings.Replace(talconfigFor("v1.11.6", "v1.34.3", "clusterPodNets: "), "dhcp: true", "addresses: [10.5.0.2/24]", 1)
	expectDirectory(t, files{"talconfig.yaml": config + "[10.5.0.192/27]"}, "talconfig.yaml:8: warning: vip-cluster-network")
	expectDirectory(t, files{"talconfig.yaml": config + "[10.5.1.0/24]"})
}

func TestDocumentNewerThanInstallerIsWarning(t *testing.T) {
	patch := func(version string) files {
		return files{
			"a.yaml": "machine:\n  install:\n    image: ghcr.io/siderolabs/installer:" + version +
				"\n---\napiVersion: v1alpha1\nkind: DHCPv4Config\nname: eth0\n",
		}
	}
	expectDirectory(t, patch("v1.11.6"), "a.yaml:6: warning: release")
	expectDirectory(t, patch("v1.12.0-beta.1"))
	expectDirectory(t, patch("v1.12.4"))
}

func TestReadsPatchWithWindowsPath(t *testing.T) {
	for _, name := range []string{`.\patches\a.yaml`, `patches\a.yaml`, `C:\talos\patches\a.yaml`, `d:/patches/a.yaml`, `\\nas\patches\a.yaml`} {
		t.Run(name, func(t *testing.T) {
			all := files{"talconfig.yaml": talconfigFor("v1.11.6", "v1.34.3", "patches: ['@"+name+"']")}
			expectDirectory(t, all, "talconfig.yaml:8: error: invalid")
			all["patches/a.yaml"] = "machine: {time: {server: []}}"
			expectDirectory(t, all, "patches/a.yaml:1: error: invalid", "talconfig.yaml:8: note: invalid")
		})
	}
}

func TestJSONPatchAddsToSectionOfOlderGenerator(t *testing.T) {
	patch := func(version, path string) files {
		return files{
			"talconfig.yaml": talconfigFor(version, "v1.32.1", "patches: ['@a.yaml']"),
			"a.yaml":         "- {op: add, path: " + path + ", value: {}}",
		}
	}
	expectDirectory(t, patch("v1.9.5", "/machine/registries/mirrors"))
	expectDirectory(t, patch("v1.11.6", "/machine/registries/config"))
	expectDirectory(t, patch("v1.9.5", "/machine/registries/mirrors/docker.io"), "a.yaml:1: error: invalid")
}

// staticNetwork holds the settings of an interface in 10.5.0.0/24.
const staticNetwork = "addresses: [10.5.0.2/24], routes: [{network: 0.0.0.0/0, gateway: 10.5.0.1}]"

func TestOtherLinkDoesNotHideVIPOutsideSubnet(t *testing.T) {
	const nic = "{deviceSelector: {driver: igc}, " + staticNetwork + ", vip: {ip: 10.9.0.50}}"
	for other, severity := range map[string]string{
		"{interface: lo, addresses: [169.254.20.10/32]}":          "error",
		"{interface: dummy0, dummy: true, addresses: [$ADDRESS]}": "error",
		"{interface: eth1, addresses: [10.7.0.2/32]}":             "error",
		"{interface: eth1, dhcp: true}":                           "warning",
	} {
		t.Run(other, func(t *testing.T) {
			patch := "machine: {network: {interfaces: [" + nic + ", " + other + "]}}"
			expectDirectory(t, files{"a.yaml": patch}, "a.yaml:1: "+severity+": vip-subnet")
		})
	}
}

func TestSubnetMismatchIsErrorOnlyIfAllAddressesAreKnown(t *testing.T) {
	for _, tt := range []struct{ name, ip, interfaces, subnet, want string }{
		{"static", "10.5.0.2", "{interface: eth0, " + staticNetwork + "}", "10.9.0.0/24", "error"},
		{"Tailscale", "10.5.0.2", "{interface: eth0, " + staticNetwork + "}", "100.64.0.0/10", "warning"},
		{"static and DHCP", "10.5.0.2", "{interface: eth0, dhcp: true, " + staticNetwork + "}", "10.9.0.0/24", "warning"},
		{"DHCP on a second NIC", "10.5.0.2", "{interface: eth0, " + staticNetwork + "}, {interface: eth1, dhcp: true}", "10.9.0.0/24", ""},
		{"DHCP with a VIP", "cp-1", "{interface: eth0, dhcp: true, vip: {ip: 10.5.0.50}}", "10.9.0.0/24", "warning"},
		{"range that avoids the VIP", "cp-1", "{interface: eth0, dhcp: true, vip: {ip: 10.5.0.50}}", "10.5.0.0/28", ""},
		{"default DHCP", "10.5.0.2", "", "10.9.0.0/24", "warning"},
		{"NAT", "203.0.113.20", "", "10.9.0.0/24", ""},
		{"NAT and a storage NIC", "203.0.113.20", "{interface: eth1, addresses: [10.7.0.2/24]}", "10.9.0.0/24", "warning"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			config := fmt.Sprintf(`endpoint: https://api.example.com:6443
nodes: [{hostname: cp-1, ipAddress: %s, controlPlane: true, networkInterfaces: [%s]}]
patches: ["machine: {kubelet: {nodeIP: {validSubnets: [%s]}}}"]`, tt.ip, tt.interfaces, tt.subnet)
			var want []string
			if tt.want != "" {
				want = []string{"talconfig.yaml:3: " + tt.want + ": subnets-only-vip"}
			}
			expectDirectory(t, files{"talconfig.yaml": config}, want...)
		})
	}
}

func TestUnmergedPatchMaySupplyAddress(t *testing.T) {
	const node = "machine: {type: controlplane, network: {hostname: cp-1, interfaces: [{interface: eth1, addresses: [10.7.0.2/24]}]}}"
	const network = "machine: {network: {interfaces: [{interface: eth0, dhcp: true, vip: {ip: 10.5.0.50}}]}}"
	for _, name := range []string{"network.yaml", "patches/network.yaml", "nodes/cp-1-network.yaml"} {
		all := files{"all.yaml.j2": sharedLayer, "nodes/cp-1.yaml": node, name: network}
		expectDirectory(t, all)
		all["all.yaml.j2"] = replaceText(sharedLayer, "10.5.0.0/24", "10.9.0.0/24")
		expectDirectory(t, all, "all.yaml.j2:8: warning: subnets-only-vip")
	}
}

func TestMistypedVIPIsNotAnotherCluster(t *testing.T) {
	const patch = "machine: {network: {interfaces: [{interface: eth0, addresses: [10.5.0.%d/24], vip: {ip: %s}}]}}"
	nodes := func(odd, second, third string) files {
		return files{
			odd:    fmt.Sprintf(patch, 2, "10.5.0.150"),
			second: fmt.Sprintf(patch, 3, "10.5.0.50"),
			third:  fmt.Sprintf(patch, 4, "10.5.0.50"),
		}
	}
	for _, names := range [][]string{
		{"nodes/cp-3/network.yaml", "nodes/cp-1/network.yaml", "nodes/cp-2/network.yaml"},
		{"ash/network.yaml", "elm/network.yaml", "oak/network.yaml"},
		{"elm.yaml", "ash.yaml", "oak.yaml"},
	} {
		expectDirectory(t, nodes(names[0], names[1], names[2]), names[0]+":1: warning: vip-alike")
	}
	expectDirectory(t, nodes("dev/cp-1.yaml", "prod/cp-1.yaml", "prod/cp-2.yaml"))
}

func TestMissingVIPInNodeDirectory(t *testing.T) {
	const patch = "machine: {network: {interfaces: [{interface: eth0, addresses: [10.5.0.%d/24]%s}]}}"
	expectDirectory(t, files{
		"cp-1/network.yaml": fmt.Sprintf(patch, 2, ", vip: {ip: 10.5.0.50}"),
		"cp-2/network.yaml": fmt.Sprintf(patch, 3, ", vip: {ip: 10.5.0.50}"),
		"cp-3/network.yaml": fmt.Sprintf(patch, 4, ""),
	}, "cp-3/network.yaml:1: warning: vip-alike")
}
