package lint

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
)

// files maps the file names in a directory to their contents.
type files map[string]string

// lintAndFormat lints the files and formats the findings as FILE:LINE:COLUMN: severity: ID.
func lintAndFormat(t testing.TB, all files, patches ...string) (list []string, result *Result) {
	t.Helper()
	var given, changes []File
	for name := range all {
		others := strings.HasPrefix(name, "apps/") || strings.HasPrefix(name, "charts/") || name == "ci.yml"
		given = append(given, File{Name: name, Data: []byte(all[name]), Found: others})
	}
	slices.SortFunc(given, func(a, b File) int { return strings.Compare(a.Name, b.Name) })
	for i, patch := range patches {
		changes = append(changes, File{Name: fmt.Sprintf("patch-%d.yaml", i), Data: []byte(patch)})
	}
	result = Lint(given, changes, func(name string) ([]byte, error) {
		if text, ok := all[name]; ok {
			return []byte(text), nil
		}
		return nil, fs.ErrNotExist
	})
	for _, f := range result.Findings {
		list = append(list, fmt.Sprintf("%s:%d:%d: %s: %s", f.File, f.Line, f.Column, f.Severity, f.ID))
	}
	return list, result
}

// expectFindings fails the test unless Lint reports exactly the given findings.
func expectFindings(t *testing.T, name string, all files, patches []string, want ...string) {
	t.Helper()
	got, result := lintAndFormat(t, all, patches...)
	if !slices.Equal(got, want) {
		t.Errorf("%s: lint says\n  %s\nwant\n  %s\nin words: %+v", name, strings.Join(got, "\n  "), strings.Join(want, "\n  "), result.Findings)
	}
}

// TestRealWorldCases covers real-world mistakes that talosctl validate accepts.
func TestRealWorldCases(t *testing.T) {
	messages := newTranscript(t)
	for dir, want := range map[string][]string{
		"vip-in-the-pool-of-a-load-balancer": {
			"lan.yaml:14:27: warning: vip-taken",
		},
		"vip-off-the-subnet": {
			"cp-1.yaml:8:21: error: vip-subnet",
			"cp-2.yaml:2:1: warning: control-planes",
			"cp-2.yaml:8:21: error: vip-subnet",
		},
		"vip-on-two-of-three": {
			"cp-1.yaml:5:9: error: vip-alike",
		},
		"etcd-election-timeout": {
			"cp-1.yaml:9:35: note: etcd-timeouts",
		},
		"vip-and-nothing-else-on-the-link": {
			"documents.yaml:10:7: error: vip-link-unaddressed",
			"legacy.yaml:6:9: error: vip-link-unaddressed",
		},
		"vip-on-the-parent-of-its-vlan": {
			"documents.yaml:17:7: error: vip-link",
		},
		"characters-that-look-like-spaces": {
			"fence.yaml:1:1: error: syntax",
			"no-break-space.yaml:2:8: error: syntax",
			"tab.yaml:5:1: error: syntax",
		},
		"defaults-that-patches-delete": nil,
		"dollar-written-twice":         {"talconfig.yaml:2:15: note: release"},
		"fetched-from-the-machines": {
			"cp-1.yaml:20:25: error: vip-subnet",
			"cp-2.yaml:20:25: error: vip-subnet",
			"cp-3.yaml:20:25: error: vip-subnet",
		},
		"keys-that-documents-have-replaced": {
			"1.13/node/cp-a/name.yaml:1:31: error: release",
			"1.14/talconfig.yaml:13:11: error: release",
			"1.14/talconfig.yaml:15:11: error: release",
		},
		"json-patch-beside-the-vip":     nil,
		"json-patch-file":               {"vip.yaml:7:9: error: invalid"},
		"newer-document-beside-the-vip": nil,
		"one-entry-for-three-machines": {
			"vip-is-the-second/talconfig.yaml:6:16: error: vip-taken",
		},
		"nodes-in-the-service-subnet": {
			"cp-1.yaml:9:19: error: vip-cluster-network",
			"cp-1.yaml:1:1: note: control-planes",
		},
		"one-mac-on-three-machines": {
			"cp-2.yaml:6:40: error: machines-apart",
			"cp-3.yaml:6:40: error: machines-apart",
		},
		"only-secrets-encrypted": {
			"controlplane.sops.yaml:8:19: error: vip-subnet",
			"controlplane.sops.yaml:1:1: note: control-planes",
		},
		"patch-that-is-not-there": {"talconfig.yaml:10:7: error: invalid"},
		"patches-inside-other-manifests": {
			"capi.yaml:16:29: error: vip-subnet",
			"omni-cluster.yaml:15:27: error: machines-apart",
			"omni-cluster.yaml:16:25: error: vip-subnet",
		},
		"patches-that-belong-together":       nil,
		"references-for-secrets":             {"controlplane.yaml:1:1: warning: kubeprism-off"},
		"talconfig-patch-that-talos-refuses": {"talconfig.yaml:12:11: error: invalid"},
		"talosconfig-in-the-folder":          {"talosconfig:4:17: error: talosconfig-endpoint"},
		"templates": {
			"talconfig.yaml.j2:2:1: error: syntax",
		},
		"title-above-the-yaml": {"vip.yaml:1:1: error: syntax"},
		"true-with-a-capital":  {"talconfig.yaml:4:5: note: control-planes"},
		"type-written-otherwise": {
			"cp-1.yaml:2:9: error: machine-type",
			"cp-2.yaml:2:9: error: machine-type",
			"cp-3.yaml:2:9: error: machine-type",
		},
		"variable-beside-the-vip": {"talconfig.yaml:2:15: note: release"},
	} {
		all := files{}
		for name, text := range loadCases(t) {
			if inside, ok := strings.CutPrefix(name, dir+"/"); ok {
				all[inside] = text
			}
		}
		_, result := lintAndFormat(t, all)
		messages.add(result)
		var got []string
		for _, f := range result.Findings {
			got = append(got, fmt.Sprintf("%s:%d:%d: %s: %s", f.File, f.Line, f.Column, f.Severity, f.ID))
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: lint says\n  %s\nwant\n  %s", dir, strings.Join(got, "\n  "), strings.Join(want, "\n  "))
		}
	}
}

// loadCases returns the files in testdata/cases.
func loadCases(t testing.TB) files {
	t.Helper()
	all := files{}
	root := os.DirFS("testdata/cases")
	if err := fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := fs.ReadFile(root, name)
		all[name] = string(text)
		return err
	}); err != nil {
		t.Fatal(err)
	}
	return all
}

// controlPlane returns a legacy-style configuration with a static address, the VIP 10.5.0.50 and any
// additional lines.
func controlPlane(host string, n int, more ...string) string {
	return fmt.Sprintf(`machine:
  type: controlplane
  network:
    hostname: %s
    interfaces:
      - interface: eth0
        addresses: [10.5.0.%d/24]
        vip: {ip: 10.5.0.50}
cluster:
  controlPlane: {endpoint: "https://10.5.0.50:6443"}
%s`, host, n, strings.Join(more, ""))
}

func threeNodeCluster(first string) files {
	return files{"1.yaml": first, "2.yaml": controlPlane("cp-2", 3), "3.yaml": controlPlane("cp-3", 4)}
}

