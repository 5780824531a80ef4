//go:build integration || slow

package lint

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// network is a control plane network setup with the VIP 10.5.0.50, written both as a
// machine.network.interfaces entry and as documents. N is a placeholder for the node number.
type network struct{ name, legacy, documents string }

var networks = []network{
	{
		name: "static addresses",
		legacy: `- interface: eth0
  addresses:
    - 10.5.0.1N/24
  routes:
    - network: 0.0.0.0/0
      gateway: 10.5.0.1
  mtu: 1500
  vip:
    ip: 10.5.0.50
`,
		documents: `apiVersion: v1alpha1
kind: LinkConfig
name: eth0
mtu: 1500
addresses:
  - address: 10.5.0.1N/24
routes:
  - gateway: 10.5.0.1
---
apiVersion: v1alpha1
kind: Layer2VIPConfig
name: 10.5.0.50
link: eth0
`,
	},
	{
		name: "DHCP on a chosen link",
		legacy: `- deviceSelector:
    hardwareAddr: "bc:24:11:00:00:1N"
  dhcp: true
  vip:
    ip: "10.5.0.50"
`,
		documents: `apiVersion: v1alpha1
kind: LinkAliasConfig
name: lan0
selector:
  match: mac(link.permanent_addr) == "bc:24:11:00:00:1N"
---
apiVersion: v1alpha1
kind: DHCPv4Config
name: lan0
---
apiVersion: v1alpha1
kind: Layer2VIPConfig
name: 10.5.0.50
link: lan0
`,
	},
	{
		name: "a VLAN on a bond",
		legacy: `- interface: bond0
  bond:
    mode: active-backup
    deviceSelectors:
      - hardwareAddr: 00:e0:4c:68:*
        driver: igb
  mtu: 9000
  dhcp: false
  vlans:
    - vlanId: 20
      addresses:
        - 10.5.0.1N/24
      routes:
        - network: 0.0.0.0/0
          gateway: 10.5.0.1
      vip:
        ip: 10.5.0.50
`,
		documents: `apiVersion: v1alpha1
kind: BondConfig
name: bond0
links:
  - enp1s0f0
  - enp1s0f1
bondMode: active-backup
---
apiVersion: v1alpha1
kind: VLANConfig
name: bond0.20
parent: bond0
vlanID: 20
addresses:
  - address: 10.5.0.1N/24
routes:
  - gateway: 10.5.0.1
---
apiVersion: v1alpha1
kind: Layer2VIPConfig
name: 10.5.0.50
link: bond0.20
`,
	},
}

// renderForNode returns the indented text for node n.
func renderForNode(text string, n, indent int) string {
	text = strings.ReplaceAll(text, "1N", fmt.Sprintf("1%d", n))
	before := strings.Repeat(" ", indent)
	return before + strings.TrimSuffix(strings.ReplaceAll(text, "\n", "\n"+before), before)
}

// handwrittenConfig returns a typical handwritten machine configuration that uses the same value for all
// secrets.
func handwrittenConfig(w network, n int, secret string) string {
	return strings.ReplaceAll(`---
# yaml-language-server: $schema=https://raw.githubusercontent.com/siderolabs/talos/refs/heads/main/website/content/v1.11/schemas/config.schema.json
version: v1alpha1
machine:
  type: controlplane
  token: SECRET
  ca:
    crt: SECRET
    key: SECRET
  certSANs: [127.0.0.1, 10.5.0.50]
  features:
    rbac: true
    kubePrism:
      enabled: true
      port: 7445
    hostDNS: {enabled: true, forwardKubeDNSToHost: false}
  kubelet:
    image: ghcr.io/siderolabs/kubelet:v1.33.3
    nodeIP:
      validSubnets:
        - 10.5.0.0/24
  install:
    image: factory.talos.dev/metal-installer/4c07b4dcf2cd2753:v1.11.0
    diskSelector:
      model: Samsung SSD 870
  nodeLabels:
    topology.kubernetes.io/zone: m
  sysctls:
    fs.inotify.max_user_watches: 1048576
    net.core.default_qdisc: fq
  network:
    hostname: cp-`+fmt.Sprint(n)+`
    nameservers: [10.5.0.1]
    interfaces:
`+renderForNode(w.legacy, n, 6)+`cluster:
  id: SECRET
  secret: SECRET
  token: SECRET
  clusterName: main
  controlPlane:
    endpoint: https://10.5.0.50:6443
  network:
    cni: {name: none}
    podSubnets: [10.42.0.0/16]
    serviceSubnets: [10.43.0.0/16]
  proxy: {disabled: true}
  etcd:
    advertisedSubnets: [10.5.0.0/24]
    ca:
      crt: SECRET
      key: SECRET
    extraArgs:
      listen-metrics-urls: http://0.0.0.0:2381
`, "SECRET", secret)
}

