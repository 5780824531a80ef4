package lint

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// talhelperWith returns a talconfig.yaml with one control plane node that has the given interfaces and
// additional keys.
func talhelperWith(version, interfaces, more string) string {
	return "clusterName: x\ntalosVersion: " + version +
		"\n" +
		"endpoint: https://10.5.0.50:6443\n" +
		"nodes:\n" +
		"  - hostname: cp-1\n" +
		"    ipAddress: 10.5.0.2\n" +
		"    controlPlane: true\n" +
		"    networkInterfaces: " + interfaces + "\n" + more
}

// completeConfig returns a configuration with every setting that Talos validation requires.
func completeConfig(address, gateway, vip, endpoint string) string {
	return fmt.Sprintf("version: v1alpha1\n"+
		"machine:\n"+
		"  type: controlplane\n"+
		"  token: ${TOKEN}\n"+
		"  ca: {crt: \"${CRT}\", key: \"${KEY}\"}\n"+
		"  features: {kubePrism: {enabled: true, port: 7445}}\n"+
		"  network:\n"+
		"    interfaces:\n"+
		"      - interface: eth0\n"+
		"        addresses: [%q]\n"+
		"        routes: [{network: 0.0.0.0/0, gateway: %q}]\n"+
		"        vip: {ip: %q}\n"+
		"cluster:\n"+
		"  controlPlane: {endpoint: %q}\n"+
		"  token: ${TOKEN}\n"+
		"  ca: {crt: \"${CRT}\", key: \"${KEY}\"}\n",
		address, gateway, vip, endpoint)
}

