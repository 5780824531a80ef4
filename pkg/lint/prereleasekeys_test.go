package lint

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	talos "github.com/siderolabs/talos/pkg/machinery/config/machine"
)

const (
	eth0With  = documentHeader + "LinkConfig\nname: eth0\naddresses: "
	vipOnEth0 = documentHeader + "Layer2VIPConfig\nname: 10.5.0.50\nlink: eth0\n"
)

// lintPatch lints a patch of the configuration that Talos 1.14 generates, which Talos 1.15 also accepts.
func lintPatch(t *testing.T, version, patch string) *Result {
	t.Helper()
	config := []File{{Name: "controlplane.yaml", Data: []byte(genConfig(t, 14, talos.TypeControlPlane))}}
	return LintFor(version, config, []File{{Name: "patch.yaml", Data: []byte(patch)}}, nil)
}

func TestKeysOfTalos115(t *testing.T) {
	const (
		scoped    = "addresses: [{address: 10.8.0.1/24}, {address: 10.9.0.1/32, scope: host}]"
		bond      = "BondConfig\nname: bond0\nlinks: [eth1, eth2]\nbondMode: active-backup\n"
		ethernet  = "EthernetConfig\nname: uplinks\n"
		neighbor  = "BGPInstanceConfig\nname: main\nneighbors:\n- address: 10.5.0.1\n- address: 10.5.0.254\n  "
		container = "ContainerConfig\nname: web\nimage: nginx\n"
		volume    = "UserVolumeConfig\nname: data\nprovisioning: {diskSelector: {match: system_disk}, minSize: 1GiB}\n"
		nfs       = "ExternalVolumeConfig\nname: share\nfilesystemType: nfs\nmount: {nfs: {server: 192.0.2.9, path: /share, version: '4.2'}}"
		wireguard = "WireguardConfig\nname: wg0\nprivateKey: AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=\n"
	)
	for _, tt := range []struct{ key, document string }{
		{"scope", "LinkConfig\nname: eth1\n" + scoped},
		{"scope", bond + scoped},
		{"scope", "BridgeConfig\nname: br0\nlinks: [eth1]\n" + scoped},
		{"scope", "DummyLinkConfig\nname: dummy0\n" + scoped},
		{"scope", "MacVLANConfig\nname: mv0\nparent: eth1\n" + scoped},
		{"scope", "VLANConfig\nname: eth0.8\nvlanID: 8\nparent: eth0\n" + scoped},
		{"scope", "VRFConfig\nname: blue\nlinks: [eth1]\ntable: '8'\n" + scoped},
		{"scope", "VXLANConfig\nname: vxlan8\nid: 8\nparent: eth0\n" + scoped},
		{"scope", "VethConfig\nname: veth0\npeer: {name: veth1}\n" + scoped},
		{"scope", "VethConfig\nname: veth0\npeer: {name: veth1, " + scoped + "}"},
		{"scope", wireguard + scoped},
		{"primary", bond + "primary: eth1"},
		{"selector", ethernet + "selector: {match: link.driver == 'igb'}"},
		{"match", ethernet + "selector: {match: link.driver == 'igb'}"},
		{"autoneg", ethernet + "flowControl: {autoneg: true}"},
		{"authPassword", neighbor + "authPassword: example"},
		{"ebgpMultiHop", neighbor + "ebgpMultiHop: 2"},
		{"notification", neighbor + "gracefulRestart: {enabled: true, notification: true}"},
		{"logLevel", "ResolverConfig\nhostDNS: {enabled: true, logLevel: debug}"},
		{"group", volume + "mount: {owner: 1000, group: 1000, mode: 0o750}"},
		{"chunkSize", volume + "trim: {chunkSize: 1GiB, chunkDelay: 1s, minLength: 1MiB}"},
		{"chunkDelay", "VolumeConfig\nname: EPHEMERAL\ntrim: {chunkDelay: 1s}"},
		{"minLength", "ExistingVolumeConfig\nname: old\ndiscovery: {volumeSelector: {match: volume.name == 'xfs'}}\ntrim: {minLength: 1MiB}"},
		{"chunkSize", "FilesystemTrimConfig\nchunkSize: 1GiB\nchunkDelay: 1s\nminLength: 1MiB"},
		{"server", nfs},
		{"destination", container + "devices: [{rawVolume: {name: raw, destination: /dev/raw}}]"},
		{"options", container + "mounts: [{volume: {name: data, destination: /data, options: [ro]}}]"},
		{"condition", container + "dependsOn: {containers: [{name: db, condition: healthy}]}"},
		{"stopTimeout", container + "lifecycle: {stopTimeout: 5s, restart: {policy: always}}"},
		{"readOnlyRootFS", container + "security: {readOnlyRootFS: true, seccompProfile: {type: default}}"},
		{"seccompProfile", container + "security: {seccompProfile: unconfined}"},
		{"swap", container + "resources: {limits: {swap: 1GiB}}"},
		{"kubeconfig", "KubeAuthorizerConfig\nname: hook\ntype: Webhook\nkubeconfig: example"},
		{"content", "KubeCredentialProviderConfig\nconfigFiles: [{name: a, content: b}]"},
		{"healthzPort", "KubeFlannelCNIConfig\nkubeNetworkPoliciesArgs: [-v=2]\nhealthzPort: 8081"},
		{"hostnames", "StaticEndpointsConfig\nhostnames: [cp.example]"},
		{"reserved", "WorkloadResourceConfig\nreserved: {memory: 1GiB}"},
	} {
		kind, _, _ := strings.Cut(tt.document, "\n")
		t.Run(kind+"/"+tt.key, func(t *testing.T) {
			document := documentHeader + tt.document + "\n"
			network := eth0With + "[{address: 10.5.0.2/24}]\n" + vipOnEth0
			for _, version := range []string{"", "v1.15.0-beta.1", "v1.15.0"} {
				if result := lintPatch(t, version, network+document); summarizeFindings(result) != "" || len(result.VIPs) != 1 {
					t.Errorf("version %q: %+v with VIPs %q; want one VIP and no finding", version, result.Findings, result.VIPs)
				}
				// After a rejected link key, lint would skip this check.
				unaddressed := documentHeader + "LinkConfig\nname: eth0\n" + vipOnEth0 + document
				if got := summarizeFindings(lintPatch(t, version, unaddressed)); !strings.HasPrefix(got, "error: vip-link") {
					t.Errorf("version %q, VIP on a link without an address: got %q; want an error", version, got)
				}
				misspelled := lintPatch(t, version, network+strings.Replace(document, tt.key+":", tt.key+"x:", 1))
				isCorrection := func(f Finding) bool { return f.Severity == Error && f.Instead == tt.key }
				if !slices.ContainsFunc(misspelled.Findings, isCorrection) {
					t.Errorf("version %q, misspelled key: %+v; want an error that suggests %s", version, misspelled.Findings, tt.key)
				}
			}
			if got := summarizeFindings(lintPatch(t, "v1.14.5", network+document)); got != "error: invalid" && got != "error: release" {
				t.Errorf("Talos 1.14: got %q; want an error", got)
			}
		})
	}
}

