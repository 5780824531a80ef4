package lint

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// perNodePatch returns a legacy-style patch with the hostname and address of one node.
func perNodePatch(host, address string, more ...string) string {
	return fmt.Sprintf("machine:\n"+
		"  network:\n"+
		"    hostname: %s\n"+
		"    interfaces:\n"+
		"      - interface: eth0\n"+
		"        addresses: [%s]\n"+
		"        routes: [{network: 0.0.0.0/0, gateway: 10.5.0.1}]\n"+
		"%s",
		host, address, strings.Join(more, ""))
}

// TestPerNodePatches covers patches without a machine type that each apply to a different node.
func TestPerNodePatches(t *testing.T) {
	messages := newTranscript(t)
	const vip = "        vip: {ip: 10.5.0.50}\n"
	const documents = "apiVersion: v1alpha1\n" +
		"kind: HostnameConfig\n" +
		"hostname: %s\n" +
		"auto: off\n" +
		"---\n" +
		"apiVersion: v1alpha1\n" +
		"kind: LinkConfig\n" +
		"name: %s\n" +
		"addresses: [{address: %s}]\n" +
		"---\n" +
		"apiVersion: v1alpha1\n" +
		"kind: Layer2VIPConfig\n" +
		"name: 10.5.0.50\n" +
		"link: eno1\n"
	patches := func(third string) files {
		return files{
			"cp-1.yaml":     perNodePatch("cp-1", "10.5.0.11/24", vip),
			"cp-2.yaml":     perNodePatch("cp-2", "10.5.0.12/24", vip),
			"cp-3.yaml":     third,
			"worker-1.yaml": perNodePatch("worker-1", "10.5.0.21/24"),
		}
	}
	with := func(all files, name, text string) files {
		all[name] = text
		return all
	}
	good := perNodePatch("cp-3", "10.5.0.13/24", vip)
	for _, tt := range []struct {
		name  string
		files files
		want  []string
	}{
		{name: "three alike", files: patches(good), want: nil},
		{
			name: "the VIP is on the link of another machine",
			files: files{
				"cp-1.yaml": fmt.Sprintf(documents, "cp-1", "eno1", "10.5.0.11/24"),
				"cp-2.yaml": fmt.Sprintf(documents, "cp-2", "eno2", "10.5.0.12/24"),
			},
			want: []string{"cp-2.yaml:14: error: vip-link"},
		},
		{
			name:  "no prefix length",
			files: patches(perNodePatch("cp-3", "10.5.0.13", vip)),
			want:  []string{"cp-3.yaml:6: error: address-prefix"},
		},
		{
			name:  "one address twice",
			files: patches(perNodePatch("cp-3", "10.5.0.12/24", vip)),
			want:  []string{"cp-3.yaml:6: error: machines-apart"},
		},
		{
			name:  "one host name twice",
			files: patches(perNodePatch("cp-2", "10.5.0.13/24", vip)),
			want:  []string{"cp-3.yaml:3: error: machines-apart"},
		},
		{
			name:  "one without the VIP",
			files: patches(perNodePatch("cp-3", "10.5.0.13/24")),
			want:  []string{"cp-3.yaml:5: warning: vip-alike"},
		},
		{
			name:  "one with the VIP of another cluster",
			files: patches(strings.Replace(good, ".50", ".60", 1)),
			want:  []string{"cp-3.yaml:8: error: vip-alike"},
		},
		{
			name: "the VIP is in a patch for all",
			files: with(
				patches(perNodePatch("cp-3", "10.5.0.13/24")),
				"vip.yaml",
				"machine: {network: {interfaces: [{interface: eth0, vip: {ip: 10.5.0.50}}]}}\n",
			),
			want: nil,
		},
		{
			name: "the VIP is in another patch for the same machine",
			files: with(
				patches(perNodePatch("cp-3", "10.5.0.13/24")),
				"cp-3-vip.yaml",
				"machine: {network: {hostname: cp-3, interfaces: [{interface: eth0, vip: {ip: 10.5.0.50}}]}}\n",
			),
			want: nil,
		},
		{
			name:  "the host names are in files of their own",
			files: with(patches(good), "names/cp-3.yaml", "machine: {network: {hostname: cp-3}}\n"),
			want:  nil,
		},
		{
			name: "names that do not tell the type",
			files: files{
				"node-1.yaml": perNodePatch("node-1", "10.5.0.11/24", vip),
				"node-2.yaml": perNodePatch("node-2", "10.5.0.12/24"),
				"node-3.yaml": perNodePatch("node-3", "10.5.0.13/24", vip),
				"node-4.yaml": perNodePatch("node-4", "10.5.0.14/24"),
			},
			want: []string{"node-2.yaml:5: warning: vip-alike"},
		},
		{
			name: "old patches",
			files: with(
				with(patches(good), "old/cp-1.yaml", perNodePatch("cp-1", "10.5.0.101/24")),
				"old/cp-2.yaml",
				perNodePatch("cp-2", "10.5.0.102/24"),
			),
			want: nil,
		},
	} {
		if got, _ := messages.lintDirectory(tt.files); !slices.Equal(got, tt.want) {
			t.Errorf("%s: lint reports\n  %s\nwant\n  %s", tt.name, strings.Join(got, "\n  "), strings.Join(tt.want, "\n  "))
		}
	}
}

