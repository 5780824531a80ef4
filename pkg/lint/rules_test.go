package lint

import (
	"strings"
	"testing"
)

// TestRules covers the configurations that each rule reports and accepts.
func TestRules(t *testing.T) {
	cp := controlPlane("cp-1", 2)
	vip := func(replacement string) files {
		return threeNodeCluster(replaceText(cp, "vip: {ip: 10.5.0.50}", replacement))
	}
	link := func(documents ...string) files {
		return files{"a.yaml": strings.Join(documents, "---\n")}
	}
	worker := func(more, controlPlanes string) files {
		all := files{"w.yaml": "machine: {type: worker}\ncluster:\n  id: bGFi\n" + more}
		for name, text := range threeNodeCluster(cp) {
			if controlPlanes != "" {
				text = replaceText(replaceText(text, ":6443", ":7443"), "{endpoint", "{"+controlPlanes+"endpoint")
			}
			all[name] = text + "  id: bGFi\n"
		}
		return all
	}
	static := "apiVersion: v1alpha1\nkind: LinkConfig\nname: eth0\naddresses: [{address: 10.5.0.2/24}]\n"
	document := "apiVersion: v1alpha1\nkind: Layer2VIPConfig\nname: 10.5.0.50\nlink: eth0\n"
	for _, tt := range []struct {
		name  string
		files files
		want  []string
	}{
		{name: "three alike are fine", files: threeNodeCluster(cp), want: nil},
		{name: "documents are fine", files: link(static, document), want: nil},
		{name: "a VIP document alone leaves default DHCP on", files: link(document), want: nil},
		{
			name:  "both styles in one file",
			files: link("machine:\n  network:\n    interfaces: [{interface: eth0, addresses: [10.5.0.2/24]}]\n", document),
			want:  nil,
		},

		{name: "no address", files: vip("vip: {ip: cluster}"), want: []string{"1.yaml:8:19: error: vip-address"}},
		{
			name:  "with a netmask",
			files: link(static, replaceText(document, "10.5.0.50", "10.5.0.50/24")),
			want:  []string{"a.yaml:8:7: error: vip-address"},
		},
		{
			name:  "a variable may give DHCP",
			files: threeNodeCluster(replaceText(cp, "addresses: [10.5.0.2/24]", "dhcp: ${DHCP}")),
			want:  nil,
		},
		{
			name: "two variables are two links",
			files: threeNodeCluster(replaceText(cp, "- interface: eth0\n        addresses: [10.5.0.2/24]",
				"- {interface: \"${LAN}\", addresses: [10.5.0.2/24]}\n      - interface: ${WAN}\n        addresses: [10.9.0.2/24]")),
			want: []string{"1.yaml:7:9: error: vip-link"},
		},
		{name: "a variable may be anything", files: vip("vip: {ip: \"${VIP}\"}"), want: nil},
		{
			name:  "two mistakes in one line",
			files: link(static, "{apiVersion: v1alpha1, kind: Layer2VIPConfig, name: 10.5.0.255, link: eth0, colour: red}\n"),
			want:  []string{"a.yaml:6:53: error: vip-address", "a.yaml:6:77: error: invalid"},
		},
		{name: "loopback", files: link(replaceText(document, "10.5.0.50", "127.0.0.1")), want: []string{"a.yaml:3:7: error: vip-address"}},
		{
			name:  "broadcast",
			files: link(static, replaceText(document, "10.5.0.50", "10.5.0.255")),
			want:  []string{"a.yaml:8:7: error: vip-address"},
		},
		{
			name:  "the network itself",
			files: link(static, replaceText(document, "10.5.0.50", "10.5.0.0")),
			want:  []string{"a.yaml:8:7: error: vip-address"},
		},

		{
			name:  "off the subnet",
			files: link(static, replaceText(document, "10.5.0.50", "10.6.0.50")),
			want:  []string{"a.yaml:8:7: error: vip-subnet"},
		},
		{
			name: "off the subnet, with a route through a gateway",
			files: link(
				static+"routes: [{destination: 10.6.0.0/24, gateway: 10.5.0.1}]\n",
				replaceText(document, "10.5.0.50", "10.6.0.50"),
			),
			want: []string{"a.yaml:9:7: error: vip-subnet"},
		},
		{
			name:  "off the subnet, with a route to the link itself",
			files: link(static+"routes: [{destination: 10.6.0.0/24}]\n", replaceText(document, "10.5.0.50", "10.6.0.50")),
			want:  nil,
		},
		{
			name:  "IPv6 off the subnet",
			files: link(replaceText(static, "10.5.0.2/24", "fd00::2/64"), replaceText(document, "10.5.0.50", "fd01::50")),
			want:  []string{"a.yaml:8:7: warning: vip-subnet"},
		},
		{name: "IPv6 where only IPv4 is static", files: link(static, replaceText(document, "10.5.0.50", "fd01::50")), want: nil},
		{
			name: "DHCP may give the subnet",
			files: link(
				replaceText(static, "addresses: [{address: 10.5.0.2/24}]", "up: true"),
				"apiVersion: v1alpha1\nkind: DHCPv4Config\nname: eth0\n",
				document,
			),
			want: nil,
		},
		{
			name:  "Hetzner moves the VIP itself",
			files: link(static, replaceText(document, "Layer2VIPConfig\nname: 10.5.0.50", "HCloudVIPConfig\napiToken: x\nname: 10.6.0.50")),
			want:  nil,
		},
		{
			name:  "so does Equinix",
			files: threeNodeCluster(replaceText(cp, "ip: 10.5.0.50", "ip: 10.5.0.50, equinixMetal: {apiToken: x}")),
			want:  nil,
		},
		{
			name:  "on another link",
			files: link(static, replaceText(document, "eth0", "eth1")),
			want:  []string{"a.yaml:9:7: error: vip-link"},
		},
		{name: "on a link that may be the same", files: link(static, replaceText(document, "eth0", "enp3s0")), want: nil},
		{
			name: "on an alias of it",
			files: link(
				"apiVersion: v1alpha1\nkind: LinkAliasConfig\nname: net%d\nselector: {match: 'true'}\n",
				static,
				replaceText(document, "eth0", "net0"),
			),
			want: nil,
		},
		{
			name:  "on the parent of a VLAN, in the legacy style",
			files: threeNodeCluster(replaceText(cp, "addresses: [10.5.0.2/24]", "vlans: [{vlanId: 5, addresses: [10.5.0.2/24]}]")),
			want:  []string{"1.yaml:6:9: error: vip-link"},
		},
		{
			name: "on a VLAN without addresses",
			files: link(
				"machine: {type: controlplane, network: {interfaces: [{interface: eth0, dhcp: true, vlans: [{vlanId: 5, vip: {ip: 10.6.0.50}}]}]}}\n",
			),
			want: []string{"a.yaml:1:92: warning: vip-link-unaddressed"},
		},
		{
			name:  "a patch may leave the addresses to another",
			files: link("machine: {network: {interfaces: [{interface: eth0, vip: {ip: 10.5.0.50}}]}}\n"),
			want:  []string{"a.yaml:1:34: warning: vip-link-unaddressed"},
		},
		{
			name:  "an ignored interface",
			files: link("machine: {type: controlplane, network: {interfaces: [{interface: eth0, ignore: true, vip: {ip: 10.5.0.50}}]}}\n"),
			want:  nil,
		},

		{
			name:  "among the static addresses",
			files: threeNodeCluster(replaceText(cp, "[10.5.0.2/24]", "[10.5.0.2/24, 10.5.0.50/32]")),
			want:  []string{"1.yaml:7:34: error: vip-taken"},
		},
		{
			name:  "another machine's address",
			files: threeNodeCluster(replaceText(cp, "10.5.0.2/24", "10.5.0.50/24")),
			want:  []string{"1.yaml:7:21: error: vip-taken"},
		},
		{
			name:  "the gateway",
			files: threeNodeCluster(replaceText(cp, "vip: {", "routes: [{network: 0.0.0.0/0, gateway: 10.5.0.50}]\n        vip: {")),
			want:  []string{"1.yaml:8:48: error: vip-taken"},
		},
		{
			name: "in the subnet of services",
			files: threeNodeCluster(replaceText(cp,
				"cluster:\n",
				"cluster:\n  network: {podSubnets: [10.244.0.0/16], serviceSubnets: [10.0.0.0/12]}\n",
			)),
			want: []string{
				"1.yaml:8:19: error: vip-cluster-network",
			},
		},

		{
			name:  "a machine in the default subnet of pods",
			files: threeNodeCluster(strings.ReplaceAll(cp, "10.5.0.", "10.244.0.")),
			want: []string{
				"1.yaml:8:19: warning: vip-cluster-network",
				"3.yaml:1:1: warning: control-planes",
				"1.yaml:1:1: note: control-planes",
			},
		},
		{
			name:  "no prefix length",
			files: threeNodeCluster(replaceText(cp, "10.5.0.2/24", "10.5.0.2")),
			want:  []string{"1.yaml:7:21: error: address-prefix"},
		},
		{
			name:  "no prefix length, and nothing needs it",
			files: threeNodeCluster(replaceText(cp, "[10.5.0.2/24]", "[10.5.0.2/24, 10.9.0.2]")),
			want:  nil,
		},

		{
			name:  "a gateway elsewhere",
			files: threeNodeCluster(replaceText(cp, "vip: {", "routes: [{gateway: 10.6.0.1}]\n        vip: {")),
			want:  []string{"1.yaml:8:28: error: gateway-unreachable"},
		},
		{
			name:  "with a route to it",
			files: threeNodeCluster(replaceText(cp, "vip: {", "routes: [{network: 10.6.0.1/32}, {gateway: 10.6.0.1}]\n        vip: {")),
			want:  nil,
		},

		{name: "another VIP than the others", files: vip("vip: {ip: 10.5.0.51}"), want: []string{"1.yaml:8:19: error: vip-alike"}},
		{name: "no VIP", files: vip("mtu: 1500"), want: []string{"1.yaml:6:9: error: vip-alike"}},
		{
			name: "another cluster has another",
			files: files{
				"1.yaml": cp,
				"2.yaml": controlPlane("cp-2", 3),
				"3.yaml": controlPlane("cp-3", 4),
				"b.yaml": strings.ReplaceAll(controlPlane("b", 2), "10.5.0.", "10.6.0."),
			},
			want: []string{"b.yaml:1:1: note: control-planes"},
		},
		{name: "two", files: files{"1.yaml": cp, "2.yaml": controlPlane("cp-2", 3)}, want: []string{"2.yaml:1:1: warning: control-planes"}},
		{
			name: "a file for several tells no number",
			files: files{
				"controlplane.yaml": "machine: {type: controlplane, network: {interfaces: [{interface: eth0, dhcp: true, vip: {ip: 10.5.0.50}}]}}\n",
			},
			want: nil,
		},
		{
			name: "another link",
			files: files{
				"1.yaml": "machine: {type: controlplane, network: {interfaces: [{interface: eth0, dhcp: true, vip: {ip: 10.5.0.50}}]}}\n",
				"2.yaml": "machine: {type: controlplane, network: {interfaces: [{interface: eth1, dhcp: true, vip: {ip: 10.5.0.50}}]}}\n",
				"3.yaml": "machine: {type: controlplane, network: {interfaces: [{interface: enp3s0, dhcp: true, vip: {ip: 10.5.0.50}}]}}\n",
			},
			want: []string{"2.yaml:1:54: note: vip-links-alike"},
		},
		{
			name:  "a worker, legacy",
			files: threeNodeCluster(strings.Replace(cp, "controlplane", "worker", 1)),
			want:  []string{"1.yaml:8:19: error: vip-on-worker", "3.yaml:1:1: warning: control-planes"},
		},
		{
			name:  "a worker, documents",
			files: link("machine: {type: worker}\n", document),
			want:  []string{"a.yaml:5:7: warning: vip-on-worker"},
		},

		{
			name:  "a type in other words",
			files: threeNodeCluster(replaceText(cp, "controlplane", "control-plane")),
			want:  []string{"1.yaml:2:9: error: machine-type"},
		},
		{
			name:  "an unknown type",
			files: threeNodeCluster(replaceText(cp, "controlplane", "etcd")),
			want:  []string{"1.yaml:2:9: error: machine-type", "3.yaml:1:1: warning: control-planes"},
		},
		{
			name:  "one address on two machines",
			files: threeNodeCluster(replaceText(cp, "10.5.0.2/24", "10.5.0.3/24")),
			want:  []string{"2.yaml:7:21: error: machines-apart"},
		},
		{
			name:  "one host name on two machines",
			files: threeNodeCluster(replaceText(cp, "cp-1", "cp-2")),
			want:  []string{"2.yaml:4:15: error: machines-apart"},
		},
		{
			name:  "one machine in two files",
			files: files{"1.yaml": cp, "1-copy.yaml": cp, "2.yaml": controlPlane("cp-2", 3), "3.yaml": controlPlane("cp-3", 4)},
			want:  nil,
		},
		{
			name: "a further link may be alike",
			files: files{
				"1.yaml": replaceText(cp, "cluster:\n", "      - {interface: br0, addresses: [192.168.9.1/24]}\ncluster:\n"),
				"2.yaml": replaceText(
					controlPlane("cp-2", 3),
					"cluster:\n",
					"      - {interface: br0, addresses: [192.168.9.1/24]}\ncluster:\n",
				),
				"3.yaml": controlPlane("cp-3", 4),
			},
			want: nil,
		},

		{
			name:  "another endpoint than the others",
			files: threeNodeCluster(replaceText(cp, "//10.5.0.50", "//10.5.0.51")),
			want:  []string{"1.yaml:10:28: error: endpoint-reached"},
		},
		{
			name:  "an endpoint that nobody has",
			files: files{"a.yaml": replaceText(cp, "//10.5.0.50", "//10.5.0.51")},
			want:  []string{"a.yaml:10:28: warning: endpoint-reached", "a.yaml:1:1: note: control-planes"},
		},
		{
			name:  "a name may be anybody's",
			files: files{"a.yaml": replaceText(cp, "//10.5.0.50", "//k8s.example")},
			want:  []string{"a.yaml:1:1: note: control-planes"},
		},
		{
			name:  "an endpoint without its port",
			files: files{"a.yaml": replaceText(cp, ":6443", "")},
			want:  []string{"a.yaml:10:28: error: endpoint-reached", "a.yaml:1:1: note: control-planes"},
		},
		{
			name:  "another port",
			files: files{"a.yaml": replaceText(replaceText(cp, ":6443", ":443"), "{endpoint", "{localAPIServerPort: 443, endpoint")},
			want:  []string{"a.yaml:1:1: note: control-planes"},
		},
		{
			name:  "a worker has another endpoint",
			files: worker("  controlPlane: {endpoint: \"https://10.5.0.51:6443\"}\n", ""),
			want:  []string{"w.yaml:4:28: warning: endpoint-reached"},
		},
		{
			name:  "a worker has a wrong port",
			files: worker("  controlPlane: {endpoint: \"https://10.5.0.50\"}\n", ""),
			want:  []string{"w.yaml:4:28: error: endpoint-reached"},
		},
		{
			name:  "a worker does not know the port",
			files: worker("  controlPlane: {endpoint: \"https://10.5.0.50:7443\"}\n", "localAPIServerPort: 7443, "),
			want:  nil,
		},
		{
			name:  "the endpoint is a machine, everywhere",
			files: files{"a.yaml": replaceText(cp, "//10.5.0.50", "//10.5.0.2")},
			want:  []string{"a.yaml:1:1: note: control-planes", "a.yaml:10:28: note: endpoint-one-machine"},
		},
		{
			name:  "the endpoint is one machine",
			files: threeNodeCluster(replaceText(cp, "//10.5.0.50", "//10.5.0.3")),
			want:  []string{"1.yaml:10:28: error: endpoint-reached"},
		},
		{
			name:  "KubePrism is off",
			files: threeNodeCluster(replaceText(cp, "  network:\n", "  features: {kubePrism: {enabled: false}}\n  network:\n")),
			want:  []string{"1.yaml:3:35: warning: kubeprism-off"},
		},
		{
			name:  "etcd has only the VIP",
			files: threeNodeCluster(cp + "  etcd: {advertisedSubnets: [10.5.0.50/32]}\n"),
			want:  []string{"1.yaml:11:29: error: subnets-only-vip"},
		},
		{
			name:  "the kubelet has only the VIP",
			files: threeNodeCluster(replaceText(cp, "  network:\n", "  kubelet: {nodeIP: {validSubnets: [10.5.0.50]}}\n  network:\n")),
			want:  []string{"1.yaml:3:36: error: subnets-only-vip"},
		},
		{
			name:  "all but the VIP",
			files: threeNodeCluster(cp + "  etcd: {advertisedSubnets: [10.5.0.0/24, \"!10.5.0.50/32\"]}\n"),
			want:  nil,
		},
		{name: "the default timeouts", files: threeNodeCluster(cp + "  etcd: {extraArgs: {election-timeout: \"1000\"}}\n"), want: nil},
		{
			name:  "a removed etcd flag",
			files: threeNodeCluster(cp + "  etcd: {extraArgs: {experimental-enable-lease-checkpoint: \"true\"}}\n"),
			want:  []string{"1.yaml:11:22: warning: etcd-flags"},
		},
		{
			name:  "a flag that Talos has always set",
			files: threeNodeCluster(cp + "  etcd: {extraArgs: {experimental-watch-progress-notify-interval: 5s}}\n"),
			want:  []string{"1.yaml:11:22: error: etcd-flags"},
		},
		{
			name: "a removed etcd flag, with Talos 1.14",
			files: files{
				"a.yaml": cp +
					"  etcd: {extraArgs: {experimental-compact-hash-check-enabled: \"true\"}}\n" +
					"---\n" +
					"apiVersion: v1alpha1\n" +
					"kind: KubePrismConfig\n" +
					"port: 7445\n",
			},
			want: []string{"a.yaml:11:22: error: etcd-flags", "a.yaml:1:1: note: control-planes"},
		},
		{
			name:  "a flag that Talos sets",
			files: files{"a.yaml": cp + "  etcd: {extraArgs: {data-dir: /data}}\n"},
			want:  []string{"a.yaml:11:22: error: etcd-flags", "a.yaml:1:1: note: control-planes"},
		},
		{
			name:  "a timeout with a unit",
			files: threeNodeCluster(cp + "  etcd: {extraArgs: {election-timeout: 5s}}\n"),
			want:  []string{"1.yaml:11:40: error: etcd-flags"},
		},
		{
			name:  "a quota with a unit",
			files: threeNodeCluster(cp + "  etcd: {extraArgs: {quota-backend-bytes: [8GiB]}}\n"),
			want:  []string{"1.yaml:11:44: error: etcd-flags"},
		},
		{
			name:  "a quota that is a variable",
			files: threeNodeCluster(cp + "  etcd: {extraArgs: {quota-backend-bytes: \"${QUOTA}\"}}\n"),
			want:  nil,
		},
		{name: "an empty timeout", files: threeNodeCluster(cp + "  etcd: {extraArgs: {election-timeout: \"\"}}\n"), want: nil},
		{
			name:  "a worker has no etcd",
			files: worker("  etcd: {extraArgs: {election-timeout: 5s}, advertisedSubnets: [10.5.0.50/32]}\n", ""),
			want:  []string{"w.yaml:4:9: error: invalid"},
		},
		{
			name: "nobody is told of an IPv6 VIP",
			files: link(
				"machine: {type: controlplane, ca: {crt: ''}, features: {kubePrism: {enabled: true}}}\n"+
					"cluster: {controlPlane: {endpoint: 'https://lab:6443'}}\n",
				replaceText(document, "10.5.0.50", "fd00::50"),
			),
			want: []string{"a.yaml:6:7: note: ipv6-notice"},
		},
		{
			name: "others are told",
			files: link(
				"machine: {type: controlplane, sysctls: {net.ipv6.conf.all.ndisc_notify: '1'}}\n",
				replaceText(document, "10.5.0.50", "fd00::50"),
			),
			want: nil,
		},
		{
			name:  "timeouts that etcd refuses",
			files: threeNodeCluster(cp + "  etcd: {extraArgs: {heartbeat-interval: \"500\"}}\n"),
			want:  []string{"1.yaml:11:42: error: etcd-timeouts"},
		},
	} {
		expectFindings(t, tt.name, tt.files, nil, tt.want...)
	}
}