func replaceText(text, old, replacement string) string {
	if !strings.Contains(text, old) {
		panic(old + " is not in the text")
	}
	return strings.Replace(text, old, replacement, 1)
}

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
		name string
		all  files
		want []string
	}{
		{"three alike are fine", threeNodeCluster(cp), nil},
		{"documents are fine", link(static, document), nil},
		{"a VIP document alone leaves default DHCP on", link(document), nil},
		{"both styles in one file", link("machine:\n  network:\n    interfaces: [{interface: eth0, addresses: [10.5.0.2/24]}]\n", document), nil},

		{"no address", vip("vip: {ip: cluster}"), []string{"1.yaml:8:19: error: vip-address"}},
		{"with a netmask", link(static, replaceText(document, "10.5.0.50", "10.5.0.50/24")), []string{"a.yaml:8:7: error: vip-address"}},
		{"a variable may give DHCP", threeNodeCluster(replaceText(cp, "addresses: [10.5.0.2/24]", "dhcp: ${DHCP}")), nil},
		{"two variables are two links", threeNodeCluster(replaceText(cp, "- interface: eth0\n        addresses: [10.5.0.2/24]",
			"- {interface: \"${LAN}\", addresses: [10.5.0.2/24]}\n      - interface: ${WAN}\n        addresses: [10.9.0.2/24]")), []string{"1.yaml:7:9: error: vip-link"}},
		{"a variable may be anything", vip("vip: {ip: \"${VIP}\"}"), nil},
		{"two mistakes in one line", link(static, "{apiVersion: v1alpha1, kind: Layer2VIPConfig, name: 10.5.0.255, link: eth0, colour: red}\n"), []string{"a.yaml:6:53: error: vip-address", "a.yaml:6:77: error: invalid"}},
		{"loopback", link(replaceText(document, "10.5.0.50", "127.0.0.1")), []string{"a.yaml:3:7: error: vip-address"}},
		{"broadcast", link(static, replaceText(document, "10.5.0.50", "10.5.0.255")), []string{"a.yaml:8:7: error: vip-address"}},
		{"the network itself", link(static, replaceText(document, "10.5.0.50", "10.5.0.0")), []string{"a.yaml:8:7: error: vip-address"}},

		{"off the subnet", link(static, replaceText(document, "10.5.0.50", "10.6.0.50")), []string{"a.yaml:8:7: error: vip-subnet"}},
		{"off the subnet, with a route through a gateway", link(static+"routes: [{destination: 10.6.0.0/24, gateway: 10.5.0.1}]\n", replaceText(document, "10.5.0.50", "10.6.0.50")), []string{"a.yaml:9:7: error: vip-subnet"}},
		{"off the subnet, with a route to the link itself", link(static+"routes: [{destination: 10.6.0.0/24}]\n", replaceText(document, "10.5.0.50", "10.6.0.50")), nil},
		{"IPv6 off the subnet", link(replaceText(static, "10.5.0.2/24", "fd00::2/64"), replaceText(document, "10.5.0.50", "fd01::50")), []string{"a.yaml:8:7: warning: vip-subnet"}},
		{"IPv6 where only IPv4 is static", link(static, replaceText(document, "10.5.0.50", "fd01::50")), nil},
		{"DHCP may give the subnet", link(replaceText(static, "addresses: [{address: 10.5.0.2/24}]", "up: true"), "apiVersion: v1alpha1\nkind: DHCPv4Config\nname: eth0\n", document), nil},
		{"Hetzner moves the VIP itself", link(static, replaceText(document, "Layer2VIPConfig\nname: 10.5.0.50", "HCloudVIPConfig\napiToken: x\nname: 10.6.0.50")), nil},
		{"so does Equinix", threeNodeCluster(replaceText(cp, "ip: 10.5.0.50", "ip: 10.5.0.50, equinixMetal: {apiToken: x}")), nil},
		{"on another link", link(static, replaceText(document, "eth0", "eth1")), []string{"a.yaml:9:7: error: vip-link"}},
		{"on a link that may be the same", link(static, replaceText(document, "eth0", "enp3s0")), nil},
		{"on an alias of it", link("apiVersion: v1alpha1\nkind: LinkAliasConfig\nname: net%d\nselector: {match: 'true'}\n", static, replaceText(document, "eth0", "net0")), nil},
		{"on the parent of a VLAN, in the legacy style", threeNodeCluster(replaceText(cp, "addresses: [10.5.0.2/24]", "vlans: [{vlanId: 5, addresses: [10.5.0.2/24]}]")), []string{"1.yaml:6:9: error: vip-link"}},
		{"on a VLAN without addresses", link("machine: {type: controlplane, network: {interfaces: [{interface: eth0, dhcp: true, vlans: [{vlanId: 5, vip: {ip: 10.6.0.50}}]}]}}\n"),
			[]string{"a.yaml:1:92: warning: vip-link-unaddressed"}},
		{"a patch may leave the addresses to another", link("machine: {network: {interfaces: [{interface: eth0, vip: {ip: 10.5.0.50}}]}}\n"), []string{"a.yaml:1:34: warning: vip-link-unaddressed"}},
		{"an ignored interface", link("machine: {type: controlplane, network: {interfaces: [{interface: eth0, ignore: true, vip: {ip: 10.5.0.50}}]}}\n"), nil},

		{"among the static addresses", threeNodeCluster(replaceText(cp, "[10.5.0.2/24]", "[10.5.0.2/24, 10.5.0.50/32]")), []string{"1.yaml:7:34: error: vip-taken"}},
		{"another machine's address", threeNodeCluster(replaceText(cp, "10.5.0.2/24", "10.5.0.50/24")), []string{"1.yaml:7:21: error: vip-taken"}},
		{"the gateway", threeNodeCluster(replaceText(cp, "vip: {", "routes: [{network: 0.0.0.0/0, gateway: 10.5.0.50}]\n        vip: {")), []string{"1.yaml:8:48: error: vip-taken"}},
		{"in the subnet of services", threeNodeCluster(replaceText(cp, "cluster:\n", "cluster:\n  network: {podSubnets: [10.244.0.0/16], serviceSubnets: [10.0.0.0/12]}\n")), []string{
			"1.yaml:8:19: error: vip-cluster-network",
		}},

		{"a machine in the default subnet of pods", threeNodeCluster(strings.ReplaceAll(cp, "10.5.0.", "10.244.0.")), []string{
			"1.yaml:8:19: warning: vip-cluster-network",
			"3.yaml:1:1: warning: control-planes",
			"1.yaml:1:1: note: control-planes",
		}},
		{"no prefix length", threeNodeCluster(replaceText(cp, "10.5.0.2/24", "10.5.0.2")), []string{"1.yaml:7:21: error: address-prefix"}},
		{"no prefix length, and nothing needs it", threeNodeCluster(replaceText(cp, "[10.5.0.2/24]", "[10.5.0.2/24, 10.9.0.2]")), nil},

		{"a gateway elsewhere", threeNodeCluster(replaceText(cp, "vip: {", "routes: [{gateway: 10.6.0.1}]\n        vip: {")), []string{"1.yaml:8:28: error: gateway-unreachable"}},
		{"with a route to it", threeNodeCluster(replaceText(cp, "vip: {", "routes: [{network: 10.6.0.1/32}, {gateway: 10.6.0.1}]\n        vip: {")), nil},

		{"another VIP than the others", vip("vip: {ip: 10.5.0.51}"), []string{"1.yaml:8:19: error: vip-alike"}},
		{"no VIP", vip("mtu: 1500"), []string{"1.yaml:6:9: error: vip-alike"}},
		{"another cluster has another", files{"1.yaml": cp, "2.yaml": controlPlane("cp-2", 3), "3.yaml": controlPlane("cp-3", 4), "b.yaml": strings.ReplaceAll(controlPlane("b", 2), "10.5.0.", "10.6.0.")},
			[]string{"b.yaml:1:1: note: control-planes"}},
		{"two", files{"1.yaml": cp, "2.yaml": controlPlane("cp-2", 3)}, []string{"2.yaml:1:1: warning: control-planes"}},
		{"a file for several tells no number", files{"controlplane.yaml": "machine: {type: controlplane, network: {interfaces: [{interface: eth0, dhcp: true, vip: {ip: 10.5.0.50}}]}}\n"}, nil},
		{"another link", files{
			"1.yaml": "machine: {type: controlplane, network: {interfaces: [{interface: eth0, dhcp: true, vip: {ip: 10.5.0.50}}]}}\n",
			"2.yaml": "machine: {type: controlplane, network: {interfaces: [{interface: eth1, dhcp: true, vip: {ip: 10.5.0.50}}]}}\n",
			"3.yaml": "machine: {type: controlplane, network: {interfaces: [{interface: enp3s0, dhcp: true, vip: {ip: 10.5.0.50}}]}}\n",
		}, []string{"2.yaml:1:54: note: vip-links-alike"}},
		{"a worker, legacy", threeNodeCluster(strings.Replace(cp, "controlplane", "worker", 1)), []string{"1.yaml:8:19: error: vip-on-worker", "3.yaml:1:1: warning: control-planes"}},
		{"a worker, documents", link("machine: {type: worker}\n", document), []string{"a.yaml:5:7: warning: vip-on-worker"}},

		{"a type in other words", threeNodeCluster(replaceText(cp, "controlplane", "control-plane")), []string{"1.yaml:2:9: error: machine-type"}},
		{"an unknown type", threeNodeCluster(replaceText(cp, "controlplane", "etcd")), []string{"1.yaml:2:9: error: machine-type", "3.yaml:1:1: warning: control-planes"}},
		{"one address on two machines", threeNodeCluster(replaceText(cp, "10.5.0.2/24", "10.5.0.3/24")), []string{"2.yaml:7:21: error: machines-apart"}},
		{"one host name on two machines", threeNodeCluster(replaceText(cp, "cp-1", "cp-2")), []string{"2.yaml:4:15: error: machines-apart"}},
		{"one machine in two files", files{"1.yaml": cp, "1-copy.yaml": cp, "2.yaml": controlPlane("cp-2", 3), "3.yaml": controlPlane("cp-3", 4)}, nil},
		{"a further link may be alike", files{
			"1.yaml": replaceText(cp, "cluster:\n", "      - {interface: br0, addresses: [192.168.9.1/24]}\ncluster:\n"),
			"2.yaml": replaceText(controlPlane("cp-2", 3), "cluster:\n", "      - {interface: br0, addresses: [192.168.9.1/24]}\ncluster:\n"), "3.yaml": controlPlane("cp-3", 4),
		}, nil},

		{"another endpoint than the others", threeNodeCluster(replaceText(cp, "//10.5.0.50", "//10.5.0.51")), []string{"1.yaml:10:28: error: endpoint-reached"}},
		{"an endpoint that nobody has", files{"a.yaml": replaceText(cp, "//10.5.0.50", "//10.5.0.51")}, []string{"a.yaml:10:28: warning: endpoint-reached", "a.yaml:1:1: note: control-planes"}},
		{"a name may be anybody's", files{"a.yaml": replaceText(cp, "//10.5.0.50", "//k8s.example")}, []string{"a.yaml:1:1: note: control-planes"}},
		{"an endpoint without its port", files{"a.yaml": replaceText(cp, ":6443", "")}, []string{"a.yaml:10:28: error: endpoint-reached", "a.yaml:1:1: note: control-planes"}},
		{"another port", files{"a.yaml": replaceText(replaceText(cp, ":6443", ":443"), "{endpoint", "{localAPIServerPort: 443, endpoint")}, []string{"a.yaml:1:1: note: control-planes"}},
		{"a worker has another endpoint", worker("  controlPlane: {endpoint: \"https://10.5.0.51:6443\"}\n", ""), []string{"w.yaml:4:28: warning: endpoint-reached"}},
		{"a worker has a wrong port", worker("  controlPlane: {endpoint: \"https://10.5.0.50\"}\n", ""), []string{"w.yaml:4:28: error: endpoint-reached"}},
		{"a worker does not know the port", worker("  controlPlane: {endpoint: \"https://10.5.0.50:7443\"}\n", "localAPIServerPort: 7443, "), nil},
		{"the endpoint is a machine, everywhere", files{"a.yaml": replaceText(cp, "//10.5.0.50", "//10.5.0.2")}, []string{"a.yaml:1:1: note: control-planes", "a.yaml:10:28: note: endpoint-one-machine"}},
		{"the endpoint is one machine", threeNodeCluster(replaceText(cp, "//10.5.0.50", "//10.5.0.3")), []string{"1.yaml:10:28: error: endpoint-reached"}},
		{"KubePrism is off", threeNodeCluster(replaceText(cp, "  network:\n", "  features: {kubePrism: {enabled: false}}\n  network:\n")), []string{"1.yaml:3:35: warning: kubeprism-off"}},
		{"etcd has only the VIP", threeNodeCluster(cp + "  etcd: {advertisedSubnets: [10.5.0.50/32]}\n"), []string{"1.yaml:11:29: error: subnets-only-vip"}},
		{"the kubelet has only the VIP", threeNodeCluster(replaceText(cp, "  network:\n", "  kubelet: {nodeIP: {validSubnets: [10.5.0.50]}}\n  network:\n")), []string{"1.yaml:3:36: error: subnets-only-vip"}},
		{"all but the VIP", threeNodeCluster(cp + "  etcd: {advertisedSubnets: [10.5.0.0/24, \"!10.5.0.50/32\"]}\n"), nil},
		{"the default timeouts", threeNodeCluster(cp + "  etcd: {extraArgs: {election-timeout: \"1000\"}}\n"), nil},
		{"a flag that is gone", threeNodeCluster(cp + "  etcd: {extraArgs: {experimental-enable-lease-checkpoint: \"true\"}}\n"), []string{"1.yaml:11:22: warning: etcd-flags"}},
		{"a flag that Talos has always set", threeNodeCluster(cp + "  etcd: {extraArgs: {experimental-watch-progress-notify-interval: 5s}}\n"), []string{"1.yaml:11:22: error: etcd-flags"}},
		{"a flag that is gone, with Talos 1.14", files{"a.yaml": cp + "  etcd: {extraArgs: {experimental-compact-hash-check-enabled: \"true\"}}\n---\napiVersion: v1alpha1\nkind: KubePrismConfig\nport: 7445\n"},
			[]string{"a.yaml:11:22: error: etcd-flags", "a.yaml:1:1: note: control-planes"}},
		{"a flag that Talos sets", files{"a.yaml": cp + "  etcd: {extraArgs: {data-dir: /data}}\n"}, []string{"a.yaml:11:22: error: etcd-flags", "a.yaml:1:1: note: control-planes"}},
		{"a timeout with a unit", threeNodeCluster(cp + "  etcd: {extraArgs: {election-timeout: 5s}}\n"), []string{"1.yaml:11:40: error: etcd-flags"}},
		{"a quota with a unit", threeNodeCluster(cp + "  etcd: {extraArgs: {quota-backend-bytes: [8GiB]}}\n"), []string{"1.yaml:11:44: error: etcd-flags"}},
		{"a quota that is a variable", threeNodeCluster(cp + "  etcd: {extraArgs: {quota-backend-bytes: \"${QUOTA}\"}}\n"), nil},
		{"an empty timeout", threeNodeCluster(cp + "  etcd: {extraArgs: {election-timeout: \"\"}}\n"), nil},
		{"a worker has no etcd", worker("  etcd: {extraArgs: {election-timeout: 5s}, advertisedSubnets: [10.5.0.50/32]}\n", ""), []string{"w.yaml:4:9: error: invalid"}},
		{"nobody is told of an IPv6 VIP", link("machine: {type: controlplane, ca: {crt: ''}, features: {kubePrism: {enabled: true}}}\ncluster: {controlPlane: {endpoint: 'https://lab:6443'}}\n", replaceText(document, "10.5.0.50", "fd00::50")), []string{"a.yaml:6:7: note: ipv6-notice"}},
		{"others are told", link("machine: {type: controlplane, sysctls: {net.ipv6.conf.all.ndisc_notify: '1'}}\n", replaceText(document, "10.5.0.50", "fd00::50")), nil},
		{"timeouts that etcd refuses", threeNodeCluster(cp + "  etcd: {extraArgs: {heartbeat-interval: \"500\"}}\n"), []string{"1.yaml:11:42: error: etcd-timeouts"}},
	} {
		expectFindings(t, tt.name, tt.all, nil, tt.want...)
	}
}

