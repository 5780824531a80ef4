//go:build integration || slow

package lint

import (
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	talos "github.com/siderolabs/talos/pkg/machinery/config/machine"

	"github.com/vipctl/vipctl/pkg/lint/internal/schema"
)

// TestDetectsInjectedFaults injects one fault at a time into valid configurations. The fault must be the
// first finding in 90% of the cases.
func TestDetectsInjectedFaults(t *testing.T) {
	tried, first := 0, 0
	for i, p := range layouts {
		for j, w := range networks {
			for k, f := range faults {
				const share = 4 // try one in four, to save time
				if (i+j+k)%share != 0 {
					continue
				}
				all := p.make(w)
				known := regexp.MustCompile(f.needs).MatchString(strings.Join(slices.Collect(maps.Values(all)), "\n"))
				if !known || !injectFault(all, f.old, f.new, f.everywhere) {
					continue
				}
				_, result := lintAndFormat(t, all)
				found := result.Findings
				tried++
				if len(found) > 0 && strings.Contains(f.want, found[0].ID) {
					first++
					continue
				}
				t.Logf("%s, %s, %s: the first finding is %+v; want %s", p.name, w.name, f.name, append(found, Finding{})[0], f.want)
			}
		}
	}
	const most = 0.9
	t.Logf("%d of %d", first, tried)
	if float64(first) < most*float64(tried) {
		t.Errorf("of %d faults %d are the first finding; want nine of ten", tried, first)
	}
}

