package lint

import (
	"strings"
	"testing"
)

func TestKubeSpanAdvertisesVIP(t *testing.T) {
	legacy := func(kubespan string) string {
		return "machine:\n  network:\n    interfaces: [{interface: eth0, dhcp: true, vip: {ip: 10.5.0.50}}]\n    kubespan: " + kubespan + "\n"
	}
	const (
		vip      = "apiVersion: v1alpha1\nkind: Layer2VIPConfig\nname: 10.5.0.50\nlink: eth0\n"
		kubespan = "apiVersion: v1alpha1\nkind: KubeSpanConfig\nenabled: true\n"
	)
	for _, tt := range []struct {
		name    string
		files   files
		wantFix string // "" if no finding is expected
	}{
		{"legacy key", files{"cp.yaml": legacy("{enabled: true}")}, "kubespan:"},
		{"legacy key, disabled", files{"cp.yaml": legacy("{enabled: false}")}, ""},
		{"legacy key, subnet excluded", files{"cp.yaml": legacy("{enabled: true, filters: {excludeAdvertisedNetworks: [10.5.0.0/24]}}")}, ""},
		{"legacy key, other subnet excluded", files{"cp.yaml": legacy("{enabled: true, filters: {excludeAdvertisedNetworks: [10.6.0.0/24]}}")}, "kubespan:"},
		{"document", files{"cp.yaml": vip + "---\n" + kubespan}, "kind: KubeSpanConfig"},
		{"document, VIP excluded", files{"cp.yaml": vip + "---\n" + kubespan + "filters: {excludeAdvertisedNetworks: [10.5.0.50/32]}\n"}, ""},
		{"separate patches", files{"vip.yaml": vip, "kubespan.yaml": kubespan}, "kind: KubeSpanConfig"},
		{"no VIP", files{"cp.yaml": kubespan}, ""},
	} {
		_, result := lintAndFormat(t, tt.files)
		var fixes []string
		for _, f := range result.Findings {
			if f.ID == "vip-kubespan" {
				fixes = append(fixes, f.Fix().YAML)
			}
		}
		switch {
		case tt.wantFix == "" && len(fixes) > 0:
			t.Errorf("%s: got fixes %q; want no finding", tt.name, fixes)
		case tt.wantFix != "" && (len(fixes) != 1 || !strings.Contains(fixes[0], tt.wantFix) || !strings.HasSuffix(fixes[0], "- 10.5.0.50/32")):
			t.Errorf("%s: got fixes %q; want one that has %q and excludes the VIP", tt.name, fixes, tt.wantFix)
		}
	}
}