func TestClientConfigRules(t *testing.T) {
	all := threeNodeCluster(controlPlane("cp-1", 2))
	all["9.yaml"] = "machine: {type: worker, network: {hostname: w-1, interfaces: [{interface: eth0, addresses: [10.5.0.9/24]}]}}\ncluster: {controlPlane: {endpoint: 'https://10.5.0.50:6443'}}\n"
	all["talosconfig"] = "context: lab\ncontexts:\n  lab:\n    endpoints: [10.5.0.2, 10.5.0.50, 10.5.0.9, other]\n    nodes: [10.5.0.50]\n"
	all["kubeconfig"] = `apiVersion: v1
kind: Config
clusters:
  - {name: lab, cluster: {server: "https://10.5.0.50:6443"}}
  - {name: one, cluster: {server: "https://10.5.0.2:6443"}}
  - {name: other, cluster: {server: "https://k8s.example"}}
`
	expectFindings(t, "clients", all, nil,
		"kubeconfig:5:35: warning: kubeconfig-server",
		"talosconfig:4:38: warning: talosconfig-endpoint", "talosconfig:5:13: warning: talosconfig-endpoint", "talosconfig:4:27: note: talosconfig-endpoint")
	_, result := lintAndFormat(t, all)
	if got := result.Findings[0].Instead; got != "https://10.5.0.50:6443" {
		t.Errorf("the server should be %q; want the VIP", got)
	}
	if got := result.Findings[1].Instead; got != "- 10.5.0.2\n- 10.5.0.3\n- 10.5.0.4" {
		t.Errorf("the endpoints should be %q; want the control planes", got)
	}
}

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
	inline := "    patches:\n      - |-\n        machine:\n          network:\n            interfaces:\n              - {interface: eth0, dhcp: true, vip: {ip: 10.5.0.%d}}\n"
	for _, tt := range []struct {
		name string
		all  files
		want []string
	}{
		{"a node lacks it", files{"talconfig.yaml": talconfig}, []string{"talconfig.yaml:12:5: error: vip-alike"}},
		{"a patch brings it", files{"talconfig.yaml": replaceText(talconfig, "  - hostname: w-1", fmt.Sprintf(inline, 50)+"  - hostname: w-1")}, nil},
		{"a patch brings another", files{"talconfig.yaml": replaceText(talconfig, "  - hostname: w-1", fmt.Sprintf(inline, 51)+"  - hostname: w-1")}, []string{"talconfig.yaml:20:57: error: vip-alike"}},
		{"a file brings it", files{"talos/talconfig.yaml": talconfig + "controlPlane:\n  patches: ['@./vip.yaml']\n",
			"talos/vip.yaml": "apiVersion: v1alpha1\nkind: Layer2VIPConfig\nname: 10.5.0.50\nlink: eth0\n"}, nil},
		{"a file that is not there may bring it", files{"talconfig.yaml": talconfig + "patches: ['@./vip.yaml']\n"}, []string{"talconfig.yaml:17:11: error: invalid"}},
		{"a file brings it, named without an @", files{"talos/talconfig.yaml": talconfig + "controlPlane:\n  patches: [vip.yaml]\n",
			"talos/vip.yaml": "apiVersion: v1alpha1\nkind: Layer2VIPConfig\nname: 10.5.0.50\nlink: eth0\n"}, nil},
		{"a JSON patch brings it", files{"talconfig.yaml": "talosVersion: v1.11.0\n" + talconfig + "controlPlane:\n  patches: ['[{\"op\": \"add\", \"path\": \"/machine/network/interfaces\", \"value\": [{\"interface\": \"eth0\", \"dhcp\": true, \"vip\": {\"ip\": \"10.5.0.50\"}}]}]']\n"},
			nil},
		{"a JSON patch brings it, which Talos 1.12 does not take", files{"talconfig.yaml": "talosVersion: v1.12.0\n" + talconfig + "controlPlane:\n  patches: ['[{\"op\": \"add\", \"path\": \"/machine/network/interfaces\", \"value\": [{\"interface\": \"eth0\", \"dhcp\": true, \"vip\": {\"ip\": \"10.5.0.50\"}}]}]']\n"},
			[]string{"talconfig.yaml:19:13: error: invalid"}},
		{"a JSON patch of what is not there", files{"talconfig.yaml": "talosVersion: v1.11.0\n" + replaceText(talconfig, "  - hostname: cp-3\n    ipAddress: 10.5.0.4\n    controlPlane: true\n", "") + "patches:\n  - |-\n    - op: replace\n      path: /machine/network/interfaces/5\n      value: x\n"},
			[]string{"talconfig.yaml:12:5: warning: control-planes", "talconfig.yaml:17:7: error: invalid"}},
		{"what talhelper makes of it lies beside it", files{"talconfig.yaml": replaceText(talconfig, "    controlPlane: true\n  - hostname: w-1", "    controlPlane: true\n    networkInterfaces: *nics\n  - hostname: w-1"),
			"clusterconfig/home-cp-1.yaml": controlPlane("cp-1", 2), "clusterconfig/home-cp-2.yaml": controlPlane("cp-2", 3), "clusterconfig/home-cp-3.yaml": controlPlane("cp-3", 4)}, nil},
		{"a patch with an anchor", files{"talconfig.yaml": "patches:\n  - |-\n    machine:\n      network:\n        interfaces:\n          - &eth0\n            interface: eth0\n            bond: {mod: x}\n          - <<: *eth0\n            interface: eth1\n" + talconfig},
			[]string{"talconfig.yaml:8:20: error: invalid"}},
		{"a folded patch that is not YAML", files{"talconfig.yaml": "patches:\n  - >-\n    machine:\n      network: [\n" + talconfig}, []string{"talconfig.yaml:4:5: error: syntax"}},
		{"older patches", files{"talconfig.yaml": talconfig + "controlPlane:\n  inlinePatch:\n    cluster: {etcd: {extraArgs: {election-timeout: \"5000\"}}}\n  networkInterfaces: *nics\n"},
			[]string{"talconfig.yaml:19:52: note: etcd-timeouts"}},
		{"the VIP is a node's address", files{"talconfig.yaml": replaceText(talconfig, "10.5.0.5\n", "10.5.0.50\n") + "controlPlane: {networkInterfaces: *nics}\n"}, []string{"talconfig.yaml:16:16: error: vip-taken"}},
		{"one control plane", files{"talconfig.yaml": "clusterName: x\nendpoint: https://10.5.0.50:6443\nnodes:\n  - {hostname: a, ipAddress: 10.5.0.2, controlPlane: true, networkInterfaces: [{interface: eth0, dhcp: true, vip: {ip: 10.5.0.50}}]}\n"},
			[]string{"talconfig.yaml:4:5: note: control-planes"}},
		{"variables", files{"talconfig.yaml": strings.NewReplacer("10.5.0.50", "${VIP}", "10.5.0.2", "${CP1}").Replace(talconfig)}, nil},
	} {
		expectFindings(t, tt.name, tt.all, nil, tt.want...)
	}
}