func TestClientConfigRules(t *testing.T) {
	all := threeNodeCluster(controlPlane("cp-1", 2))
	all["9.yaml"] = "machine: {type: worker, network: {hostname: w-1, interfaces: [{interface: eth0, addresses: [10.5.0.9/24]}]}}\n" +
		"cluster: {controlPlane: {endpoint: 'https://10.5.0.50:6443'}}\n"
	all["talosconfig"] = "context: lab\ncontexts:\n  lab:\n    endpoints: [10.5.0.2, 10.5.0.50, 10.5.0.9, other]\n    nodes: [10.5.0.50]\n"
	all["kubeconfig"] = `apiVersion: v1
kind: Config
clusters:
  - {name: lab, cluster: {server: "https://10.5.0.50:6443"}}
  - {name: one, cluster: {server: "https://10.5.0.2:6443"}}
  - {name: other, cluster: {server: "https://k8s.example"}}
`
	expectFindings(t,
		"clients",
		all,
		nil,
		"kubeconfig:5:35: warning: kubeconfig-server",
		"talosconfig:4:38: warning: talosconfig-endpoint",
		"talosconfig:5:13: warning: talosconfig-endpoint",
		"talosconfig:4:27: note: talosconfig-endpoint",
	)
	_, result := lintAndFormat(t, all)
	if got := result.Findings[0].Instead; got != "https://10.5.0.50:6443" {
		t.Errorf("the server should be %q; want the VIP", got)
	}
	if got := result.Findings[1].Instead; got != "- 10.5.0.2\n- 10.5.0.3\n- 10.5.0.4" {
		t.Errorf("the endpoints should be %q; want the control planes", got)
	}
}
