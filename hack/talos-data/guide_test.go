package main

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/machine"
)

const changedVIP = "10.5.0.60"

// guidePatches returns the patches of docs/vip.md. Each key is a heading, followed by the patch's first line.
func guidePatches(t *testing.T) map[string]string {
	t.Helper()
	page, err := os.ReadFile("../../docs/vip.md")
	check(t, err)
	patches := map[string]string{}
	for section := range strings.SplitSeq(string(page), "\n## ") {
		heading, _, _ := strings.Cut(section, "\n")
		for _, m := range regexp.MustCompile("(?s)(\n *)```yaml(.*?)```").FindAllStringSubmatch(section, -1) {
			style, patch, _ := strings.Cut(strings.TrimSpace(strings.ReplaceAll(m[2], m[1], "\n")), "\n")
			patches[heading+" "+style] = patch
		}
	}
	return patches
}

// TestGuidePatches applies each patch of the guide to a configuration in its style.
func TestGuidePatches(t *testing.T) {
	untested := guidePatches(t)
	run := func(key string, test func(t *testing.T, patch string)) {
		patch, isFound := untested[key]
		if !isFound {
			t.Fatalf("the guide has no patch %q", key)
		}
		delete(untested, key)
		t.Run(key, func(t *testing.T) { test(t, patch) })
	}
	for style, minor := range map[string]int{"Without": 11, "With": 14} {
		for heading, move := range map[string]endpointMove{
			"Move the endpoint":  {minor: minor, from: "10.5.0.2", to: testVIP},
			"Change the address": {minor: minor, from: testVIP, to: changedVIP},
		} {
			run(heading+" # "+style+" KubeClusterConfig", move.testControlPlane)
			run(heading+" # Worker "+strings.ToLower(style)+" KubeClusterConfig", move.testWorker)
		}
		run("If pods get HTTP 401 # "+style+" KubeClusterConfig", func(t *testing.T, patch string) {
			repaired := mergeAndValidate(t, generateConfig(t, minor, machine.TypeControlPlane, vipURL), patch)
			expectSameTokens(t, repaired, generateConfig(t, minor, machine.TypeControlPlane, nodeURL))
		})
	}
	const vip = static + ", vip: {ip: " + testVIP + "}"
	for style, change := range map[string]vipChange{
		"Layer2VIPConfig": {link: "eth0", network: "{apiVersion: v1alpha1, kind: Layer2VIPConfig, link: eth0, name: " + testVIP + "}"},
		"Named interface": {link: "eth0", network: "machine: {network: {interfaces: [{interface: eth0, " + vip + "}]}}"},
		"VLAN of a named interface": {
			link: "eth0.40", network: "machine: {network: {interfaces: [{interface: eth0, vlans: [{vlanId: 7}, {vlanId: 40, " + vip + "}]}]}}",
		},
	} {
		run("Change the address # "+style, func(t *testing.T, patch string) { change.test(t, patch, changedVIP, change.link) })
		if style == "Layer2VIPConfig" { // Talos cannot delete a key inside a list entry
			run("Remove the VIP # "+style, func(t *testing.T, patch string) { change.test(t, patch) })
		}
	}
	for key := range untested {
		t.Errorf("no test applies the patch %q", key)
	}
}

// endpointMove is a change of the endpoint's host, in a configuration that was generated for a minor release.
type endpointMove struct {
	minor    int
	from, to string
}

func (m endpointMove) testControlPlane(t *testing.T, patch string) {
	base := generateConfig(t, m.minor, machine.TypeControlPlane, "https://"+m.from+":6443")
	patched := mergeAndValidate(t, base, patch)
	expectSameTokens(t, patched, base)
	host, names := patched.K8sClusterConfig().ClusterEndpoint().Hostname(), patched.K8sAPIServerConfig().CertSANs()
	if host != m.to || !slices.Contains(names, m.from) {
		t.Errorf("endpoint = %s with the names %q; want %s with %s", host, names, m.to, m.from)
	}
}

func (m endpointMove) testWorker(t *testing.T, patch string) {
	patched := mergeAndValidate(t, generateConfig(t, m.minor, machine.TypeWorker, "https://"+m.from+":6443"), patch)
	if host := patched.K8sClusterConfig().ClusterEndpoint().Hostname(); host != m.to {
		t.Errorf("endpoint = %s; want %s", host, m.to)
	}
}

// vipChange is a change to the VIP that a network configuration has on a link.
type vipChange struct{ link, network string }

func (c vipChange) test(t *testing.T, patch string, want ...string) {
	const minor = 12
	base := mergeAndValidate(t, generateConfig(t, minor, machine.TypeControlPlane, nodeURL), c.network)
	patched := mergeAndValidate(t, base, patch)
	if got := vipsAndLinks(minor, patched); !slices.Equal(got, want) {
		t.Errorf("VIPs = %q; want %q", got, want)
	}
	if before, after := addressing(t, base), addressing(t, patched); !maps.Equal(before, after) {
		t.Errorf("addressing = %q; want %q", after, before)
	}
}