// TestFormatSpecificBehavior covers the peculiarities of each file format. layouts_test.go covers the common
// behavior.
func TestFormatSpecificBehavior(t *testing.T) {
	vip := "machine: {network: {interfaces: [{interface: eth0, dhcp: true, vip: {ip: %s}}]}}"
	talm := func(n int, address string) string {
		return fmt.Sprintf("# talm: nodes=[%q], templates=[\"x\"]\nmachine:\n  type: controlplane\n  network: {hostname: cp-%d, interfaces: [{interface: eth0, dhcp: true, vip: {ip: 10.5.0.50}}]}\n", address, n)
	}
	alias := func(n int) string {
		return fmt.Sprintf("machine: {type: controlplane, network: {hostname: cp-%d}}\n---\napiVersion: v1alpha1\nkind: LinkAliasConfig\nname: net0\nselector:\n  match: mac(link.hardware_addr) == \"52:54:00:00:00:01\"\n---\napiVersion: v1alpha1\nkind: Layer2VIPConfig\nname: 10.5.0.50\nlink: net0\n", n)
	}
	omni := "kind: Cluster\nname: x\ntalos: {version: v1.11.0}\n---\nkind: ControlPlane\nmachineClass: {name: cp, size: 3}\npatches:\n  - {name: vip, file: vip.yaml}\n---\nkind: Workers\n"
	capi := "apiVersion: controlplane.cluster.x-k8s.io/v1alpha3\nkind: TalosControlPlane\nspec:\n  controlPlaneConfig:\n    controlplane:\n      generateType: %s\n"
	for _, tt := range []struct {
		name string
		all  files
		want []string
	}{
		{"talhelper: the VIP is far from the machine", files{"talconfig.yaml": "clusterName: x\nendpoint: https://10.9.0.50:6443\nnodes:\n  - {hostname: a, ipAddress: 10.5.0.2, controlPlane: true, networkInterfaces: [{interface: eth0, dhcp: true, vip: {ip: 10.9.0.50}}]}\n"},
			[]string{"talconfig.yaml:4:120: warning: vip-subnet", "talconfig.yaml:4:5: note: control-planes"}},
		{"talhelper: the machines are where services would be", files{"talconfig.yaml": "talosVersion: v1.14.0\n" + strings.ReplaceAll(talconfig, "10.5.0.", "10.96.0.") + "controlPlane: {networkInterfaces: *nics}\n"},
			[]string{"talconfig.yaml:11:19: error: vip-cluster-network"}},
		{"talhelper: services are elsewhere", files{"talconfig.yaml": "talosVersion: v1.14.0\nclusterSvcNets: [10.43.0.0/16]\n" + strings.ReplaceAll(talconfig, "10.5.0.", "10.96.0.") + "controlPlane: {networkInterfaces: *nics}\n"}, nil},
		{"talm: two machines with one address", files{"1.yaml": talm(1, "10.5.0.2"), "2.yaml": talm(2, "10.5.0.2"), "3.yaml": talm(3, "10.5.0.4")}, []string{"2.yaml:2:1: error: machines-apart"}},
		{"aliases of one network card", files{"1.yaml": alias(1), "2.yaml": alias(2), "3.yaml": alias(3)}, []string{"2.yaml:7:10: error: machines-apart", "3.yaml:7:10: error: machines-apart"}},
		{"talosctl prints two configurations of a machine", files{"a.yaml": strings.Repeat("node: 10.5.0.2\nmetadata: {type: MachineConfigs.config.talos.dev}\nspec:\n  machine: {type: controlplane, network: {interfaces: [{interface: eth0, dhcp: true, vip: {ip: 10.5.0}}]}}\n---\n", 2)},
			[]string{"a.yaml:4:96: error: vip-address"}},
		{"talhelper: a patch that is no text", files{"talconfig.yaml": talconfig + "controlPlane:\n  patches: [{machine: {network: {interfaces: [{interface: eth0, dhcp: true, vip: {ip: 10.5.0.50}}]}}}]\n"}, nil},
		{"Omni: a class of machines, and a patch in a file", files{"omni/cluster.yaml": omni, "omni/vip.yaml": fmt.Sprintf(vip, "10.5.0")}, []string{"omni/vip.yaml:1:74: error: vip-address"}},
		{"Omni: without the file", files{"omni/cluster.yaml": omni}, []string{"omni/cluster.yaml:8:23: error: invalid"}},
		{"Cluster API: a whole configuration", files{"capi.yaml": fmt.Sprintf(capi, "none") + "      data: |\n        #!talos\n        " + fmt.Sprintf(vip, "10.5.0") + "\n"}, []string{"capi.yaml:9:82: error: vip-address"}},
		{"Cluster API: JSON patches", files{"capi.yaml": fmt.Sprintf(capi, "init") + "      configPatches:\n        - {op: add, path: /machine/network/interfaces, value: [{interface: eth0, vip: {ip: 10.5.0.50}}]}\n  infrastructureTemplate: {kind: MetalMachineTemplate}\n"}, []string{"capi.yaml:8:64: error: vip-link-unaddressed"}},
		{"topf: a template may give the link its address", files{"topf.yaml": "clusterEndpoint: https://10.5.0.50:6443\nnodes: [{host: a, ip: 10.5.0.2, role: control-plane}]\n", "all/1.yaml": strings.Replace(fmt.Sprintf(vip, "10.5.0.50"), "dhcp: true, ", "", 1), "all/2.yaml.tpl": "{{ .Data }}"},
			[]string{"all/2.yaml.tpl:1:1: error: syntax", "topf.yaml:2:9: note: control-planes"}},
	} {
		expectFindings(t, tt.name, tt.all, nil, tt.want...)
	}
}