// layouts lists the ways to organize the configuration of three control plane nodes.
var layouts = []struct {
	name string
	make func(network) files
}{
	{"by hand", func(w network) files {
		return files{
			"cp-1.yaml": handwrittenConfig(w, 1, "op://talos/secrets/x"),
			"cp-2.yaml": handwrittenConfig(w, 2, "op://talos/secrets/x"),
			"cp-3.yaml": handwrittenConfig(w, 3, "op://talos/secrets/x"),
		}
	}},
	{"SOPS", func(w network) files {
		all := files{}
		for n := 1; n <= 3; n++ {
			all[fmt.Sprintf("cp-%d.sops.yaml", n)] = handwrittenConfig(w,
				n,
				fmt.Sprintf("ENC[AES256_GCM,data:AAA%d,iv:AAAA,tag:AAAA,type:str]", n),
			) +
				"sops:\n  encrypted_regex: ^(token|crt|key|secret|id)$\n  version: 3.9.0\n"
		}
		return all
	}},
	{"Talos 1.13", func(w network) files {
		all := files{}
		for n := 1; n <= 3; n++ {
			all[fmt.Sprintf("controlplane-%d.yaml", n)] = "machine:\n" +
				"  type: controlplane\n" +
				"  kubelet:\n" +
				"    nodeIP:\n" +
				"      validSubnets: [10.5.0.0/24]\n" +
				"cluster:\n" +
				"  controlPlane:\n" +
				"    endpoint: https://10.5.0.50:6443\n" +
				"---\n" +
				"apiVersion: v1alpha1\n" +
				"kind: HostnameConfig\n" +
				"hostname: cp-" +
				fmt.Sprint(n) + "\nauto: off\n---\n" + renderForNode(w.documents, n, 0)
		}
		return all
	}},
	{"fetched", func(w network) files {
		all := files{}
		for n := 1; n <= 3; n++ {
			all[fmt.Sprintf("10.5.0.1%d.yaml", n)] = fmt.Sprintf("node: 10.5.0.1%d\n"+
				"metadata:\n"+
				"    namespace: config\n"+
				"    type: MachineConfigs.config.talos.dev\n"+
				"    id: v1alpha1\n"+
				"    version: 2\n"+
				"    owner:\n"+
				"    phase: running\n"+
				"spec: |\n"+
				"%s",
				n,
				renderForNode(strings.TrimPrefix(handwrittenConfig(w, n, "Tm9uZQ=="), "---\n"), n, 4))
		}
		return all
	}},
	{"talhelper", func(w network) files {
		nodes := ""
		for n := 1; n <= 3; n++ {
			nodes += fmt.Sprintf("  - hostname: \"cp-%d\"\n"+
				"    ipAddress: \"10.5.0.1%d\"\n"+
				"    installDisk: /dev/vda\n"+
				"    controlPlane: true\n"+
				"    schematic: *schematic\n"+
				"    networkInterfaces:\n"+
				"%s",
				n, n, renderForNode(w.legacy, n, 6))
		}
		return files{"talos/talconfig.yaml": `---
clusterName: home-kubernetes
talosVersion: v1.11.3
kubernetesVersion: "${kubernetesVersion}"
endpoint: https://10.5.0.50:6443
clusterPodNets: ["10.69.0.0/16"]
clusterSvcNets: ["10.96.0.0/16"]
additionalApiServerCertSans: &sans ["10.5.0.50", 127.0.0.1]
additionalMachineCertSans: *sans
cniConfig: {name: none}
schematics: &schematic
  customization: {systemExtensions: {officialExtensions: [siderolabs/intel-ucode]}}
nodes:
` + nodes +
			`  - {hostname: worker-1, ipAddress: 10.5.0.21, controlPlane: false, installDisk: /dev/vda, networkInterfaces: [{interface: eth0, dhcp: true}]}
patches:
  - |-
    machine:
      network:
        nameservers:
          - 10.5.0.1
  - "@./patches/global/sysctl.yaml"
controlPlane:
  patches:
    - "@./patches/controller/cluster.yaml"
    - |-
      - op: add
        path: /cluster/apiServer/certSANs/-
        value: k8s.${SECRET_DOMAIN}
`, "talos/patches/global/sysctl.yaml": "machine:\n  sysctls:\n    vm.nr_hugepages: \"1024\"\n",
			"talos/patches/controller/cluster.yaml": "cluster:\n" +
				"  allowSchedulingOnControlPlanes: true\n" +
				"  aggregatorCA:\n" +
				"    crt: ${AGGREGATOR_CRT}\n" +
				"  etcd:\n" +
				"    extraArgs:\n" +
				"      listen-metrics-urls: http://0.0.0.0:2381\n" +
				"    advertisedSubnets:\n" +
				"      - 10.5.0.0/24\n"}
	}},
	{"topf", func(w network) files {
		all := files{
			"topf.yaml": "clusterName: main\n" +
				"clusterEndpoint: https://10.5.0.50:6443\n" +
				"kubernetesVersion: 1.35.0\n" +
				"talosVersion: 1.12.7\n" +
				"data: {region: home}\n" +
				"nodes:\n" +
				"  - {host: cp-1, ip: 10.5.0.11, role: control-plane}\n" +
				"  - {host: cp-2, ip: 10.5.0.12, role: control-plane}\n" +
				"  - {host: cp-3, ip: 10.5.0.13, role: control-plane}\n" +
				"  - {host: w-1, ip: 10.5.0.21, role: worker}\n",
			"all/01-install.yaml":              "machine:\n  install:\n    disk: /dev/vda\n",
			"worker/01-taints.yaml":            "machine:\n  nodeLabels:\n    role: worker\n",
			"control-plane/02-scheduling.yaml": "cluster:\n  allowSchedulingOnControlPlanes: true\n",
		}
		for n := 1; n <= 3; n++ {
			all[fmt.Sprintf("node/cp-%d/01-network.yaml", n)] = renderForNode(w.documents, n, 0)
		}
		return all
	}},
	{"talm", func(w network) files {
		all := files{
			"Chart.yaml":  "apiVersion: v2\nname: talos\nversion: 0.1.0\n",
			"values.yaml": "endpoint: https://10.5.0.50:6443\nfloatingIP: 10.5.0.50\n",
		}
		for n := 1; n <= 3; n++ {
			file := fmt.Sprintf("nodes/node%d.yaml", n)
			all[file] = fmt.Sprintf(`# talm: nodes=["10.5.0.1%d"], endpoints=["10.5.0.1%d"], templates=["templates/controlplane.yaml"]
# THIS FILE IS AUTOGENERATED. PREFER TEMPLATE EDITS OVER MANUAL ONES.
machine:
  type: controlplane
  kubelet:
    nodeIP:
      validSubnets:
        - 10.5.0.0/24
  network:
    hostname: node%d
    # -- Discovered interfaces:
    # enx9c6b0047066c:
    #   name: enp193s0f0
    interfaces:
%scluster:
  clusterName: talm
  controlPlane:
    endpoint: https://10.5.0.50:6443
`, n, n, n, renderForNode(w.legacy, n, 6))
		}
		return all
	}},
	{"Omni", func(w network) files {
		text := `kind: Cluster
name: weyma
kubernetes: {version: v1.34.2}
talos: {version: v1.11.5}
patches:
  - idOverride: 500-5100c0c3
    annotations: {name: User defined patch}
    inline:
      cluster:
        network:
          podSubnets: [10.244.0.0/16]
          serviceSubnets: [10.112.0.0/12]
---
kind: ControlPlane
machines:
  - b2107c00-1
  - b2107c00-2
  - b2107c00-3
patches:
  - name: scheduling
    inline: {cluster: {allowSchedulingOnControlPlanes: true}}
---
kind: Workers
machines:
  - 37e3e700-1
`
		for n := 1; n <= 3; n++ {
			text += fmt.Sprintf("---\n"+
				"kind: Machine\n"+
				"name: b2107c00-%d\n"+
				"install: {disk: /dev/vda}\n"+
				"patches:\n"+
				"  - name: network-%d\n"+
				"    inline:\n"+
				"      machine:\n"+
				"        network:\n"+
				"          hostname: cp-%d\n"+
				"          interfaces:\n"+
				"%s",
				n, n, n, renderForNode(w.legacy, n, 12))
		}
		return files{"cluster.yaml": text}
	}},
	{"Cluster API", func(w network) files { // one patch for all, so no address of one machine
		legacy := regexp.MustCompile(`(?m)^( *)addresses:\n.*\n *routes:\n.*\n.*\n`).ReplaceAllString(w.legacy, "${1}dhcp: true\n")
		return files{"cluster.yaml": `apiVersion: cluster.x-k8s.io/v1beta1
kind: Cluster
metadata: {name: talos}
spec:
  clusterNetwork: {pods: {cidrBlocks: ["10.42.0.0/16"]}}
---
apiVersion: infrastructure.cluster.x-k8s.io/v1alpha1
kind: ProxmoxCluster
metadata: {name: talos}
spec:
  controlPlaneEndpoint:
    host: 10.5.0.50
    port: 6443
---
apiVersion: controlplane.cluster.x-k8s.io/v1alpha3
kind: TalosControlPlane
metadata: {name: talos-cp}
spec:
  replicas: 3
  version: v1.35.0
  controlPlaneConfig:
    controlplane:
      generateType: controlplane
      talosVersion: v1.11.1
      configPatches:
        - op: add
          path: /cluster/allowSchedulingOnControlPlanes
          value: true
      strategicPatches:
        - |
          machine:
            network:
              interfaces:
` + renderForNode(strings.ReplaceAll(legacy, "dhcp: false\n", "dhcp: true\n"), 1, 16)}
	}},
	{"talhelper for Talos 1.13", func(w network) files {
		text := "x-disk: &disk /dev/sda\n" +
			"clusterName: home\n" +
			"talosVersion: v1.13.2\n" +
			"kubernetesVersion: v1.35.0\n" +
			"endpoint: https://10.5.0.50:6443\n" +
			"nodes:\n"
		for n := 1; n <= 3; n++ {
			text += fmt.Sprintf("  - hostname: cp-%d\n"+
				"    ipAddress: 10.5.0.1%d\n"+
				"    controlPlane: true\n"+
				"    installDisk: *disk\n"+
				"    networkInterfaces:\n"+
				"%s",
				n, n, renderForNode(w.legacy, n, 6))
		}
		return files{
			"talconfig.yaml": text +
				"  - {hostname: w-1, ipAddress: 10.5.0.21, controlPlane: false, installDisk: *disk}\n" +
				"patches: ['@./patches/sysctls.yaml']\n",
			"patches/sysctls.yaml": "machine:\n  sysctls: {vm.nr_hugepages: \"1024\"}\n",
			"talsecret.sops.yaml":  "cluster: {id: 'ENC[x]'}\nsops: {age: []}\n",
		}
	}},
	{"generated, with a patch for each machine", func(w network) files {
		all := files{
			"controlplane.yaml": "version: v1alpha1\n" +
				"machine: {type: controlplane, token: x}\n" +
				"cluster: {controlPlane: {endpoint: 'https://10.5.0.50:6443'}}\n",
			"worker.yaml": "version: v1alpha1\n" +
				"machine: {type: worker, token: x}\n" +
				"cluster: {controlPlane: {endpoint: 'https://10.5.0.50:6443'}}\n",
		}
		for n := 1; n <= 3; n++ {
			all[fmt.Sprintf("patches/cp-%d.patch", n)] = fmt.Sprintf("machine:\n  network:\n    hostname: cp-%d\n    interfaces:\n%s",
				n, renderForNode(w.legacy, n, 6))
		}
		return all
	}},
	{"in a repository with everything else", func(w network) files {
		all := files{
			"apps/x.yaml":        "apiVersion: v1\nkind: Service\nmetadata: [\n",
			"charts/values.yaml": "cluster: {name: x, replicas: 3}\nmachine: {cpu: 4}\n",
			"ci.yml":             "machine: {image: ubuntu}\njobs: {}\n",
			"talos/controlplane.yaml": "machine: {type: controlplane, token: '${TOKEN}'}\n" +
				"cluster: {controlPlane: {endpoint: 'https://10.5.0.50:6443'}}\n",
		}
		for n := 1; n <= 3; n++ {
			all[fmt.Sprintf("talos/cp-%d.yaml", n)] = handwrittenConfig(w, n, "${SECRET}")
		}
		return all
	}},
	{"patches", func(w network) files {
		return files{
			"patches/vip.yaml":     "- op: add\n  path: /machine/network/interfaces\n  value:\n" + renderForNode(w.legacy, 1, 4),
			"patches/cni.yaml":     "cluster:\n  network:\n    cni:\n      name: none\n",
			"patches/kubelet.yaml": "machine:\n  kubelet:\n    extraArgs:\n      rotate-server-certificates: true\n",
			"service.yaml":         "apiVersion: v1\nkind: Service\nmetadata: {name: x}\n",
		}
	}},
}

