package lint

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

const talconfig = `clusterName: home
endpoint: https://10.5.0.50:6443
nodes:
  - hostname: cp-1
    ipAddress: 10.5.0.2
    controlPlane: true
    networkInterfaces: &nics
      - interface: eth0
        dhcp: true
        vip: {ip: 10.5.0.50}
  - {hostname: cp-2, ipAddress: 10.5.0.3, controlPlane: true, networkInterfaces: *nics}
  - hostname: cp-3
    ipAddress: 10.5.0.4
    controlPlane: true
  - hostname: w-1
    ipAddress: 10.5.0.5
`

func TestTalconfig(t *testing.T) {
	inline := "    patches:\n" +
		"      - |-\n" +
		"        machine:\n" +
		"          network:\n" +
		"            interfaces:\n" +
		"              - {interface: eth0, dhcp: true, vip: {ip: 10.5.0.%d}}\n"
	for _, tt := range []struct {
		name  string
		files files
		want  []string
	}{
		{name: "a node lacks it", files: files{"talconfig.yaml": talconfig}, want: []string{"talconfig.yaml:12:5: error: vip-alike"}},
		{
			name:  "a patch brings it",
			files: files{"talconfig.yaml": replaceText(talconfig, "  - hostname: w-1", fmt.Sprintf(inline, 50)+"  - hostname: w-1")},
			want:  nil,
		},
		{
			name:  "a patch brings another",
			files: files{"talconfig.yaml": replaceText(talconfig, "  - hostname: w-1", fmt.Sprintf(inline, 51)+"  - hostname: w-1")},
			want:  []string{"talconfig.yaml:20:57: error: vip-alike"},
		},
		{
			name: "a file brings it",
			files: files{"talos/talconfig.yaml": talconfig + "controlPlane:\n  patches: ['@./vip.yaml']\n",
				"talos/vip.yaml": "apiVersion: v1alpha1\nkind: Layer2VIPConfig\nname: 10.5.0.50\nlink: eth0\n"},
			want: nil,
		},
		{
			name:  "a file that is not there may bring it",
			files: files{"talconfig.yaml": talconfig + "patches: ['@./vip.yaml']\n"},
			want:  []string{"talconfig.yaml:17:11: error: invalid"},
		},
		{
			name: "a file brings it, named without an @",
			files: files{"talos/talconfig.yaml": talconfig + "controlPlane:\n  patches: [vip.yaml]\n",
				"talos/vip.yaml": "apiVersion: v1alpha1\nkind: Layer2VIPConfig\nname: 10.5.0.50\nlink: eth0\n"},
			want: nil,
		},
		{
			name: "a JSON patch brings it",
			files: files{
				"talconfig.yaml": "talosVersion: v1.11.0\n" + talconfig +
					"controlPlane:\n" +
					"  patches: ['[{\"op\": \"add\", \"path\": \"/machine/network/interfaces\", \"value\": [{\"interface\": \"eth0\", \"dhcp\": true, \"vip\": {\"ip\": \"10.5.0.50\"}}]}]']\n",
			},
			want: nil,
		},
		{
			name: "a JSON patch brings it, which Talos 1.12 does not take",
			files: files{
				"talconfig.yaml": "talosVersion: v1.12.0\n" + talconfig +
					"controlPlane:\n" +
					"  patches: ['[{\"op\": \"add\", \"path\": \"/machine/network/interfaces\", \"value\": [{\"interface\": \"eth0\", \"dhcp\": true, \"vip\": {\"ip\": \"10.5.0.50\"}}]}]']\n",
			},
			want: []string{"talconfig.yaml:19:13: error: invalid"},
		},
		{
			name: "a JSON patch of what is not there",
			files: files{
				"talconfig.yaml": "talosVersion: v1.11.0\n" +
					replaceText(talconfig, "  - hostname: cp-3\n    ipAddress: 10.5.0.4\n    controlPlane: true\n", "") +
					"patches:\n  - |-\n    - op: replace\n      path: /machine/network/interfaces/5\n      value: x\n",
			},
			want: []string{"talconfig.yaml:12:5: warning: control-planes", "talconfig.yaml:17:7: error: invalid"},
		},
		{
			name: "what talhelper makes of it lies beside it",
			files: files{
				"talconfig.yaml": replaceText(
					talconfig,
					"    controlPlane: true\n  - hostname: w-1",
					"    controlPlane: true\n    networkInterfaces: *nics\n  - hostname: w-1",
				),
				"clusterconfig/home-cp-1.yaml": controlPlane("cp-1", 2),
				"clusterconfig/home-cp-2.yaml": controlPlane("cp-2", 3),
				"clusterconfig/home-cp-3.yaml": controlPlane("cp-3", 4),
			},
			want: nil,
		},
		{
			name: "a patch with an anchor",
			files: files{
				"talconfig.yaml": "patches:\n" +
					"  - |-\n" +
					"    machine:\n" +
					"      network:\n" +
					"        interfaces:\n" +
					"          - &eth0\n" +
					"            interface: eth0\n" +
					"            bond: {mod: x}\n" +
					"          - <<: *eth0\n" +
					"            interface: eth1\n" + talconfig,
			},
			want: []string{"talconfig.yaml:8:20: error: invalid"},
		},
		{
			name:  "a folded patch that is not YAML",
			files: files{"talconfig.yaml": "patches:\n  - >-\n    machine:\n      network: [\n" + talconfig},
			want:  []string{"talconfig.yaml:4:5: error: syntax"},
		},
		{
			name: "older patches",
			files: files{
				"talconfig.yaml": talconfig +
					"controlPlane:\n" +
					"  inlinePatch:\n" +
					"    cluster: {etcd: {extraArgs: {election-timeout: \"5000\"}}}\n" +
					"  networkInterfaces: *nics\n",
			},
			want: []string{"talconfig.yaml:19:52: note: etcd-timeouts"},
		},
		{
			name: "the VIP is a node's address",
			files: files{
				"talconfig.yaml": replaceText(talconfig, "10.5.0.5\n", "10.5.0.50\n") + "controlPlane: {networkInterfaces: *nics}\n",
			},
			want: []string{"talconfig.yaml:16:16: error: vip-taken"},
		},
		{
			name: "one control plane",
			files: files{
				"talconfig.yaml": "clusterName: x\n" +
					"endpoint: https://10.5.0.50:6443\n" +
					"nodes:\n" +
					"  - {hostname: a, ipAddress: 10.5.0.2, controlPlane: true, networkInterfaces: [{interface: eth0, dhcp: true, vip: {ip: 10.5.0.50}}]}\n",
			},
			want: []string{"talconfig.yaml:4:5: note: control-planes"},
		},
		{
			name:  "variables",
			files: files{"talconfig.yaml": strings.NewReplacer("10.5.0.50", "${VIP}", "10.5.0.2", "${CP1}").Replace(talconfig)},
			want:  nil,
		},
	} {
		expectFindings(t, tt.name, tt.files, nil, tt.want...)
	}
}