// TestFindingsPointToPatchOrBase checks that a finding points to the file that contains the mistake.
func TestFindingsPointToPatchOrBase(t *testing.T) {
	file := files{"a.yaml": "machine:\n  type: controlplane\n  network:\n    interfaces:\n      - interface: eth0\n        addresses: [10.5.0.2/24]\n        routes: [{gateway: 10.6.0.1}]\n"}
	alone, gateway := "a.yaml:1:1: note: control-planes", "a.yaml:7:28: error: gateway-unreachable"
	for _, tt := range []struct {
		name, patch string
		want        []string
	}{
		{"a document", "apiVersion: v1alpha1\nkind: Layer2VIPConfig\nname: 10.7.0.50\nlink: eth0\n", []string{gateway, "patch-0.yaml:3:7: error: vip-subnet", alone}},
		{"legacy", "machine:\n  network:\n    interfaces:\n      - interface: eth0\n        vip: {ip: 10.7.0.50}\n", []string{gateway, "patch-0.yaml:5:19: error: vip-subnet", alone}},
		{"JSON", `[{"op":"add","path":"/machine/network/interfaces/0/vip","value":{"ip":"10.7.0.50"}}]`, []string{gateway, "patch-0.yaml:1:71: error: vip-subnet", alone}},
		{"JSON in YAML, which puts it right", "- op: replace\n  path: /machine/network/interfaces/0/routes/0/gateway\n  value: 10.5.0.1\n", nil},
		{"it takes a document away that is not there", "apiVersion: v1alpha1\nkind: KubePrismConfig\n$patch: delete\n", []string{gateway}},
		{"the same document twice, which Talos 1.14 takes", "apiVersion: v1alpha1\nkind: Layer2VIPConfig\nname: 10.7.0.50\n---\napiVersion: v1alpha1\nkind: Layer2VIPConfig\nname: 10.7.0.50\nlink: eth0\n", []string{gateway, "patch-0.yaml:3:7: error: vip-subnet", alone}},
		{"it takes something away", "machine:\n  network:\n    interfaces:\n      - interface: eth0\n        $patch: delete\n", nil},
		{"it takes a key of an interface away, which Talos cannot", "machine:\n  network:\n    interfaces:\n      - interface: eth0\n        routes: {$patch: delete}\n", []string{"patch-0.yaml:5:17: error: invalid"}},
		{"a path without a slash", `[{"op":"add","path":"machine/certSANs","value":[]}]`, []string{gateway, "patch-0.yaml:1:2: error: invalid"}},
		{"a document with the apiVersion of Kubernetes", "apiVersion: v1\nkind: Layer2VIPConfig\nname: 10.7.0.50\nlink: eth0\n", []string{gateway, "patch-0.yaml:1:13: error: invalid", "patch-0.yaml:3:7: error: vip-subnet", alone}},
		{"no such path", `[{"op":"remove","path":"/machine/kubelet"}]`, []string{gateway}},
		{"no such key", "machine:\n  netwrk: {}\n", []string{gateway, "patch-0.yaml:2:3: error: invalid"}},
		{"no YAML", "machine: [\n", []string{gateway, "patch-0.yaml:2:1: error: syntax"}},
	} {
		expectFindings(t, tt.name, file, []string{tt.patch}, tt.want...)
	}
	complete := files{"a.yaml": file["a.yaml"] + "  certSANs: [a]\n  ca: {crt: '', key: ''}\n  features: {kubePrism: {enabled: true}}\ncluster: {controlPlane: {endpoint: 'https://lab:6443'}}\n"}
	expectFindings(t, "it takes an interface away by its selector, which Talos cannot", files{"a.yaml": strings.Replace(file["a.yaml"], "interface: eth0", "deviceSelector: {driver: igb}", 1)},
		[]string{"machine:\n  network:\n    interfaces:\n      - deviceSelector: {driver: igb}\n        $patch: delete\n"}, gateway, "patch-0.yaml:4:9: error: invalid")
	for path, want := range map[string][]string{
		"/machine/certSANs/-": {gateway},
		"/machine/certSANs/1": {gateway},
		"/machine/certSANs/2": {gateway, "patch-0.yaml:1:2: error: invalid"},
		"/machine/type/x":     {gateway, "patch-0.yaml:1:2: error: invalid"},
	} {
		expectFindings(t, path, complete, []string{`[{"op":"add","path":"` + path + `","value":"b"}]`}, want...)
	}
	newer := "---\napiVersion: v1alpha1\nkind: KubeNodeConfig\nnodeIP:\n  validSubnets: [10.5.0.50/32]\n"
	expectFindings(t, "it takes something away from a newer document", threeNodeCluster(controlPlane("cp-1", 2, newer)), []string{"apiVersion: v1alpha1\nkind: KubeNodeConfig\nnodeIP:\n  $patch: delete\n"})
	expectFindings(t, "it takes nothing away", threeNodeCluster(controlPlane("cp-1", 2, newer)), []string{"apiVersion: v1alpha1\nkind: KubeNodeConfig\nlabels: {a: b}\n"}, "1.yaml:15:17: error: subnets-only-vip")
	expectFindings(t, "on several files, once", threeNodeCluster(controlPlane("cp-1", 2)), []string{"machine: {features: {kubePrism: {enabled: false}}}"}, "patch-0.yaml:1:43: warning: kubeprism-off")
}