// talosctl upgrade does not update the installer image, so the node may accept these keys.
func TestOutdatedImageAllowsNewChildrenOfNewerKeys(t *testing.T) {
	const image = "machine: {install: {disk: /dev/sda, image: 'ghcr.io/siderolabs/installer:v1.14.5'}}\n"
	for _, document := range []string{
		"VolumeConfig\nname: EPHEMERAL\ntrim: {chunkSize: 1GiB}",
		"ResolverConfig\nhostDNS: {enabled: true, logLevel: debug}",
	} {
		patch := []File{{Name: "patch.yaml", Data: []byte(image + documentHeader + document)}}
		isUnknownKey := func(f Finding) bool { return strings.HasPrefix(f.What, "unknown key") }
		for version, want := range map[string]bool{"": false, "v1.14.5": true} {
			if result := LintFor(version, patch, nil, nil); slices.ContainsFunc(result.Findings, isUnknownKey) != want {
				t.Errorf("%q for %q: %+v; want an unknown key: %t", document, version, result.Findings, want)
			}
		}
	}
}

// A scope hides no mistake, because the kernel still uses the address.
func TestAddressScope(t *testing.T) {
	const (
		node  = "{address: 10.5.0.%d/24}, "
		dummy = documentHeader + "DummyLinkConfig\nname: dummy0\naddresses: "
	)
	for _, tt := range []struct{ name, addresses, more, want string }{
		{"same address on a private link", node, dummy + "[{address: 10.9.0.1/32, scope: host}]\n", ""},
		{"service address on a private link", node, dummy + "[{address: 10.96.0.10/32, scope: host}]\n", ""},
		{"same address on the shared link", node + "{address: 10.9.0.1/24, scope: link}", "", "error: machines-apart"},
		{"address of another node", node + "{address: 10.5.0.3/32, scope: host}", "", "error: machines-apart"},
		{"gateway beside a link address", node + "{address: 10.9.0.%[1]d/29, scope: link}", "routes: [{gateway: 10.9.0.1}]\n", ""},
		{"own address as the gateway", "{address: 10.5.0.%d/24, scope: link}", "routes: [{gateway: 10.5.0.2}]\n", "error: gateway-unreachable"},
		{"VIP beside a link address", "{address: 10.5.0.%d/24, scope: link}", "", ""},
		{"VIP outside the subnet", "{address: 10.6.0.%d/24, scope: link}", "", "error: vip-subnet"},
		{"VIP as a host address", node + "{address: 10.5.0.50/32, scope: host}", "", "error: vip-taken"},
		{"invalid route", node, "routes: [{destination: 0.0.0.0/0, gateway: 10.5.0.1}]\n", "warning: invalid"},
	} {
		var configs []File
		for i := 2; i <= 4; i++ {
			text := genConfig115(t) + eth0With + "[" + fmt.Sprintf(tt.addresses, i) + "]\n" + tt.more + vipOnEth0
			configs = append(configs, File{Name: fmt.Sprintf("cp-%d.yaml", i), Data: []byte(text)})
		}
		if result := LintFor("v1.15.0", configs, nil, nil); summarizeFindings(result) != tt.want {
			t.Errorf("%s: got %q; want %q\n%+v", tt.name, summarizeFindings(result), tt.want, result.Findings)
		}
	}
}

