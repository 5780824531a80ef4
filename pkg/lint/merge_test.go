package lint

import (
	"io/fs"
	"slices"
	"strings"
	"testing"
)

func TestWrongNodeAddressIsOneError(t *testing.T) {
	const entry = "interface: eth0\n" +
		"        vip: {ip: 10.5.0.50}\n" +
		"        routes: [{network: 0.0.0.0/0, gateway: 10.5.0.1}]\n" +
		"        addresses: [10.6.0.11/24]"
	const subnets = "patches:\n  - 'machine: {kubelet: {nodeIP: {validSubnets: [10.5.0.0/24]}}}'\n"
	all := files{"talconfig.yaml": oneNodeTalconfig("v1.11.3", entry) + subnets}
	result := expectInDirectory(t, "address", all, "talconfig.yaml:12: error: vip-subnet")

	for _, next := range []string{"gateway-unreachable", "subnets-only-vip"} {
		skipped := *result
		skipped.Skip("vip-subnet", map[string]string{"subnets-only-vip": "gateway-unreachable"}[next])
		if len(skipped.Findings) == 0 || skipped.Findings[0].ID != next {
			t.Errorf("after skipping other rules, the findings are %+v; want %s first", skipped.Findings, next)
		}
	}
}

func TestIndependentMistakesStaySeparate(t *testing.T) {
	const entry = "interface: eth0\n" +
		"        vip: {ip: 10.7.0.50}\n" +
		"        routes: [{network: 0.0.0.0/0, gateway: 10.6.0.1}]\n" +
		"        addresses: [10.5.0.11/24]"
	text := strings.Replace(oneNodeTalconfig("v1.11.3", entry), "10.5.0.50", "10.7.0.50", 1)
	expectInDirectory(t,
		"VIP and gateway",
		files{"talconfig.yaml": text},
		"talconfig.yaml:10: error: vip-subnet",
		"talconfig.yaml:11: error: gateway-unreachable",
	)
}

func TestMistakeInSharedPatchIsOneError(t *testing.T) {
	text := talhelperFile("v1.11.3", "{interface: eth0, addresses: [10.5.0.1N/24], vip: {ip: 10.5.0.50}}", "patches: ['@subnets.yaml']\n")
	for _, n := range []string{"1", "2", "3"} {
		text = strings.Replace(text, "N/24", n+"/24", 1)
	}
	all := files{"talconfig.yaml": text, "subnets.yaml": "machine: {kubelet: {nodeIP: {validSubnets: [10.6.0.0/24]}}}\n"}
	expectInDirectory(t, "three machines", all, "subnets.yaml:1: error: subnets-only-vip")
}

func TestUnusedPatchCausesNoError(t *testing.T) {
	const nic = "{interface: eth0, dhcp: true, vip: {ip: 10.5.0.50}}"
	const name = "talos/patches/old.yaml"
	for patch, id := range map[string]string{
		"machine: {network: {interfaces: [{interface: eth0, dhcp: true, vip: {ip: 10.5.0.50/24}}]}}\n": "vip-address",
		"machine: {network: {hostnme: a}}\n": Invalid,
		"machine:\n  network: a: b\n":        Syntax,
	} {
		for setting, want := range map[string]Severity{"": Note, "patches: ['@patches/old.yaml']\n": Error} {
			_, result := lintDirectory(files{"talos/talconfig.yaml": talhelperFile("v1.11.3", nic, setting), name: patch})
			i := slices.IndexFunc(result.Findings, func(f Finding) bool { return f.File == name })
			if i < 0 || result.Findings[i].ID != id || result.Findings[i].Severity != want {
				t.Errorf("%q with %q: got %+v, want a finding %s with severity %s", patch, setting, result.Findings, id, want)
			}
		}
	}
	oldVIP := "machine: {network: {interfaces: [{interface: eth0, dhcp: true, vip: {ip: 10.5.0.11}}]}}\n"
	talconfig := strings.Replace(talhelperFile("v1.11.3", "{interface: eth0, dhcp: true}"), "10.5.0.50", "api.home.test", 1)
	expectInDirectory(t, "no effect on other files", files{"talos/talconfig.yaml": talconfig, name: oldVIP})
}

func TestListsReferencedTemplateAsSkipped(t *testing.T) {
	talconfig := talhelperFile("v1.11.3", "{interface: eth0, dhcp: true}", "patches: ['@net.yaml']\n")
	for _, patch := range []string{"{{ range .Links }}\n- a\n{{ end }}\n", "\x00GITCRYPT\x00abc"} {
		result := Lint([]File{{Name: "talconfig.yaml", Data: []byte(talconfig)}}, nil, func(name string) ([]byte, error) {
			if name != "net.yaml" {
				return nil, fs.ErrNotExist
			}
			return []byte(patch), nil
		})
		if len(result.Left) != 1 || result.Left[0].Name != "net.yaml" || result.Left[0].Why == "" {
			t.Errorf("%q: skipped %+v, want net.yaml with a reason", patch, result.Left)
		}
	}
}