// TestFileSelection checks which files are linted and which are skipped.
func TestFileSelection(t *testing.T) {
	good := controlPlane("cp-1", 2)
	for _, tt := range []struct {
		name, text string
		found      bool // in a directory
		judged     bool
		want       string // the only finding, apart from the number of control-plane nodes
	}{
		{"empty", "", false, false, ""},
		{"a comment", "# nothing\n", false, false, ""},
		{"only null", "---\n---\n", false, false, ""},
		{"Kubernetes", "apiVersion: v1\nkind: ConfigMap\ndata: {machine: x}\n", false, false, ""},
		{"Helm values", "cluster:\n  name: x\nmachine: small\n", false, false, ""},
		{"a list", "- a\n- b\n", false, false, ""},
		{"encrypted", "machine: {type: ENC}\nsops: {age: []}\n", false, false, ""},
		{"CRLF", strings.ReplaceAll(good, "\n", "\r\n"), false, true, ""},
		{"CRLF with a mistake", strings.ReplaceAll(strings.Replace(good, "50}", "255}", 1), "\n", "\r\n"), false, true, "8:19: vip-address; 10:28: endpoint-reached"},
		{"CR, with a mistake in a text", strings.ReplaceAll("metadata: {type: MachineConfigs.config.talos.dev}\nspec: |\n  machine:\n    typo: x\n", "\n", "\r"), false, true, "4:3: invalid"},
		{"a byte order mark", "\ufeff" + good, false, true, ""},
		{"no end of a list", "machine:\n  a: [1,\n  b: 2\n", false, true, "2:6: syntax"},
		{"a tab", "machine:\n\ttype: x\n", false, true, "2:1: syntax"},
		{"no YAML at all", "# x\nsome words\nand: more\n", false, true, "2:1: syntax"},
		{"a key twice", "machine:\n  type: worker\n  type: worker\n", false, true, "3:3: syntax"},
		{"the second document", good + "---\n a: b: c\n", false, true, "12:6: syntax"},
		{"control characters", "machine:\n  a: \x01\n", false, true, "2:1: syntax"},
		{"garbage", "\x00\xff\xfe\x80", false, true, "1:1: syntax"},
		{"Latin-1", "machine:\n  type: worker # f\xfcr\n", false, true, "2:19: syntax"},
		{"a document twice", "apiVersion: v1alpha1\nkind: LinkConfig\nname: eth0\n---\napiVersion: v1alpha1\nkind: LinkConfig\nname: eth0\n", false, true, "1:1: machine-unaddressed; 5:1: invalid"},
		{"a newer document", "apiVersion: v1alpha1\nkind: HTTPProbeConfig\nname: x\n", false, true, ""},
		{"a document of KubeSpan without its version", "kind: KubeSpanEndpointsConfig\nextraAnnouncedEndpoints: [192.0.2.2:51820]\n", false, true, "1:1: invalid"},
		{"one of images without its version", "kind: ImageVerificationConfig\n", false, true, "1:1: invalid"},
		{"a document that nobody knows", "apiVersion: v1alpha1\nkind: FrobnicationConfig\nname: x\n", false, true, "2:7: invalid"},
		{"a VIP that is no mapping", "machine:\n  network:\n    interfaces:\n      - interface: eth0\n        dhcp: true\n        vip: 10.5.0.50\n", false, true, "6:14: invalid"},
		{"too many keys", "machine:\n  nodeLabels:\n" + strings.Repeat("    a: b\n", 80000), false, true, "3:5: syntax"},
		{"too deep", "machine: " + strings.Repeat("[", 5000) + strings.Repeat("]", 5000), false, true, "1:110: syntax"},
		{"aliases of aliases", "a: &a [1,1,1,1,1,1,1,1,1]\nb: &b [*a,*a,*a,*a,*a,*a,*a,*a,*a]\nc: &c [*b,*b,*b,*b,*b,*b,*b,*b,*b]\nd: &d [*c,*c,*c,*c,*c,*c,*c,*c,*c]\ne: &e [*d,*d,*d,*d,*d,*d,*d,*d,*d]\nmachine: [*e,*e,*e,*e,*e,*e,*e,*e,*e]\n", false, true, "6:11: syntax"},
		{"too large", "machine:\n" + strings.Repeat("# nothing\n", MaxSize/10), false, true, "1:1: syntax"},
		{"a template", "machine:\n  {{ .Values.x }}: y\n", false, true, "2:1: syntax"},
		{"a template in a directory", "machine:\n  {{ .Values.x }}: y\n", true, false, ""},
		{"somebody else's in a directory", "a: [\n", true, false, ""},
		{"one of ours in a directory", "machine:\n  type: [\n", true, true, "3:1: syntax"},
		{"an anchor in itself", "machine: &a {<<: *a}\n", false, true, "1:18: syntax"},
		{"an unknown key", "machine:\n  network:\n    interface:\n      - interface: eth0\n", false, true, "3:5: invalid"},
		{"an unknown key in a list", "machine:\n  network:\n    interfaces:\n      - interface: eth0\n        vips: {ip: 10.5.0.50}\n", false, true, "5:9: invalid"},
		{"an unknown document", "apiVersion: v1alpha1\nkind: Layer2VipConfig\nname: 10.5.0.50\n", false, true, "2:7: invalid"},
		{"values that a template fills in", "apiVersion: v1alpha1\nkind: LinkConfig\nname: eth0\naddresses: [{address: \"{{ .IP }}/24\"}]\n---\napiVersion: v1alpha1\nkind: Layer2VIPConfig\nname: 10.5.0.50\nlink: eth0\n", false, true, ""},
		{"a wrong type", "machine:\n  type: [x]\n", false, true, "2:9: invalid"},
	} {
		result := Lint([]File{{Name: "x.yaml", Data: []byte(tt.text), Found: tt.found}}, nil, nil)
		var got []string
		for _, f := range result.Findings {
			if f.ID != "control-planes" {
				got = append(got, fmt.Sprintf("%d:%d: %s", f.Line, f.Column, f.ID))
			}
		}
		if judged := len(result.Judged) == 1; judged != tt.judged || strings.Join(got, "; ") != tt.want {
			t.Errorf("%s: judged = %t, %q (%+v); want %t, %q", tt.name, judged, got, result.Findings, tt.judged, tt.want)
		}
	}
}

// literalFix returns the fix of a finding if the fix is YAML, and "" if it is an instruction.
func literalFix(f Finding) string {
	if finding.InstructionPattern().MatchString(f.Instead) {
		return ""
	}
	return f.Instead
}