// TestGroupsMachinesByCluster covers repositories with more than one cluster.
func TestGroupsMachinesByCluster(t *testing.T) {
	messages := newTranscript(t)
	machine := func(cluster, host, address, vip string) string {
		return fmt.Sprintf("machine: {type: controlplane, network: {hostname: %s, interfaces: [{interface: eth0, addresses: [%s/24], vip: {ip: %s}}]}}\n"+
			"cluster: {clusterName: %s, controlPlane: {endpoint: 'https://%[3]s:6443'}}\n",
			host, address, vip, cluster)
	}
	both := func(vip string) files {
		all := files{}
		for n := 1; n <= 3; n++ {
			all[fmt.Sprintf("a/%d.yaml", n)] = machine("a", fmt.Sprintf("a-%d", n), fmt.Sprintf("10.5.0.1%d", n), "10.5.0.50")
			all[fmt.Sprintf("b/%d.yaml", n)] = machine("b", fmt.Sprintf("b-%d", n), fmt.Sprintf("10.5.0.2%d", n), vip)
		}
		return all
	}
	onLink := both("10.5.0.60")
	for name, text := range onLink { // the addresses are in a patch for both clusters
		onLink[name] = strings.Replace(text, "interface: eth0, addresses", "interface: eth1, addresses", 1)
	}
	const nic = "[{interface: eth0, dhcp: true, vip: {ip: 10.5.0.50}}]"
	template := "machine:\n  type: {{ type }}\n"
	two := files{"talos/1.yaml": controlPlane("cp-1", 2), "talos/2.yaml": controlPlane("cp-2", 3)}
	for _, tt := range []struct {
		name  string
		files files
		want  []string
	}{
		{name: "each has its VIP", files: both("10.5.0.60"), want: nil},
		{name: "both have one VIP", files: both("10.5.0.50"), want: []string{"b/1.yaml:1: warning: vip-taken"}},
		{
			name:  "a template beside a list of all machines",
			files: files{"talos/talconfig.yaml": talhelperWith("v1.12.1", nic, ""), "templates/cp.yaml.j2": template},
			want:  nil,
		},
		{
			name:  "a template elsewhere",
			files: files{"talos/1.yaml": two["talos/1.yaml"], "talos/2.yaml": two["talos/2.yaml"], "templates/cp.yaml.j2": template},
			want:  []string{"talos/2.yaml:1: warning: control-planes"},
		},
		{
			name:  "a template beside two machines",
			files: files{"talos/1.yaml": two["talos/1.yaml"], "talos/2.yaml": two["talos/2.yaml"], "talos/cp.yaml.j2": template},
			want:  nil,
		},
		{
			name: "a first attempt",
			files: files{"1.yaml": controlPlane("cp-1", 2), "2.yaml": controlPlane("cp-2", 3), "3.yaml": controlPlane("cp-3", 4),
				"cp-1-install.yaml": strings.NewReplacer(
					"    hostname: cp-1\n",
					"",
					"        vip: {ip: 10.5.0.50}\n",
					"",
				).Replace(controlPlane("cp-1", 2))},
			want: nil,
		},
		{
			name: "a generated worker.yaml that nobody applies",
			files: files{
				"cp-1.yaml":   controlPlane("cp-1", 2, "  id: bGFi\n"),
				"worker.yaml": "machine: {type: worker}\ncluster: {id: bGFi, controlPlane: {endpoint: 'https://10.9.0.2:6443'}}\n",
				"w-1.yaml": "machine: {type: worker, network: {hostname: w-1}}\n" +
					"cluster: {id: bGFi, controlPlane: {endpoint: 'https://10.5.0.50:6443'}}\n",
			},
			want: nil,
		},
	} {
		if got, _ := messages.lintDirectory(tt.files); !slices.Equal(got, tt.want) {
			t.Errorf("%s: lint reports\n  %s\nwant\n  %s", tt.name, strings.Join(got, "\n  "), strings.Join(tt.want, "\n  "))
		}
	}
}