// TestFormatSpecificBehavior covers the peculiarities of each file format. layouts_test.go covers the common
// behavior.
func TestFormatSpecificBehavior(t *testing.T) {
	vip := "machine: {network: {interfaces: [{interface: eth0, dhcp: true, vip: {ip: %s}}]}}"
	talm := func(n int, address string) string {
		return fmt.Sprintf("# talm: nodes=[%q], templates=[\"x\"]\n"+
			"machine:\n"+
			"  type: controlplane\n"+
			"  network: {hostname: cp-%d, interfaces: [{interface: eth0, dhcp: true, vip: {ip: 10.5.0.50}}]}\n",
			address, n)
	}
	alias := func(n int) string {
		return fmt.Sprintf("machine: {type: controlplane, network: {hostname: cp-%d}}\n"+
			"---\n"+
			"apiVersion: v1alpha1\n"+
			"kind: LinkAliasConfig\n"+
			"name: net0\n"+
			"selector:\n"+
			"  match: mac(link.hardware_addr) == \"52:54:00:00:00:01\"\n"+
			"---\n"+
			"apiVersion: v1alpha1\n"+
			"kind: Layer2VIPConfig\n"+
			"name: 10.5.0.50\n"+
			"link: net0\n",
			n)
	}
	omni := "kind: Cluster\n" +
		"name: x\n" +
		"talos: {version: v1.11.0}\n" +
		"---\n" +
		"kind: ControlPlane\n" +
		"machineClass: {name: cp, size: 3}\n" +
		"patches:\n" +
		"  - {name: vip, file: vip.yaml}\n" +
		"---\n" +
		"kind: Workers\n"
	capi := "apiVersion: controlplane.cluster.x-k8s.io/v1alpha3\n" +
		"kind: TalosControlPlane\n" +
		"spec:\n" +
		"  controlPlaneConfig:\n" +
		"    controlplane:\n" +
		"      generateType: %s\n"
	for _, tt := range []struct {
		name  string
		files files
		want  []string
	}{
		{
			name: "talhelper: the VIP is far from the machine",
			files: files{
				"talconfig.yaml": "clusterName: x\n" +
					"endpoint: https://10.9.0.50:6443\n" +
					"nodes:\n" +
					"  - {hostname: a, ipAddress: 10.5.0.2, controlPlane: true, networkInterfaces: [{interface: eth0, dhcp: true, vip: {ip: 10.9.0.50}}]}\n",
			},
			want: []string{"talconfig.yaml:4:120: warning: vip-subnet", "talconfig.yaml:4:5: note: control-planes"},
		},
		{
			name: "talhelper: the machines are where services would be",
			files: files{
				"talconfig.yaml": "talosVersion: v1.14.0\n" + strings.ReplaceAll(talconfig, "10.5.0.", "10.96.0.") +
					"controlPlane: {networkInterfaces: *nics}\n",
			},
			want: []string{"talconfig.yaml:11:19: error: vip-cluster-network"},
		},
		{
			name: "talhelper: services are elsewhere",
			files: files{
				"talconfig.yaml": "talosVersion: v1.14.0\nclusterSvcNets: [10.43.0.0/16]\n" +
					strings.ReplaceAll(talconfig, "10.5.0.", "10.96.0.") +
					"controlPlane: {networkInterfaces: *nics}\n",
			},
			want: nil,
		},
		{
			name:  "talm: two machines with one address",
			files: files{"1.yaml": talm(1, "10.5.0.2"), "2.yaml": talm(2, "10.5.0.2"), "3.yaml": talm(3, "10.5.0.4")},
			want:  []string{"2.yaml:2:1: error: machines-apart"},
		},
		{
			name:  "aliases of one network card",
			files: files{"1.yaml": alias(1), "2.yaml": alias(2), "3.yaml": alias(3)},
			want:  []string{"2.yaml:7:10: error: machines-apart", "3.yaml:7:10: error: machines-apart"},
		},
		{
			name: "talosctl prints two configurations of a machine",
			files: files{
				"a.yaml": strings.Repeat(
					"node: 10.5.0.2\n"+
						"metadata: {type: MachineConfigs.config.talos.dev}\n"+
						"spec:\n"+
						"  machine: {type: controlplane, network: {interfaces: [{interface: eth0, dhcp: true, vip: {ip: 10.5.0}}]}}\n"+
						"---\n",
					2,
				),
			},
			want: []string{"a.yaml:4:96: error: vip-address"},
		},
		{
			name: "talhelper: a patch that is no text",
			files: files{
				"talconfig.yaml": talconfig +
					"controlPlane:\n" +
					"  patches: [{machine: {network: {interfaces: [{interface: eth0, dhcp: true, vip: {ip: 10.5.0.50}}]}}}]\n",
			},
			want: nil,
		},
		{
			name:  "Omni: a class of machines, and a patch in a file",
			files: files{"omni/cluster.yaml": omni, "omni/vip.yaml": fmt.Sprintf(vip, "10.5.0")},
			want:  []string{"omni/vip.yaml:1:74: error: vip-address"},
		},
		{name: "Omni: without the file", files: files{"omni/cluster.yaml": omni}, want: []string{"omni/cluster.yaml:8:23: error: invalid"}},
		{
			name: "Cluster API: a whole configuration",
			files: files{
				"capi.yaml": fmt.Sprintf(capi, "none") + "      data: |\n        #!talos\n        " + fmt.Sprintf(vip, "10.5.0") + "\n",
			},
			want: []string{"capi.yaml:9:82: error: vip-address"},
		},
		{
			name: "Cluster API: JSON patches",
			files: files{
				"capi.yaml": fmt.Sprintf(capi, "init") +
					"      configPatches:\n" +
					"        - {op: add, path: /machine/network/interfaces, value: [{interface: eth0, vip: {ip: 10.5.0.50}}]}\n" +
					"  infrastructureTemplate: {kind: MetalMachineTemplate}\n",
			},
			want: []string{"capi.yaml:8:64: error: vip-link-unaddressed"},
		},
		{
			name: "topf: a template may give the link its address",
			files: files{
				"topf.yaml":      "clusterEndpoint: https://10.5.0.50:6443\nnodes: [{host: a, ip: 10.5.0.2, role: control-plane}]\n",
				"all/1.yaml":     strings.Replace(fmt.Sprintf(vip, "10.5.0.50"), "dhcp: true, ", "", 1),
				"all/2.yaml.tpl": "{{ .Data }}",
			},
			want: []string{"all/2.yaml.tpl:1:1: error: syntax", "topf.yaml:2:9: note: control-planes"},
		},
	} {
		expectFindings(t, tt.name, tt.files, nil, tt.want...)
	}
}

