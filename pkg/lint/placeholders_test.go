//go:build integration || slow

package lint

import (
	"slices"
	"strings"
	"testing"

	talos "github.com/siderolabs/talos/pkg/machinery/config/machine"

	"github.com/vipctl/vipctl/pkg/lint/internal/tree"

	"github.com/vipctl/vipctl/pkg/lint/internal/build"
	"github.com/vipctl/vipctl/pkg/lint/internal/input"
)

// TestToleratesUnknownValues covers placeholders and settings that another file supplies.
func TestToleratesUnknownValues(t *testing.T) {
	messages := newTranscript(t)
	node := func(host, hardware, address, vip string) string {
		return "machine:\n  type: controlplane\n  network:\n    hostname: \"" + host +
			"\"\n    interfaces:\n      - deviceSelector: {hardwareAddr: \"" + hardware +
			"\"}\n        addresses: [\"" + address +
			"/24\"]\n        vip: {ip: \"" + vip + "\"}\n"
	}
	off := node("cp-1", "52:54:00:00:00:01", "10.5.0.2", "10.6.0.50")
	const offSubnet = "error: vip-subnet"
	omni := "kind: Cluster\n" +
		"name: home\n" +
		"talos: {version: v1.13.2}\n" +
		"---\n" +
		"kind: ControlPlane\n" +
		"machines: [m-1]\n" +
		"patches:\n" +
		"  - name: vip\n" +
		"    inline: "
	const dropped = Invalid
	const vipDocument = "{apiVersion: v1alpha1, kind: Layer2VIPConfig, name: 10.6.0.50, link: eth0}"
	const linkDocument = "{apiVersion: v1alpha1, kind: LinkConfig, name: eth0, addresses: [{address: 10.5.0.2/24}]}"
	for _, tt := range []struct {
		name  string
		files files
		want  []string
	}{
		{name: "named like a template of Jinja", files: files{"cp-1.yaml.j2": off}, want: []string{"cp-1.yaml.j2:8: " + offSubnet}},
		{
			name:  "named like a template of Terraform",
			files: files{"cp-1.yaml.tftpl": off},
			want:  []string{"cp-1.yaml.tftpl:8: " + offSubnet},
		},
		{name: "named like a template of topf", files: files{"cp-1.yaml.tpl": off}, want: []string{"cp-1.yaml.tpl:8: " + offSubnet}},
		{
			name:  "named like a template, with a mistake",
			files: files{"cp-1.yaml.tmpl": strings.Replace(off, "[", "", 1)},
			want:  []string{"cp-1.yaml.tmpl:7: error: syntax"},
		},
		{
			name: "exclamation marks",
			files: files{
				"1.yaml": node("!!HOST!!", "!!MAC!!", "!!IP!!", "!!VIP!!"),
				"2.yaml": node("!!HOST!!", "!!MAC!!", "!!IP!!", "!!VIP!!"),
			},
			want: nil,
		},
		{
			name: "words in capitals",
			files: files{
				"1.yaml": node("YOUR_HOST", "REPLACE_WITH_MAC", "NODE_IP", "CLUSTER_VIP"),
				"2.yaml": node("YOUR_HOST", "REPLACE_WITH_MAC", "NODE_IP", "CLUSTER_VIP"),
			},
			want: nil,
		},
		{
			name: "references",
			files: files{
				"1.yaml": node("azkv://home/host", "azkv://home/mac", "azkv://home/ip", "azkv://home/vip"),
				"2.yaml": node("azkv://home/host", "azkv://home/mac", "azkv://home/ip", "azkv://home/vip"),
			},
			want: nil,
		},
		{
			name:  "Omni with a patch as text",
			files: files{"cluster.yaml": omni + "|\n      " + linkDocument + "\n      ---\n      " + vipDocument + "\n"},
			want:  []string{"cluster.yaml:12: " + offSubnet},
		},
		{
			name:  "Omni with a list of documents",
			files: files{"cluster.yaml": omni + "[" + linkDocument + ", " + vipDocument + "]\n"},
			want:  []string{"cluster.yaml:9: " + offSubnet},
		},
		{
			name: "a JSON patch gives a link the VIP",
			files: files{
				"patches/link.yaml":   "machine: {network: {interfaces: [{mtu: 9000, dhcp: false, routes: [{network: 0.0.0.0/0, gateway: 10.5.0.1}]}]}}\n",
				"patches/cp/vip.yaml": "- {op: add, path: /machine/network/interfaces/0/vip, value: {ip: 10.5.0.50}}\n",
			},
			want: nil,
		},
		{
			name: "one machine has the VIP in a patch",
			files: files{
				"1.yaml":   controlPlane("cp-1", 2),
				"2.yaml":   controlPlane("cp-2", 3),
				"3.yaml":   replaceText(controlPlane("cp-3", 4), "        vip: {ip: 10.5.0.50}\n", ""),
				"vip.yaml": "machine: {network: {interfaces: [{interface: eth0, vip: {ip: 10.5.0.50}}]}}\n",
			},
			want: nil,
		},
		{
			name: "two clusters, whose endpoints are in templates",
			files: files{
				"main/nodes/1.yaml": replaceText(
					node("cp-1", "52:54:00:00:00:01", "10.5.0.2", "10.5.0.50"),
					"        vip: {ip: \"10.5.0.50\"}\n",
					"",
				),
				"test/nodes/2.yaml": node("cp-2", "52:54:00:00:00:02", "10.5.0.3", "10.5.0.50"),
				"test/nodes/3.yaml": node("cp-3", "52:54:00:00:00:03", "10.5.0.4", "10.5.0.50"),
			},
			want: nil,
		},
		{
			name: "talhelper drops a key of another place",
			files: files{
				"talconfig.yaml": talhelperFile("v1.13.2", "{interface: eth0, dhcp: true, vip: {ip: 10.5.0.50}, nameservers: [10.5.0.1]}"),
			},
			want: []string{
				"talconfig.yaml:5: note: " + dropped,
				"talconfig.yaml:6: note: " + dropped,
				"talconfig.yaml:7: note: " + dropped,
			},
		},
		{
			name: "JSON patches change what talhelper writes",
			files: files{
				"talconfig.yaml": strings.ReplaceAll(
					talhelperFile("v1.11.3", "{interface: eth0, dhcp: true, vip: {ip: 10.5.0.50}}"),
					"installDisk:",
					"nameservers: [10.5.0.1], machineFiles: [{path: /var/a, op: create, content: a, permissions: 0o644}], installDisk:",
				) +
					"additionalMachineCertSans: [a]\npatches:\n  - |-\n" +
					"    - {op: replace, path: /machine/certSANs/0, value: b}\n" +
					"    - {op: add, path: /machine/files/-, value: {path: /var/b, op: create, content: b}}\n" +
					"    - {op: remove, path: /machine/network/nameservers/0}\n",
			},
			want: nil,
		},
	} {
		if got, _ := messages.lintDirectory(tt.files); !slices.Equal(got, tt.want) {
			t.Errorf("%s: lint reports\n  %s\nwant\n  %s", tt.name, strings.Join(got, "\n  "), strings.Join(tt.want, "\n  "))
		}
	}
}