// TestAcceptsValidLayouts checks that valid configurations cause no errors or warnings and that their VIP is
// detected.
func TestAcceptsValidLayouts(t *testing.T) {
	for _, p := range layouts {
		for _, w := range networks {
			_, result := lintAndFormat(t, p.make(w))
			for _, f := range result.Findings {
				if f.Severity != Note {
					t.Errorf("%s, %s: %+v", p.name, w.name, f)
				}
			}
			if !slices.Equal(result.VIPs, []string{"10.5.0.50"}) {
				t.Errorf("%s, %s: the VIPs are %q; want 10.5.0.50", p.name, w.name, result.VIPs)
			}
		}
	}
}

// faults lists common mistakes. Each has a text replacement, for one file or all files, and the rule that
// should detect it.
var faults = []struct {
	name, old, new string
	everywhere     bool
	want           string
	needs          string // text without which the mistake cannot be found
}{
	{
		name:       "the VIP is off the subnet",
		old:        `10\.5\.0\.50`,
		new:        "10.6.0.50",
		everywhere: true,
		want:       "vip-subnet",
		needs:      `(ses:\n.*10|dress: "?10|nodes=\["10|node: 10|ip: 10)\.5\.0\.1[1-3]`,
	},
	{
		name:       "the VIP is a machine's address",
		old:        `10\.5\.0\.50`,
		new:        "10.5.0.12",
		everywhere: true,
		want:       "vip-taken",
		needs:      `(ses:\n.*10|dress: "?10|nodes=\["10|node: 10|ip: 10)\.5\.0\.12`,
	},
	{name: "the VIP has a netmask", old: `(ip: "?|name: )10\.5\.0\.50`, new: "${1}10.5.0.50/24", everywhere: false, want: "vip-address"},
	{name: "the VIP is a name", old: `(ip: "?|name: )10\.5\.0\.50`, new: "${1}vip.lan", everywhere: false, want: "vip-address"},
	{
		name:       "another VIP",
		old:        `(ip: "?|name: )10\.5\.0\.50`,
		new:        "${1}10.5.0.51",
		everywhere: false,
		want:       "vip-alike endpoint-reached",
		needs:      "ndpoint|cluster.x",
	},
	{name: "a misspelt key", old: `\bvip:`, new: "vips:", everywhere: false, want: "invalid"},
	{name: "a misspelt kind", old: `Layer2VIPConfig`, new: "Layer2VipConfig", everywhere: false, want: "invalid"},
	{name: "a misspelt list", old: `(?m)^( +)interfaces:`, new: "${1}interface:", everywhere: false, want: "invalid"},
	{name: "the VIP without its mapping", old: `vip:\n +ip: `, new: "vip: ", everywhere: false, want: "invalid"},
	{name: "a type in other words", old: `type: controlplane`, new: "type: control-plane", everywhere: false, want: "machine-type"},
	{name: "a gateway elsewhere", old: `gateway: 10\.5\.0\.1`, new: "gateway: 10.9.0.1", everywhere: false, want: "gateway-unreachable"},
	{name: "no prefix length", old: `(10\.5\.0\.1\d)/24`, new: "$1", everywhere: false, want: "address-prefix invalid"},
	{name: "one address twice", old: `10\.5\.0\.12`, new: "10.5.0.11", everywhere: true, want: "machines-apart"},
	{name: "one network card twice", old: `00:00:12`, new: "00:00:11", everywhere: true, want: "machines-apart"},
	{name: "no DHCP", old: `dhcp: true(\n +vip:)`, new: "dhcp: false$1", everywhere: false, want: "vip-link-unaddressed"},
	{
		name:       "an endpoint without its port",
		old:        `(ndpoint: https://10\.5\.0\.50):6443`,
		new:        "$1",
		everywhere: true,
		want:       "endpoint-reached",
	},
	{name: "another endpoint", old: `(ndpoint: https://10\.5\.0\.5)0`, new: "${1}1", everywhere: true, want: "endpoint-reached"},
	{name: "a tab", old: `\n  (\w+:)`, new: "\n\t$1", everywhere: false, want: "syntax"},
	{name: "a character like a space", old: `(interface|kind|hostname): `, new: "$1:\u00a0", everywhere: false, want: "syntax"},
	{name: "a list that is not closed", old: `(?m)^( +\w+): \[([^\]\n]*)\]$`, new: "$1: [$2", everywhere: false, want: "syntax"},
}

// injectFault replaces text in one file or in all files. It returns false if no file contains the text.
func injectFault(all files, old, replacement string, everywhere bool) bool {
	mistake, done := regexp.MustCompile(old), false
	for _, name := range slices.Sorted(maps.Keys(all)) {
		at := mistake.FindStringSubmatchIndex(all[name])
		if at == nil || strings.HasPrefix(all[name], "apiVersion: v1\n") {
			continue
		}
		if everywhere {
			all[name], done = mistake.ReplaceAllString(all[name], replacement), true
			continue
		}
		text := all[name]
		all[name] = text[:at[0]] + string(mistake.ExpandString(nil, replacement, text, at)) + text[at[1]:]
		return true
	}
	return done
}