// TestSecretPlaceholders covers the values that users and tools substitute for secrets.
func TestSecretPlaceholders(t *testing.T) {
	messages := newTranscript(t)
	for _, secret := range []string{"'******'", "***REMOVED***", "LS0t...LS0tCg==", "KeyGoesHere", "'=='", "''"} {
		text := strings.ReplaceAll(`machine:
  type: controlplane
  token: SECRET
  ca: {crt: SECRET, key: SECRET}
  features: {kubePrism: {enabled: true}}
  network:
    interfaces: [{interface: eth0, addresses: [10.5.0.2/24], vip: {ip: 10.6.0.50}}]
cluster:
  id: SECRET
  secret: SECRET
  token: SECRET
  ca: {crt: SECRET, key: SECRET}
  aggregatorCA: {crt: SECRET, key: SECRET}
  serviceAccount: {key: SECRET}
  etcd: {ca: {crt: SECRET, key: SECRET}}
  controlPlane: {endpoint: "https://10.6.0.50:6443"}
`, "SECRET", secret)
		got, _ := messages.lintDirectory(files{
			"cp.yaml": text,
			"talosconfig": strings.ReplaceAll(
				"contexts:\n  home:\n    endpoints: [10.6.0.50]\n    ca: SECRET\n    key: SECRET\n",
				"SECRET",
				secret,
			),
		})
		want := []string{"cp.yaml:7: error: vip-subnet", "talosconfig:3: error: talosconfig-endpoint"}
		if !slices.Equal(got, want) {
			t.Errorf("with %s for the secrets lint reports\n  %s\nwant\n  %s", secret, strings.Join(got, "\n  "), strings.Join(want, "\n  "))
		}
	}
}

// TestSkipsLookalikeFiles covers unrelated files that resemble Talos or talhelper files.
func TestSkipsLookalikeFiles(t *testing.T) {
	for _, text := range []string{
		"cluster_name: home\n" +
			"endpoint: https://10.5.0.50:6443\n" +
			"vip: 10.5.0.50\n" +
			"nodes:\n" +
			"  - {hostname: cp-1, ip: 10.5.0.11, role: controlplane}\n",
		"apiVersion: v1alpha1\nkind: Pipeline\nname: build\n",
	} {
		if got, result := lintDirectory(files{"nodes.yaml": text}); len(got)+len(result.Judged) > 0 {
			t.Errorf("of %q lint reports %q", text, got)
		}
	}
}

