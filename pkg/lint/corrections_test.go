package lint

import (
	"cmp"
	"strings"
	"testing"
)

// expectCorrection fails the test unless the directory has exactly one finding, whose message contains the given
// text. fix is the YAML of the expected fix, or else its advice.
func expectCorrection(t *testing.T, all files, want, message, fix string) {
	t.Helper()
	result := expectDirectory(t, all, want)
	if len(result.Findings) == 0 {
		return
	}
	got := result.Findings[0]
	gotFix := cmp.Or(got.Fix().YAML, got.Fix().Advice)
	if gotFix != fix || !strings.Contains(got.What, message) {
		t.Errorf("got %q with the fix %q, want %q with the fix %q", got.What, gotFix, message, fix)
	}
}

func TestCorrectsQuotedNumbersAndBooleans(t *testing.T) {
	for _, tt := range []struct{ setting, message, fix string }{
		{`features: {kubePrism: {port: "7446"}}`, "must be a number", "write 7446 without quotation marks."},
		{`features: {kubePrism: {enabled: 'True'}}`, "must be true or false", "write True without quotation marks."},
		{`files: [{path: /var/a, op: create, content: a, permissions: "0o600"}]`, "must be a number", "write 0o600 without quotation marks."},
		{`time: {bootTimeout: "90"}`, "must be a duration", ""},
		{`time: {bootTimeout: 90}`, "must be a duration", ""},
	} {
		t.Run(tt.setting, func(t *testing.T) {
			expectCorrection(t, files{"a.yaml": "machine: {" + tt.setting + "}"}, "a.yaml:1: error: invalid", tt.message, tt.fix)
		})
	}
	t.Run("talhelper role", func(t *testing.T) {
		config := replaceText(talconfigFor("v1.11.6", "v1.34.3", ""), "controlPlane: true", `controlPlane: "true"`)
		expectCorrection(t, files{"talconfig.yaml": config}, "talconfig.yaml:6: error: invalid",
			"must be true or false", "write true without quotation marks.")
	})
}

func TestCorrectsValueThatNeedsQuotationMarks(t *testing.T) {
	const (
		selector = "machine:\n  install:\n    diskSelector:\n      "
		quote    = "enclose the value in quotation marks."
	)
	for _, tt := range []struct{ line, id, message, fix string }{
		{"size: >= 240GB", Syntax, "starts with >", `size: ">= 240GB"`},
		{"size: >1.5TiB # not the USB drive", Syntax, "starts with >", `size: ">1.5TiB"`},
		{"size: > 240GB\r", Syntax, "starts with >", `size: "> 240GB"`},
		{"{type: ssd, size: >=2TB}", Syntax, "starts with >", `size: ">=2TB"`},
		{"serial: >maybe-a-secret", Syntax, "starts with >", quote},
		{"model: | Example", Syntax, "starts with |", quote},
		{"model: *NVMe*", Syntax, "starts with *", quote},
		{"model: @example", Syntax, "starts with @", quote},
		{"model: *undefined", Syntax, "unknown anchor", ""},
		{"model: !example", Invalid, "starts with !", quote},
	} {
		t.Run(tt.line, func(t *testing.T) {
			expectCorrection(t, files{"a.yaml": selector + tt.line + "\n"}, "a.yaml:4: error: "+tt.id, tt.message, tt.fix)
		})
	}
	const subnets = "machine:\n  kubelet:\n    nodeIP:\n      validSubnets:\n        - !10.5.0.50/32\n"
	expectCorrection(t, files{"a.yaml": subnets}, "a.yaml:5: error: invalid", "starts with !", quote)
}

func TestCorrectsMalformedJSONPointer(t *testing.T) {
	const fix = `use "/machine/certSANs/0".`
	for name, patch := range map[string]string{
		"relative.yaml": "- {op: add, path: machine/certSANs/0, value: a}",
		"dotted.yaml":   "- {op: add, path: '.machine.certSANs[0]', value: a}",
		"from.yaml":     "[{op: add, path: /machine/certSANs, value: [a]}, {op: copy, from: machine/certSANs/0, path: /machine/certSANs/-}]",
		"relative.json": `[{"op": "add", "path": "machine/certSANs/0", "value": "a"}]`,
	} {
		t.Run(name, func(t *testing.T) {
			expectCorrection(t, files{name: patch}, name+":1: error: invalid", "must start with a slash", fix)
		})
	}
	expectDirectory(t, files{"kustomize.yaml": "- {op: add, path: spec/replicas, value: 1}"})
}