// TestAcceptsTypicalRepositories checks that outdated copies, examples and tool-specific syntax are not
// reported as mistakes.
func TestAcceptsTypicalRepositories(t *testing.T) {
	messages := newTranscript(t)
	const nic = "{interface: eth0, dhcp: true, vip: {ip: 10.5.0.50}}"
	good := talhelperFile("v1.11.3", nic)
	replace := func(path, value string) string {
		return "patches:\n  - |-\n    - op: replace\n      path: " + path + "\n      value: " + value + "\n"
	}
	cluster := func(folder string, change func(string) string) files {
		all := files{}
		for n := 1; n <= 3; n++ {
			all[path.Join(folder, fmt.Sprintf("cp-%d.yaml", n))] = change(controlPlane(fmt.Sprintf("cp-%d", n), n+1, "  id: bGFi\n"))
		}
		return all
	}
	same := func(text string) string { return text }
	otherVIP := func(text string) string { return strings.ReplaceAll(text, "10.5.0.50", "10.5.0.60") }
	both := func(all ...files) files {
		one := files{}
		for _, more := range all {
			maps.Copy(one, more)
		}
		return one
	}
	whole := "machine:\n" +
		"  type: controlplane\n" +
		"  token: %[1]s\n" +
		"  ca: {crt: %[1]s, key: %[1]s}\n" +
		"  install: {image: \"ghcr.io/siderolabs/installer:%[2]s\"}\n" +
		"  features: {%[3]s}\n  network: {interfaces: [" + nic +
		"]}\n" +
		"cluster:\n" +
		"  id: %[1]s\n" +
		"  secret: %[1]s\n" +
		"  token: %[1]s\n" +
		"  ca: {crt: %[1]s, key: %[1]s}\n" +
		"  controlPlane: {endpoint: \"https://10.5.0.50:6443\"}\n"
	omni := "kind: Cluster\n" +
		"name: home\n" +
		"talos: {version: v1.11.1}\n" +
		"---\n" +
		"kind: %s\n" +
		"machines: [m-1, m-2, m-3]\n" +
		"patches: [{name: vip, file: %s}]\n"
	dhcp := threeNodeCluster(strings.ReplaceAll(controlPlane("cp-1", 2), "addresses: [10.5.0.2/24]", "dhcp: true"))
	for name, text := range dhcp {
		for _, n := range []string{"3", "4"} {
			text = strings.ReplaceAll(text, "addresses: [10.5.0."+n+"/24]", "dhcp: true")
		}
		dhcp[name] = strings.ReplaceAll(text, "//10.5.0.50", "//10.5.0.11")
	}
	const topf = "clusterEndpoint: https://10.5.0.50:6443\n" +
		"talosVersion: v1.11.3\n" +
		"platform: %s\n" +
		"nodes: [{host: cp-1, ip: 10.5.0.11, role: control-plane}]\n"
	const vip = "machine: {network: {interfaces: [{interface: eth0, vip: {ip: 10.5.0.50}}]}}\n"
	const capi = "apiVersion: controlplane.cluster.x-k8s.io/v1alpha3\n" +
		"kind: TalosControlPlane\n" +
		"spec:\n" +
		"  infrastructureTemplate: {kind: %s}\n" +
		"  controlPlaneConfig: {controlplane: {generateType: controlplane, configPatches: [\n" +
		"    {op: add, path: /machine/network/interfaces, value: [\n      {interface: eth0, vip: {ip: 10.5.0.50}}]}]}}\n"
	const off = "{interface: eth0, addresses: [10.5.0.2/24], vip: {ip: 10.6.0.50}}"
	for _, tt := range []struct {
		name  string
		files files
		want  []string
	}{
		{
			name:  "a JSON patch replaces a key that is not there",
			files: files{"talconfig.yaml": good + replace("/machine/time", "{servers: [10.5.0.1]}")},
			want:  nil,
		},
		{
			name:  "a JSON patch replaces a key of nothing",
			files: files{"talconfig.yaml": good + replace("/machine/time/servers", "[10.5.0.1]")},
			want:  []string{"talconfig.yaml:10: error: invalid"},
		},
		{
			name:  "a JSON patch replaces an item that is not there",
			files: files{"talconfig.yaml": good + replace("/machine/network/interfaces/3", "{}")},
			want:  []string{"talconfig.yaml:10: error: invalid"},
		},

		{
			name: "Omni keeps what the first release of the cluster generated",
			files: files{"cluster.yaml": "kind: Cluster\nname: home\ntalos: {version: v1.14.1}\npatches:\n" +
				"  - inline: {cluster: {apiServer: {admissionControl: [{name: PodSecurity, $patch: delete}]}}}\n" +
				"---\n" +
				"kind: ControlPlane\n" +
				"machines: [m-1, m-2, m-3]\n" +
				"---\n" +
				"kind: Workers\n"},
			want: []string{"cluster.yaml:5: note: release"},
		},
		{
			name: "cloud-init gives the address",
			files: files{
				"talconfig.yaml": strings.ReplaceAll(
					talhelperFile("v1.11.3", "{interface: eth0, vip: {ip: 10.5.0.50}}"),
					"installDisk:",
					"machineSpec: {mode: nocloud}, installDisk:",
				),
			},
			want: nil,
		},
		{
			name: "the installer is for another platform",
			files: files{
				"cp.yaml": strings.Replace(
					controlPlane("cp-1", 2),
					"  network:\n",
					"  install: {image: factory.talos.dev/nocloud-installer/0a1b:v1.11.1}\n  network:\n",
					1,
				),
			},
			want: nil,
		},
		{
			name: "the installer is for bare metal",
			files: files{
				"cp.yaml": strings.NewReplacer(
					"cluster:\n",
					"  ca: {crt: '', key: ''}\n  features: {kubePrism: {enabled: true}}\ncluster:\n",
					"  network:\n",
					"  install: {image: factory.talos.dev/metal-installer/0a1b:v1.11.1}\n  network:\n",
					"addresses: [10.5.0.2/24]",
					"mtu: 1500",
				).Replace(controlPlane("cp-1", 2)),
			},
			want: []string{"cp.yaml:7: error: vip-link-unaddressed"},
		},

		{name: "topf names the platform", files: files{"topf.yaml": fmt.Sprintf(topf, "nocloud"), "all/vip.yaml": vip}, want: nil},
		{
			name:  "topf names bare metal",
			files: files{"topf.yaml": fmt.Sprintf(topf, "metal"), "all/vip.yaml": vip},
			want:  []string{"all/vip.yaml:1: error: vip-link-unaddressed"},
		},
		{
			name:  "the infrastructure of Cluster API gives the address",
			files: files{"cluster.yaml": fmt.Sprintf(capi, "ProxmoxMachineTemplate")},
			want:  nil,
		},
		{
			name:  "Sidero Metal gives no address",
			files: files{"cluster.yaml": fmt.Sprintf(capi, "MetalMachineTemplate")},
			want:  []string{"cluster.yaml:7: error: vip-link-unaddressed"},
		},
		{
			name: "the talconfig.yaml of a patch is a template",
			files: files{
				"talos/talconfig.yaml.j2": "nodes: #{ nodes }#\n",
				"talos/patches/a.yaml":    "cluster: {apiServer: {admissionControl: {$$patch: delete}}}\n",
			},
			want: nil,
		},
		{
			name:  "the tool that reads a patch is unknown",
			files: files{"talos/patches/a.yaml": "cluster: {apiServer: {admissionControl: {$$patch: delete}}}\n"},
			want:  nil,
		},

		{
			name:  "secrets are left blank",
			files: files{"cp.yaml": fmt.Sprintf(whole, `""`, "v1.13.2", "kubePrism: {enabled: true, port: 7445}")},
			want:  nil,
		},
		{
			name:  "secrets are null",
			files: files{"cp.yaml": fmt.Sprintf(whole, "~", "v1.13.2", "kubePrism: {enabled: true, port: 7445}")},
			want:  nil,
		},
		{name: "Talos 1.4 has no KubePrism", files: files{"cp.yaml": fmt.Sprintf(whole, `""`, "v1.4.8", "rbac: true")}, want: nil},
		{
			name:  "Talos 1.5 has KubePrism",
			files: files{"cp.yaml": fmt.Sprintf(whole, `""`, "v1.5.0", "rbac: true")},
			want:  []string{"cp.yaml:6: warning: kubeprism-off"},
		},
		{
			name: "a file has the variables",
			files: files{
				"talos/talconfig.yaml": talhelperFile("${RELEASE}", "{interface: eth0, dhcp: true, vip: {ip: \"${VIP}\"}}"),
				"talos/talenv.yaml":    "RELEASE: v1.11.3\nVIP: 10.5.0.12\n",
			},
			want: []string{
				"talos/talconfig.yaml:3: warning: endpoint-reached",
				"talos/talconfig.yaml:6: error: vip-taken",
			},
		},

		{name: "an old state beside the present one", files: both(cluster("", same), cluster("old", otherVIP)), want: nil},
		{
			name: "an old state with other addresses",
			files: both(
				cluster("", same),
				cluster("old", func(text string) string { return strings.ReplaceAll(otherVIP(text), "[10.5.0.", "[10.5.0.10") }),
			),
			want: nil,
		},
		{
			name: "two sites with the same addresses",
			files: both(
				cluster("home", same),
				cluster("work", func(text string) string { return strings.ReplaceAll(text, "hostname: cp-", "hostname: work-") }),
			),
			want: nil,
		},
		{name: "a folder for each release", files: both(cluster("v1.10", same), cluster("v1.11", otherVIP)), want: nil},
		{
			name: "a folder for each machine",
			files: files{
				"1/cp-1.yaml": controlPlane("cp-1", 2),
				"2/cp-2.yaml": controlPlane("cp-2", 3),
				"3/cp-3.yaml": strings.Replace(controlPlane("cp-3", 4), "        vip: {ip: 10.5.0.50}\n", "", 1),
			},
			want: []string{"3/cp-3.yaml:6: error: vip-alike"},
		},
		{
			name: "the state before the VIP beside each file",
			files: both(
				cluster("", same),
				files{
					"cp-1-install.yaml": strings.Replace(controlPlane("cp-1", 2, "  id: bGFi\n"), "        vip: {ip: 10.5.0.50}\n", "", 1),
				},
			),
			want: nil,
		},
		{
			name: "two layouts of a repository",
			files: files{
				"talos/talconfig.yaml":     good + "  - {hostname: w-1, ipAddress: 10.5.0.21, installDisk: /dev/sda}\n",
				"bootstrap/talconfig.yaml": good + "  - {hostname: w01, ipAddress: 10.5.0.21, installDisk: /dev/sda}\n",
			},
			want: nil,
		},
		{
			name: "a base for all machines",
			files: files{
				"talconfig.yaml": good,
				"machineconfig.yaml": "machine: {type: controlplane, network: {interfaces: [{interface: bond0, dhcp: true}]}}\n" +
					"cluster: {controlPlane: {endpoint: \"https://10.5.0.50:6443\"}}\n",
			},
			want: nil,
		},

		{
			name:  "a .gitignore names the patch",
			files: files{"lab/talos/talconfig.yaml": good + "patches: ['@./patches/all.yaml']\n", "lab/.gitignore": "*.log\nall.yaml\n"},
			want:  []string{"lab/talos/talconfig.yaml:8: note: invalid"},
		},
		{
			name: "a .gitignore names another patch",
			files: files{
				"lab/talos/talconfig.yaml": good + "patches: ['@./patches/all.yaml']\n",
				"lab/.gitignore":           "/all.yaml\npatches/*\n!patches/all.yaml\n",
			},
			want: []string{"lab/talos/talconfig.yaml:8: error: invalid"},
		},
		{
			name: "a patch has the path of its author",
			files: files{
				"omni/cluster.yaml":     fmt.Sprintf(omni, "ControlPlane", "/home/op/omni/patches/vip.yaml"),
				"omni/patches/vip.yaml": "machine: {network: {interfaces: [" + off + "]}}\n",
			},
			want: []string{
				"omni/patches/vip.yaml:1: error: machines-apart",
				"omni/patches/vip.yaml:1: error: vip-subnet",
				"omni/cluster.yaml:7: note: invalid",
			},
		},
		{
			name:  "only the talosconfig names the machine",
			files: both(dhcp, files{"talosconfig": "contexts: {lab: {endpoints: [10.5.0.11, 10.5.0.12]}}\n"}),
			want: []string{
				"1.yaml:10: note: endpoint-one-machine",
				"2.yaml:10: note: endpoint-one-machine",
				"3.yaml:10: note: endpoint-one-machine",
			},
		},

		{
			name:  "a misspelt key in a patch",
			files: files{"vip.yaml": "machine:\n  network: {interfaces: [" + nic + "]}\n  sysclts: {a: b}\n"},
			want:  []string{"vip.yaml:3: error: invalid"},
		},
		{
			name: "a misspelt kind in an Omni template",
			files: files{
				"cluster.yaml": fmt.Sprintf(omni, "Controlplane", "vip.yaml"),
				"vip.yaml":     "machine: {network: {interfaces: [" + nic + "]}}\n",
			},
			want: []string{"cluster.yaml:5: error: invalid"},
		},
		{
			name: "no etcd",
			files: files{
				"cp.yaml": "machine: {type: controlplane, token: ''}\n" +
					"cluster: {discovery: {enabled: false}}\n" +
					"---\n" +
					"apiVersion: v1alpha1\n" +
					"kind: Layer2VIPConfig\n" +
					"name: 10.5.0.50\n" +
					"link: eth0\n",
			},
			want: []string{"cp.yaml:6: warning: etcd-missing"},
		},
		{
			name:  "a template for envsubst",
			files: files{"vip.yaml.tpl": "machine: {type: controlplane, network: {hostname: \"${HOST}\", interfaces: [" + off + "]}}\n"},
			want:  []string{"vip.yaml.tpl:1: error: vip-subnet"},
		},
		{
			name: "encrypted files of others",
			files: files{
				"apps/secret.yaml": "password: ENC[x]\nsops: {age: []}\n",
				"ansible/all.yaml": "$ANSIBLE_VAULT;1.1;AES256\n6162\n",
				"talconfig.yaml":   good,
			},
			want: nil,
		},
		{
			name:  "a key that talhelper drops",
			files: files{"talconfig.yaml": talhelperFile("v1.11.3", "{interface: eth0, dhcp: true, colour: red, vip: {ip: 10.5.0.50}}")},
			want: []string{
				"talconfig.yaml:5: note: invalid",
				"talconfig.yaml:6: note: invalid",
				"talconfig.yaml:7: note: invalid",
			},
		},
		{
			name:  "a copied host name",
			files: threeNodeCluster(strings.Replace(controlPlane("cp-1", 2), "cp-1", "cp-2", 1)),
			want:  []string{"2.yaml:4: error: machines-apart"},
		},
	} {
		got, result := messages.lintDirectory(tt.files)
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: lint reports\n  %s\nwant\n  %s", tt.name, strings.Join(got, "\n  "), strings.Join(tt.want, "\n  "))
		}
		for _, left := range result.Left {
			if left.Why != "" && !strings.Contains(tt.name, ".gitignore") { // the patch is missing
				t.Errorf("%s: lint leaves out %+v", tt.name, left)
			}
		}
	}
}

