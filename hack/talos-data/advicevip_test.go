package main

import (
	"cmp"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/siderolabs/talos/pkg/machinery/nethelpers"
)

// testNetwork is the network of a node with one NIC.
type testNetwork struct {
	entry     string   // of machine.network.interfaces
	documents []string // the same network since Talos 1.12
	// The interface has the node's address, or is the parent of the VLAN. The default is eth0.
	name, kind string
	vlan       uint16
	vlanMTU    int
	isLeased   bool
	needsAdmin bool // without os:admin, doctor states a condition
}

const (
	static         = "addresses: [10.5.0.4/24], routes: [{gateway: 10.5.0.1}]"
	staticDocument = "addresses: [{address: 10.5.0.4/24}]"
	selector       = "deviceSelector: {physical: true}, "
	bond           = "interface: bond0, bond: {mode: active-backup, interfaces: [eth0]}, "
	bondDocument   = "BondConfig, name: bond0, bondMode: active-backup, links: [eth0]"
)

var testNetworks = map[string]testNetwork{
	"static":       {entry: "interface: eth0, " + static, documents: []string{"LinkConfig, name: eth0, " + staticDocument}},
	"default DHCP": {isLeased: true},
	"DHCP":         {entry: "interface: eth0, dhcp: true, dhcpOptions: {routeMetric: 5}", documents: []string{"DHCPv4Config, name: eth0"}, isLeased: true},
	"bond":         {entry: bond + static, documents: []string{bondDocument + ", " + staticDocument}, name: "bond0", kind: "bond"},
	"bond with DHCP": {
		entry: bond + "dhcp: true", documents: []string{bondDocument, "DHCPv4Config, name: bond0"}, name: "bond0", kind: "bond", isLeased: true,
	},
	"bridge": {
		entry: "interface: br0, bridge: {interfaces: [eth0]}, " + static, name: "br0", kind: "bridge",
		documents: []string{"BridgeConfig, name: br0, links: [eth0], " + staticDocument},
	},
	"VLAN": {
		entry: "interface: eth0, dhcp: false, vlans: [{vlanId: 40, " + static + "}]", vlan: 40,
		documents: []string{"VLANConfig, name: eth0.40, parent: eth0, vlanID: 40, " + staticDocument},
	},
	"VLAN with DHCP":      {entry: "interface: eth0, vlans: [{vlanId: 40, dhcp: true}]", vlan: 40, isLeased: true},
	"VLAN on a bond":      {entry: bond + "vlans: [{vlanId: 7}, {vlanId: 40, " + static + "}]", name: "bond0", kind: "bond", vlan: 40},
	"VLAN of a long name": {entry: "interface: enx020000000004, vlans: [{vlanId: 40, " + static + "}]", name: "enx020000000004", vlan: 40},
	"selector": {
		entry:     selector + static,
		documents: []string{"LinkAliasConfig, name: lan, selector: {match: 'true'}", "LinkConfig, name: lan, " + staticDocument},
	},
	"selector with DHCP":         {entry: selector + "dhcp: true", isLeased: true},
	"selector with DHCP options": {entry: selector + "dhcp: true, dhcpOptions: {routeMetric: 5}", isLeased: true, needsAdmin: true},
	"selector with a VLAN":       {entry: selector + "vlans: [{vlanId: 40, mtu: 1400, " + static + "}]", vlan: 40, vlanMTU: 1400},
}

func testVIPPatches(t *testing.T, vipctl string) {
	for _, release := range []struct{ generated, running int }{{8, 8}, {11, 11}, {11, 14}, {12, 12}, {14, 14}} {
		generated := generateConfig(t, release.generated, machine.TypeControlPlane, nodeURL)
		for name, network := range testNetworks {
			network.name = cmp.Or(network.name, "eth0")
			for style, patch := range network.styles(release.running) {
				t.Run(fmt.Sprintf("%s as %s for 1.%d on 1.%d", name, style, release.generated, release.running), func(t *testing.T) {
					base := mergeAndValidate(t, generated, patch)
					network.testDoctor(t, vipctl, release.running, base)
					network.testLint(t, vipctl, release.running, base)
				})
			}
		}
	}
}

func (n testNetwork) styles(minor int) map[string]string {
	if n.entry == "" {
		return map[string]string{"default": "machine: {}"}
	}
	styles := map[string]string{"entry": "machine: {network: {interfaces: [{" + n.entry + "}]}}"}
	if minor >= 12 {
		for _, document := range n.documents {
			styles["documents"] += "---\n{apiVersion: v1alpha1, kind: " + document + "}\n"
		}
	}
	return styles
}

func (n testNetwork) link() string {
	if n.vlan != 0 {
		return nethelpers.VLANLinkName(n.name, n.vlan)
	}
	return n.name
}