func TestSuggestsDocumentKindThatFitsTheKeys(t *testing.T) {
	const vip = "name: 10.5.0.50\nlink: eth0"
	for _, tt := range []struct{ kind, keys, want string }{
		{"VIPConfig", vip, "Layer2VIPConfig"},
		{"L2VIPConfig", vip, "Layer2VIPConfig"},
		{"VirtualIPConfig", vip, "Layer2VIPConfig"},
		{"Layer2VIP", vip, "Layer2VIPConfig"},
		{"VIPConfig", "name: 10.5.0.50\ninterface: eth0", "Layer2VIPConfig"},
		{"VIPConfig", vip + "\napiToken: abc", "HCloudVIPConfig"},
		{"DHCPConfig", "name: eth0", "DHCPv4Config"},
		{"VRConfig", "name: blue\nlinks: [eth1]\ntable: 10", "VRFConfig"},
		{"SysfConfig", "params: {}", "SysfsConfig"},
	} {
		t.Run(tt.kind, func(t *testing.T) {
			all := files{"a.yaml": "apiVersion: v1alpha1\nkind: " + tt.kind + "\n" + tt.keys}
			expectCorrection(t, all, "a.yaml:2: error: invalid", tt.kind, `use "kind: `+tt.want+`".`)
		})
	}
	const newer = "machine: {type: worker}\n---\napiVersion: v1alpha1\nkind: BGPVIPConfig\npeers: [router]\n" + vip
	expectDirectory(t, files{"a.yaml": newer}, "a.yaml:4: note: invalid")
}

func TestReportsDocumentThatReleaseDoesNotSupport(t *testing.T) {
	const (
		config = "machine: {type: controlplane, install: {image: 'ghcr.io/siderolabs/installer:v1.11.2'}}\n"
		vip    = "{apiVersion: v1alpha1, kind: Layer2VIPConfig, name: 10.5.0.50, link: eth1}"
		legacy = "machine:\n  network:\n    interfaces:\n      - interface: eth1\n" +
			"        dhcp: true # omit if the interface has static addresses\n        vip:\n          ip: 10.5.0.50"
		omni = "kind: Cluster\ntalos: {version: v1.11.2}\n---\nkind: ControlPlane\nmachineClass: {name: small, size: 3}\npatches:\n  - inline: "
	)
	expectCorrection(t, files{"a.yaml": config + "---\n" + vip}, "a.yaml:3: warning: release", "requires Talos 1.12", legacy)
	expectCorrection(t, files{"a.yaml": omni + vip}, "a.yaml:7: error: release", "requires Talos 1.12", legacy)
	expectCorrection(t, files{"a.yaml": omni + "{apiVersion: v1alpha1, kind: DHCPv4Config, name: eth1}"}, "a.yaml:7: error: release",
		"requires Talos 1.12", "upgrade Talos first, or remove the document.")
	expectFindings(t, "patch", files{"a.yaml": config}, []string{vip}, "patch-0.yaml:1:30: warning: release")

	// A running node has accepted its configuration.
	const fetched = "metadata: {type: MachineConfigs.config.talos.dev}\nspec: |\n  " + config + "  ---\n  " + vip
	expectDirectory(t, files{"a.yaml": fetched})
}

func TestVariableFileIsNotConfiguration(t *testing.T) {
	for name, variables := range map[string]string{
		"talenv.yaml":      "clusterName: home\nsite: attic\nnodes: [{hostname: a, ipAddress: 10.5.0.2, rack: 1}]",
		"talenv.sops.yml":  "clusterEndpoint: https://10.5.0.50:6443\nnodes: [{host: a, role: master}]",
		"prod.talenv.yaml": "cluster: {clusterName: home, network: lan}",
	} {
		if result := expectDirectory(t, files{name: variables}); len(result.Judged) > 0 {
			t.Errorf("checked %q, want no file", result.Judged)
		}
	}
}