func TestValuesOfTalos115(t *testing.T) {
	const (
		link   = "LinkConfig\nname: eth1\naddresses: "
		bond   = "BondConfig\nname: bond0\nlinks: [eth1, eth2]\n"
		volume = "UserVolumeConfig\nname: data\nprovisioning: {diskSelector: {match: system_disk}, minSize: 1GiB}\n"
	)
	network := eth0With + "[{address: 10.5.0.2/24}]\n" + vipOnEth0 + documentHeader
	for _, tt := range []struct{ version, document, want string }{
		{"", link + "[{address: 10.9.0.1/24, scope: world}]", "error: invalid"},
		{"", link + "[{address: 10.9.0.1/24, scope: [host]}]", "error: invalid"},
		{"", link + "[{address: 'fd00::2/64', scope: link}]", "error: invalid"},
		{"", link + "[{address: 10.9.0.1/24, scope: '${SCOPE}'}]", ""},
		{"", bond + "bondMode: active-backup\nprimary: eth3", "error: invalid"},
		{"", bond + "bondMode: active-backup\nprimary: ETH1", "error: invalid"},
		{"", link + "[{address: 10.9.0.1/24, scope: Host}]", ""},
		{"", bond + "bondMode: active-backup\nprimary: [eth1]", "error: invalid"},
		{"", bond + "bondMode: 802.3ad\nprimary: eth1", "error: invalid"},
		{"", "BondConfig\nname: bond0\nbondMode: active-backup\nprimary: eth1", "error: invalid"},
		{"", "MacVLANConfig\nname: mv0\nparent: eth1\naddresses: [{address: 10.9.0.1/24, scope: globl}]", "error: invalid"},
		{"", "VethConfig\nname: veth0\npeer: {name: veth1, addresses: [{address: 10.9.0.1/24, scope: bogus}]}", "error: invalid"},
		{"", "EthernetConfig\nname: eth1\nflowControl.rx: false", "error: invalid"},
		{"", "BGPInstanceConfig\nname: main\nneighbors: [{address: 10.5.0.1, gracefulRestart: true}]", "error: invalid"},
		{"", "EthernetConfig\nname: uplinks\nselector: eth0", "error: invalid"},
		{"v1.15.0", volume + "filesystem: {type: nfs}", "error: invalid"},
		{"v1.14.5", "ExternalVolumeConfig\nname: share\nfilesystemType: nfs", "error: invalid"},
	} {
		result := lintPatch(t, tt.version, network+tt.document+"\n")
		if got := summarizeFindings(result); !strings.HasPrefix(got, tt.want) || (got == "") != (tt.want == "") {
			t.Errorf("%q for %q: %+v; want %q", tt.document, tt.version, result.Findings, tt.want)
		}
	}
}

