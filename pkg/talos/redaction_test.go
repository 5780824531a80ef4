package talos

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

// startRedactingNode starts a node that serves its static pods as Talos 1.15 does to a reader.
func startRedactingNode(w *talostest.Network) *talostest.Node {
	n := w.StartNode("cp-1", "10.5.0.2")
	for name, command := range map[string][]any{
		k8s.APIServerID:         {"--secure-port=REDACTED", "--service-account-issuer=REDACTED"},
		k8s.ControllerManagerID: {"--leader-elect=REDACTED"},
		k8s.SchedulerID:         {"--leader-elect=REDACTED"},
	} {
		pod := k8s.NewStaticPod(k8s.NamespaceName, name)
		pod.TypedSpec().Pod = map[string]any{"spec": map[string]any{"containers": []any{map[string]any{"command": command}}}}
		n.PutResources(pod)
	}
	n.SetResponseHook(func(ctx context.Context, request string) error {
		isSensitive := request == k8s.StaticPodType || strings.HasSuffix(request, "rConfigs.kubernetes.talos.dev")
		if isSensitive && !slices.Equal(metadata.ValueFromIncomingContext(ctx, "x-talos-dev-redact"), []string{"accept"}) {
			return status.Error(codes.PermissionDenied, "not authorized")
		}
		return nil
	})
	return n
}

func TestReadReplacesRedactedArgumentsWithSettings(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
		const namespace = k8s.ControlPlaneNamespaceName
		startRedactingNode(w).PutResources(
			newRawResource(t, namespace, k8s.APIServerConfigType, k8s.APIServerID, "{localPort: 7443, controlPlaneEndpoint: 'https://k8s.example:443'}"),
			newRawResource(t, namespace, k8s.ControllerManagerConfigType, k8s.ControllerManagerID, "extraArgs: {}"),
			newRawResource(t, namespace, k8s.SchedulerConfigType, k8s.SchedulerID, "extraArgs: {leader-elect: {values: [REDACTED]}}"),
		)
		got := readNode(t, newTestClient(t, w, "10.5.0.2"), Direct(cp1), Everything)
		if got.APIServerPort != cluster.Got[uint16](7443) || got.Endpoint != cluster.Got("https://k8s.example:443") {
			t.Errorf("port = %+v, endpoint = %+v; want the values from the settings", got.APIServerPort, got.Endpoint)
		}
		want := []cluster.StaticPod{{Name: k8s.APIServerID}, {Name: k8s.ControllerManagerID}, {Name: k8s.SchedulerID, NoLeaderElection: true}}
		if !slices.Equal(got.StaticPods.Value, want) {
			t.Errorf("static pods = %+v; want %+v", got.StaticPods, want)
		}
	})
}

func TestReadNeverReturnsRedactedValue(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
		settings := newRawResource(t, k8s.ControlPlaneNamespaceName, k8s.APIServerConfigType, k8s.APIServerID, "controlPlaneEndpoint: REDACTED")
		startRedactingNode(w).PutResources(settings)
		got := readNode(t, newTestClient(t, w, "10.5.0.2"), Direct(cp1), Everything)
		if got.APIServerPort.Reason != cluster.Unauthorized || got.Endpoint.Reason != cluster.Unauthorized {
			t.Errorf("port = %+v, endpoint = %+v; want both unauthorized", got.APIServerPort, got.Endpoint)
		}
		if pods := got.StaticPods.Value; len(pods) != 3 || !pods[1].NoLeaderElection || !pods[2].NoLeaderElection {
			t.Errorf("static pods = %+v; want no assumption that leader election is enabled", got.StaticPods)
		}
	})
}
