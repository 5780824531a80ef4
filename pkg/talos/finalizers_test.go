package talos

import (
	"fmt"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/resources/network"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

func TestConfiguredCampaigns(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
		dhcp, vip := network.NewOperatorSpec(network.NamespaceName, "dhcp4/eth0"), network.NewOperatorSpec(network.NamespaceName, "vip/eth9")
		*dhcp.TypedSpec() = network.OperatorSpecSpec{Operator: network.OperatorDHCP4, LinkName: "eth0"}
		*vip.TypedSpec() = network.OperatorSpecSpec{Operator: network.OperatorVIP, LinkName: "eth9", VIP: network.VIPOperatorSpec{IP: talostest.VIP}}
		w.StartNode("cp-1", "10.5.0.2").PutResources(dhcp, vip)
		got := newTestClient(t, w, "10.5.0.2").ConfiguredCampaigns(t.Context(), cluster.Node{Addr: cp1})
		if want := "[{10.5.0.50 eth9}]"; fmt.Sprint(got.Value) != want {
			t.Errorf("campaigns = %+v; want %s", got, want)
		}
	})
}

func TestOperatorLogShowsLostFinalizers(t *testing.T) {
	const first, second = "vip/eth0/10.5.0.50", "vip/eth0/fd00::50"
	line := func(message, fields string) string {
		return `2027-01-03T00:09:07.188Z DEBUG ` + message + ` {"component": "controller-runtime", "controller": "network.OperatorSpecController"` + fields + "}"
	}
	operator := func(verb, id string) string { return line(verb+" operator", `, "operator": "`+id+`"`) }
	boot := line("controller starting", "")
	removal := strings.Join([]string{boot, operator("starting", first), operator("starting", second), operator("stopping", second)}, "\n")
	for name, tt := range map[string]struct {
		lines []string
		want  string
	}{
		"a second VIP was removed":        {[]string{removal}, "[{10.5.0.50 eth0}]"},
		"the interface never existed":     {[]string{boot, operator("starting", "dhcp4/eth0")}, "[]"},
		"the VIP then lost its interface": {[]string{removal, operator("stopping", first)}, "[]"},
		"the operator was then restarted": {[]string{removal, operator("replacing", first), operator("starting", first)}, "[]"},
		"the controller then restarted":   {[]string{removal, boot}, "[]"},
		"the campaign then failed": {
			[]string{removal, line("campaign failure", `, "operator": "vip", "link": "eth0", "ip": "10.5.0.50"`)}, "[]",
		},
		"the removed VIP had another interface": {
			[]string{boot, operator("starting", first), operator("starting", "vip/eth1/10.6.0.50"), operator("stopping", "vip/eth1/10.6.0.50")}, "[]",
		},
	} {
		var parser operatorLogParser
		for line := range strings.SplitSeq(strings.Join(tt.lines, "\n"), "\n") {
			parser.parseLine([]byte(line))
		}
		if got := fmt.Sprint(parser.withoutFinalizer); got != tt.want || !parser.isComplete {
			t.Errorf("%s: campaigns without a finalizer = %s, complete: %t; want %s in a complete log", name, got, parser.isComplete, tt.want)
		}
	}
}
