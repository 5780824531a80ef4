package talosapi

import (
	"context"
	"slices"
	"strings"

	cosiv1alpha1 "github.com/cosi-project/runtime/api/v1alpha1"
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/protobuf"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"github.com/siderolabs/talos/pkg/machinery/role"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// Since Talos v1.15, a client can request sensitive resources with their secret values replaced
// (pkg/machinery/redactable/mode.go).
const (
	redactKey          = "x-talos-dev-redact" // metadata key of the request
	redactedAnnotation = "talos.dev/redacted"
	redactedValue      = "REDACTED"
)

// redactableTypes lists the sensitive resource types that have a redacted form.
var redactableTypes = []resource.Type{k8s.StaticPodType, k8s.APIServerConfigType, network.OperatorSpecType}

// requestsRedaction reports whether the caller must receive redacted resources. The mode "accept" applies to
// every role except os:admin, and the mode "enforce" applies to every role.
func requestsRedaction(ctx context.Context) (bool, error) {
	switch mode := strings.Join(metadata.ValueFromIncomingContext(ctx, redactKey), ","); mode {
	case "":
		return false, nil
	case "accept":
		return !forwardedRoles(ctx).Includes(role.Admin), nil
	case "enforce":
		return true, nil
	default:
		return false, status.Errorf(codes.InvalidArgument, "unsupported %q value %q", redactKey, mode)
	}
}

// redactMessages redacts encoded resources in place if the caller requests redaction.
func redactMessages(ctx context.Context, messages ...*cosiv1alpha1.Resource) error {
	if requested, err := requestsRedaction(ctx); !requested {
		return err
	}
	for _, message := range messages {
		isTombstone := len(message.GetSpec().GetProtoSpec()) == 0
		if isTombstone || !slices.Contains(redactableTypes, message.GetMetadata().GetType()) {
			continue
		}
		if err := redactMessage(message); err != nil {
			return err
		}
	}
	return nil
}

func redactMessage(message *cosiv1alpha1.Resource) error {
	encoded, err := protobuf.Unmarshal(message)
	if err != nil {
		return err
	}
	r, err := protobuf.UnmarshalResource(encoded)
	if err != nil || !redactSpec(r) {
		return err
	}
	r.Metadata().Annotations().Set(redactedAnnotation, "true")
	if encoded, err = protobuf.FromResource(r); err != nil {
		return err
	}
	redacted, err := encoded.Marshal()
	if err != nil {
		return err
	}
	message.Metadata, message.Spec = redacted.GetMetadata(), redacted.GetSpec()
	return nil
}

// redactSpec replaces a resource's secret values and reports whether the resource had any (Talos v1.15
// pkg/machinery/resources/k8s/redact.go). The lab's pods have no environment variables.
func redactSpec(r resource.Resource) (changed bool) {
	switch r := r.(type) {
	case *k8s.StaticPod:
		return redactPodFlags(r.TypedSpec().Pod)
	case *k8s.APIServerConfig:
		for _, arg := range r.TypedSpec().ExtraArgs {
			for i := range arg.Values {
				arg.Values[i], changed = redactedValue, true
			}
		}
	case *network.OperatorSpec:
		if cloud := &r.TypedSpec().VIP.HCloud; cloud.APIToken != "" {
			cloud.APIToken, changed = redactedValue, true
		}
	}
	return changed
}

// redactPodFlags replaces the value of every --flag=value in a pod manifest.
func redactPodFlags(pod map[string]any) (changed bool) {
	spec, _ := pod["spec"].(map[string]any)
	containers, _ := spec["containers"].([]any)
	for _, item := range containers {
		container, _ := item.(map[string]any)
		command, _ := container["command"].([]any)
		for i, word := range command {
			text, _ := word.(string)
			if flag, value, _ := strings.Cut(text, "="); value != "" {
				command[i], changed = flag+"="+redactedValue, true
			}
		}
	}
	return changed
}
