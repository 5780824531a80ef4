package talos

import (
	"context"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	timeres "github.com/siderolabs/talos/pkg/machinery/resources/time"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

func TestReadClockWhenTimeCheckIsDenied(t *testing.T) {
	const (
		failedPoll     = `2026-03-01T12:00:00Z DEBUG sample stats {"controller": "time.SyncController", "resp_exists": false}` + "\n"
		successfulPoll = `2026-03-01T12:00:00Z DEBUG sample stats {"controller": "time.SyncController", "resp_exists": true}` + "\n"
		configured     = network.ConfigMachineConfiguration
		dhcp           = network.ConfigOperator
	)
	standard, one, two := []string{constants.DefaultNTPServer}, []string{"192.0.2.1"}, []string{"192.0.2.1", "192.0.2.2"}
	failing := strings.Repeat(failedPoll, 3)
	for _, tt := range []struct {
		name      string
		servers   []string
		layer     network.ConfigLayer
		timeHangs bool
		noSpec    bool // the layer is unreadable
		log       string
		want      cluster.Reason
	}{
		{name: "the default server responds", servers: standard, want: cluster.Known},
		{name: "the default server is down", servers: standard, timeHangs: true, want: cluster.Silent},
		{name: "the only configured server is down", servers: one, layer: configured, timeHangs: true, want: cluster.Silent},
		{name: "the first configured server responds", servers: two, layer: configured, want: cluster.Known},
		{name: "the first configured server is down", servers: two, layer: configured, timeHangs: true, want: cluster.Unauthorized},
		{name: "all configured servers are down", servers: two, layer: configured, timeHangs: true, log: failing, want: cluster.Failed},
		{name: "DHCP, and the unused default responds", servers: one, layer: dhcp, want: cluster.Unauthorized},
		{name: "DHCP, and the unused default is down", servers: one, layer: dhcp, timeHangs: true, want: cluster.Unauthorized},
		{name: "an unknown layer, and a used server responds", servers: one, layer: configured, noSpec: true, want: cluster.Known},
		{name: "an unknown layer, and the unused default responds", servers: one, layer: dhcp, noSpec: true, want: cluster.Unauthorized},
		{name: "the server from DHCP is down", servers: one, layer: dhcp, log: successfulPoll + failing, want: cluster.Failed},
		{name: "the server from DHCP has recovered", servers: one, layer: dhcp, log: failing + successfulPoll, want: cluster.Unauthorized},
		{name: "one poll has failed", servers: one, layer: dhcp, log: failing + successfulPoll + failedPoll, want: cluster.Unauthorized},
	} {
		runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
			servers := network.NewTimeServerStatus(network.NamespaceName, network.TimeServerID)
			spec := network.NewTimeServerSpec(network.NamespaceName, network.TimeServerID)
			servers.TypedSpec().NTPServers, spec.TypedSpec().NTPServers, spec.TypedSpec().ConfigLayer = tt.servers, tt.servers, tt.layer
			n := w.StartNode("cp-1", "10.5.0.2")
			n.PutResources(servers, spec, timeres.NewStatus())
			n.SetLog(controllerLog, tt.log)
			n.SetResponseHook(func(ctx context.Context, request string) error {
				if request == "Time" && tt.timeHangs {
					return talostest.Hang(ctx, request)
				}
				if request == network.TimeServerSpecType && tt.noSpec {
					return status.Error(codes.Internal, "failed")
				}
				return failRequest("TimeCheck", status.Error(codes.PermissionDenied, "not authorized"))(ctx, request)
			})
			if got := readNode(t, newTestClient(t, w, "10.5.0.2"), Direct(cp1), Everything).Clock; got.Reason != tt.want {
				t.Errorf("%s: clock = %+v; want the reason %q", tt.name, got, tt.want)
			}
		})
	}
}
