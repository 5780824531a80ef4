//go:build integration || slow

package talosapi

import (
	"context"
	"strings"
	"testing"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"go.yaml.in/yaml/v4"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// newRedactableResources returns one resource of each redactable type. Each has the values "hunter2", which
// redaction replaces, and "visible".
func newRedactableResources() []resource.Resource {
	pod := k8s.NewStaticPod(k8s.NamespaceName, k8s.APIServerID)
	pod.TypedSpec().Pod = map[string]any{"spec": map[string]any{"containers": []any{
		map[string]any{"command": []any{"kube-apiserver", "--visible=hunter2"}},
	}}}
	server := k8s.NewAPIServerConfig()
	server.TypedSpec().ControlPlaneEndpoint = "https://visible:6443"
	server.TypedSpec().ExtraArgs = map[string]k8s.ArgValues{"token": {Values: []string{"hunter2"}}}
	operator := network.NewOperatorSpec(network.NamespaceName, "vip/eth0")
	operator.TypedSpec().Operator = network.OperatorVIP
	operator.TypedSpec().LinkName, operator.TypedSpec().VIP.HCloud.APIToken = "visible", "hunter2"
	return []resource.Resource{pod, server, operator}
}

// readEveryWay returns the resource as Get, List and Watch report it.
func readEveryWay(ctx context.Context, st state.State, md *resource.Metadata) ([]resource.Resource, error) {
	got, err := st.Get(ctx, md)
	if err != nil {
		return nil, err
	}
	list, err := st.List(ctx, md)
	if err != nil {
		return nil, err
	}
	watched, err := st.WatchFor(ctx, md)
	return append(list.Items, got, watched), err
}

// describeAccess returns "denied", "redacted" or "full" for a resource from newRedactableResources.
func describeAccess(ctx context.Context, t *testing.T, st state.State, md *resource.Metadata) string {
	t.Helper()
	copies, err := readEveryWay(ctx, st, md)
	if status.Code(err) == codes.PermissionDenied {
		return "denied"
	}
	if err != nil {
		t.Fatal(err)
	}
	_, annotated := copies[0].Metadata().Annotations().Get("talos.dev/redacted")
	for _, r := range copies {
		data, err := yaml.Marshal(r.Spec())
		if err != nil {
			t.Fatal(err)
		}
		spec := string(data)
		if strings.Contains(spec, "hunter2") == annotated || !strings.Contains(spec, "visible") {
			t.Errorf("%s, annotated as redacted: %v\n%s", md, annotated, spec)
		}
	}
	if annotated {
		return "redacted"
	}
	return "full"
}

func TestRedactionDependsOnReleaseRoleAndHeader(t *testing.T) {
	fleets := map[string]*fleet{}
	for _, version := range []string{"v1.14.5", "v1.15.0-beta.0"} {
		fleets[version] = newFleetOfVersion(t, version, "127.0.0.1", "127.0.0.2")
		for _, r := range newRedactableResources() {
			if err := fleets[version].nodes["127.0.0.2"].state.Create(t.Context(), r); err != nil {
				t.Fatal(err)
			}
		}
	}
	for _, tt := range []struct{ version, role, mode, want string }{
		{version: "v1.14.5", role: "os:reader", mode: "accept", want: "full denied denied"},
		{version: "v1.14.5", role: "os:admin", mode: "enforce", want: "full full full"},
		{version: "v1.15.0-beta.0", role: "os:reader", want: "denied denied denied"},
		{version: "v1.15.0-beta.0", role: "os:reader", mode: "accept", want: "redacted redacted redacted"},
		{version: "v1.15.0-beta.0", role: "os:operator", mode: "accept", want: "redacted redacted redacted"},
		{version: "v1.15.0-beta.0", role: "os:admin", mode: "enforce", want: "redacted redacted redacted"},
		{version: "v1.15.0-beta.0", role: "os:admin", mode: "accept", want: "full full full"},
	} {
		st := fleets[tt.version].client("127.0.0.1", tt.role).COSI
		ctx := metadata.AppendToOutgoingContext(client.WithNode(t.Context(), "127.0.0.2"), "x-talos-dev-redact", tt.mode)
		var access []string
		for _, r := range newRedactableResources() {
			access = append(access, describeAccess(ctx, t, st, r.Metadata()))
		}
		if got := strings.Join(access, " "); got != tt.want {
			t.Errorf("%+v: got %q", tt, got)
		}
		_, err := st.List(ctx, NewEtcdRoot().Metadata())
		if tt.role != "os:admin" && status.Code(err) != codes.PermissionDenied {
			t.Errorf("%+v: listing the etcd CA = %v; want PermissionDenied", tt, err)
		}
	}
}