func (n testNetwork) testDoctor(t *testing.T, vipctl string, minor int, base config.Provider) {
	commands := doctorCommands(t, vipctl, minor, func(node object) {
		if node["name"] != "cp-3" {
			return
		}
		links := []object{{"name": n.name, "kind": n.kind, "state": "up", "mtu": 1500}}
		if n.vlan != 0 {
			links = append(links, object{"name": n.link(), "kind": "vlan", "state": "up", "mtu": cmp.Or(n.vlanMTU, 1500)})
		}
		layer := "configuration"
		if n.isLeased {
			layer = "operator"
		}
		node["links"], node["vips"], node["campaigns"] = fact(links), fact([]string{}), fact([]string{})
		node["addresses"] = fact([]object{{"prefix": "10.5.0.4/24", "link": n.link()}})
		node["layers"] = fact([]object{{"prefix": "10.5.0.4/24", "link": n.link(), "layer": layer}})
		if n.needsAdmin {
			node["configLayout"] = fact(object{"interfaces": []string{n.name}})
		}
	})
	patched := mergeAndValidate(t, base, patchesOf(t, commands, " cp-3 ")...)
	n.expectVIP(t, minor, patched)
	if before, after := addressing(t, base), addressing(t, patched); !maps.Equal(before, after) {
		t.Errorf("addressing = %q; want %q", after, before)
	}
}

func (n testNetwork) testLint(t *testing.T, vipctl string, minor int, base config.Provider) {
	link := n.link()
	if n.vlan != 0 && minor < 12 {
		link = fmt.Sprint(n.name, ".", n.vlan)
	}
	generate := func(vip string) string {
		patch, err := exec.Command(vipctl, "lint", "--vip", vip, "--link", link, "--talos", fmt.Sprint("v1.", minor)).Output()
		check(t, err)
		return string(patch)
	}
	n.expectVIP(t, minor, mergeAndValidate(t, base, generate(testVIP)))
	if n.entry == "" {
		mergeAndValidate(t, base, generate("fd00::50"))
	}
}

func (n testNetwork) expectVIP(t *testing.T, minor int, c config.Provider) {
	t.Helper()
	if got, want := vipsAndLinks(minor, c), []string{testVIP, n.link()}; !slices.Equal(got, want) {
		t.Errorf("VIPs = %q; want %q", got, want)
	}
}

// vipsAndLinks returns each VIP of a configuration, followed by its link.
func vipsAndLinks(minor int, c config.Provider) (got []string) {
	if minor >= 12 {
		for _, v := range c.NetworkVirtualIPConfigs() {
			got = append(got, v.VIP().String(), v.Link())
		}
	}
	for _, d := range c.Machine().Network().Devices() {
		if v := d.VIPConfig(); v != nil {
			got = append(got, v.IP(), d.Interface())
		}
		for _, vlan := range d.Vlans() {
			if v := vlan.VIPConfig(); v != nil {
				got = append(got, v.IP(), nethelpers.VLANLinkName(d.Interface(), vlan.ID()))
			}
		}
	}
	return got
}

// addressing models Talos's network controllers, which are not part of its library. The addresses and routes of a link's entries
// add up. The last entry decides the DHCP options and a VLAN's MTU. A NIC without an entry gets DHCP.
func addressing(t *testing.T, c config.Provider) map[string]string {
	result := map[string]string{"documents": encode(t, c.NetworkCommonLinkConfigs()) + encode(t, c.NetworkDHCPConfigs())}
	devices := c.Machine().Network().Devices()
	if len(devices) == 0 && c.RunDefaultDHCPOperators() {
		result["eth0 DHCP metric"] = "0"
	}
	add := func(key string, value any) {
		if text := strings.TrimSpace(encode(t, value)); text != "[]" && text != "null" {
			result[key] += text
		}
	}
	for _, d := range devices {
		name := cmp.Or(d.Interface(), "eth0")
		for _, setting := range []any{d.Addresses(), d.Routes(), d.Bond(), d.Bridge()} {
			add(name, setting)
		}
		if d.DHCP() {
			result[name+" DHCP metric"] = fmt.Sprint(d.DHCPOptions().RouteMetric())
		}
		for _, vlan := range d.Vlans() {
			name := nethelpers.VLANLinkName(name, vlan.ID())
			add(name, vlan.Addresses())
			add(name, vlan.Routes())
			result[name+" MTU"] = fmt.Sprint(vlan.MTU())
			if vlan.DHCP() {
				result[name+" DHCP metric"] = fmt.Sprint(vlan.DHCPOptions().RouteMetric())
			}
		}
	}
	return result
}