// TestVIPInSharedPatch covers a patch that configures the VIP on both workers and control plane nodes.
func TestVIPInSharedPatch(t *testing.T) {
	const document = "patches:\n" +
		"  - {apiVersion: v1alpha1, kind: DHCPv4Config, name: eth0}\n" +
		"  - {apiVersion: v1alpha1, kind: Layer2VIPConfig, name: 10.5.0.50, link: eth0}\n"
	const legacy = "patches:\n  - machine: {network: {interfaces: [{interface: eth0, dhcp: true, vip: {ip: 10.5.0.50}}]}}\n"
	for version, patch := range map[string]string{"v1.13.8": document, "v1.11.3": legacy} {
		text := talhelperWith(version, "[]", "  - {hostname: w-1, ipAddress: 10.5.0.21}\n"+patch)
		_, result := lintDirectory(files{"talconfig.yaml": text})
		for _, f := range result.Findings {
			if strings.HasPrefix(f.Instead, "Remove the VIP") || f.Severity != Note && version == "v1.13.8" {
				t.Errorf("Talos %s: lint reports %+v", version, f)
			}
		}
		if len(result.VIPs) != 1 {
			t.Errorf("Talos %s: the VIPs are %q", version, result.VIPs)
		}
	}
}

// TestReportsKeysRejectedAfterUpgrade covers keys that Talos 1.14 rejects in files for an older release or a
// prerelease.
func TestReportsKeysRejectedAfterUpgrade(t *testing.T) {
	const patch = "controlPlane:\n" +
		"  patches:\n" +
		"    - |-\n" +
		"      cluster:\n" +
		"        apiServer: {extraArgs: {profiling: 'false'}}\n" +
		"        proxy: {disabled: true}\n"
	for version, want := range map[string]string{
		"v1.13.8":         "note: release",
		"v1.14.0-alpha.2": "note: release",
		"v1.14.0":         "error: release, error: release",
		"${VERSION}":      "",
	} {
		files := []File{
			{Name: "talconfig.yaml", Data: []byte(talhelperWith(version, "[{interface: eth0, dhcp: true, vip: {ip: 10.5.0.50}}]", patch))},
		}
		for talos, want := range map[string]string{"": want, "v1.13": "", "v1.14": "error: release, error: release"} {
			var got []string
			for _, f := range LintFor(talos, files, nil, nil).Findings {
				if f.ID != "control-planes" {
					got = append(got, fmt.Sprintf("%s: %s", f.Severity, f.ID))
				}
			}
			if strings.Join(got, ", ") != want {
				t.Errorf("a file for %s, judged for %q: lint reports %q; want %q", version, talos, got, want)
			}
		}
	}
	vip := File{Name: "cp.yaml", Data: []byte("apiVersion: v1alpha1\nkind: Layer2VIPConfig\nname: 10.5.0.50\nlink: eth0\n")}
	if found := LintFor("v1.11", []File{vip}, nil, nil).Findings; len(found) != 1 || found[0].ID != "release" || !strings.Contains(found[0].What, "1.11") {
		t.Errorf("for Talos 1.11 lint reports %+v of a document", found)
	}
}

// TestAcceptsKeysNewerThanLoader covers keys and values that the linked Talos loader does not support yet.
func TestAcceptsKeysNewerThanLoader(t *testing.T) {
	for text, want := range map[string]int{
		"apiVersion: v1alpha1\nkind: DHCPv4Config\nname: eth0\nignoreRoutes: true\n":            0,
		"apiVersion: v1alpha1\nkind: LinkConfig\nname: eth0\nignoreRoutes: true\n":              1,
		"apiVersion: v1alpha1\nkind: UserVolumeConfig\nname: data\nfilesystem: {type: btrfs}\n": 0,
		"apiVersion: v1alpha1\nkind: UserVolumeConfig\nname: data\nfilesystem: {type: zfs}\n":   1,
	} {
		if found, _ := lintDirectory(files{"a.yaml": text}); len(found) != want {
			t.Errorf("of %q lint reports %q; want %d findings", text, found, want)
		}
	}
}