// TestToleratesPartialConfigs moves each part of a complete configuration to another file, which may not be
// linted. The missing part must not be reported as a mistake.
func TestToleratesPartialConfigs(t *testing.T) {
	const legacy = "machine: {network: {interfaces: [{interface: eth0, dhcp: true, vip: {ip: 10.5.0.50}}]}}\n"
	const document = "apiVersion: v1alpha1\n" +
		"kind: DHCPv4Config\n" +
		"name: eth0\n" +
		"---\n" +
		"apiVersion: v1alpha1\n" +
		"kind: Layer2VIPConfig\n" +
		"name: 10.5.0.50\n" +
		"link: eth0\n"
	for release, vip := range map[int]string{9: legacy, 11: legacy, 13: document, 14: document} {
		documents, err := input.Parse("", []byte(genConfig(t, release, talos.TypeControlPlane)))
		change, changeErr := input.Parse("", []byte(vip))
		if err != nil || changeErr != nil {
			t.Fatal(err, changeErr)
		}
		documents = build.ApplyPatchesSilently(documents, []*build.Patch{build.NewPatch(change[0], change...)})
		for i, d := range documents {
			split := func(name string, rest, layer *tree.Node) {
				others := slices.Concat(documents[:i], documents[i+1:])
				if rest != nil {
					others = append(others, rest)
				}
				base, more := string(tree.Encode(others...)), string(tree.Encode(layer))
				for where, all := range map[string]files{
					"in another file":   {"controlplane.yaml": base, "layer.yaml": more},
					"in another folder": {"nodes/cp-1.yaml": base, "all/layer.yaml": more},
					"elsewhere":         {"controlplane.yaml": base},
				} {
					got, _ := lintDirectory(all)
					if where == "elsewhere" { // a warning can say what it assumes
						got = slices.DeleteFunc(got, func(line string) bool { return strings.Contains(line, " warning: ") })
					}
					if len(got) > 0 {
						t.Errorf("Talos 1.%d, with %s %s: lint reports\n  %s", release, name, where, strings.Join(got, "\n  "))
					}
				}
			}
			if kind := d.Get("kind").Text(); kind != "" {
				split(kind, nil, d)
				continue
			}
			for k, key := range d.Keys {
				split(key.Value, d.WithChild(k, nil), tree.Mapping(d, key.Value, d.Children[k]))
				for b, below := range d.Children[k].Keys {
					rest := d.WithChild(k, nil)
					rest.Append(key, d.Children[k].WithChild(b, nil))
					split(
						key.Value+"."+below.Value,
						rest,
						tree.Mapping(d, key.Value, tree.Mapping(d, below.Value, d.Children[k].Children[b])),
					)
				}
			}
		}
	}
}