func TestOmniPatchResource(t *testing.T) {
	const resource = `metadata: {namespace: default, type: ConfigPatches.omni.sidero.dev, id: %d-files}
spec:
  data: |
    machine:
      files:
        - {path: %s/policy.yaml, op: create, permissions: 0o644, content: "{}"}
`
	const template = "kind: Cluster\nname: home\ntalos: {version: v1.11.5}\n---\nkind: ControlPlane\nmachines: [a]\n"
	patches := fmt.Sprintf(resource, 400, "/var") + "---\n" + fmt.Sprintf(resource, 401, "/etc")
	for _, all := range []files{{"patches.yaml": patches}, {"patches.yaml": patches, "cluster.yaml": template}} {
		if got, _ := lintDirectory(all); len(got) != 1 || got[0] != "patches.yaml:13: warning: invalid" {
			t.Errorf("findings in %d files = %q; want one at the second patch's path", len(all), got)
		}
	}
}

func TestOmniPatchResourcesAreComparedWithinTheirCluster(t *testing.T) {
	const resource = `metadata: {type: ConfigPatches.omni.sidero.dev, labels: {omni.sidero.dev/cluster: %s}}
spec:
  data: |
    machine: {network: {hostname: cp-1, interfaces: [{interface: eth0, addresses: [%s/24], vip: {ip: 10.5.0.50}}]}}
`
	for cluster, wantDuplicate := range map[string]bool{"home": true, "office": false} {
		got, _ := lintDirectory(files{
			"a.yaml": fmt.Sprintf(resource, "home", "10.5.0.2"),
			"b.yaml": fmt.Sprintf(resource, cluster, "10.5.0.3"),
		})
		if strings.Contains(strings.Join(got, " "), "machines-apart") != wantDuplicate {
			t.Errorf("findings in the clusters home and %s = %q; want a duplicate hostname: %t", cluster, got, wantDuplicate)
		}
	}
}

