package lint

import (
	"fmt"
	"testing"

	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
)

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
		{text: "machine:\n  type:worker\n  network:\n    hostname: x\n", place: "2:8", id: "syntax"},
		{text: nic + "       dhcp: true\n", place: "5:8", id: "syntax"},
		{text: nic + "        mtu: \"1500\n", place: "5:14", id: "syntax"},
		{text: nic + "        mtu: \"1500\"\n", place: "5:14", id: "invalid", yaml: "1500"},
		{text: nic + "        adresses: [10.5.0.2/24]\n", place: "5:9", id: "invalid", yaml: "addresses"},
		{
			text:  nic + "        gateway: 10.5.0.1\n",
			place: "5:9",
			id:    "invalid",
			yaml:  "machine:\n  network:\n    interfaces:\n      - routes:\n          - gateway:",
		},
		{text: nic + "        vip: 10.5.0.50\n", place: "5:14", id: "invalid", yaml: "vip:\n  ip: 10.5.0.50"},
		{text: "machine:\n  network:\n    interfaces: {interface: eth0}\n", place: "3:17", id: "invalid"},
		{text: "machine:\ntype: worker\n", place: "2:1", id: "invalid", yaml: "machine:\n  type:"},
		{text: "machine:\n  type: worker\n  hostname: x\n", place: "3:3", id: "invalid", yaml: "machine:\n  network:\n    hostname:"},
		{text: "kind: LinkConfig\nname: eth0\n", place: "1:1", id: "invalid", yaml: "apiVersion: v1alpha1"},
		{text: "apiVersion: v1alpha1\nkind: LinkConfig\nname: eth0\naddresses: [{address: 10.5.0.2}]\n", place: "4:23", id: "invalid"},
		{text: "apiVersion: v1alpha1\nkind: Layer2VIPConfig\nlink: eth0\n", place: "1:1", id: "vip-address"},
		{text: "machine:\n  kernel:\n    extraArgs: {x: y}\n", place: "3:5", id: "invalid"},
		{text: "cluster:\n  extraArgs: {x: y}\n  etcd: {}\n", place: "2:3", id: "invalid"},
		{text: "machine:\n  image: x\n  type: worker\n", place: "2:3", id: "invalid"},
		{text: etcd + "experimental-initial-corrupt-check: \"true\"\n", place: "5:7", id: "etcd-flags"},
		{text: etcd + "experimental-enable-lease-checkpoint: \"true\"\n", place: "5:7", id: "etcd-flags"},
		{text: etcd + "experimental-memory-mlock: \"true\"\n", place: "5:7", id: "etcd-flags", yaml: "memory-mlock"},
		{
			text:  "machine: {type: controlplane}\ncluster: {controlPlane: {endpoint: 'http://10.5.0.50:6443'}}\n",
			place: "2:36",
			id:    "endpoint-reached",
			yaml:  "https://10.5.0.50:6443",
		},
		{
			text:  "machine: {type: controlplane}\ncluster: {controlPlane: {endpoint: '10.5.0.50:6443'}}\n",
			place: "2:36",
			id:    "invalid",
			yaml:  "https://10.5.0.50:6443",
		},
		{
			text:  "machine: {type: controlplane}\ncluster: {controlPlane: {endpoint: 'https://fd00::50:6443'}}\n",
			place: "2:36",
			id:    "invalid",
			yaml:  "https://[fd00::50]:6443",
		},
		{text: nic + "        addresses: [fd00::2]\n        vip: {ip: fd00::50}\n", place: "5:21", id: "address-prefix"},
		{text: nic + "        addresses: [10.5.0.2/32]\n        vip: {ip: 10.5.0.50}\n", place: "5:21", id: "address-prefix"},
		{text: nic + "        dhcp: true\n        vip: {dhcp: true}\n", place: "6:14", id: "vip-address"},
		{
			text:  "apiVersion: v1alpha1\nkind: VLANConfig\nname: eth0.20\nvlanID: 20\nlink: eth0\n",
			place: "5:1",
			id:    "invalid",
			yaml:  "parent",
		},
		{text: "cluster:\n  cni: {name: none}\n", place: "2:3", id: "invalid", yaml: "cluster:\n  network:\n    cni:"},
		{
			text:  "cluster:\n  endpoint: https://10.5.0.50:6443\n",
			place: "2:3",
			id:    "invalid",
			yaml:  "cluster:\n  controlPlane:\n    endpoint:",
		},
		{text: "  machine:\n    type: worker\ncluster: {}\n", place: "3:1", id: "syntax"},
		{text: "- op: ad\n  path: /machine/type\n  value: worker\n", place: "1:7", id: "invalid", yaml: "add"},
		{
			text:  "[\n  // the type\n  {\"op\": \"add\", \"path\": \"/machine/type\", \"value\": \"worker\"}\n]\n",
			place: "2:3",
			id:    "syntax",
		},
		{text: "machine:\n  type:\u00a0controlplane\n", place: "2:8", id: "syntax"},
		{text: nic + "        vip: {ip: 10.5.0.50}\n  hostname: cp\u00a0\n", place: "6:15", id: "syntax"},
		{text: etcd + "enable-v2: \"true\"\n", place: "5:7", id: "etcd-flags"},
	} {
		_, result := lintAndFormat(t, files{"a.yaml": tt.text})
		messages.add(result)
		f := append(result.Findings, Finding{})[0]
		if got := fmt.Sprintf("%d:%d", f.Line, f.Column); got != tt.place || f.ID != tt.id || literalFix(f) != tt.yaml {
			t.Errorf("of %q lint reports %s %q, instead %q; want %s %q, %q", tt.text, got, f.ID, f.Instead, tt.place, tt.id, tt.yaml)
		}
	}
}

