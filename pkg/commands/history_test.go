package commands

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/factory/factorytest"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

// operatorLine is what the VIP operator logs at a time of 2023-11-15.
func operatorLine(at, message string) string {
	return "2023-11-15T" + at + "Z INFO " + message + ` {"component": "controller-runtime", "controller": "network.OperatorSpecController", "operator": "vip", "link": "eth0", "ip": "` + factorytest.TheVIP + "\"}\n"
}

// TestHistory is on a cluster behind a proxy, in which the VIP has gone from cp-2 to cp-1.
func TestHistory(t *testing.T) {
	zone := time.Local
	time.Local = time.UTC
	t.Cleanup(func() { time.Local = zone })
	refuse := func(_ context.Context, what string) error {
		if what == "Logs" {
			return status.Error(codes.PermissionDenied, "not authorized")
		}
		return nil
	}
	const moves = `10.5.0.50 is on cp-1 since 2023-11-15 09:00:00; 2 moves since 2023-11-14 22:13
WHEN                 FROM  TO    WITHOUT OWNER
2023-11-15 08:00:00  -     cp-2  unknown
2023-11-15 09:00:00  cp-2  cp-1  under 1s
`
	for _, tt := range []struct {
		name    string
		args    string
		arrange func([]*talostest.Node)
		code    cli.ExitCode
		want    string
	}{
		{"all nodes answer", "", func([]*talostest.Node) {}, 0, moves},
		{"--nodes selects rows only", "--nodes cp-1 -o wide", func([]*talostest.Node) {}, 0, moves + `
NODE  ADDRESS   LOG SINCE            ERROR
cp-1  10.5.0.2  2023-11-14 22:13:20  -
`},
		{"an agent moved it", "", func(n []*talostest.Node) {
			const agent = "kube-system/vipctl-agent-x8k2p:vipctl-agent:0123abcd4567"
			n[2].RunPods(agent)
			n[2].Log(agent, "2023-11-15T09:00:00.011Z moved 10.5.0.50 from cp-2 to cp-1, after 12.300 s without an answer: cp-2 did not serve the Kubernetes API\n")
		}, 0, `10.5.0.50 is on cp-1 since 2023-11-15 09:00:00; 2 moves since 2023-11-14 22:13
WHEN                 FROM  TO    WITHOUT OWNER  WHY
2023-11-15 08:00:00  -     cp-2  unknown        -
2023-11-15 09:00:00  cp-2  cp-1  under 1s      moved by an agent: cp-2 did not serve the Kubernetes API
`},
		{"one is silent", "", func(n []*talostest.Node) { n[2].Gate(talostest.Hang) }, 0, `10.5.0.50 is on cp-1 since 2023-11-15 09:00:00; 2 moves since 2023-11-14 22:13
WHEN                 FROM   TO    WITHOUT OWNER  WHY
2023-11-15 08:00:00  cp-3?  cp-2  unknown        cp-3 has no log of that time
2023-11-15 09:00:00  cp-2   cp-1  under 1s      -

NODE  ADDRESS   LOG SINCE  ERROR
cp-3  10.5.0.4  -          it takes connections, and does not answer
`},
		{"no log may be read", "", func(nodes []*talostest.Node) {
			for _, n := range nodes {
				n.Gate(refuse)
			}
		}, 7, `10.5.0.50 is on cp-1; no node's log could be read

NODE  ADDRESS   LOG SINCE  ERROR
cp-1  10.5.0.2  -          its log: not authorized
cp-2  10.5.0.3  -          its log: not authorized
cp-3  10.5.0.4  -          its log: not authorized
`},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newHarness(t)
				nodes := h.Cluster()
				const begin = "2023-11-14T22:14:00Z INFO controller starting {}\n"
				nodes[0].Log("controller-runtime", begin+operatorLine("09:00:00.009", "enabled shared IP"))
				nodes[1].Log("controller-runtime", begin+operatorLine("08:00:00", "enabled shared IP")+operatorLine("09:00:00", "removing shared IP"))
				nodes[2].Log("controller-runtime", begin)
				tt.arrange(nodes)
				code := h.Run(append([]string{"owner", "--history"}, strings.Fields(tt.args)...)...)
				if code != tt.code || h.Out.String() != tt.want || h.Err.String() != "" {
					t.Errorf("exit code %d, stderr %q, and\n%s\nwant %d, nothing, and\n%s", code, h.Err, h.Out, tt.code, tt.want)
				}
			})
		})
	}
}