// TestNoFalsePositives covers valid configurations that resemble mistakes.
func TestNoFalsePositives(t *testing.T) {
	entry := func(selector, what string) string {
		return "machine: {network: {interfaces: [{" + selector + ", " + what + "}]}}\n"
	}
	const address, vip = "addresses: [10.5.0.2/24]", "vip: {ip: 10.5.0.50}"
	selectors := [][2]string{
		{"deviceSelector: {physical: true}", "deviceSelector: {physical: true}"},
		{`deviceSelector: {hardwareAddr: "52:54:00:00:00:01"}`, `deviceSelector: {hardwareAddr: "52:54:00:00:00:01"}`},
		{"deviceSelector: {driver: igb}", `deviceSelector: {busPath: "0000:03:*"}`},
		{"interface: eth0", "deviceSelector: {physical: true}"},
	}
	type row struct {
		name    string
		files   files
		patches []string
	}
	var rows []row
	for _, s := range selectors {
		name := s[0] + " and " + s[1]
		typed := "machine: {type: controlplane, network: {interfaces: [{" + s[0] + ", " + address + "}, {" + s[1] + ", " + vip + "}]}}\n"
		rows = append(rows,
			row{name: "in one file: " + name, files: files{"a.yaml": typed}, patches: nil},
			row{name: "in patches: " + name, files: files{"a.yaml": entry(s[0], "dhcp: true"), "b.yaml": entry(s[1], vip)}, patches: nil},
			row{
				name:    "by --config-patch: " + name,
				files:   files{"a.yaml": "machine: {type: controlplane, network: {interfaces: [{" + s[0] + ", " + address + "}]}}\n"},
				patches: []string{entry(s[1], vip)},
			},
			row{
				name: "a patch beside the file: " + name,
				files: files{
					"a.yaml": "machine: {type: controlplane, network: {interfaces: [{" + s[0] + ", dhcp: true}]}}\n",
					"b.yaml": entry(s[1], vip),
				},
				patches: nil,
			},
			row{
				name: "talhelper: " + name,
				files: files{
					"talconfig.yaml": talhelperWith(
						"v1.11.1",
						"[{"+s[0]+", "+address+"}]",
						"    patches:\n      - |-\n        "+entry(s[1], vip),
					),
				},
				patches: nil,
			},
		)
	}
	for _, variable := range []string{
		"${VIP}",
		"$VIP",
		"{{ vip }}",
		"<VIP>",
		"%VIP%",
		"__VIP__",
		"@VIP@",
		"#{vip}#",
		"<%= vip %>",
		"op://lab/vip/ip",
		"ref+vault://lab#vip",
		"${VIP:-10.5.0.50}",
	} {
		rows = append(rows,
			row{
				name:    "a variable: " + variable,
				files:   files{"a.yaml": completeConfig(variable+"/24", variable, variable, "https://"+variable+":6443")},
				patches: nil,
			},
		)
	}
	base := "version: v1alpha1\nmachine: {type: controlplane, token: x}\ncluster: {controlPlane: {endpoint: 'https://10.5.0.50:6443'}}\n"
	generated := threeNodeCluster(controlPlane("cp-1", 2))
	generated["controlplane.yaml"] = base
	rows = append(rows,
		row{name: "what talosctl generated lies beside the machines", files: generated, patches: nil},
		row{
			name: "it has the host name of one of them",
			files: files{
				"controlplane.yaml": "machine: {type: controlplane, network: {hostname: cp-1}}\n",
				"cp-1.yaml": "machine: {type: controlplane, network: {hostname: cp-1}}\n" +
					"---\n" +
					"apiVersion: v1alpha1\n" +
					"kind: Layer2VIPConfig\n" +
					"name: 10.5.0.50\n" +
					"link: eth0\n",
			},
			patches: nil,
		},
		row{
			name: "a single IPv6 address, with a gateway",
			files: files{
				"a.yaml": "machine: {type: controlplane, network: {interfaces: [{interface: eth0, addresses: ['fd00::2/128'], " +
					"routes: [{network: '::/0', gateway: 'fd00::1'}]}, " +
					"{interface: eth1, dhcp: true, vip: {ip: 10.5.0.50}}]}}\n",
			},
			patches: nil,
		},
		row{
			name: "it has documents",
			files: files{
				"controlplane.yaml": base + "---\napiVersion: v1alpha1\nkind: HostnameConfig\nauto: stable\n",
				"1.yaml":            controlPlane("cp-1", 2),
				"2.yaml":            controlPlane("cp-2", 3),
				"3.yaml":            controlPlane("cp-3", 4),
			},
			patches: nil,
		},
		row{
			name:    "talhelper: nothing but a VIP, which leaves default DHCP on from Talos 1.12",
			files:   files{"talconfig.yaml": talhelperWith("v1.13.2", "[{interface: eth0, vip: {ip: 10.5.0.50}}]", "")},
			patches: nil,
		},
		row{
			name: "talhelper: a VLAN, a bond and a selector, as documents",
			files: files{
				"talconfig.yaml": talhelperWith(
					"v1.13.2",
					`[{deviceSelector: {physical: true}, dhcp: false, mtu: 9000}, {interface: bond0, bond: {mode: 802.3ad, interfaces: [eth0]}, vlans: [{vlanId: 20, addresses: [10.5.0.2/24], routes: [{network: 0.0.0.0/0, gateway: 10.5.0.1}], vip: {ip: 10.5.0.50}}]}]`,
					"",
				),
			},
			patches: nil,
		},
		row{
			name: "talhelper: patches for all come last, and build on those of the node",
			files: files{"talconfig.yaml": talhelperWith("v1.11.1", "[{interface: eth0, dhcp: true, vip: {ip: 10.5.0.50}}]",
				"    patches: ['[{\"op\": \"add\", \"path\": \"/machine/sysctls\", \"value\": {}}]']\n"+
					"patches: ['[{\"op\": \"add\", \"path\": \"/machine/sysctls/a\", \"value\": \"1\"}]']\n")},
			patches: nil,
		},
		row{
			name: "talhelper: a JSON patch changes what is always there",
			files: files{"talconfig.yaml": talhelperWith("v1.11.1", "[{interface: eth0, dhcp: true, vip: {ip: 10.5.0.50}}]",
				"patches: ['[{\"op\": \"replace\", \"path\": \"/machine/install/disk\", \"value\": \"/dev/vda\"}, "+
					"{\"op\": \"remove\", \"path\": \"/machine/features/rbac\"}]']\n")},
			patches: nil,
		},
		row{
			name: "a JSON patch builds on itself",
			files: files{
				"a.yaml": "- {op: add, path: /machine/network/interfaces, value: [{interface: eth0}]}\n" +
					"- {op: add, path: /machine/network/interfaces/0/vip, value: {}}\n" +
					"- {op: add, path: /machine/network/interfaces/0/vip/ip, value: 10.5.0.50}\n" +
					"- {op: add, path: /machine/network/interfaces/0/dhcp, value: true}\n",
			},
			patches: nil,
		},
		row{
			name: "so do items that it adds",
			files: files{
				"a.yaml": "- {op: add, path: /machine/network/interfaces/-, value: {interface: eth0}}\n" +
					"- {op: add, path: /machine/network/interfaces/1/vip, value: {ip: 10.5.0.50}}\n" +
					"- {op: add, path: /machine/network/interfaces/1/dhcp, value: true}\n",
			},
			patches: nil,
		},
		row{
			name: "-1 is the last item",
			files: files{
				"a.yaml": "- {op: replace, path: /machine/network/interfaces/-1/vip, value: {ip: 10.5.0.50}}\n" +
					"- {op: add, path: /machine/network/interfaces/-1/dhcp, value: true}\n",
			},
			patches: nil,
		},
		row{
			name: "an empty list in quotes",
			files: files{
				"a.yaml": "- {op: add, path: /machine/network/interfaces, value: '[]'}\n" +
					"- {op: add, path: /machine/network/interfaces/-, value: {interface: eth0, dhcp: true}}\n" +
					"- {op: add, path: /machine/network/interfaces/0/vip, value: {ip: 10.5.0.50}}\n",
			},
			patches: nil,
		},
		row{
			name:  "JSON patches build on each other",
			files: files{"a.yaml": "machine: {type: controlplane, network: {hostname: cp-1}}\n"},
			patches: []string{
				`[{"op":"add","path":"/machine/network/interfaces","value":[{"interface":"eth0"}]}]`,
				`[{"op":"add","path":"/machine/network/interfaces/0/dhcp","value":true}]`,
				`[{"op":"add","path":"/machine/network/interfaces/0/vip","value":{"ip":"10.5.0.50"}}]`,
			},
		},
	)
	for _, r := range rows {
		_, result := lintAndFormat(t, r.files, r.patches...)
		for _, f := range result.Findings {
			if f.Severity != Note {
				t.Errorf("%s: %+v", r.name, f)
			}
		}
		if len(result.VIPs) != 1 {
			t.Errorf("%s: the VIPs are %q; want one", r.name, result.VIPs)
		}
	}
}