// TestReportsInconsistentValue covers clusters in which one node has a different value than the others.
func TestReportsInconsistentValue(t *testing.T) {
	messages := newTranscript(t)
	const vip = "        vip: {ip: 10.5.0.50}\n"
	const alias = "apiVersion: v1alpha1\n" +
		"kind: HostnameConfig\n" +
		"hostname: cp-1\n" +
		"auto: off\n" +
		"---\n" +
		"apiVersion: v1alpha1\n" +
		"kind: LinkAliasConfig\n" +
		"name: wan\n" +
		"selector: {match: 'mac(link.permanent_addr) == \"02:00:00:00:00:02\"'}\n" +
		"---\n" +
		"apiVersion: v1alpha1\n" +
		"kind: LinkConfig\n" +
		"name: wan\n" +
		"addresses: [{address: 10.5.0.11/24}]\n" +
		"---\n" +
		"apiVersion: v1alpha1\n" +
		"kind: Layer2VIPConfig\n" +
		"name: 10.5.0.50\n" +
		"link: %s\n"
	const omni = "kind: Cluster\n" +
		"name: home\n" +
		"kubernetes: {version: v1.35.0}\n" +
		"talos: {version: v1.13.0}\n" +
		"---\n" +
		"kind: ControlPlane\n" +
		"machines: [a, b, c]\n" +
		"---\n" +
		"kind: Workers\n" +
		"machines: [%s]\n"
	named := func(cluster string, first int) files {
		all := files{}
		for n := first; n < first+3; n++ {
			name := fmt.Sprintf("%s-%d", cluster, n)
			all[cluster+"/"+name+".yaml"] = perNodePatch(name, fmt.Sprintf("10.5.0.%d/24", n)) + "cluster: {clusterName: " + cluster + "}\n"
		}
		return all
	}
	two := named("a", 11)
	for name, text := range named("b", 21) {
		two[name] = strings.Replace(text, "10.5.0.22/", "10.5.0.12/", 1)
	}
	whole := controlPlane("cp-1", 2)
	withLink := func(host string, n int, address string) string {
		return perNodePatch(host,
			fmt.Sprintf("10.5.0.%d/24", n),
			vip,
			"      - interface: eth1\n        mtu: 9000\n        addresses: ["+address+"/24]\n",
		)
	}
	storage := func(third string) files {
		return files{
			"cp-1.yaml": withLink("cp-1", 11, "10.9.0.11"),
			"cp-2.yaml": withLink("cp-2", 12, "10.9.0.12"),
			"cp-3.yaml": withLink("cp-3", 13, third),
		}
	}
	vlan := func(n, id int, subnet string) string {
		return perNodePatch(
			fmt.Sprintf("cp-%d", n),
			fmt.Sprintf("10.5.0.%d/24", 10+n),
			fmt.Sprintf("        vlans: [{vlanId: %d, addresses: [%s.%d/24]}]\n", id, subnet, n),
		)
	}
	kubeletUses := func(subnets string) string {
		return talhelperWith(
			"v1.11.0",
			"[{interface: eth0, dhcp: true, vip: {ip: 10.5.0.50}}]",
			"patches: [\"machine: {kubelet: {nodeIP: {validSubnets: ["+subnets+"]}}}\"]\n",
		)
	}
	with := func(all files, name, text string) files {
		all[name] = text
		return all
	}
	for _, tt := range []struct {
		name  string
		files files
		want  []string
	}{
		{
			name: "a VIP, though all control planes get another one",
			files: files{
				"all.yaml":  "machine: {network: {interfaces: [{interface: eth0, vip: {ip: 10.5.0.50}}]}}\n",
				"cp-1.yaml": perNodePatch("cp-1", "10.5.0.11/24", vip),
				"cp-2.yaml": perNodePatch("cp-2", "10.5.0.12/24", "        vip: {ip: 10.5.0.5}\n"),
				"cp-3.yaml": perNodePatch("cp-3", "10.5.0.13/24", vip),
			},
			want: []string{"cp-2.yaml:8: error: vip-alike"},
		},
		{
			name:  "a link that has no such alias",
			files: files{"cp-1.yaml": fmt.Sprintf(alias, "lan")},
			want:  []string{"cp-1.yaml:19: error: vip-link"},
		},
		{name: "a link by the name that the kernel gives it", files: files{"cp-1.yaml": fmt.Sprintf(alias, "enp1s0")}, want: nil},
		{
			name:  "a machine of Omni in two sets",
			files: files{"cluster.yaml": fmt.Sprintf(omni, "d, a")},
			want:  []string{"cluster.yaml:10: error: invalid"},
		},
		{
			name:  "services with the subnet of the pods",
			files: files{"1.yaml": whole + "  network: {podSubnets: [10.244.0.0/16], serviceSubnets: [10.244.0.0/16]}\n"},
			want:  []string{"1.yaml:11: error: vip-cluster-network"},
		},
		{
			name:  "some addresses of the pods for services",
			files: files{"1.yaml": whole + "  network: {podSubnets: [10.244.0.0/16], serviceSubnets: [10.244.255.0/24]}\n"},
			want:  nil,
		},
		{
			name: "the kubelet may only use another subnet",
			files: files{
				"1.yaml": strings.Replace(
					completeConfig("10.5.0.2/24", "10.5.0.1", "10.5.0.50", "https://10.5.0.50:6443"),
					"  features:",
					"  kubelet: {nodeIP: {validSubnets: [10.50.0.0/24]}}\n  features:",
					1,
				),
			},
			want: []string{"1.yaml:6: error: subnets-only-vip"},
		},
		{
			name:  "an address twice on a link that is only for storage",
			files: storage("10.9.0.12"),
			want:  []string{"cp-3.yaml:11: error: machines-apart"},
		},
		{
			name: "one address for all on a link of their own",
			files: files{
				"cp-1.yaml": withLink("cp-1", 11, "10.9.0.1"),
				"cp-2.yaml": withLink("cp-2", 12, "10.9.0.1"),
				"cp-3.yaml": withLink("cp-3", 13, "10.9.0.1"),
			},
			want: nil,
		},
		{
			name:  "a subnet for all kubelets in which no machine is",
			files: with(storage("10.9.0.13"), "all.yaml", "machine: {kubelet: {nodeIP: {validSubnets: [10.50.0.0/24]}}}\n"),
			want:  []string{"all.yaml:1: error: subnets-only-vip"},
		},
		{
			name:  "an address of the pods on a link for storage",
			files: with(storage("10.9.0.13"), "all.yaml", "cluster: {network: {podSubnets: [10.9.0.0/28]}}\n"),
			want: []string{
				"cp-1.yaml:11: warning: vip-cluster-network",
				"cp-2.yaml:11: warning: vip-cluster-network",
				"cp-3.yaml:11: warning: vip-cluster-network",
			},
		},
		{
			name: "the last of the control planes without the VIP",
			files: files{
				"mc1.yaml": perNodePatch("mc1", "10.5.0.11/24", vip),
				"mc2.yaml": perNodePatch("mc2", "10.5.0.12/24", vip),
				"mc3.yaml": perNodePatch("mc3", "10.5.0.13/24"),
				"nv1.yaml": perNodePatch("nv1", "10.5.0.21/24"),
			},
			want: []string{"mc3.yaml:5: warning: vip-alike"},
		},
		{
			name: "a worker with the type and port of another file",
			files: files{
				"controlplane.yaml": "machine: {type: controlplane}\n" +
					"cluster: {clusterName: a, controlPlane: {endpoint: 'https://a.example:6443'}}\n",
				"worker.yaml": "machine: {type: controlplane}\n",
				"w-1.yaml": "machine: {type: worker}\n" +
					"cluster: {clusterName: a, controlPlane: {endpoint: 'https://a.example:6433'}}\n",
			},
			want: []string{
				"w-1.yaml:2: warning: endpoint-reached",
				"worker.yaml:1: warning: machine-type",
			},
		},
		{
			name: "a role that topf does not have",
			files: files{
				"topf.yaml": "clusterName: a\n" +
					"clusterEndpoint: https://10.5.0.50:6443\n" +
					"nodes: [{host: a, ip: 10.5.0.2, role: controlplane}]\n",
			},
			want: []string{"topf.yaml:3: error: invalid"},
		},
		{
			name: "a value that Talos refuses in a file of talhelper",
			files: files{
				"talconfig.yaml": talhelperWith(
					"v1.11.0",
					"[{interface: bond0, dhcp: true, vip: {ip: 10.5.0.50}, bond: {mode: active_backup, interfaces: [eth0, eth1]}}]",
					"",
				),
			},
			want: []string{"talconfig.yaml:8: error: invalid"},
		},
		{
			name: "DHCP on a bond that does not exist",
			files: files{
				"cp-1.yaml": "apiVersion: v1alpha1\n" +
					"kind: BondConfig\n" +
					"name: bond0\n" +
					"links: [eth0]\n" +
					"bondMode: active-backup\n" +
					"---\n" +
					"apiVersion: v1alpha1\n" +
					"kind: DHCPv4Config\n" +
					"name: bond1\n",
			},
			want: []string{"cp-1.yaml:9: error: link-missing"},
		},
		{
			name: "a VLAN whose DHCP is configured before it, in another patch",
			files: files{
				"net.yaml": "apiVersion: v1alpha1\n" +
					"kind: DHCPv4Config\n" +
					"name: bond0.10\n" +
					"---\n" +
					"apiVersion: v1alpha1\n" +
					"kind: VLANConfig\n" +
					"name: bond0.11\n" +
					"vlanID: 11\n" +
					"parent: bond0\n" +
					"---\n" +
					"apiVersion: v1alpha1\n" +
					"kind: VLANConfig\n" +
					"name: bond0.10\n" +
					"vlanID: 10\n" +
					"parent: bond0\n",
				"vip.yaml": "apiVersion: v1alpha1\nkind: Layer2VIPConfig\nname: 10.5.0.50\nlink: bond0.10\n",
			},
			want: nil,
		},
		{
			name:  "a VLAN with another number on one machine",
			files: files{"1.yaml": vlan(1, 90, "10.9.0"), "2.yaml": vlan(2, 90, "10.9.0"), "3.yaml": vlan(3, 9, "10.9.0")},
			want:  []string{"3.yaml:8: warning: vlans-alike"},
		},
		{
			name:  "a VLAN with another subnet on one machine",
			files: files{"1.yaml": vlan(1, 90, "10.9.0"), "2.yaml": vlan(2, 90, "10.9.0"), "3.yaml": vlan(3, 90, "10.90.0")},
			want:  []string{"3.yaml:8: warning: vlans-alike"},
		},
		{
			name: "a VLAN with a second subnet on one machine",
			files: files{
				"1.yaml": vlan(1, 90, "10.9.0"),
				"2.yaml": vlan(2, 90, "10.9.0"),
				"3.yaml": strings.Replace(vlan(3, 90, "10.9.0"), "[10.9.0.3/24]", "[10.9.0.3/24, 10.90.0.3/24]", 1),
			},
			want: nil,
		},
		{
			name: "one machine with two addresses is not several",
			files: files{
				"1.yaml": strings.Replace(vlan(1, 90, "10.9.0"), "[10.9.0.1/24]", "[10.9.0.1/24, 10.9.0.5/24]", 1),
				"2.yaml": vlan(2, 90, "10.90.0"),
			},
			want: nil,
		},
		{
			name: "two workers with different tokens, and no control plane",
			files: files{
				"w-1.yaml": "machine: {type: worker, token: abc}\ncluster: {clusterName: a}\n",
				"w-2.yaml": "machine: {type: worker, token: def}\ncluster: {clusterName: a}\n",
			},
			want: nil,
		},
		{
			name:  "the kubelet of a machine with DHCP may not use the subnet of the VIP",
			files: files{"talconfig.yaml": kubeletUses("10.5.0.0/28, '!10.5.0.9/32'")},
			want:  []string{"talconfig.yaml:8: warning: vip-subnet"},
		},
		{
			name:  "the kubelet of a machine with DHCP may use the subnet of the VIP and another one",
			files: files{"talconfig.yaml": kubeletUses("10.5.0.32/27, 10.5.0.0/28")},
			want:  nil,
		},
		{
			name: "a worker from another run of talosctl gen config",
			files: files{
				"controlplane.yaml": "machine: {type: controlplane, token: abc}\ncluster: {clusterName: a}\n",
				"worker.yaml":       "machine: {type: worker, token: def}\ncluster: {clusterName: a}\n",
			},
			want: []string{"worker.yaml:1: warning: tokens-alike"},
		},
		{
			name: "the VIP for all is on a link on which no machine is",
			files: files{
				"all.yaml":  "machine: {network: {interfaces: [{interface: bond0.87, vip: {ip: 10.5.0.50}}]}}\n",
				"cp-1.yaml": perNodePatch("cp-1", "10.5.0.11/24"),
				"cp-2.yaml": perNodePatch("cp-2", "10.5.0.12/24"),
			},
			want: []string{"all.yaml:1: error: vip-link", "all.yaml:1: warning: vip-link-unaddressed"},
		},
		{
			name:  "two links with one address",
			files: files{"cp-1.yaml": withLink("cp-1", 11, "10.5.0.11")},
			want:  []string{"cp-1.yaml:11: error: machines-apart", "cp-1.yaml:3: note: invalid"},
		},
		{
			name: "a ring of links to one neighbour each",
			files: files{
				"cp-1.yaml": strings.ReplaceAll(
					withLink("cp-1", 11, "10.9.0.1")+"      - interface: eth2\n        addresses: [10.9.0.1/32]\n",
					"10.9.0.1/24",
					"10.9.0.1/32",
				),
			},
			want: []string{"cp-1.yaml:3: note: invalid"},
		},
		{
			name:  "two sets of workers with one name, and a misspelt key",
			files: files{"cluster.yaml": fmt.Sprintf(omni, "d") + "---\nkind: Workers\nmachineclass: {name: small}\n"},
			want: []string{
				"cluster.yaml:12: error: invalid", "cluster.yaml:13: error: invalid",
			},
		},
		{
			name: "a host of topf twice",
			files: files{
				"topf.yaml": "clusterName: a\n" +
					"clusterEndpoint: https://10.5.0.50:6443\n" +
					"nodes:\n" +
					"  - {host: a, ip: 10.5.0.2, role: worker}\n" +
					"  - {host: a, ip: 10.5.0.3, role: worker}\n",
			},
			want: []string{"topf.yaml:5: error: invalid"},
		},
		{
			name:  "an address for a link that no alias names",
			files: files{"cp-1.yaml": fmt.Sprintf(alias, "wan") + "---\napiVersion: v1alpha1\nkind: LinkConfig\nname: wan1\nmtu: 9000\n"},
			want:  []string{"cp-1.yaml:23: error: link-missing"},
		},
		{name: "an address of another cluster, which may be on another network", files: two, want: nil},
	} {
		if got, _ := messages.lintDirectory(tt.files); !slices.Equal(got, tt.want) {
			t.Errorf("%s: lint reports\n  %s\nwant\n  %s", tt.name, strings.Join(got, "\n  "), strings.Join(tt.want, "\n  "))
		}
	}
}