func TestValidatesPatchInEveryForm(t *testing.T) {
	const (
		document  = "apiVersion: v1alpha1\nkind: "
		bond      = document + "BondConfig\nname: bond0\nlinks: [eth1, eth2]\n"
		wireguard = "machine:\n  network:\n    interfaces:\n      - interface: wg0\n        wireguard:\n          privateKey: "
	)
	complete := genConfig(t, 12, talos.TypeControlPlane)
	for _, tt := range []struct {
		name, patch string
		line        int      // 0 if the patch is valid
		alone       Severity // the severity without a base configuration
	}{
		{"unknown CNI", "cluster:\n  network:\n    dnsDomain: lab.local\n    cni:\n      name: cilium\n", 5, Error},
		{"CNI from a variable", "cluster:\n  network:\n    cni:\n      name: ${CNI}\n", 0, ""},
		{"bond without a mode", bond, 1, Warning},
		{"bond mode from a variable", bond + "bondMode: ${MODE}\n", 0, ""},
		{"protected kubelet field", "machine:\n  kubelet:\n    extraConfig:\n      maxPods: 200\n      port: 1\n", 5, Error},
		{"kernel arguments with the UKI command line", "machine:\n  install:\n    extraKernelArgs: [net.ifnames=0]\n", 3, Note},
		{"kernel arguments without the UKI command line", "machine:\n  install:\n    extraKernelArgs: [quiet]\n    grubUseUKICmdline: false\n", 0, ""},
		{"two messages for one value", "machine:\n  nodeLabels:\n    -rack: row 1\n", 3, Error},
		{"malformed key", wireguard + "not-base64\n", 6, Error},
		{"redacted key", wireguard + "REDACTED\n", 0, ""},
		{"error next to a variable", "machine:\n  nodeLabels:\n    zone: ${ZONE}\n    rack: row 1\n", 4, Error},
	} {
		t.Run(tt.name, func(t *testing.T) {
			want := func(severity Severity) []string {
				if tt.line == 0 {
					return nil
				}
				return []string{fmt.Sprintf("patch-0.yaml:%d: %s", tt.line, severity)}
			}
			expectValidation(t, files{"controlplane.yaml": complete}, []string{tt.patch}, want(Error)...)
			talconfig := talconfigFor("v1.12.6", "v1.34.3", "patches: ['@patch-0.yaml']")
			expectValidation(t, files{"talconfig.yaml": talconfig, "patch-0.yaml": tt.patch}, nil, want(Error)...)
			expectValidation(t, files{"patch-0.yaml": tt.patch}, nil, want(tt.alone)...)
		})
	}
}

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