// TestSkipsUnrelatedFilesSilently checks that files of other programs cause no output, even if they are
// malformed.
func TestSkipsUnrelatedFilesSilently(t *testing.T) {
	for _, text := range []string{
		"apiVersion: v1\nkind: ConfigMap\ndata:\n  machine: [\n",
		"apiVersion: apps/v1\nkind: Deployment\nspec:\n  a: b: c\n  clusterName: x\n",
		"clusters:\n  - a: [\n",
		"machine:\n  image: ubuntu-2204\n  docker_layer_caching: true\nversion: 2\njobs: {}\n",
		"machine:\n  cpu: 4\n  memory: 8\n",
		"machine: [\n",
		"cluster:\n  name: home\n  network:\n    cidr: 10.0.0.0/8\n",
		"cluster: {enabled: true, etcd: {replicas: 3}, tolerations: []}\nimage: {tag: x}\n",
		"clusterName: x\nendpoint: http://x\nnodes: [{address: 10.0.0.1, user: root}]\n",
		"kind: Cluster\napiVersion: kind.x-k8s.io/v1alpha4\nnodes: [{role: control-plane}]\n",
		"{{- if .Values.machine }}\nmachine: {{ .Values.machine }}\n{{- end }}\n",
		"a: 1\na: 2\n", "\tx", "%PDF-1.4\n", "\x00\x01",
	} {
		result := Lint([]File{{Name: "x.yaml", Data: []byte(text), Found: true}}, nil, nil)
		if len(result.Findings) > 0 || !slices.Equal(result.Passed, []string{"x.yaml"}) || result.Left[0].Why != "" {
			t.Errorf("of %q lint reports %+v, and leaves %+v", strings.TrimSpace(text), result.Findings, result.Left)
		}
	}
}
