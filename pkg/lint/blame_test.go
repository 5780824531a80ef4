package lint

import (
	"fmt"
	"strings"
	"testing"
)

// talconfigWithVIPs returns a talconfig with one node in 10.40.0.0/24 for each VIP. The first node is on line 5.
func talconfigWithVIPs(endpoint, gateway string, vips ...int) string {
	const node = "  - {hostname: cp-%[1]d, ipAddress: 10.40.0.10%[1]d, controlPlane: true, installDisk: /dev/sda, networkInterfaces: [" +
		"{interface: eth0, addresses: [10.40.0.10%[1]d/24], routes: [{network: 0.0.0.0/0, gateway: %s}], vip: {ip: 10.40.0.%d}}]}\n"
	config := "clusterName: home\ntalosVersion: v1.12.7\nendpoint: https://" + endpoint + ":6443\nnodes:\n"
	for i, vip := range vips {
		config += fmt.Sprintf(node, i+1, gateway, vip)
	}
	return config
}

func TestBlamesVIPThatOtherSettingsContradict(t *testing.T) {
	for _, tt := range []struct {
		name, endpoint string
		vips           []int
	}{
		{name: "the endpoint breaks a tie", endpoint: "10.40.0.20", vips: []int{10, 10, 20, 20}},
		{name: "the endpoint outweighs the majority", endpoint: "10.40.0.20", vips: []int{10, 10, 20}},
		{name: "three VIPs", endpoint: "10.40.0.20", vips: []int{10, 30, 20}},
		{name: "the first node breaks a tie", endpoint: "k8s.home.arpa", vips: []int{20, 20, 10, 10}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var want []string
			for i, vip := range tt.vips {
				if vip != 20 {
					want = append(want, fmt.Sprintf("talconfig.yaml:%d: error: vip-alike", 5+i))
				}
			}
			result := expectDirectory(t, files{"talconfig.yaml": talconfigWithVIPs(tt.endpoint, "10.40.0.1", tt.vips...)}, want...)
			for _, f := range result.Findings {
				if !strings.Contains(f.Fix().Advice, "10.40.0.20") {
					t.Errorf("%s: fix = %+v; want 10.40.0.20", f.What, f.Fix())
				}
			}
		})
	}
}

func TestBlamesGatewayIfVIPConfirmsNodeAddress(t *testing.T) {
	config := talconfigWithVIPs("10.40.0.10", "10.96.0.1", 10, 10, 10) +
		"patches:\n  - |-\n    machine: {kubelet: {nodeIP: {validSubnets: [10.96.0.0/12]}}}\n"
	expectDirectory(t, files{"talconfig.yaml": config},
		"talconfig.yaml:5: error: gateway-unreachable",
		"talconfig.yaml:6: error: gateway-unreachable",
		"talconfig.yaml:7: error: gateway-unreachable",
		"talconfig.yaml:10: error: subnets-only-vip",
	)
}