// TestMessagesForCommonMistakes checks the messages and fixes for common mistakes.
func TestMessagesForCommonMistakes(t *testing.T) {
	messages := newTranscript(t)
	nic := "machine:\n  network:\n    interfaces:\n      - interface: eth0\n"
	etcd := "machine: {type: controlplane}\ncluster:\n  etcd:\n    extraArgs:\n      "
	for _, tt := range []struct{ text, place, id, yaml string }{
		{"machine:\n  type:worker\n  network:\n    hostname: x\n", "2:8", "syntax", ""},
		{nic + "       dhcp: true\n", "5:8", "syntax", ""},
		{nic + "        mtu: \"1500\n", "5:14", "syntax", ""},
		{nic + "        mtu: \"1500\"\n", "5:14", "invalid", "1500"},
		{nic + "        adresses: [10.5.0.2/24]\n", "5:9", "invalid", "addresses"},
		{nic + "        gateway: 10.5.0.1\n", "5:9", "invalid", "machine:\n  network:\n    interfaces:\n      - routes:\n          - gateway:"},
		{nic + "        vip: 10.5.0.50\n", "5:14", "invalid", "vip:\n  ip: 10.5.0.50"},
		{"machine:\n  network:\n    interfaces: {interface: eth0}\n", "3:17", "invalid", ""},
		{"machine:\ntype: worker\n", "2:1", "invalid", "machine:\n  type:"},
		{"machine:\n  type: worker\n  hostname: x\n", "3:3", "invalid", "machine:\n  network:\n    hostname:"},
		{"kind: LinkConfig\nname: eth0\n", "1:1", "invalid", "apiVersion: v1alpha1"},
		{"apiVersion: v1alpha1\nkind: LinkConfig\nname: eth0\naddresses: [{address: 10.5.0.2}]\n", "4:23", "invalid", ""},
		{"apiVersion: v1alpha1\nkind: Layer2VIPConfig\nlink: eth0\n", "1:1", "vip-address", ""},
		{"machine:\n  kernel:\n    extraArgs: {x: y}\n", "3:5", "invalid", ""},
		{"cluster:\n  extraArgs: {x: y}\n  etcd: {}\n", "2:3", "invalid", ""},
		{"machine:\n  image: x\n  type: worker\n", "2:3", "invalid", ""},
		{etcd + "experimental-initial-corrupt-check: \"true\"\n", "5:7", "etcd-flags", ""},
		{etcd + "experimental-enable-lease-checkpoint: \"true\"\n", "5:7", "etcd-flags", ""},
		{etcd + "experimental-memory-mlock: \"true\"\n", "5:7", "etcd-flags", "memory-mlock"},
		{"machine: {type: controlplane}\ncluster: {controlPlane: {endpoint: 'http://10.5.0.50:6443'}}\n", "2:36", "endpoint-reached", "https://10.5.0.50:6443"},
		{"machine: {type: controlplane}\ncluster: {controlPlane: {endpoint: '10.5.0.50:6443'}}\n", "2:36", "invalid", "https://10.5.0.50:6443"},
		{"machine: {type: controlplane}\ncluster: {controlPlane: {endpoint: 'https://fd00::50:6443'}}\n", "2:36", "invalid", "https://[fd00::50]:6443"},
		{nic + "        addresses: [fd00::2]\n        vip: {ip: fd00::50}\n", "5:21", "address-prefix", ""},
		{nic + "        addresses: [10.5.0.2/32]\n        vip: {ip: 10.5.0.50}\n", "5:21", "address-prefix", ""},
		{nic + "        dhcp: true\n        vip: {dhcp: true}\n", "6:14", "vip-address", ""},
		{"apiVersion: v1alpha1\nkind: VLANConfig\nname: eth0.20\nvlanID: 20\nlink: eth0\n", "5:1", "invalid", "parent"},
		{"cluster:\n  cni: {name: none}\n", "2:3", "invalid", "cluster:\n  network:\n    cni:"},
		{"cluster:\n  endpoint: https://10.5.0.50:6443\n", "2:3", "invalid", "cluster:\n  controlPlane:\n    endpoint:"},
		{"  machine:\n    type: worker\ncluster: {}\n", "3:1", "syntax", ""},
		{"- op: ad\n  path: /machine/type\n  value: worker\n", "1:7", "invalid", "add"},
		{"[\n  // the type\n  {\"op\": \"add\", \"path\": \"/machine/type\", \"value\": \"worker\"}\n]\n", "2:3", "syntax", ""},
		{"machine:\n  type:\u00a0controlplane\n", "2:8", "syntax", ""},
		{nic + "        vip: {ip: 10.5.0.50}\n  hostname: cp\u00a0\n", "6:15", "syntax", ""},
		{etcd + "enable-v2: \"true\"\n", "5:7", "etcd-flags", ""},
	} {
		_, result := lintAndFormat(t, files{"a.yaml": tt.text})
		messages.add(result)
		f := append(result.Findings, Finding{})[0]
		if got := fmt.Sprintf("%d:%d", f.Line, f.Column); got != tt.place || f.ID != tt.id || literalFix(f) != tt.yaml {
			t.Errorf("of %q lint says %s %q, instead %q; want %s %q, %q", tt.text, got, f.ID, f.Instead, tt.place, tt.id, tt.yaml)
		}
	}
}

// TestOneMistakeYieldsOneFinding checks that a mistake causes no follow-on findings.
func TestOneMistakeYieldsOneFinding(t *testing.T) {
	broken := threeNodeCluster(controlPlane("cp-1", 2))
	broken["3.yaml"] = replaceText(broken["3.yaml"], "        vip:", "      vip:")
	expectFindings(t, "one of three cannot be read", broken, nil, "3.yaml:8:7: error: syntax")
	expectFindings(t, "a patch is not there, on which another builds", files{"talconfig.yaml": talhelperWith("v1.11.1", "[{interface: eth0, dhcp: true, vip: {ip: 10.5.0.50}}]",
		"patches:\n  - '@./no.yaml'\n  - '[{\"op\": \"add\", \"path\": \"/machine/sysctls/a\", \"value\": \"1\"}]'\n")}, nil,
		"talconfig.yaml:10:5: error: invalid", "talconfig.yaml:5:5: note: control-planes")
	vlan := func(host string, n, id int) string {
		return replaceText(controlPlane(host, n), fmt.Sprintf("addresses: [10.5.0.%d/24]\n        vip: {ip: 10.5.0.50}", n), fmt.Sprintf("vlans: [{vlanId: %d, addresses: [10.5.0.%d/24], vip: {ip: 10.5.0.50}}]", id, n))
	}
	expectFindings(t, "a VLAN has another number on one machine", files{"1.yaml": vlan("cp-1", 2, 20), "2.yaml": vlan("cp-2", 3, 20), "3.yaml": vlan("cp-3", 4, 30)}, nil, "3.yaml:7:17: warning: vip-links-alike")
	generated := completeConfig("10.5.0.2/24", "10.5.0.1", "10.5.0.50", "https://10.5.0.50:6443") + "---\napiVersion: v1alpha1\nkind: HostnameConfig\nauto: stable\n"
	for _, patch := range []string{"machine:\n  network:\n    hostname: cp-1\n", "apiVersion: v1alpha1\nkind: HostnameConfig\nhostname: cp-1\n"} {
		_, result := lintAndFormat(t, files{"a.yaml": generated}, patch)
		if f := result.Findings[0]; f.File != "patch-0.yaml" || f.Line != 3 || f.Instead != "apiVersion: v1alpha1\nkind: HostnameConfig\nhostname: cp-1\nauto: off" {
			t.Errorf("of a host name from Talos 1.12 on lint says %+v", f)
		}
	}
}

// TestSkipReasons checks the reasons for skipping files in a directory. Unrelated files have no reason.
func TestSkipReasons(t *testing.T) {
	messages := newTranscript(t)
	for text, command := range map[string]string{
		"machine:\n  type: {{ .Role }}\n{{ if .VIP }}\n":                       "gomplate -f cp.yaml | vipctl lint -",
		"machine:\n  {{- include \"talos.config\" . }}\n":                      "talm template -f NODE | vipctl lint -",
		"apiVersion: v1\nkind: Service\nspec:\n  {{- toYaml .Values.x }}\n":    "",
		"# talm: nodes=[\"10.5.0.2\"], templates=[\"x\"]\n":                    "talm template -f cp.yaml | vipctl lint -",
		"apiVersion: v1\nkind: Service\n":                                      "",
		"machine:\n  type: ENC[x]\nsops: {age: []}\n":                          "sops --decrypt cp.yaml | vipctl lint -",
		"\x00GITCRYPT\x00\x01\x02":                                             "git-crypt unlock",
		"$ANSIBLE_VAULT;1.1;AES256\n6162\n":                                    "ansible-vault view cp.yaml | vipctl lint -",
		"machine:\n  type: {{ op://lab/cp/type }}\n  {{ op://lab/cp/more }}\n": "op inject -i cp.yaml | vipctl lint -",
	} {
		result := Lint([]File{{Name: "cp.yaml", Data: []byte(text), Found: true}}, nil, nil)
		messages.add(result)
		if len(result.Left) != 1 {
			t.Fatalf("for %q, skipped files = %+v; want one", text, result.Left)
		}
		left := result.Left[0]
		if _, got, _ := strings.Cut(left.Why, ": "); left.Name != "cp.yaml" || !left.Found || got != command {
			t.Errorf("for %q, skipped file = %+v; want the command %q", text, left, command)
		}
	}
}