func TestNewEndpointNamesItsSideEffect(t *testing.T) {
	config := replaceText(talconfig, "https://10.5.0.50:6443", "https://10.5.0.2:6443")
	_, result := lintDirectory(files{"talconfig.yaml": config})
	i := slices.IndexFunc(result.Findings, func(f Finding) bool { return f.ID == "endpoint-one-machine" })
	if i < 0 || !strings.Contains(result.Findings[i].What, "service account tokens") {
		t.Errorf("findings = %+v; want endpoint-one-machine with a warning about tokens", result.Findings)
	}
}

func TestOmniPatchResourceWithoutReadablePatchIsSkipped(t *testing.T) {
	for _, data := range []string{"ENC[AES256_GCM,data:YWJj,iv:YWJj,tag:YWJj,type:str]", "${patch}", "|\n    {{- .Values.patch | nindent 4 }}"} {
		resource := "metadata: {type: ConfigPatches.omni.sidero.dev, id: 400-cluster}\nspec:\n  data: " + data + "\n"
		got, result := lintDirectory(files{"patch.yaml": resource})
		if len(got) > 0 || len(result.Left) != 1 || result.Left[0].Why != "" {
			t.Errorf("%s: findings = %q, skipped = %+v; want the file skipped as unrelated", data, got, result.Left)
		}
	}
}