func TestBondPrimaryIsCheckedAfterTheMerge(t *testing.T) {
	const (
		bond   = documentHeader + "BondConfig\nname: bond0\n"
		backup = "links: [eth0, eth1]\nbondMode: active-backup\n"
	)
	for _, tt := range []struct{ name, base, patch, want string }{
		{"patch adds a link", backup, "bondMode: active-backup\nlinks: [eth2]\nprimary: eth0", ""},
		{"change to LACP deletes the primary", backup + "primary: eth0\n", "bondMode: 802.3ad\nprimary: {$patch: delete}", ""},
		{"change to LACP keeps the primary", backup + "primary: eth0\n", "bondMode: 802.3ad", "error: invalid"},
		{"primary for LACP", "links: [eth0, eth1]\nbondMode: 802.3ad\n", "primary: eth0", "error: invalid"},
		{"patch fills in the primary", backup + "primary: ''\n", "primary: eth1", ""},
		{"primary is no link", backup, "primary: eth9", "error: invalid"},
	} {
		config := genConfig115(t) + bond + tt.base + "addresses: [{address: 10.5.0.2/24}]\n"
		result := LintFor("v1.15.0", []File{{Name: "cp.yaml", Data: []byte(config)}}, []File{{Name: "patch.yaml", Data: []byte(bond + tt.patch)}}, nil)
		hasError := slices.ContainsFunc(result.Findings, func(f Finding) bool { return f.Severity == Error })
		if hasError != (tt.want != "") || !strings.Contains(summarizeFindings(result), tt.want) {
			t.Errorf("%s: %+v; want %q", tt.name, result.Findings, tt.want)
		}
	}
}

func TestBondPrimaryInPartialFiles(t *testing.T) {
	const bond = documentHeader + "BondConfig\nname: bond0\n"
	for patch, want := range map[string]Severity{
		bond + "primary: [eth0]":                    Error,
		bond + "primary: ''":                        Error,
		bond + "bondMode: 802.3ad\nprimary: eth0":   Error,
		bond + "links: [eth0, eth1]\nprimary: eth7": Warning, // another patch can add the link
	} {
		result := LintFor("v1.15.0", []File{{Name: "patch.yaml", Data: []byte(patch)}}, nil, nil)
		isWanted := func(f Finding) bool { return f.Severity == want && strings.HasPrefix(f.What, "primary") }
		if !slices.ContainsFunc(result.Findings, isWanted) {
			t.Errorf("%q: %+v; want the severity %s", patch, result.Findings, want)
		}
	}
}

func TestBondPrimaryOfTalhelperInterface(t *testing.T) {
	const talconfig = `clusterName: test
talosVersion: v1.15.0
endpoint: https://10.5.0.50:6443
nodes:
- hostname: cp-1
  ipAddress: 10.5.0.2
  controlPlane: true
  installDisk: /dev/sda
  networkInterfaces:
  - {interface: bond0, addresses: [10.5.0.2/24], vip: {ip: 10.5.0.50}, bond: {mode: active-backup, interfaces: [eth0, eth1]}}
controlPlane: {patches: ['@patch.yaml']}
`
	_, result := lintDirectory(files{"talconfig.yaml": talconfig, "patch.yaml": documentHeader + "BondConfig\nname: bond0\nprimary: eth0"})
	if slices.ContainsFunc(result.Findings, func(f Finding) bool { return strings.HasPrefix(f.What, "primary") }) {
		t.Errorf("findings = %+v; want none for primary", result.Findings)
	}
}

func TestPatchesOfTalos115(t *testing.T) {
	const seccomp = "machine: {seccompProfiles: [{name: a.json, value: {defaultAction: SCMP_ACT_LOG}}]}\n"
	for _, patch := range []string{
		seccomp + documentHeader + "SeccompProfileConfig\nname: b.json", // only profiles of the same name conflict
		documentHeader + "WorkloadResourceConfig\nreserved: {$patch: delete}",
	} {
		talconfig := talconfigFor("v1.15.0", "v1.38.0", "controlPlane: {patches: ['@patch.yaml']}")
		if _, result := lintDirectory(files{"talconfig.yaml": talconfig, "patch.yaml": patch}); summarizeFindings(result) != "" {
			t.Errorf("%q: %+v; want no finding", patch, result.Findings)
		}
	}
}