// TestDetectsTemplateLanguage checks that a template language is recognized by its variable syntax.
func TestDetectsTemplateLanguage(t *testing.T) {
	for _, tt := range []struct{ name, variable, tool string }{
		{"cp.yaml.tpl", "${lower(link)}", "terraform output -raw NAME"}, {"cp.tftpl", "%{ if vip != \"\" }", "terraform output -raw NAME"},
		{"cp.yaml.tpl", "{{ .Node.Host }}", "topf render"},
		{"cp.yaml.j2", "{{ vip }}", "minijinja-cli cp.yaml.j2 VARIABLES"}, {"cp.yaml.j2", "{% if vip %}", "minijinja-cli cp.yaml.j2 VARIABLES"}, {"cp.yaml.j2", "{{ hostvars['cp-1'].vip }}", "ansible"}, {"cp.yaml.j2", "{{ ENV.VIP }}", "minijinja-cli"},
		{"cp.yaml.j2", "#{ vip }#", "makejinja"}, {"cp.tmpl", "{{ op://lab/vip/ip }}", "op inject"}, {"cp.tmpl", "{{ .Env.VIP }}", "gomplate"},
		{"cp.tmpl", "{{ getenv \"VIP\" }}", "gomplate"}, {"cp.yaml.tpl", "{{ .Values.vip }}", "talm template"},
		{"cp.yaml", "x}\napiVersion: bootstrap.cluster.x-k8s.io/v1alpha3\nspec: {vip: {{ .Values.vip }}", "helm template"},
	} {
		text := "machine:\n  type: controlplane\n  network: {hostname: " + tt.variable + "\n" // masking leaves invalid YAML
		result := Lint([]File{{Name: tt.name, Data: []byte(text), Found: true}}, nil, nil)
		if why := append(result.Left, Left{})[0].Why; !strings.Contains(why, ": "+tt.tool) {
			t.Errorf("of %s with %s lint says %q; want %s", tt.name, tt.variable, why, tt.tool)
		}
	}
	terraform := "data \"talos_machine_configuration\" \"cp\" {\n  cluster_endpoint = \"https://${var.vip}:6443\"\n}\n"
	if result := Lint([]File{{Name: "talos.tf", Data: []byte(terraform), Found: true}}, nil, nil); !strings.Contains(result.Left[0].Why, "terraform output -raw NAME") {
		t.Errorf("of a file of Terraform lint says %+v", result.Left)
	}
	_, result := lintAndFormat(t, files{"stdin": "<<EOT\n" + controlPlane("cp-1", 2) + "EOT\n"})
	if f := result.Findings[0]; f.Line != 1 || !strings.HasPrefix(f.Instead, "terraform output -raw") {
		t.Errorf("of what terraform output prints without -raw lint says %+v", f)
	}
}

// TestTalhelperKeys covers unknown keys, which talhelper ignores together with any VIP under them.
func TestTalhelperKeys(t *testing.T) {
	const nics = "[{interface: eth0, dhcp: true, vip: {ip: 10.5.0.50}}]"
	good := talhelperWith("v1.13.2", nics, "")
	for _, tt := range []struct{ old, new, finding, instead string }{
		{"networkInterfaces", "networkInterface", "8:5: error", "networkInterfaces"},
		{"controlPlane: true", "controlplane: true", "7:5: error", "controlPlane"},
		{"    networkInterfaces: " + nics, "networkInterfaces: " + nics, "8:1: error", "controlPlane:\n  networkInterfaces:"},
		{"clusterName", "colour: red\nclusterName", "1:1: note", ""},
		{"clusterName", "x-nics: &x []\nclusterName", "", ""},
	} {
		got, result := lintAndFormat(t, files{"talconfig.yaml": replaceText(good, tt.old, tt.new)})
		want := []string{"talconfig.yaml:" + tt.finding + ": invalid"}
		got = slices.DeleteFunc(got, func(line string) bool { return strings.Contains(line, "control-planes") })
		if tt.finding == "" {
			want = nil
		}
		if !slices.Equal(got, want) || want != nil && !slices.ContainsFunc(result.Findings, func(f Finding) bool { return f.ID == Invalid && f.Instead == tt.instead }) || len(result.VIPs) != 1 {
			t.Errorf("of %q for %q lint says %+v, with the VIPs %q; want %q", tt.new, tt.old, result.Findings, result.VIPs, want)
		}
	}
}

// TestReleaseCompatibility covers documents that are too new for a Talos release and keys that are too old.
func TestReleaseCompatibility(t *testing.T) {
	messages := newTranscript(t)
	const nics = "[{interface: eth0, dhcp: true, vip: {ip: 10.5.0.50}}]"
	document := func(kind string) string {
		return "patches:\n  - |-\n    apiVersion: v1alpha1\n    kind: " + kind + "\n    name: x\n"
	}
	for _, tt := range []struct{ version, patch, want string }{
		{"v1.11.3", document("DHCPv4Config"), "error: release"},
		{"v1.12.1", document("DHCPv4Config"), ""},
		{"v1.10.0", document("SwapVolumeConfig") + "    provisioning: {diskSelector: {match: system_disk}, minSize: 1GB}\n", "error: release"},
		{"v1.13.1", document("KernelModuleConfig"), "error: release"},
		{"${VERSION}", document("KernelModuleConfig"), ""},
		{"v1.14.0", "patches: ['{cluster: {network: {podSubnets: [10.42.0.0/16]}}}']\n", "error: release"},
		{"v1.13.0", "patches: ['{cluster: {network: {podSubnets: [10.42.0.0/16]}}}']\n", ""},
		{"v1.14.0", "patches: ['{machine: {features: {hostDNS: {enabled: true}}}}']\n", "error: release"},
		{"v1.13.0", "patches: ['{machine: {features: {hostDNS: {enabled: true}}}}', '{apiVersion: v1alpha1, kind: ResolverConfig}']\n", ""},
		{"v1.14.0", "patches: ['{machine: {network: {disableSearchDomain: true}}}']\n", "error: release"},
		{"v1.14.0", "patches: ['{machine: {network: {disableSearchDomain: false}}}']\n", ""},
		{"v1.14.0", "patches: ['{cluster: {allowSchedulingOnControlPlanes: false}}']\n", "error: release"},
	} {
		_, result := lintAndFormat(t, files{"talconfig.yaml": talhelperWith(tt.version, nics, tt.patch)})
		messages.add(result)
		got := ""
		for _, f := range result.Findings {
			if f.Severity != Note {
				got += string(f.Severity) + ": " + f.ID
			}
		}
		if got != tt.want {
			t.Errorf("%s, %s: lint says %q; want %q", tt.version, tt.patch, got, tt.want)
		}
	}
}

// TestLimitsFindingsPerDocument checks that findings are capped and that the cap is reported.
func TestLimitsFindingsPerDocument(t *testing.T) {
	text := "machine:\n"
	for i := range 3000 {
		text += fmt.Sprintf("  key%d: x\n", i)
	}
	_, result := lintAndFormat(t, files{"a.yaml": text})
	if n := len(result.Findings); n < 100 || n > 1000 || !strings.Contains(result.Findings[0].What, "first 499") {
		t.Errorf("lint has %d findings, the first %+v; want some hundred, and that there are more", n, result.Findings[0])
	}
}

// FuzzLint checks that every finding has a message and a position within its file, for any input.
func FuzzLint(f *testing.F) {
	for _, text := range loadCases(f) {
		f.Add([]byte(text), []byte("machine: {network: {interfaces: [{interface: eth0, vip: {ip: 10.5.0.50}}]}}"))
	}
	f.Add([]byte(talconfig), []byte(`[{"op":"add","path":"/machine/type","value":"worker"}]`))
	f.Add([]byte("contexts: {a: {endpoints: [10.5.0.50]}}"), []byte("- op: remove\n  path: /machine\n"))
	f.Add([]byte("kind: Config\nclusters: [{cluster: {server: 'https://10.5.0.2'}}]"), []byte(""))
	f.Add([]byte(controlPlane("cp-1", 2)), []byte("machine: {ca: {crt: '', key: ''}}"))
	f.Fuzz(func(t *testing.T, data, patch []byte) {
		good := File{Name: "good.yaml", Data: []byte(controlPlane("cp-2", 3))}
		patches := []File{{Name: "patch.yaml", Data: patch}}
		result := Lint([]File{{Name: "fuzzed.yaml", Data: data}, good}, patches, func(string) ([]byte, error) { return nil, errors.New("there is none") })
		for _, found := range result.Findings {
			text := map[string][]byte{"fuzzed.yaml": data, "good.yaml": good.Data, "patch.yaml": patch}[found.File]
			if found.Line < 1 || found.Line > 1+strings.Count(string(text), "\n")+strings.Count(string(text), "\r") || found.Column < 1 || found.What == "" || found.ID == "" {
				t.Errorf("%+v is nowhere in %q", found, text)
			}
		}
	})
}
