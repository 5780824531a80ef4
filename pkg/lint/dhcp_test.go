package lint

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
)

func TestReportsDHCPThatAVIPPatchEnables(t *testing.T) {
	const static = "addresses: [10.5.0.2/24]"
	for _, tt := range []struct {
		entry, link string
		want        []Severity
	}{
		{"interface: eth0, " + static, "eth0", []Severity{Warning}},
		{"deviceSelector: {physical: true}, " + static, "eth0", []Severity{Warning}},
		{"interface: eth0, dhcp: false, vlans: [{vlanId: 40, " + static + "}]", "eth0.40", []Severity{Warning, Warning}},
		{"interface: eth0, vlans: [{vlanId: 40, dhcp: true}]", "eth0.40", []Severity{Warning}},
		{"interface: eth0, dhcp: true, vlans: [{vlanId: 40, dhcp: true}]", "eth0.40", nil},
		{"interface: eth0, dhcp: true, vip: {ip: 10.5.0.50}, " + static, "eth0", []Severity{Note}},
		{"interface: eth0, dhcp: true, " + static, "eth0", nil},
		{"interface: eth0, addresses: ['fd00::2/64']", "eth0", nil},
		{"interface: eth0, addresses: [10.9.0.2/24]", "eth0", nil},
		{"interface: eth1, dhcp: true", "eth0", nil},
	} {
		config := "machine: {type: controlplane, network: {interfaces: [{" + tt.entry + "}]}}"
		_, result := lintAndFormat(t, files{"cp.yaml": config}, Snippet(Legacy, netip.MustParseAddr("10.5.0.50"), tt.link))
		var got []Severity
		for _, f := range findingsOf(result, "vip-link-dhcp") {
			got = append(got, f.Severity)
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: findings = %+v; want %q", tt.entry, result.Findings, tt.want)
		}
	}
}

func TestReplacementOfAVIPDocumentKeepsStaticAddressing(t *testing.T) {
	const config = `machine:
  install: {image: 'ghcr.io/siderolabs/installer:v1.11.2'}
  network: {interfaces: [{interface: eth0, addresses: [10.5.0.2/24]}]}
---
{apiVersion: v1alpha1, kind: Layer2VIPConfig, name: 10.5.0.50, link: eth0}`
	_, result := lintAndFormat(t, files{"cp.yaml": config})
	if got := findingsOf(result, "release"); len(got) != 1 || strings.Contains(got[0].Instead, "dhcp") {
		t.Errorf("findings = %+v; want one whose fix has no DHCP", got)
	}
}