// TestOneMistakeYieldsOneFinding checks that a mistake causes no follow-on findings.
func TestOneMistakeYieldsOneFinding(t *testing.T) {
	broken := threeNodeCluster(controlPlane("cp-1", 2))
	broken["3.yaml"] = replaceText(broken["3.yaml"], "        vip:", "      vip:")
	expectFindings(t, "one of three cannot be read", broken, nil, "3.yaml:8:7: error: syntax")
	expectFindings(t,
		"a patch is not there, on which another builds",
		files{"talconfig.yaml": talhelperWith("v1.11.1", "[{interface: eth0, dhcp: true, vip: {ip: 10.5.0.50}}]",
			"patches:\n  - '@./no.yaml'\n  - '[{\"op\": \"add\", \"path\": \"/machine/sysctls/a\", \"value\": \"1\"}]'\n")},
		nil,
		"talconfig.yaml:10:5: error: invalid",
		"talconfig.yaml:5:5: note: control-planes",
	)
	vlan := func(host string, n, id int) string {
		return replaceText(
			controlPlane(host, n),
			fmt.Sprintf("addresses: [10.5.0.%d/24]\n        vip: {ip: 10.5.0.50}", n),
			fmt.Sprintf("vlans: [{vlanId: %d, addresses: [10.5.0.%d/24], vip: {ip: 10.5.0.50}}]", id, n),
		)
	}
	expectFindings(t,
		"a VLAN has another number on one machine",
		files{"1.yaml": vlan("cp-1", 2, 20), "2.yaml": vlan("cp-2", 3, 20), "3.yaml": vlan("cp-3", 4, 30)},
		nil,
		"3.yaml:7:17: warning: vip-links-alike",
	)
	generated := completeConfig("10.5.0.2/24", "10.5.0.1", "10.5.0.50", "https://10.5.0.50:6443") +
		"---\napiVersion: v1alpha1\nkind: HostnameConfig\nauto: stable\n"
	for _, patch := range []string{
		"machine:\n  network:\n    hostname: cp-1\n",
		"apiVersion: v1alpha1\nkind: HostnameConfig\nhostname: cp-1\n",
	} {
		_, result := lintAndFormat(t, files{"a.yaml": generated}, patch)
		const wantFix = "apiVersion: v1alpha1\nkind: HostnameConfig\nhostname: cp-1\nauto: off"
		if f := result.Findings[0]; f.File != "patch-0.yaml" || f.Line != 3 || f.Instead != wantFix {
			t.Errorf("of a host name from Talos 1.12 on lint reports %+v", f)
		}
	}
}
